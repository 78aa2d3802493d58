/** Issues the X.509 certificates of simulated devices (RFC 5280 §4.1), signed with ECDSA or RSA over SHA-256. */
import { type KeyObject, randomBytes, sign } from 'node:crypto';
import { derElement, derInteger, TAG } from '../primitives/encoding/der.ts';
import { signatureAlgorithm, withSignature } from '../primitives/formats/certificates/x509-parts.ts';

export interface Extension {
  /** Contents of the object identifier, in hex. */
  readonly oid: string;
  readonly isCritical?: boolean;
  /** DER, without the octet string around it. */
  readonly value: Uint8Array;
}

export interface CertificateParts {
  /** Absent: a random number. */
  readonly serial?: Uint8Array;
  /** DER, as `nameOf` returns it. */
  readonly subject: Uint8Array;
  readonly issuer: Uint8Array;
  /** DER, as `validityOf` returns it. */
  readonly validity: Uint8Array;
  readonly publicKey: KeyObject;
  readonly extensions: readonly Extension[];
  /** The private key of the issuer, EC or RSA. */
  readonly signingKey: KeyObject;
}

const SERIAL_BYTES = 16;
/** Contents of object identifiers, in hex. */
const NAME_TYPES = { commonName: '550403', organization: '55040a' } as const;
/** Tags of the optional parts of TBSCertificate, and of GeneralizedTime. */
const [VERSION, EXTENSIONS, GENERALIZED_TIME] = [0xa0, 0xa3, 0x18];

const sequence = (...parts: readonly Uint8Array[]): Uint8Array => derElement(TAG.SEQUENCE, ...parts);
const identifier = (oid: string): Uint8Array => derElement(TAG.OID, Buffer.from(oid, 'hex'));

/** Returns the certificate in DER. */
export function issueCertificate(parts: CertificateParts): Uint8Array {
  const { serial = randomSerial(), subject, issuer, validity, publicKey, extensions } = parts;
  return signedCertificate(parts.signingKey, (algorithm) =>
    sequence(
      derElement(VERSION, derInteger(Uint8Array.of(2))),
      derInteger(serial),
      algorithm,
      issuer,
      validity,
      subject,
      publicKey.export({ type: 'spki', format: 'der' }),
      derElement(EXTENSIONS, sequence(...extensions.map(extensionElement))),
    ),
  );
}

/** `contentWith` returns TBSCertificate with this algorithm of the signature. */
export function signedCertificate(
  signingKey: KeyObject,
  contentWith: (algorithm: Uint8Array) => Uint8Array,
): Uint8Array {
  const algorithm = { type: signingKey.asymmetricKeyType === 'rsa' ? 'rsa' : 'ec', hash: 'sha256' } as const;
  const content = contentWith(signatureAlgorithm(algorithm));
  const signature = sign('sha256', content, { key: signingKey, dsaEncoding: 'ieee-p1363' });
  return withSignature(content, { ...algorithm, signature });
}

/** A positive number whose first byte is not zero, so that all serial numbers have the same length. */
function randomSerial(): Uint8Array {
  const serial = randomBytes(SERIAL_BYTES);
  serial[0] = ((serial[0] ?? 0) & 0x7f) | 0x40;
  return serial;
}

function extensionElement({ oid, isCritical = false, value }: Extension): Uint8Array {
  const critical = isCritical ? [derElement(TAG.BOOLEAN, Uint8Array.of(0xff))] : [];
  return sequence(identifier(oid), ...critical, derElement(TAG.OCTET_STRING, value));
}

/** A distinguished name with CN, and with O if an organization is given. */
export function nameOf(commonName: string, organization?: string): Uint8Array {
  const part = (type: string, text: string): Uint8Array =>
    derElement(TAG.SET, sequence(identifier(type), derElement(TAG.UTF8_STRING, Buffer.from(text, 'utf8'))));
  const first = organization === undefined ? [] : [part(NAME_TYPES.organization, organization)];
  return sequence(...first, part(NAME_TYPES.commonName, commonName));
}

export const validityOf = (notBefore: Date, notAfter: Date): Uint8Array =>
  sequence(timeOf(notBefore), timeOf(notAfter));

/** Years from 2050 do not fit into UTCTime (RFC 5280 §4.1.2.5). */
function timeOf(date: Date): Uint8Array {
  const text = date.toISOString().replaceAll(/[-:T]|\.\d+/g, '');
  return date.getUTCFullYear() < 2050
    ? derElement(TAG.UTC_TIME, Buffer.from(text.slice(2), 'latin1'))
    : derElement(GENERALIZED_TIME, Buffer.from(text, 'latin1'));
}
