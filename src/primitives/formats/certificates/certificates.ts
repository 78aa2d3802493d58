/** The certificates of a key, as steps pass them on from one device to another. */
import { X509Certificate } from 'node:crypto';
import type { Pkcs11Name } from '../../keys/key-record.ts';
import type { Traits } from '../../keys/traits.ts';

export interface OpaqueObject {
  /** Hex. Absent if the object has the id of its key. */
  readonly id?: string;
  /** Hex. */
  readonly label: string;
  /** It may be PEM or compressed, and have several certificates. */
  readonly content: Uint8Array;
  /** The name in its meta object. */
  readonly name?: Pkcs11Name | undefined;
}

export interface Certificate {
  readonly der: Uint8Array;
  /** Hex. */
  readonly label: string;
  /** Hex. Absent if the certificate has the id of its key. */
  readonly id?: string;
  /** The attributes of its object, if it comes from a PKCS#11 device. */
  readonly traits?: Traits;
  /** The rights of its object, if it comes from a device with such rights. Only that adapter reads them. */
  readonly rights?: string;
  /** The object that holds it on a YubiHSM. Another YubiHSM gets the same object. */
  readonly opaque?: OpaqueObject;
  /** True if it keeps its label and id when its key gets a new name. */
  readonly keepsName?: true;
  /** True if it has the id of the key, but the public key of no key. It only moves with the key. */
  readonly isStray?: true;
}

export interface Certificates {
  readonly kind: 'certificates';
  readonly certificates: readonly Certificate[];
  /** The certificates of the issuers. Each has an id of its own. */
  readonly issuers?: readonly Certificate[];
}

export const isCertificates = (value: unknown): value is Certificates =>
  (value as { kind?: unknown } | null)?.kind === 'certificates';

/** Names the subject of a certificate in messages, for example `CN=shop.example, O=Example`. */
export function nameIn({ der }: Pick<Certificate, 'der'>): string {
  const { subject, subjectAltName } = new X509Certificate(der);
  return subject?.split('\n').toReversed().join(', ') || subjectAltName || 'nobody';
}

/** Returns the certificates that certify the key itself. */
export const ownCertificates = ({ certificates }: Certificates): readonly Certificate[] =>
  certificates.filter(({ isStray }) => !isStray);

/**
 * Returns the certificate that is valid from the latest date. A key keeps its old certificates when it gets a new one.
 */
export const newest = (all: Certificates): Certificate | undefined =>
  ownCertificates(all).toSorted((one, other) => startOf(other) - startOf(one))[0];

const startOf = ({ der }: Certificate): number => Date.parse(new X509Certificate(der).validFrom);
