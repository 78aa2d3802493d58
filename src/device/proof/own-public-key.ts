/**
 * Decides whether a private key on the old device has the public key that was compared with its copy. A PKCS#11 token
 * may know that public key only from another object, which stays when somebody replaces the private key. So the key
 * must show or prove it now, or must have proven it at a step of its retirement.
 */

import { sameFingerprint } from '../../primitives/keys/fingerprint.ts';
import { type KeyRecord, type Locator, type Usage, usesIn } from '../../primitives/keys/key-record.ts';
import { UNSPENT_USES } from '../../primitives/keys/restrictions.ts';
import { type BoundDevice, isKind } from '../adapter.ts';
import { hasCode, isRefusedSignature, type Material, oldKeyHas, onCode, refOn, saltBytes } from './material.ts';

/** The state in which a private key has proven its public key at a step of its retirement. */
export interface PairProof extends Material {
  readonly uses: readonly Usage[];
  /** See `originOf`. */
  readonly origin: string;
  readonly uniqueId?: string | undefined;
}

/** foreign: the key has another public key. recorded: only the proof of a retirement step speaks for it. */
export type Ownership = 'proven' | 'recorded' | 'unproven' | 'foreign';

interface OldPrivateKey {
  readonly bound: BoundDevice;
  readonly record: KeyRecord;
  readonly entry: { readonly pairProof: PairProof | undefined; readonly everUses: readonly Usage[] } | undefined;
}

/** The fingerprint of an RSA key always comes from its own modulus. */
export const needsPairProof = ({ settings }: BoundDevice, key: KeyRecord): boolean =>
  key.class === 'private' && isKind(settings, 'pkcs11') && (key.type !== 'rsa' || key.locator.fingerprint === null);

/** Returns the uses with which an EC or Ed25519 key can give a proof. */
export const provingUses = ({ type, attributes }: KeyRecord): readonly Usage[] =>
  usesIn(attributes, type === 'ec' ? ['sign', 'derive'] : ['sign']);

/** These attributes stay as they are, and an imported key has other values than a generated one. */
export const originOf = ({ attributes, restrictions }: KeyRecord): string =>
  [attributes.local, attributes.alwaysSensitive, attributes.neverExtractable, restrictions?.['always-authenticate']]
    .map((value) => Number(Boolean(value)))
    .join('');

/**
 * `material` is the public key that the copy has. `copyHas` links a recorded proof to that copy if no object shows the
 * public key any more. Rejects if a device fails.
 */
export async function ownershipOf(
  old: OldPrivateKey,
  material: Material | undefined,
  copyHas: (recorded: Material) => Promise<boolean | null> = async () => null,
): Promise<Ownership> {
  const { bound, record } = old;
  if (!needsPairProof(bound, record)) return 'proven';
  if (material === undefined) return 'unproven';
  const isOwn = await showsOrProves(bound, record.locator, material).catch(onCode('key-ambiguous', undefined));
  // A record cannot say which of several keys with one name it is about.
  if (isOwn === undefined) return 'unproven';
  if (isOwn !== null) return isOwn ? 'proven' : 'foreign';
  const proof = fittingProof(old);
  if (proof === undefined) return 'unproven';
  const isAboutIt = (await oldKeyHas(bound, record.locator, proof)) ?? (await copyHas(proof));
  return isAboutIt === true ? 'recorded' : 'unproven';
}

/**
 * True if the key shows or proves this public key now. The old device may no longer let a weak key sign, for example in
 * FIPS mode. Only the key's own numbers count then.
 */
export async function showsOrProves(
  holder: BoundDevice,
  locator: Locator,
  material: Material,
): Promise<boolean | null> {
  if (locator.class !== 'private' || !isKind(holder.settings, 'pkcs11')) return true;
  const key = refOn(holder, locator, material);
  const request = { key, salt: saltBytes(material.salt), methods: ['public-key'], withoutHints: true } as const;
  try {
    const own = await holder.device
      .fingerprint({ ...request, byUse: locator.type !== 'rsa' })
      .catch((error: unknown) =>
        isRefusedSignature(error) ? holder.device.fingerprint(request) : Promise.reject(error),
      );
    return own && sameFingerprint(own, material.fingerprint);
  } catch (error) {
    if (hasCode(error, 'verification-failed')) return false;
    throw error;
  }
}

/** Returns the recorded proof, if the key looks as it did then, and only a use that is off keeps it from a new one. */
function fittingProof({ record, entry }: OldPrivateKey): PairProof | undefined {
  const proof = entry?.pairProof;
  if (entry === undefined || proof === undefined || proof.origin !== originOf(record)) return undefined;
  const { uniqueId } = record.locator;
  if (uniqueId !== undefined && proof.uniqueId !== undefined && uniqueId !== proof.uniqueId) return undefined;
  if (usesIn(record.attributes).some((use) => !proof.uses.includes(use))) return undefined;
  // A key that has signed its proof may go on deriving on a device that cannot test ECDH.
  const isExplained = provingUses(record).every((use) => use === 'derive' && entry.everUses.includes('sign'));
  return isExplained ? proof : undefined;
}

export const FOREIGN_PUBLIC_KEY =
  'the public key or certificate with its id belongs to another private key, so it has no proven copy; ' +
  'with the tool of the device, let the private key sign, give it a new id and label, and migrate again';

/** Says why a private key on this device gives no proof, and how it can give one. It follows a colon or a semicolon. */
export function whyUnproven(key: KeyRecord, device: string): string {
  const fact = `the private key on ${device} neither shows nor proves its public key`;
  if (key.type === 'rsa')
    return `${fact}, because it hides its modulus or exponent; compare it with the tool of the device`;
  if (key.restrictions?.['usage-limit'] !== undefined) return `${fact}; ${UNSPENT_USES}`;
  if (key.attributes.sign !== true) return `${fact}; let it sign (CKA_SIGN) with the tool of the device, and try again`;
  return key.restrictions?.['always-authenticate'] === undefined
    ? `${fact}; allow ECDSA or EdDSA for it, give its public key its id, and try again`
    : `${fact}, because it asks for a PIN at each use; name that PIN in the devices file, and try again`;
}
