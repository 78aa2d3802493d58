/** Opens the journal and the devices of a run, to compare its keys with their sources again. */

import type { BoundDevice } from '../../device/adapter.ts';
import { checkPlanDevices } from '../../plan/saved/plan-devices.ts';
import type { Playbook } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { StoredItem } from '../../records/journal/journal.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import type { PlanHead } from '../../records/plans/model.ts';
import { nounOf, type Work, workOf } from '../../records/plans/work.ts';
import { type VerifiedItem, verifyRun } from '../../workflows/checks/verify-run.ts';
import { type Caller, type SessionOptions, withProgress } from '../caller.ts';
import { findMovedFiles } from '../project/find-moved-files.ts';
import { runsIn } from '../project/find-run.ts';
import { knownRuns } from '../project/read-ledger.ts';
import { annotateRun, withDevicesOf } from '../project/read-run.ts';
import type { ComparedItem } from '../report/documents.ts';
import { otherRunsWithArrivals } from './arrived-items.ts';
import { bindPlaybook, pinnedPlaybook } from './bound-playbook.ts';

export interface VerifyOptions {
  /**
   * The role of a device that no longer exists. It is not opened, and copies of its keys are compared with the
   * fingerprints in the plan.
   */
  readonly without?: string;
  readonly all: boolean;
}

interface Comparison {
  readonly run: string;
  readonly options: SessionOptions & VerifyOptions;
  readonly ledger: Ledger | undefined;
  readonly isChosen?: ((stored: StoredItem) => boolean) | undefined;
}

/** Opens the journal and the devices of a run. Its items are compared while `show` reads them. */
export async function withComparison<Shown>(
  caller: Caller,
  { run, options, ledger, isChosen }: Comparison,
  show: (items: AsyncIterable<VerifiedItem>, noun: Work['noun']) => Promise<Shown>,
): Promise<Shown> {
  return await annotateRun(options.home, run, async (journal, isRecorded) => {
    const planned = journal.head().plan as PlanHead;
    const { isInPlace, verbs } = workOf(planned);
    if (isInPlace) {
      throw new KeyferryError('usage', `Run ${run} ${verbs.not} keys and moved none, so there is nothing to compare.`, {
        hint: `See what it did: keyferry status ${run} --items`,
      });
    }
    const withDevices = await withDevicesOf(caller, options, journal);
    const pinned = await pinnedPlaybook(planned, withDevices);
    const without = absentRole(pinned, planned, options);
    const plan = { ...planned, devices: planned.devices.filter(({ role }) => role !== without) };
    const present = Object.fromEntries(Object.entries(pinned.devices).filter(([role]) => role !== without));
    const moved = await findMovedFiles(caller, options.home, journal, pinned);
    // With `--all`, `--device` counts only in the runs that have its role.
    const chosen = Object.entries(options.device ?? {}).filter(([role]) => !options.all || role in present);
    const bind = {
      options: { ...withDevices, device: Object.fromEntries(chosen) },
      concurrency: null,
      plan,
      moved,
      ledger,
    };
    const bound = await bindPlaybook(caller, { ...pinned, devices: present }, { ...bind, secrets: 'unused' });
    try {
      requireDevicesOfRun(plan, bound.devices, pinned);
      const notice = (text: string) => void caller.notice(text);
      const { playbook, devices } = bound;
      const items = verifyRun({
        journal,
        playbook,
        devices,
        moved,
        ledger: bound.ledger,
        isRecorded,
        isChosen,
        notice,
      });
      const noun = nounOf(plan);
      const display = await caller.showReading(`${noun}s`);
      const { migrated, replaced = 0 } = journal.counts();
      const shown = await show(withProgress(items, display, migrated + replaced), noun);
      if (!isRecorded)
        await caller.mention(
          `Another process works on run ${run}, so this result was not recorded. Verify again when the run is over.`,
        );
      return shown;
    } finally {
      await bound.close();
    }
  });
}

/** A run is over, so the usual advice to make a new plan does not help. */
function requireDevicesOfRun(plan: PlanHead, devices: ReadonlyMap<string, BoundDevice>, { over }: Playbook): void {
  const others = plan.devices.flatMap(({ role, serial }) => {
    const present = devices.get(role)?.description.serial ?? serial;
    return present === serial ? [] : { role, text: `${role} has the serial number "${present}", and had "${serial}"` };
  });
  if (others.length > 0) {
    const isOnlySource = over?.kind === 'keys' && others.every(({ role }) => role === over.from);
    const without = isOnlySource ? ' If the old device is gone or was restored, add --without source.' : '';
    const differences = others.map(({ text }) => text).join('; ');
    throw new KeyferryError(
      'plan-devices',
      `The run has used other devices, so nothing was compared: ${differences}.`,
      {
        hint: `Use the devices of the run, or compare the present devices with keyferry check.${without}`,
      },
    );
  }
  checkPlanDevices(plan, devices);
}

/** `--without` names a role or a device. With `--all`, it counts only in the runs that can work without it. */
function absentRole({ over, devices }: Playbook, plan: PlanHead, { without, all }: VerifyOptions): string | undefined {
  const removable = over?.kind === 'keys' ? [over.from] : Object.keys(devices);
  if (without === undefined || removable.includes(without)) return without;
  // Playbooks for one route name their roles after the products, such as `classic`.
  if (without === 'source' && over?.kind === 'keys' && !(without in devices)) return over.from;
  const named = plan.devices.find(({ name, role }) => name === without && removable.includes(role));
  if (named !== undefined || all) return named?.role;
  throw new KeyferryError('usage', `verify can work without ${removable.join(' or ')}, but not without ${without}.`);
}

/** Returns the ledger for the comparison of one run, and the other runs that have moved keys. */
export async function aroundRun(
  home: string,
  run: string,
): Promise<{ readonly ledger: Ledger | undefined; readonly otherRuns: readonly string[] }> {
  // The ledger of a large run needs much memory, and says nothing new if there is no other run.
  if ((await runsIn(home)).length <= 1) return { ledger: undefined, otherRuns: [] };
  const known = await knownRuns(home);
  return { ledger: known.ledger, otherRuns: await otherRunsWithArrivals(home, known, run) };
}

export const comparedJson = ({
  key,
  label,
  verification,
  error,
  isReplaced,
  isByRecord,
}: VerifiedItem): ComparedItem => ({
  key,
  label,
  verification,
  error: error?.toRecord() ?? null,
  isReplaced,
  isByRecord,
});
