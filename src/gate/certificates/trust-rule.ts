/** Says which replaced keys need a statement about trust. The gate decides by it, and all forecasts use it. */
import type { OtherObject } from '../../device/adapter.ts';
import type { KeyClass, Usage } from '../../primitives/keys/key-record.ts';

export const isSigner = (keyClass: KeyClass, uses: readonly Usage[]): boolean =>
  keyClass === 'private' && uses.includes('sign');

export type SignerKind = 'authority' | 'self-signed' | 'bare' | 'end-entity';

/** Undefined stands for a certificate that cannot be read. */
export type Roles = readonly OtherObject['role'][];

export function signerKind(roles: Roles): SignerKind {
  if (roles.some((role) => role?.isAuthority)) return 'authority';
  if (roles.some((role) => role?.isSelfSigned)) return 'self-signed';
  return roles.length === 0 || roles.includes(undefined) ? 'bare' : 'end-entity';
}

/** Verifiers of a key that a CA has certified trust the CA, and not the key. */
export const needsTrustStatement = (kind: SignerKind): boolean => kind !== 'end-entity';

interface RecordedCertificates {
  readonly isCertified: boolean | undefined;
  readonly isTrustAnchor: boolean | undefined;
}

/** Applies the rule to what a check or survey has recorded. Undefined: nobody has looked for a certificate. */
export function isTrustedDirectly({ isCertified, isTrustAnchor }: RecordedCertificates): boolean | undefined {
  if (isCertified === undefined) return undefined;
  return needsTrustStatement(isTrustAnchor ? 'self-signed' : isCertified ? 'end-entity' : 'bare');
}
