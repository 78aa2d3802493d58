/** Converts the lines of the ledger's files from releases up to 0.7.0. */
import { EARLIER_RELEASE, type Moment } from '../order/moment.ts';

/** These releases have taken every earlier record under the new name of a key for a record of that key. */
export function withJoin<Rename extends { readonly displacedAt?: number | null | undefined }>(rename: Rename): Rename {
  return rename.displacedAt === undefined ? { ...rename, joins: true } : rename;
}

/** They have stored only the date at which a retired key was seen working. */
export function workedIn({ workedAt }: { readonly workedAt?: number }): Moment | undefined {
  return workedAt === undefined ? undefined : { at: workedAt, position: EARLIER_RELEASE };
}
