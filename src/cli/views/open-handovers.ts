/** Reminds people of handovers that are still open. */

import { forEachRun } from '../../operations/project/read-ledger.ts';
import { closingOf, openHandoverText } from '../../operations/status/concerns.ts';
import { Ledger } from '../../records/ledger/ledger.ts';
import { addFolders } from '../../records/ledger/run-facts.ts';
import type { Screen } from '../terminal/screen.ts';

/** Oldest first. Runs that cannot be read are left out; `runs` lists them. */
export async function showOpenHandovers(screen: Screen, home: string): Promise<void> {
  const ledger = new Ledger();
  await forEachRun(home, (record) => addFolders(ledger, record));
  for (const handover of ledger.folders.openHandovers)
    await screen.note(`${openHandoverText(handover).replace(/\.$/, '')}: keyferry ${closingOf(handover)}`);
}
