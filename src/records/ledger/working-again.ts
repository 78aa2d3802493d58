/** Records that retired keys were seen with a use, where neither a check nor the plan in a journal shows that. */

import { quantity } from '../../primitives/encoding/quantities.ts';
import { firstNames } from '../../primitives/encoding/wording.ts';
import { type KeyRecord, shownName, usesIn } from '../../primitives/keys/key-record.ts';
import { type Moment, momentOf } from '../order/moment.ts';
import { isOff, type KeyView, viewOf } from './entry.ts';
import type { Ledger } from './ledger.ts';
import type { Sighting } from './project.ts';
import { writeLastingLines } from './records.ts';

export const hasPassedStep2 = (ledger: Ledger, key: KeyRecord | KeyView): boolean =>
  isOff(ledger.find(key)?.decryption);

export const worksAgain = (key: KeyRecord | KeyView, ledger: Ledger): boolean =>
  hasPassedStep2(ledger, key) && ('attributes' in key ? usesIn(key.attributes) : key.uses).length > 0;

export function workingAgainNote(device: string, keys: readonly (KeyRecord | KeyView)[]): string {
  const which = `${quantity(keys.length, 'retired key')} (${firstNames(keys.map(shownName), 3)})`;
  return `Somebody has enabled ${which} on ${device} again, so the waiting time no longer counts. Find out who needs such a key, and then repeat the retirement. Step 2 starts a new waiting time.`;
}

export async function recordWorking(home: string, { keys, ...sighting }: Sighting): Promise<void> {
  const lines = keys.map((key) => ({ key: viewOf(key), isCertified: false }));
  await writeLastingLines(home, { ...sighting, salt: '' }, lines, JSON.stringify(keys[0]?.locator));
}

/** Returns the field with which the line of a record keeps the sighting of a retired key with a use. */
export function workedField(ledger: Ledger, key: KeyRecord): { readonly worked?: Moment } {
  const worked = ledger.find(key)?.worked;
  return worked === undefined ? {} : { worked: momentOf(worked) };
}
