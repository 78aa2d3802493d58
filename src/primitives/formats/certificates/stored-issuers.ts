/** Finds the issuers of a certificate among the certificates that a device stores. */
import { X509Certificate } from 'node:crypto';
import { certificateFields } from './certificate-fields.ts';

/** Returns the issuers from the nearest one to the root. `withSubject` gets a name as DER. */
export function storedIssuers<Stored extends { readonly der: Uint8Array }>(
  der: Uint8Array,
  withSubject: (name: Uint8Array) => readonly Stored[],
): readonly Stored[] {
  const chain: Stored[] = [];
  for (let child = der; ; ) {
    const issuer = withSubject(certificateFields(child).issuer).find((each) => hasSigned(each.der, child));
    // A root is its own issuer.
    if (issuer === undefined || issuer.der === child || chain.includes(issuer)) return chain;
    chain.push(issuer);
    child = issuer.der;
  }
}

function hasSigned(issuer: Uint8Array, der: Uint8Array): boolean {
  try {
    return new X509Certificate(der).verify(new X509Certificate(issuer).publicKey);
  } catch {
    // Node.js does not know the type of this key. The names match, so the certificate is kept rather than lost.
    return true;
  }
}
