/** Takes a certificate apart: its names, serial number, public key and extensions. */
import { elementsOf } from '../../encoding/der.ts';

export interface CertificateFields {
  readonly serial: Uint8Array;
  readonly issuer: Uint8Array;
  readonly subject: Uint8Array;
  /** SubjectPublicKeyInfo. Node.js cannot read the public keys of all certificates, but every certificate has one. */
  readonly publicKey: Uint8Array;
  readonly extensions: readonly Uint8Array[];
}

const VERSION = 0xa0;
const EXTENSIONS = 0xa3;

/**
 * Returns fields of a certificate, as DER. The caller has checked that this is a certificate. RFC 5280 §4.1:
 * TBSCertificate begins with version (optional), serialNumber, signature, issuer, validity, subject and
 * subjectPublicKeyInfo.
 */
export function certificateFields(der: Uint8Array): CertificateFields {
  const [tbs = der] = elementsOf(der);
  const elements = elementsOf(tbs);
  const [serial = der, , issuer = der, , subject = der, publicKey = der] =
    elements[0]?.[0] === VERSION ? elements.slice(1) : elements;
  const extensions = elements
    .filter(([tag]) => tag === EXTENSIONS)
    .flatMap(elementsOf)
    .flatMap(elementsOf);
  return { serial, issuer, subject, publicKey, extensions };
}
