/** Says how an item of a run has ended, in the terms that the ledger needs. */

import type { KeyRecord } from '../../primitives/keys/key-record.ts';
import { isAlreadyThere, type StoredItem } from '../journal/journal.ts';
import type { KeyEntry } from './entry.ts';
import type { Dated } from './facts.ts';

/** done: the run has finished the item. found: it had nothing to do, because the result was there. */
export type Ending = 'done' | 'found' | 'failed' | 'rolled-back' | 'left-out' | 'pending';

export function endingOf(stored: StoredItem): Ending {
  const { state } = stored;
  if (state === 'migrated' || state === 'replaced') return 'done';
  if (state === 'failed' || state === 'needs-attention') return 'failed';
  if (state !== 'skipped') return state;
  return isAlreadyThere(stored) ? 'found' : 'left-out';
}

export interface KeyItem {
  readonly entry: KeyEntry;
  readonly stored: StoredItem;
  readonly record: KeyRecord;
  readonly ending: Ending;
  readonly fact: Dated;
}
