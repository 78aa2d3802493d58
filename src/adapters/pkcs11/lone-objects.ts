/**
 * Finds the objects that no private key takes along when it moves: certificates of others, public keys of partners, and
 * data objects. Somebody who gives the old device back would lose them.
 */
import type { Certificate } from '../../certificates/certificates.ts';
import { labelText } from '../../keys/key-record.ts';
import { boolAttribute, hexOf, ulongAttribute } from './attribute-codec.ts';
import { allCertificates, digestOf, issuersOnToken, nameIn, spkiOfCertificate } from './certificates.ts';
import { CKA, CKO } from './constants.ts';
import { type ObjectName, parseName } from './object-index.ts';
import { findSpki, privateKeyOf } from './public-half.ts';
import type { Token } from './token.ts';

interface LoneObjects {
  /** For example `certificates without a private key`. */
  readonly kind: string;
  readonly names: readonly string[];
}

/** Returns only kinds of which there are objects. Throws CryptokiError. */
export async function loneObjects(token: Token): Promise<readonly LoneObjects[]> {
  await token.ensureIndexed();
  const objects = [...token.index.entries()].map(([name, handle]) => ({ ...parseName(name), handle }));
  const ids = new Set(objects.filter((object) => object.class === 'private').map(({ id }) => id));
  const isHalf = ({ id }: Pick<ObjectName, 'id'>): boolean => id !== '' && ids.has(id);
  const publicKeys: string[] = [];
  for (const object of objects) {
    if (object.class !== 'public' || isHalf(object)) continue;
    const half = await findSpki(token, await token.recentFacts(object.handle, 'public'));
    if (!('spki' in half) || (await privateKeyOf(token, half.spki)) === null) publicKeys.push(nameOf(object));
  }
  const [certificates, data] = await Promise.all([loneCertificates(token, isHalf), dataObjects(token)]);
  return [
    { kind: 'certificates without a private key', names: certificates },
    { kind: 'public keys without a private key', names: publicKeys },
    { kind: 'data objects', names: data },
  ].filter(({ names }) => names.length > 0);
}

const nameOf = ({ label, id }: Pick<ObjectName, 'label' | 'id'>): string =>
  label === '' ? `id ${id === '' ? 'unknown' : id}` : `"${labelText(label) ?? label}"`;

async function loneCertificates(
  token: Token,
  isHalf: (object: Pick<ObjectName, 'id'>) => boolean,
): Promise<readonly string[]> {
  const lone: Certificate[] = [];
  const issuers = new Set<string>();
  for (const [id, certificates] of await allCertificates(token, true)) {
    for (const certificate of certificates) {
      const spki = isHalf({ id }) ? null : spkiOfCertificate(certificate.der);
      if (spki !== null && (await privateKeyOf(token, spki)) === null) lone.push(certificate);
      else for (const issuer of await issuersOnToken(token, certificate)) issuers.add(digestOf(issuer));
    }
  }
  const staying = lone.filter((certificate) => !issuers.has(digestOf(certificate)));
  return staying.map(({ der, label }) =>
    label === '' ? nameIn({ der }) : `${nameOf({ label, id: '' })} (${nameIn({ der })})`,
  );
}

async function dataObjects(token: Token): Promise<readonly string[]> {
  const template = [ulongAttribute(CKA.CLASS, CKO.DATA), boolAttribute(CKA.TOKEN, true)];
  const handles = await token.pool.use((session) => token.module.findObjects(session, template));
  const names: string[] = [];
  for (const handle of handles) {
    const [label, application] = await token.read(handle, [CKA.LABEL, CKA.APPLICATION]);
    const text = hexOf(label?.value ?? null) || hexOf(application?.value ?? null);
    names.push(text === '' ? 'one without a name' : `"${labelText(text) ?? text}"`);
  }
  return names;
}
