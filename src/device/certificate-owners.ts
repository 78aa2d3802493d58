/**
 * Decides to which private key a certificate belongs, for all devices. It belongs to the key whose public key it holds.
 * Ids prove nothing, because programs give one id to several keys, or another id to the certificate.
 */
import { hash } from 'node:crypto';
import { contentOf, elementsOf } from '../primitives/encoding/der.ts';
import { addTo } from '../primitives/lists-by-key.ts';

/** Id and label are hex. */
export interface Named {
  readonly id: string;
  readonly label: string;
}

export interface PossibleOwner extends Named {
  /** SubjectPublicKeyInfo (DER), or null if the public key cannot be had. */
  readonly spki: Uint8Array | null;
}

/**
 * Says why a key takes a certificate along. own: it certifies the key. issuer: it is in the chain above such a
 * certificate. stray: it matches no key, and only has the id of this one, or is in the chain above such a certificate.
 */
export interface CertificateBond {
  readonly id: string;
  readonly label: string;
  readonly kind: 'own' | 'issuer' | 'stray';
}

export interface Ownership<Key> {
  /** Empty if the certificate stands alone. */
  readonly keys: readonly Key[];
  readonly kind: 'own' | 'stray';
}

/** id-ecPublicKey (RFC 5480 §2.1.1), as DER. */
const EC_PUBLIC_KEY = Buffer.from('06072a8648ce3d0201', 'hex');
const UNCOMPRESSED = 4;

/**
 * Returns a text that is equal for all encodings of one public key. A certificate may have a compressed point or
 * explicit curve parameters, or may limit an RSA key to PSS.
 */
export function publicKeyName(spki: Uint8Array): string {
  const [algorithm = spki, bits = spki] = elementsOf(spki);
  const key = contentOf(bits).subarray(1);
  const isWholePoint = key[0] === UNCOMPRESSED && EC_PUBLIC_KEY.equals(elementsOf(algorithm)[0] ?? algorithm);
  return hash('sha256', isWholePoint ? compressed(key) : key);
}

/** SEC 1 §2.3.3. */
function compressed(point: Uint8Array): Uint8Array {
  const parity = (point.at(-1) ?? 0) & 1;
  return Uint8Array.of(2 + parity, ...point.subarray(1, (point.length + 1) / 2));
}

/**
 * Returns the function that finds the owners of a certificate. `keys` must have the keys with the id of the certificate
 * and the key with its public key, as far as they exist.
 */
export function ownersAmong<Key extends PossibleOwner>(
  keys: Iterable<Key>,
): (certificate: Named & { readonly spki: Uint8Array }) => Ownership<Key> {
  const byPublicKey = new Map<string, Key[]>();
  const byId = new Map<string, Key[]>();
  /** The keys without a public key, by their id, and by their id and label. */
  const unproven = new Map<string, Key[]>();
  for (const key of keys) {
    if (key.spki !== null) addTo(byPublicKey, publicKeyName(key.spki), key);
    if (key.id === '') continue;
    addTo(byId, key.id, key);
    if (key.spki === null) for (const name of [key.id, fullName(key)]) addTo(unproven, name, key);
  }

  return (certificate) => {
    const { id, spki } = certificate;
    const owners = byPublicKey.get(publicKeyName(spki)) ?? unproven.get(fullName(certificate)) ?? unproven.get(id);
    return owners === undefined ? { keys: byId.get(id) ?? [], kind: 'stray' } : { keys: owners, kind: 'own' };
  };
}

export const fullName = ({ id, label }: Named): string => `${id}/${label}`;

/** Returns the bonds of a certificate, or with `isIssuer` those of a certificate in the chain above it. */
export function bondsOf({ keys, kind }: Ownership<Named>, isIssuer = false): readonly CertificateBond[] {
  return keys.map(({ id, label }) => ({ id, label, kind: isIssuer && kind === 'own' ? 'issuer' : kind }));
}

interface Owned {
  readonly owners: readonly string[];
  readonly bonds?: readonly CertificateBond[];
}

/** Returns the fields of a listed certificate that name its keys. */
export function ownedThrough(bonds: readonly CertificateBond[] = []): Owned {
  return bonds.length === 0 ? { owners: [] } : { owners: [...new Set(bonds.map(({ id }) => id))], bonds };
}

type AnyKey = Named & { readonly class: string };

/** Finds the objects of each key in the list of a device. A device whose keys never share an id lists only `owners`. */
export class ObjectsOfKeys<Listed extends Owned & Named> {
  readonly #byKey = new Map<string, { readonly object: Listed; readonly kind: CertificateBond['kind'] }[]>();

  constructor(objects: readonly Listed[]) {
    for (const object of objects) {
      if (object.bonds !== undefined)
        for (const bond of object.bonds) addTo(this.#byKey, fullName(bond), { object, kind: bond.kind });
      else
        for (const id of object.owners) addTo(this.#byKey, id, { object, kind: object.id === id ? 'own' : 'issuer' });
    }
  }

  /** Returns everything that moves together with the key. */
  takenBy(key: AnyKey): readonly Listed[] {
    return this.#bound(key, ['own', 'issuer', 'stray']);
  }

  /** Returns the certificates of the key and of their issuers. */
  chainsOf(key: AnyKey): readonly Listed[] {
    return this.#bound(key, ['own', 'issuer']);
  }

  ownOf(key: AnyKey): readonly Listed[] {
    return this.#bound(key, ['own']);
  }

  #bound(key: AnyKey, kinds: readonly CertificateBond['kind'][]): readonly Listed[] {
    if (key.class !== 'private') return [];
    const all = this.#byKey.get(fullName(key)) ?? this.#byKey.get(key.id) ?? [];
    return [...new Set(all.filter(({ kind }) => kinds.includes(kind)).map(({ object }) => object))];
  }
}
