/**
 * Builds self-signed certificates for the sample keys of simulated devices. The private key signs them inside its
 * device.
 */
import { randomBytes } from 'node:crypto';
import { derElement, derInteger, TAG } from '../../encoding/der.ts';
import { namePart, type Signature, signatureAlgorithm, usageExtension } from './x509-parts.ts';

interface Sample {
  readonly label: string;
  /** The public key (SPKI, DER). */
  readonly spki: Uint8Array;
  readonly algorithm: Omit<Signature, 'signature'>;
  readonly now: Date;
}

const VALID_YEARS = 2;
const ORGANISATION = '55040a';
const COMMON_NAME = '550403';

/** Returns TBSCertificate (DER, RFC 5280 §4.1), which the private key has to sign. */
export function certificateToSign({ label, spki, algorithm, now }: Sample): Uint8Array {
  const name = label.replaceAll(/[\\",]/g, ' ').trim() || 'sample';
  const subject = derElement(TAG.SEQUENCE, namePart(ORGANISATION, 'Sample'), namePart(COMMON_NAME, name));
  const end = new Date(now);
  end.setUTCFullYear(now.getUTCFullYear() + VALID_YEARS);
  return derElement(
    TAG.SEQUENCE,
    derElement(0xa0, derInteger(Uint8Array.of(2))),
    derInteger(randomBytes(16)),
    signatureAlgorithm(algorithm),
    subject,
    derElement(TAG.SEQUENCE, timeOf(now), timeOf(end)),
    subject,
    spki,
    derElement(0xa3, derElement(TAG.SEQUENCE, usageExtension({ sign: true }, algorithm.type === 'rsa'))),
  );
}

/** UTCTime, which RFC 5280 prescribes until 2049. */
const timeOf = (time: Date): Uint8Array =>
  derElement(TAG.UTC_TIME, Buffer.from(`${time.toISOString().slice(2, 19).replaceAll(/[-T:]/g, '')}Z`));
