/**
 * Reads the marks of trust: CKA_TRUSTED, and the flags that NSS keeps beside a certificate in an object of their own.
 * keyferry does not copy them, because trust is a decision about the applications of the new device. So plans name
 * them, and `check` counts each as an object. The numbers are those of pkcs11n.h and pkcs11t.h of NSS.
 */

import type { Finding, OtherObject } from '../../../device/adapter.ts';
import { inParallel } from '../../../device/in-parallel.ts';
import { note } from '../../../device/kit/action.ts';
import { markOf, trustedMark } from '../../../device/kit/listed-object.ts';
import { UNTRUSTED } from '../../../device/properties/differences.ts';
import { certificateFields } from '../../../primitives/formats/certificates/certificate-fields.ts';
import type { Certificate } from '../../../primitives/formats/certificates/certificates.ts';
import { nameIn } from '../../../primitives/formats/certificates/certificates.ts';
import { labelHex } from '../../../primitives/keys/key-record.ts';
import { spkiSha256 } from '../../../primitives/keys/public-key.ts';
import { boolAttribute, hexOf, ulongOf } from '../module/attribute-codec.ts';
import { CKA } from '../module/constants.ts';
import type { Handle } from '../module/cryptoki.ts';
import { attempt } from '../module/optional-calls.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';
import { hasTrustMark } from './attribute-table.ts';
import { allCertificates } from './certificates.ts';
import { FailedSearch, searchClass } from './class-search.ts';
import { findSpki } from './public-half.ts';

/** The attributes for TLS servers, TLS clients, e-mail and code signing, in CKO_NSS_TRUST and in CKO_TRUST. */
const PURPOSES: ReadonlyMap<number, readonly number[]> = new Map([
  [0xce534353, [0xce536358, 0xce536359, 0xce53635b, 0xce53635a]],
  [0xb, [0x62c, 0x62d, 0x62f, 0x62e]],
]);

/** The letters of certutil for the values of CK_TRUST. The values that decide nothing have no letter. */
const LETTERS: ReadonlyMap<number, string> = new Map([
  [0, ''],
  [1, 'P'],
  [2, 'C'],
  [3, 'p'],
  [4, ''],
  [0xce534351, 'P'],
  [0xce534352, 'C'],
  [0xce534353, ''],
  [0xce534355, ''],
  [0xce53435a, 'p'],
  [0xce53435b, 'c'],
]);

const NO_FLAGS = ',,';
const UNKNOWN_LETTER = '?';

interface Trust {
  readonly handle: Handle;
  /** Issuer and serial number name the certificate. Both are DER, in hex. */
  readonly issuer: string;
  readonly serial: string;
  /** As `certutil -L` shows them, for example `CT,C,C`. */
  readonly flags: string;
}

/** Other vendors may use the numbers of NSS for something else. Throws CryptokiError. */
async function readTrust(token: Token): Promise<readonly Trust[]> {
  if (!token.info.manufacturer.startsWith('Mozilla')) return [];
  const found: Trust[] = [];
  for (const [objectClass, purposes] of PURPOSES) {
    const read = async (handle: Handle): Promise<Trust> => {
      const readings = await token.read(handle, [CKA.ISSUER, CKA.SERIAL_NUMBER, ...purposes]);
      const [issuer = null, serial = null, ...values] = readings.map((reading) => reading?.value ?? null);
      const [server, client, email, code] = values.map((value) => LETTERS.get(ulongOf(value)) ?? UNKNOWN_LETTER);
      const tls = client === 'C' ? `${server === 'c' ? '' : server}T` : server || client;
      return { handle, issuer: hexOf(issuer), serial: hexOf(serial), flags: [tls, email, code].join() };
    };
    found.push(...(await inParallel(await searchClass(token, objectClass, []), token.parallel, read)));
  }
  return found;
}

const nameOfTrust = ({ issuer, serial }: Pick<Trust, 'issuer' | 'serial'>): string => `${issuer}/${serial}`;

function nameOfCertificate({ der }: Pick<Certificate, 'der'>): string {
  const { issuer, serial } = certificateFields(der);
  return nameOfTrust({ issuer: hexOf(issuer), serial: hexOf(serial) });
}

const FLAGS = new Answers<ReadonlyMap<string, string>>();

/** Names the trust flags of these certificates in a plan. Throws CryptokiError. */
export async function trustFindings(
  token: Token,
  certificates: readonly Pick<Certificate, 'der'>[],
): Promise<readonly Finding[]> {
  if (certificates.length === 0) return [];
  const all = await FLAGS.get(token.login, 'flags', async () => {
    const flagged = (await readTrust(token)).filter(({ flags }) => flags !== NO_FLAGS);
    return new Map(flagged.map((trust) => [nameOfTrust(trust), trust.flags]));
  });
  return (all.size === 0 ? [] : certificates).flatMap((certificate) => {
    const flags = all.get(nameOfCertificate(certificate));
    if (flags === undefined) return [];
    const loss = `keyferry does not copy the NSS trust flags ${flags} of ${nameIn(certificate)}`;
    return [note(`${loss}; set them for the new device with certutil -M, or ${UNTRUSTED}`)];
  });
}

/**
 * Returns the handles of all trust objects, and an entry for each one that has flags. Its content is the same on every
 * device that gives the certificate the same flags. Throws CryptokiError.
 */
export async function trustObjects(
  token: Token,
  salt: Uint8Array | null,
): Promise<{ readonly handles: readonly Handle[]; readonly objects: readonly OtherObject[] }> {
  const all = await readTrust(token);
  const flagged = all.filter(({ flags }) => flags !== NO_FLAGS);
  const certificates = flagged.length === 0 ? [] : [...(await allCertificates(token, true)).values()].flat();
  const byName = new Map(certificates.map((certificate) => [nameOfCertificate(certificate), certificate]));
  const objects = flagged.map((trust): OtherObject => {
    const certificate = byName.get(nameOfTrust(trust));
    const subject = certificate === undefined ? 'a certificate that is not stored' : nameIn(certificate);
    const label = labelHex(`trust flags ${trust.flags} of ${subject}`);
    const content = trust.flags.includes(UNKNOWN_LETTER) ? null : Buffer.from(`${nameOfTrust(trust)}/${trust.flags}`);
    return markOf(trust.serial, label, content, salt);
  });
  return { handles: all.map(({ handle }) => handle), objects: [...objects, ...(await trustedObjects(token, salt))] };
}

/** Throws CryptokiError. */
async function trustedObjects(token: Token, salt: Uint8Array | null): Promise<readonly OtherObject[]> {
  const mark = (name: string, content: Uint8Array | null): OtherObject => trustedMark(name, content, salt);
  // The list of all objects reports a class that the token cannot list.
  const stored = await allCertificates(token, true).catch((error: unknown) => {
    if (!(error instanceof FailedSearch)) throw error;
  });
  const certificates = [...(stored?.values() ?? [])].flat().filter(({ traits }) => hasTrustMark(traits));
  const marks = certificates.map((certificate) => mark(nameIn(certificate), certificate.der));
  // A module that does not know the attribute may refuse the search, or find all keys.
  for (const handle of (await attempt(() => token.find('public', [boolAttribute(CKA.TRUSTED, true)]))) ?? []) {
    const facts = await token.recentFacts(handle, 'public');
    if (!hasTrustMark(facts.traits)) continue;
    const half = await findSpki(token, facts);
    const spki = 'spki' in half ? half.spki : null;
    marks.push(mark(`the public key ${spki === null ? facts.id : spkiSha256(spki).slice(0, 16)}`, spki));
  }
  return marks;
}
