/** Puts certificates into the order of a chain. */
import type { X509Certificate } from 'node:crypto';

export const isRoot = (certificate: X509Certificate): boolean => certificate.subject === certificate.issuer;

export function isSignedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  try {
    return certificate.verify(issuer.publicKey);
  } catch {
    // Node.js does not know the type of this key, so nothing has been verified.
    return false;
  }
}

export const hasIssued = (issuer: X509Certificate, certificate: X509Certificate): boolean =>
  certificate.checkIssued(issuer) && isSignedBy(certificate, issuer);

/** Returns the end of a sentence about a certificate that is not valid now, or null. */
export function whyInvalid({ validFrom, validTo }: X509Certificate): string | null {
  const [start, end] = [new Date(validFrom), new Date(validTo)];
  if (Number.isNaN(start.getTime() + end.getTime())) return 'has no readable period of validity';
  if (end.getTime() < Date.now()) return `expired on ${end.toISOString().slice(0, 10)}`;
  if (start.getTime() <= Date.now()) return null;
  return `is not valid before ${start.toISOString().slice(0, 16).replace('T', ' ')} UTC`;
}

/**
 * Returns the issuers among `candidates`, from the nearest one to the root. Each has signed the one before it. A CA can
 * have several certificates of one key, and one that is valid now is preferred.
 */
export function issuersOf(certificate: X509Certificate, candidates: readonly X509Certificate[]): X509Certificate[] {
  const others = candidates.filter((each) => each.fingerprint256 !== certificate.fingerprint256);
  const issuers = others.filter((each) => hasIssued(each, certificate));
  const issuer = issuers.find((each) => whyInvalid(each) === null) ?? issuers[0];
  if (issuer === undefined) return [];
  return isRoot(issuer) ? [issuer] : [issuer, ...issuersOf(issuer, others)];
}

/** Returns those of `some` that are in the chain of none of the others. `all` may have the links between them. */
export function chainEnds(some: readonly X509Certificate[], all = some): X509Certificate[] {
  const issuers = new Set(some.filter((each) => !isRoot(each)).flatMap((each) => issuersOf(each, all)));
  return some.filter((each) => !issuers.has(each));
}
