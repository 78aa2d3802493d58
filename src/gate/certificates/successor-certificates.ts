/** Finds out which certificates of a successor answer the certificates of its old key. */
import type { Locator } from '../../primitives/keys/key-record.ts';
import type { GateContext } from '../context.ts';
import type { CountedDemand } from '../copy/description.ts';
import type { OldKey } from '../old-key.ts';
import type { DeviceIndex } from '../substitutes/device-index.ts';
import type { Answered, CertificateFolder, Judged } from './certificate-folder.ts';

/** Returns at least one demand. If the old device has several migrations, the one with the best answers speaks. */
export async function demandsOn(
  context: GateContext,
  old: OldKey,
  on: DeviceIndex,
  successor: Locator,
): Promise<readonly CountedDemand[]> {
  const replacement = { from: old.bound, old: old.record.locator, entry: old.entry, to: on, successor };
  const migrations = context.ledger.consentsOf(old.record.locator.serial);
  let best: readonly CountedDemand[] = [];
  for (const choices of migrations.length === 0 ? [undefined] : migrations) {
    const folder = await context.certificateFolder(choices?.certificates ?? '');
    const demands = await counted((await folder.judge(replacement, choices ?? {})).demands, folder, on);
    if (demands.every(({ counting }) => counting.length > 0)) return demands;
    if (best.every(({ answers }) => answers.length === 0)) best = demands;
  }
  return best;
}

async function counted(
  demands: readonly Answered[],
  folder: CertificateFolder,
  on: DeviceIndex,
): Promise<readonly CountedDemand[]> {
  const isRightlyStored = demands.some(({ answers }) => answers.some((answer) => answer.isStored && fits(answer)));
  const results: CountedDemand[] = [];
  for (const demand of demands) {
    const fitting = demand.answers.filter(fits);
    const counting = fitting.filter(({ isStored }) => isStored);
    let isTaken = false;
    for (const answer of counting.length > 0 ? [] : fitting) {
      const room = answer.file && (await folder.roomFor(on.bound, answer.file));
      if (room === 'none' || (room === 'taken' && isRightlyStored)) counting.push(answer);
      else if (room === 'taken') isTaken = true;
    }
    results.push({ ...demand, counting, isTaken });
  }
  return results;
}

export const fits = ({ refused }: Judged): boolean => refused.length === 0;
