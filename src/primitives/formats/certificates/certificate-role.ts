/** Reads from a certificate why verifiers accept its key: a CA vouches for it, or they have stored it. */
import { X509Certificate } from 'node:crypto';
import { contentOf, elementsOf, TAG } from '../../encoding/der.ts';
import { certificateFields } from './certificate-fields.ts';

export interface CertificateRole {
  /** True if the key may sign certificates or CRLs. */
  readonly isAuthority: boolean;
  /** True if the subject is also the issuer. */
  readonly isSelfSigned: boolean;
  /** The last day of its validity, for example 2031-05-03. */
  readonly lastDay: string;
}

/** RFC 5280 §4.2.1.9 and §4.2.1.3. */
const BASIC_CONSTRAINTS = '551d13';
const KEY_USAGE = '551d0f';
/** keyCertSign and cRLSign, in the first byte of the key usage. */
const AUTHORITY_USES = 0x06;

/** Returns undefined if the bytes cannot be read as a certificate. */
export function certificateRole(der: Uint8Array): CertificateRole | undefined {
  try {
    const { subject, issuer, validTo } = new X509Certificate(der);
    return {
      isAuthority: certificateFields(der).extensions.some(marksAuthority),
      isSelfSigned: subject?.toLowerCase() === issuer?.toLowerCase(),
      lastDay: new Date(validTo).toISOString().slice(0, 10),
    };
  } catch {
    return undefined;
  }
}

/** `X509Certificate.ca` is not enough, because it is false for a key that only signs CRLs. */
function marksAuthority(extension: Uint8Array): boolean {
  const [oid, ...rest] = elementsOf(extension).map(contentOf);
  const value = rest.at(-1);
  if (oid === undefined || value === undefined) return false;
  const name = Buffer.from(oid).toString('hex');
  if (name === KEY_USAGE) return ((contentOf(value)[1] ?? 0) & AUTHORITY_USES) !== 0;
  if (name !== BASIC_CONSTRAINTS) return false;
  const [flag] = elementsOf(value);
  return flag?.[0] === TAG.BOOLEAN && contentOf(flag)[0] !== 0;
}
