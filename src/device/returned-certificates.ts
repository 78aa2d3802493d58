/**
 * Judges the certificates that have come back for a successor. `migrate` stores only those that pass, and the gate
 * counts only those.
 */
import { X509Certificate } from 'node:crypto';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { certificateFields } from '../formats/certificates/certificate-fields.ts';
import { identityOf, readRequestInfo } from '../formats/certificates/certificate-request.ts';
import { type Certificate, type Certificates, isCertificates, newest } from '../formats/certificates/certificates.ts';
import { isRoot, issuersOf } from '../formats/certificates/chain.ts';
import { changesIn, type Expected } from '../formats/certificates/compare-certificate.ts';
import type { CertificateChange } from '../keys/certificate-changes.ts';
import type { KeyRef } from '../keys/key-record.ts';
import { spkiSha256 } from '../keys/public-key.ts';
import type { BoundDevice } from './adapter.ts';

export type { Certificates };

/** `unknown`: a certificate was requested, but nothing shows its content any more. `none`: nothing was requested. */
export type Request = Expected | 'unknown' | 'none';

export async function certificatesOfKey({ device }: BoundDevice, key: KeyRef): Promise<Certificates> {
  const { data } = (await device.perform({ action: 'export-certificates', args: { key } })).outputs;
  if (isCertificates(data)) return data;
  throw new KeyferryError('device-refused', `${key.device} does not show the certificates of a key.`);
}

/** Returns null if the old key has no certificate. */
export function requestLike(old: Certificates): Expected | null {
  const der = newest(old)?.der;
  return der === undefined ? null : { ...identityOf(der), issuer: certificateFields(der).issuer };
}

/** `info` is the signed part of a CSR in base64, as a journal has it. Returns null if it is for another key. */
export function recordedRequest(info: string | undefined, publicKeySha256: string): Expected | null {
  if (info === undefined) return null;
  const request = readRequestInfo(Buffer.from(info, 'base64'));
  return spkiSha256(request.spki) === publicKeySha256 ? request : null;
}

export function changesAgainst({ raw }: X509Certificate, request: Request): readonly CertificateChange[] {
  if (request === 'none') return [];
  if (request === 'unknown') return [{ name: 'unknown', text: 'cannot be compared, because its request is missing' }];
  try {
    return changesIn(raw, request);
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    return [{ name: 'unknown', text: 'cannot be compared, because a name in it is malformed' }];
  }
}

/** The argument `like` of store-certificate has this as JSON. */
export interface Inheritance {
  /** The SHA-256 fingerprint of the certificate that was compared. */
  readonly fingerprint: string;
  /** Hex. Absent: the certificate gets the label of its key. */
  readonly label: string | undefined;
  /** The chain above the old certificate, with each certificate in base64 and its label in hex. */
  readonly issuers: readonly Readonly<Record<'der' | 'label', string>>[];
  readonly hasRoot: boolean;
}

/** `replacedLabel` is the label of the old key (hex) if a list gives its successor a new one. */
export function inheritanceOf(certificate: X509Certificate, old: Certificates, replacedLabel?: string): string {
  const own = newest(old);
  const all = [...old.certificates, ...(old.issuers ?? [])];
  const parsed = ({ der }: Certificate): X509Certificate => new X509Certificate(der);
  const chain = own === undefined ? [] : issuersOf(parsed(own), all.map(parsed));
  const inheritance: Inheritance = {
    fingerprint: certificate.fingerprint256,
    label: own?.label === '' || own?.label === replacedLabel ? undefined : own?.label,
    issuers: chain.map(({ raw }) => ({
      der: raw.toString('base64'),
      label: all.find(({ der }) => raw.equals(der))?.label ?? '',
    })),
    hasRoot: chain.some(isRoot),
  };
  return JSON.stringify(inheritance);
}

/** Returns undefined for the empty text. Throws `argument-invalid` if `inheritanceOf` has not written the text. */
export function readInheritance(text = ''): Inheritance | undefined {
  if (text === '') return undefined;
  try {
    const inheritance = JSON.parse(text) as Inheritance;
    for (const { der } of inheritance.issuers) new X509Certificate(Buffer.from(der, 'base64'));
    return inheritance;
  } catch (cause) {
    throw new KeyferryError('argument-invalid', 'the argument "like" takes only the value of item.like', { cause });
  }
}
