/**
 * Reads the public keys with which src/device/certificate-owners.ts links the certificates of a token to its keys. The
 * keys with one id are read together, and only once, because thousands of keys can share an id.
 */

import { type Ownership, ownersAmong, type PossibleOwner, publicKeyName } from '../../../device/certificate-owners.ts';
import { inParallel } from '../../../device/in-parallel.ts';
import { certificateFields } from '../../../primitives/formats/certificates/certificate-fields.ts';
import type { Certificate } from '../../../primitives/formats/certificates/certificates.ts';
import { addTo } from '../../../primitives/lists-by-key.ts';
import type { Handle } from '../module/cryptoki.ts';
import type { Token } from '../token.ts';
import { allCertificates, certificatesWithPublicKey } from './certificates.ts';
import type { KeyFacts } from './key-facts.ts';
import { parseName } from './object-index.ts';
import { likelySpki, privateKeyOf } from './public-half.ts';
import { entriesWithId } from './shared-ids.ts';

interface Owner extends PossibleOwner {
  readonly handle: Handle;
}

interface OwnedCertificate extends Ownership<Owner> {
  readonly certificate: Certificate;
}

async function factsAt(token: Token, handle: Handle, keyClass: 'public' | 'private'): Promise<KeyFacts | undefined> {
  return token.cache.recentFacts(handle) ?? (await token.factsIfThere(handle, keyClass));
}

async function publicKeyOf(token: Token, key: KeyFacts | undefined): Promise<Uint8Array | null> {
  return key === undefined ? null : await likelySpki(token, key);
}

async function ownerFrom(token: Token, key: KeyFacts): Promise<Owner> {
  return { handle: key.handle, id: key.id, label: key.label, spki: await publicKeyOf(token, key) };
}

/** Finds the owners of `certificates`, which all have this id (hex). Throws CryptokiError. */
export async function ownersUnder(
  token: Token,
  id: string,
  certificates: readonly Certificate[],
): Promise<readonly OwnedCertificate[]> {
  const entries = (await entriesWithId(token, id)).filter(([name, handle]) =>
    token.index.handles(name).includes(handle),
  );
  const read = await inParallel(entries, token.parallel, async ([name, handle]): Promise<Owner> => {
    const facts = await factsAt(token, handle, 'private');
    return {
      handle,
      id,
      label: parseName(name).label,
      spki: await publicKeyOf(token, facts),
    };
  });
  const keys = [...read];
  const searched = new Set(keys.flatMap(({ spki }) => (spki === null ? [] : publicKeyName(spki))));
  const all = certificates.map((certificate) => ({ certificate, spki: certificateFields(certificate.der).publicKey }));
  for (const { spki } of all) {
    if (searched.has(publicKeyName(spki))) continue;
    searched.add(publicKeyName(spki));
    const other = await privateKeyOf(token, spki);
    if (other !== null && (id === '' || other.id !== id)) keys.push(await ownerFrom(token, other));
  }

  const ownersOf = ownersAmong(keys);
  const owned: OwnedCertificate[] = [];
  let ofFormerPairs: ReadonlySet<string> | undefined;
  for (const { certificate, spki } of all) {
    const { keys: owners, kind } = ownersOf({ id, label: certificate.label, spki });
    const isStray = kind === 'stray' && owners.length > 0;
    if (isStray) ofFormerPairs ??= await publicKeysUnder(token, id);
    owned.push({ certificate, kind, keys: isStray && ofFormerPairs?.has(publicKeyName(spki)) ? [] : owners });
  }
  return owned;
}

/** A destroyed key leaves its public key and its certificate, which must not pass to another key with its id. */
async function publicKeysUnder(token: Token, id: string): Promise<ReadonlySet<string>> {
  const all = await inParallel(token.index.publicKeys(id), token.parallel, async (handle) =>
    publicKeyOf(token, await factsAt(token, handle, 'public')),
  );
  return new Set(all.flatMap((spki) => (spki === null ? [] : publicKeyName(spki))));
}

interface Distribution {
  /** The numbers of certificates and of keys for which it was made. */
  readonly size: string;
  readonly byKey: Promise<ReadonlyMap<Handle, readonly Certificate[]>>;
}

/** For the certificates with one id. Each search of the token makes new lists, and so drops these results. */
const DISTRIBUTIONS = new WeakMap<readonly Certificate[], Distribution>();

async function distribute(token: Token, id: string, certificates: readonly Certificate[]): Distribution['byKey'] {
  const byKey = new Map<Handle, Certificate[]>();
  for (const { certificate, keys, kind } of await ownersUnder(token, id, certificates))
    for (const { handle } of keys)
      addTo(byKey, handle, kind === 'own' ? certificate : { ...certificate, isStray: true });
  return byKey;
}

async function withIdOf(token: Token, { id, handle }: KeyFacts): Promise<readonly Certificate[]> {
  const certificates = id === '' ? undefined : (await allCertificates(token, true)).get(id);
  if (certificates === undefined) return [];
  const keys = await entriesWithId(token, id);
  if (keys.length === 1) return (await distribute(token, id, certificates)).get(handle) ?? [];

  const size = `${certificates.length}/${keys.length}`;
  let distribution = DISTRIBUTIONS.get(certificates);
  if (distribution?.size !== size) {
    distribution = { size, byKey: distribute(token, id, certificates) };
    DISTRIBUTIONS.set(certificates, distribution);
    distribution.byKey.catch(() => DISTRIBUTIONS.delete(certificates));
  }
  return (await distribution.byKey).get(handle) ?? [];
}

/** Returns the certificates that a private key takes along, without those of their issuers. Throws CryptokiError. */
export async function certificatesOf(token: Token, key: KeyFacts): Promise<readonly Certificate[]> {
  const spki = await publicKeyOf(token, key);
  const certifying = spki === null ? [] : await certificatesWithPublicKey(token, spki);
  return [...(await withIdOf(token, key)), ...certifying.filter(({ id }) => id !== key.id || id === '')];
}
