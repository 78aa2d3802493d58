/** Finds the certificates in a PKCS#7 file, in which authorities often send a certificate with those of its issuers. */
import { elementsOf, TAG } from '../../encoding/der.ts';

const SIGNED_DATA = '06092a864886f70d010702';
/** `certificates` in SignedData. A version, digest algorithms and a content are before it. */
const CERTIFICATES = 0xa0;

/**
 * Returns the certificates in a PKCS#7 file, for example a `.p7b` of Windows (RFC 5652 §5.1), or null if the bytes are
 * something else. Attribute certificates have other tags, and are left out.
 */
export function certificatesOfPkcs7(der: Uint8Array): readonly Uint8Array[] | null {
  const [type, content] = der[0] === TAG.SEQUENCE ? elementsOf(der) : [];
  if (content === undefined || Buffer.from(type ?? []).toString('hex') !== SIGNED_DATA) return null;
  return elementsOf(content)
    .flatMap(elementsOf)
    .filter(([tag]) => tag === CERTIFICATES)
    .flatMap(elementsOf)
    .filter(([tag]) => tag === TAG.SEQUENCE);
}
