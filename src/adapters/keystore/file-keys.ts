/** Gives the entries of a file what a device needs and a file does not store: a label, an id and uses. */
import { createHash, type KeyObject } from 'node:crypto';
import { parse } from 'node:path';
import type { StoredKey } from '../../device/store/key-store.ts';
import { contentOf, elementsOf } from '../../primitives/encoding/der.ts';
import { ecFromSpki } from '../../primitives/keys/curve.ts';
import { readable, USAGE_ATTRIBUTES, type Usage } from '../../primitives/keys/key-record.ts';
import { CURVE_PARAMETERS, kindOnCurve, SECRET_BYTES } from '../../primitives/keys/key-types.ts';
import type { Entry } from './contents.ts';
import { isMultiPrime, spkiOf } from './private-keys.ts';
import type { KeystoreFile } from './read-keystore.ts';

/** Node.js never prints or serialises the content of a KeyObject. */
export interface HeldKey extends StoredKey {
  readonly material: KeyObject;
  /** Only for private and public keys. */
  readonly spki?: Buffer | undefined;
  /** See `Entry`. */
  readonly link?: string | undefined;
  /** Uses that a copy gets if its device has them. */
  readonly furtherUses?: readonly Usage[];
  readonly refusal?: string | undefined;
}

type Kind = Omit<HeldKey, 'label' | 'id' | 'attributes' | 'material'> & { readonly uses: readonly Usage[] };

const PRIVATE_USES: readonly Usage[] = ['sign', 'decrypt', 'unwrap', 'derive'];

/** The key identifier of RFC 5280 §4.2.1.2, which certificates and many PKCS#11 programs use too. */
export function keyIdentifier(spki: Uint8Array): string {
  const [, bits = spki] = elementsOf(spki);
  return sha1Id(contentOf(bits).subarray(1));
}

export const sha1Id = (content: string | Uint8Array): string => createHash('sha1').update(content).digest('hex');

export function keysOf({ path, entries }: KeystoreFile): readonly HeldKey[] {
  const aliases = new Set(entries.map(({ alias }) => alias));
  const labels = new Set<string>();
  const ids = new Set<string>();
  return entries.map((entry) => {
    const { alias, link, material, hmacHash, restrictions, refusal } = entry;
    const name = readable(alias || parse(path).name);
    let label = name;
    // A label that keyferry chooses must not take the alias of a later entry.
    for (let number = 2; labels.has(label) || (label !== alias && aliases.has(label)); number += 1)
      label = `${name}-${number}`;
    labels.add(label);
    const { uses, ...kind } = material.type === 'secret' ? secretKind(entry) : privateKind(material);
    // Everybody can read ids, so the id of a secret key does not depend on its material.
    const usualId = kind.spki ? keyIdentifier(kind.spki) : sha1Id(label);
    // Java finds a key through the id of its certificate, so each alias of one key needs an id of its own.
    const id = ids.has(usualId) ? sha1Id(`${usualId}/${label}`) : usualId;
    ids.add(id);
    const furtherUses = entry.uses === undefined ? wrappingUses(kind) : [];
    const attributes = { ...usageFor(kind, uses, entry.uses, furtherUses), extractable: true };
    return {
      ...kind,
      label,
      id,
      link,
      material,
      furtherUses,
      attributes,
      refusal,
      ...((hmacHash ?? restrictions) !== undefined && { declared: { hmacHash, restrictions } }),
    };
  });
}

/**
 * A program wraps a key by encrypting its bytes, so a cipher key of a file can do that too. Only PKCS#11 tells these
 * uses apart from encryption.
 */
function wrappingUses({ type }: Pick<Kind, 'type'>): readonly Usage[] {
  if (type === 'rsa') return ['unwrap'];
  return type === 'aes' || type === 'des3' ? ['wrap', 'unwrap'] : [];
}

/**
 * Every use is stated, because a target would otherwise apply its own defaults, which often allow everything. The
 * `further` uses are left out, so a new key neither needs nor gains them.
 */
function usageFor(
  kind: Pick<Kind, 'class' | 'type'>,
  usual: readonly Usage[],
  stated: readonly Usage[] | undefined,
  further: readonly Usage[],
): StoredKey['attributes'] {
  const possible = [...usual, ...wrappingUses(kind)];
  const names = (kind.class === 'private' ? PRIVATE_USES : USAGE_ATTRIBUTES).filter((use) => !further.includes(use));
  return Object.fromEntries(names.map((use) => [use, (stated ?? usual).includes(use) && possible.includes(use)]));
}

function secretKind({ material, secretType = 'other', algorithm = secretType }: Entry): Kind {
  const bits = (material.symmetricKeySize ?? 0) * 8;
  if (secretType === 'generic-secret') return { class: 'secret', type: secretType, bits, uses: ['sign', 'verify'] };
  if ((secretType === 'aes' || secretType === 'des3') && SECRET_BYTES[secretType].includes(bits / 8))
    return { class: 'secret', type: secretType, bits, uses: ['encrypt', 'decrypt'] };
  const name = readable(algorithm);
  const reason = `keyferry does not move secrets of the type ${name} with ${bits} bits from a keystore`;
  return { class: 'secret', type: 'other', bits, algorithm: name, uses: [], reason };
}

/** A key that cannot move still works, so nobody must take it for a key without a use. */
const OTHER_USES: readonly (readonly [algorithm: RegExp, uses: readonly Usage[]])[] = [
  [/dsa/, ['sign']],
  [/^dh$/, ['derive']],
];

function privateKind(material: KeyObject): Kind {
  const algorithm = material.asymmetricKeyType ?? 'unknown';
  const spki = spkiOf(material);
  const kind = { class: 'private', spki, bits: material.asymmetricKeyDetails?.modulusLength ?? 0 } as const;
  if (algorithm === 'rsa') {
    const reason = isMultiPrime(material) ? 'PKCS#11 has no RSA keys with more than two primes' : undefined;
    return { ...kind, type: 'rsa', uses: ['sign', 'decrypt'], reason };
  }
  const curve = ecFromSpki(spki)?.curve;
  if (curve !== undefined) return { ...kind, ...kindOnCurve(curve), uses: CURVE_PARAMETERS[curve].uses };
  if (algorithm !== 'ec') {
    const uses = OTHER_USES.find(([pattern]) => pattern.test(algorithm))?.[1] ?? [];
    return { ...kind, type: 'other', algorithm, uses, reason: `keyferry does not move ${algorithm} keys` };
  }
  const reason =
    'its curve is unknown, or has an unusual form; try: openssl ec -param_enc named_curve -conv_form uncompressed';
  return { ...kind, type: 'ec', uses: ['sign', 'derive'], reason };
}
