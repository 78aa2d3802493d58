/** Knows the usual subject of a CSR, and its earlier file names, so that no key gets a second CSR. */

/** A CSR can be written again, so a key without a certificate is not held up by a question about its subject. */
export const subjectOf = (chosen = ''): string => (chosen.trim() === '' ? 'CN={label}' : chosen);

/**
 * Returns the names under which the CSR of a key without a label may lie already. Earlier releases wrote `.csr` and
 * `-ID.csr`, and the name has the id as long as the key has no certificate with a label.
 */
export const otherRequestNames = (ids: readonly string[]): readonly string[] => [
  '.csr',
  ...ids.flatMap((id) => [`-${id}.csr`, `id-${id}.csr`]),
];
