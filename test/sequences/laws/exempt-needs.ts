/** The needs that the first law lets keyferry forget, because nothing that remains shows them. */
import type { Item } from './end.ts';

export interface ForgottenNeed {
  /** The answer of the check that still knew everything. */
  readonly item: Item;
  /** The steps that have led to the state. */
  readonly steps: readonly string[];
}

/** Only a deleted state directory may cost these needs. The manual must list each of them. */
export const EXEMPT_NEEDS: Readonly<Record<string, (need: ForgottenNeed) => boolean>> = {
  // The row under `leave` names only a label. The state directory had the key for which the decision was made.
  'an object under leave has changed since its decision': ({ item }) =>
    item.reason.includes('has changed since the decision'),

  // The old key no longer has the use, and its device does not say which uses it has had.
  'a copy lacks a use that retire has disabled': ({ item, steps }) =>
    item.finding === 'lost-use' && item.reason.includes('cannot wrap, unwrap') && steps.includes('retire 2'),

  // The entries of the log have no date, and the state directory had the position of step 2.
  'an application has used a key since step 2': ({ item, steps }) =>
    item.finding === 'in-use' && item.reason.includes('the audit log shows') && steps.includes('use source'),

  // Until `migrate` reads the manifest again, only the state directory has the row.
  'a file has left its manifest': ({ item, steps }) =>
    steps.some((step) => {
      const [, file] = /^edit (?:manifest|deks) remove (\S+)/.exec(step) ?? [];
      return file !== undefined && item.reason.includes(`/${file} still needs it`);
    }),
};
