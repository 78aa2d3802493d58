/** Reads certificates from files, in PEM, DER or PKCS#7, as certificate authorities send them. */
import { hash, X509Certificate } from 'node:crypto';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { certificateFields } from '../primitives/formats/certificates/certificate-fields.ts';
import {
  type RequestInfo,
  readRequestInfo,
  verifiedRequestInfo,
} from '../primitives/formats/certificates/certificate-request.ts';
import { type CertificateRole, certificateRole } from '../primitives/formats/certificates/certificate-role.ts';
import { whyInvalid } from '../primitives/formats/certificates/chain.ts';
import { certificatesOfPkcs7 } from '../primitives/formats/certificates/pkcs7.ts';
import { pemFrom, readRegularFile } from '../primitives/storage/read-file.ts';

/** Throws `file-unreadable` if the file has no certificate. */
export function certificatesIn(file: string): X509Certificate[] {
  const fail = (why: string, cause?: unknown) =>
    new KeyferryError('file-unreadable', `${file} ${why}`, { scope: 'item', cause });
  let content: Buffer;
  try {
    content = readRegularFile(file);
  } catch (error) {
    throw fail(`cannot be read: ${error instanceof Error ? error.message : String(error)}`, error);
  }
  const text = pemFrom(content);
  const blocks = [...text.matchAll(/-----BEGIN (?:CERTIFICATE|PKCS7|CMS|PKCS #7 SIGNED DATA)-----(.*?)-----END/gs)];
  try {
    const all = blocks.flatMap(([, body = '']) => {
      const der = Buffer.from(body, 'base64');
      return (certificatesOfPkcs7(der) ?? [der]).map((each) => new X509Certificate(each));
    });
    // The certificate of the key is often there twice: alone, and at the beginning of its chain.
    const certificates = [...new Map(all.map((each) => [each.fingerprint256, each])).values()];
    if (certificates.length > 0) return certificates;
  } catch (error) {
    throw fail('has no readable certificate', error);
  }
  if (text.includes('CERTIFICATE REQUEST'))
    throw fail(
      'is a certificate signing request (CSR); send it to the certificate authority, and store the certificate that you get',
    );
  throw fail('has no readable certificate');
}

export const hasExpired = ({ validTo }: X509Certificate): boolean => Date.parse(validTo) < Date.now();

/** The SHA-256 digest in hex, as the lists of devices have it. */
export const digestOf = ({ fingerprint256 }: X509Certificate): string =>
  fingerprint256.replaceAll(':', '').toLowerCase();

/** Ends the name of a file that keyferry writes for a moved key. A file with other content gets another name. */
export const movedEnding = (all: readonly X509Certificate[]): string =>
  `-${hash('sha256', all.map(digestOf).join()).slice(0, 12)}.pem`;

export const roleOf = ({ raw }: X509Certificate): CertificateRole | undefined => certificateRole(raw);

export const publicKeyIn = ({ raw }: X509Certificate): Uint8Array => certificateFields(raw).publicKey;

/** Sorts the newest valid certificate first. Two that were issued in the same second differ in their end. */
export const byAge = (a: X509Certificate, b: X509Certificate): number =>
  Number(hasExpired(a)) - Number(hasExpired(b)) ||
  Number(whyInvalid(a) !== null) - Number(whyInvalid(b) !== null) ||
  Date.parse(b.validFrom) - Date.parse(a.validFrom) ||
  Date.parse(b.validTo) - Date.parse(a.validTo);

export {
  OMITTABLE,
  omissionProblem,
  omitParts,
  omittedNames,
} from '../primitives/formats/certificates/omitted-parts.ts';
export type { RequestInfo };

/** Returns the content of a CSR, or null if the file cannot be read, is no CSR, or was edited. */
export function requestIn(file: string): RequestInfo | null {
  try {
    const info = verifiedRequestInfo(readRegularFile(file).toString('latin1'));
    return info && readRequestInfo(info);
  } catch {
    // The caller treats a request that it does not find as unknown.
    return null;
  }
}
