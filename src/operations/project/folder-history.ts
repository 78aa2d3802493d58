/**
 * Looks up what the runs of a state directory have packed into the folder of a handover or a backup. Changes nothing.
 */
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import type { Journal } from '../../records/journal/journal.ts';
import type { PlanHead } from '../../records/plans/model.ts';
import { workOf } from '../../records/plans/work.ts';
import { runsIn } from './find-run.ts';
import { readRun } from './read-run.ts';

/** See `OpenContext.packedKeys`. A key is left out if it is not certain which material was packed last. */
export async function packedKeys(home: string, serial: string, salt: string): Promise<readonly Locator[]> {
  const newest = new Map<string, Locator | null>();
  for (const run of await runsIn(home)) {
    try {
      const packed = await readRun(home, run, (journal) => packedBy(journal, serial, salt));
      for (const [name, locator] of packed) if (!newest.has(name)) newest.set(name, locator);
    } catch (error) {
      if (!(error instanceof KeyferryError)) throw error;
      // This run may have replaced the files of all earlier runs.
      break;
    }
  }
  return [...newest.values()].filter((locator) => locator !== null);
}

/** Maps names in the folder to source keys. Null: the run may have written the file, with unknown material. */
async function packedBy(journal: Journal, serial: string, salt: string): Promise<ReadonlyMap<string, Locator | null>> {
  const plan = journal.head().plan as PlanHead;
  const packed = new Map<string, Locator | null>();
  if (workOf(plan).kind !== 'pack' || !plan.devices.some((device) => device.serial === serial)) return packed;
  for await (const { item, state } of journal.items()) {
    if (item.action !== 'move' || item.source.kind !== 'key') continue;
    const { locator } = item.source.record;
    const name = locatorName({ ...locator, serial });
    packed.set(name, state === 'migrated' && plan.salt === salt && !packed.has(name) ? locator : null);
  }
  return packed;
}
