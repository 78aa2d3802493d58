/** Decides whether certificates fit on a device. The previews of adapters and the plan share this rule. */
import { quantity } from '../primitives/encoding/quantities.ts';
import type { Finding } from './adapter.ts';

/** The end of a reason with the cause `lost-certificates`. */
export const WITHOUT_CERTIFICATES =
  'to move the key alone, leave out import-certificates (-i without_certificates=true)';

/**
 * The output `certificateRoom` of a preview, on a device that holds only so many certificates. A preview sees only some
 * keys, so the plan adds up what all of them need (src/plan/target/target-room.ts).
 */
export interface CertificateRoom {
  readonly limit: number;
  readonly stored: number;
  /** Names the certificates that the call would create. Keys with the same issuer use one name for it. */
  readonly needed: readonly string[];
}

/** Blocks a call whose certificates do not fit after `earlier` ones of the same plan. Returns null if they fit. */
export function certificateOverflow(
  device: string,
  { limit, stored, needed }: CertificateRoom,
  { earlier = 0, isKey }: { readonly earlier?: number; readonly isKey: boolean },
): Finding | null {
  if (needed.length === 0 || stored + earlier + needed.length <= limit) return null;
  const before = earlier === 0 ? '' : `, and gets ${earlier} earlier in this plan`;
  const fact = `no room for ${quantity(needed.length, 'certificate')} on ${device}: it holds at most ${limit}, has ${stored}${before}`;
  const reason = `${fact}; delete certificates there`;
  if (!isKey) return { level: 'block', reason };
  return { level: 'block', reason: `${reason} or, ${WITHOUT_CERTIFICATES}`, cause: 'lost-certificates' };
}
