/** Knows the earlier file names of CSRs, so that no key gets a second CSR, and no CSR is called lost. */

/**
 * Returns the names under which the CSR of a key without a label may lie already. Earlier releases wrote `.csr` and
 * `-ID.csr`, and the name has the id as long as the key has no certificate with a label.
 */
export const otherRequestNames = (ids: readonly string[]): readonly string[] => [
  '.csr',
  ...ids.flatMap((id) => [`-${id}.csr`, `id-${id}.csr`]),
];
