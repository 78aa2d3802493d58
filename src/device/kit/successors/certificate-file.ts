/** Reads a certificate that has come back from an authority, and finds its key on a device by the public key. */
import { X509Certificate } from 'node:crypto';
import { certificateFields } from '../../../primitives/formats/certificates/certificate-fields.ts';
import { nameIn } from '../../../primitives/formats/certificates/certificates.ts';
import { chainEnds, isRoot, issuersOf } from '../../../primitives/formats/certificates/chain.ts';
import { distinguishedName } from '../../../primitives/formats/certificates/names.ts';
import type { Finding } from '../../adapter.ts';
import { byAge, certificatesIn, hasExpired } from '../../certificate-files.ts';
import { type Inheritance, invalidLinks, readInheritance } from '../../returned-certificates.ts';
import type { ActingConnection } from '../acting-device.ts';
import { type Action, actionsOver, block, note } from '../action.ts';
import { STORE_CERTIFICATE } from '../successor-contract.ts';

export interface KeyCertificate<Key> {
  readonly certificate: X509Certificate;
  readonly key: Key;
  /** The chain above the certificate, as far as it is known. It has the root only if the old chain had one. */
  readonly issuers: readonly X509Certificate[];
  /** The name of the first issuer that is missing, if the old chain was longer. */
  readonly missingIssuer?: string | undefined;
  /** The label of the old certificate (hex). Absent: the certificate gets the label of its key. */
  readonly label?: string | undefined;
}

export const subjectOf = ({ raw }: X509Certificate): string => nameIn({ der: raw });
export const dayOf = ({ validTo }: X509Certificate): string => new Date(validTo).toISOString().slice(0, 10);

/** The old chain fills the gaps of the file. A root is stored only if the old device had one. */
function chainFor(
  certificate: X509Certificate,
  inFile: readonly X509Certificate[],
  old: Inheritance | undefined,
): Pick<KeyCertificate<never>, 'issuers' | 'missingIssuer'> {
  const { issuers: oldIssuers = [], hasRoot = false } = old ?? {};
  const known = oldIssuers.map(({ der }) => new X509Certificate(Buffer.from(der, 'base64')));
  const chain = issuersOf(certificate, [...inFile, ...known.filter((each) => !hasExpired(each))]);
  const top = chain.at(-1) ?? certificate;
  const isShorter = !isRoot(top) && (hasRoot || chain.length < known.length);
  return {
    issuers: chain.filter((each) => hasRoot || !isRoot(each)),
    missingIssuer: isShorter ? distinguishedName(certificateFields(top.raw).issuer).words : undefined,
  };
}

/** Returns the note about a chain that is shorter than the old one. */
export function chainFindings({ missingIssuer }: KeyCertificate<unknown>): readonly Finding[] {
  if (missingIssuer === undefined) return [];
  return [note(`its chain is shorter than the old one; add the certificate of "${missingIssuer}" to the file`)];
}

/**
 * Returns the certificate of a key of the device, or the reason why the file has none. `keyWith` returns the private
 * key with this public key (SPKI), or null. `like` is the argument of store-certificate. Throws `file-unreadable` if
 * the file has no certificate at all.
 */
export async function certificateIn<Key>(
  file: string,
  device: string,
  keyWith: (spki: Uint8Array) => Promise<Key | null>,
  like?: string,
): Promise<KeyCertificate<Key> | string> {
  const all = certificatesIn(file);
  const matches = new Map<string, Omit<KeyCertificate<Key>, 'issuers'>>();
  // If a key has several certificates, the newest one has renewed the others.
  for (const certificate of all.toSorted(byAge)) {
    const spki = certificateFields(certificate.raw).publicKey;
    const name = Buffer.from(spki).toString('hex');
    const key = matches.has(name) ? null : await keyWith(spki);
    if (key !== null) matches.set(name, { certificate, key });
  }
  const old = readInheritance(like);
  const meant = meantAmong([...matches.values()], all, old);
  const [match, other] = meant;
  const [first] = all;
  if (match === undefined)
    return `no private key on ${device} belongs to the certificate of ${first === undefined ? 'nobody' : subjectOf(first)}; remove this file from the folder, and have the current CSR signed instead`;
  if (other !== undefined)
    return `has certificates of ${meant.length} keys on ${device}; write each into a file of its own`;
  const { certificate } = match;
  if (hasExpired(certificate)) return `the certificate of ${subjectOf(certificate)} expired on ${dayOf(certificate)}`;
  // A migration has judged the certificate already, and may have the consent to store it.
  const [invalid] = old === undefined ? invalidLinks(certificate, all) : [];
  if (invalid !== undefined)
    return `the certificate of ${subjectOf(certificate)} ${invalid.text}; store it when it and its chain are valid`;
  if (old !== undefined && old.fingerprint !== certificate.fingerprint256)
    return 'has changed since keyferry compared it with its request; repeat keyferry migrate';
  return { ...match, ...chainFor(certificate, all, old), label: old?.label };
}

/** The key of an issuer can be on the same device. The file is then meant for the key at the end of the chain. */
function meantAmong<Match extends { readonly certificate: X509Certificate }>(
  matches: readonly Match[],
  all: readonly X509Certificate[],
  old: Inheritance | undefined,
): readonly Match[] {
  const ends = chainEnds(
    matches.map(({ certificate }) => certificate),
    all,
  );
  if (ends.length !== 1) return matches;
  const compared = matches.filter(({ certificate }) => certificate.fingerprint256 === old?.fingerprint);
  return compared.length > 0 ? compared : matches.filter(({ certificate }) => ends.includes(certificate));
}

/** For a certificate that fits its key, and that the device cannot store. In a migration, its file then counts. */
export const staysInFile = (why: string): Finding => ({
  ...block(`${why}; give the file to your applications instead`),
  cause: 'lost-certificates',
});

/** Returns store-certificate for a device that stores none. It still says whether a file fits one of its keys. */
export const storeNoCertificate = <Connection extends ActingConnection>(
  keyWith: (connection: Connection, spki: Uint8Array) => Promise<object | null>,
): Action<Connection> =>
  actionsOver<Connection>()({
    spec: {
      ...STORE_CERTIFICATE,
      summary: 'Check that a certificate belongs to a key of the device, which stores no certificates',
      effect: 'read',
    },
    async preview(connection, { path, like }) {
      const { name = 'the device' } = connection;
      const found =
        path === undefined ? null : await certificateIn(path, name, (spki) => keyWith(connection, spki), like);
      return [typeof found === 'string' ? block(found) : staysInFile(`${name} stores no certificates`)];
    },
    perform: (connection) => Promise.reject(connection.fail('capability-missing', 'it stores no certificates.')),
  });
