/** Puts certificates into the order of a chain. */
import type { X509Certificate } from 'node:crypto';

export const isRoot = (certificate: X509Certificate): boolean => certificate.subject === certificate.issuer;

/** Returns the issuers among `candidates`, from the nearest one to the root. Each has signed the one before it. */
export function issuersOf(certificate: X509Certificate, candidates: readonly X509Certificate[]): X509Certificate[] {
  const others = candidates.filter((each) => each.fingerprint256 !== certificate.fingerprint256);
  const issuer = others.find((each) => certificate.checkIssued(each) && certificate.verify(each.publicKey));
  if (issuer === undefined) return [];
  return isRoot(issuer) ? [issuer] : [issuer, ...issuersOf(issuer, others)];
}
