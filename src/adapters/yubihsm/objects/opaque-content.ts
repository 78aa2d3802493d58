/** Splits the content of an opaque object into certificates. The device stores any bytes under any algorithm. */
import { X509Certificate } from 'node:crypto';
import { PEM_DESCRIPTION } from '../../../primitives/encoding/pem.ts';
import { unpackedCertificate } from '../commands/objects.ts';

export interface OpaqueContent {
  /** DER, in the order of the content. No certificate is in the list twice. */
  readonly certificates: readonly Uint8Array[];
  /** True if the content has more than these certificates, OpenSSL's descriptions, white space and zero bytes. */
  readonly hasMore: boolean;
}

const PEM_CERTIFICATE = /-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----([^-]*)-----END [\w ]+-----/g;

/** Returns the certificate with which the bytes begin, or null. */
function leadingCertificate(bytes: Buffer): Buffer | null {
  try {
    const { raw } = new X509Certificate(bytes);
    // Node.js also searches the bytes for PEM.
    return raw.equals(bytes.subarray(0, raw.length)) ? raw : null;
  } catch {
    return null;
  }
}

export function splitContent(stored: Uint8Array): OpaqueContent {
  const found = new Map<string, Uint8Array>();
  /** Returns the bytes behind the certificates, as text. */
  const take = (bytes: Buffer): string => {
    const der = leadingCertificate(bytes);
    if (der === null) return bytes.toString('latin1');
    found.set(der.toString('hex'), der);
    return take(bytes.subarray(der.length));
  };
  const rest = take(Buffer.from(unpackedCertificate(stored))).replaceAll(PEM_CERTIFICATE, (_block, body: string) =>
    take(Buffer.from(body, 'base64')),
  );
  const foreign = rest.replace(PEM_DESCRIPTION, '').replaceAll('\0', '');
  return { certificates: [...found.values()], hasMore: foreign.trim() !== '' };
}
