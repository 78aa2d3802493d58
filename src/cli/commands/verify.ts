/**
 * The command `verify`: compares the migrated keys of one run or of all runs with their sources again, and records the
 * results in the journals.
 */

import { KeyferryError } from '../../errors/keyferry-error.ts';
import type { StoredItem } from '../../journal/journal.ts';
import type { Ledger } from '../../ledger/ledger.ts';
import { checkPlanDevices } from '../../plan/compare-inventory.ts';
import type { PlanHead } from '../../plan-model/model.ts';
import { nounOf, type Work, workOf } from '../../plan-model/work.ts';
import type { Playbook } from '../../playbook/model.ts';
import { arrivalsByRun, newestComparable, otherRunsWithArrivals } from '../../session/arrived-items.ts';
import { bindPlaybook, pinnedPlaybook } from '../../session/bound-playbook.ts';
import { findRun, runsIn } from '../../session/find-run.ts';
import { knownRuns } from '../../session/read-ledger.ts';
import { annotateRun, withDevicesOf } from '../../session/read-run.ts';
import { type VerifiedItem, verifyRun } from '../../workflows/checks/verify-run.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { withProgress } from '../terminal/progress-display.ts';
import { createScreen } from '../terminal/screen.ts';
import { type UnverifiedRun, verifyAllView, verifyView } from '../views/verify-view.ts';

export interface VerifyOptions {
  /**
   * The role of a device that no longer exists. It is not opened, and copies of its keys are compared with the
   * fingerprints in the plan.
   */
  readonly without?: string;
  readonly all: boolean;
}

type Options = CommonOptions & VerifyOptions;

export async function verify(shell: Shell, requestedRun: string | undefined, options: Options): Promise<number> {
  const { home, json } = options;
  if (options.all && requestedRun !== undefined)
    throw new KeyferryError('usage', '--all covers every run, so it cannot be combined with the name of a run.');
  const named = await findRun(home, requestedRun);
  if (options.all) return await verifyAll({ ...shell, typedSecrets: new Map() }, options);
  const run = requestedRun === undefined ? ((await newestComparable(home)) ?? named) : named;
  const screen = createScreen(shell.io);
  if (run !== named && !json) await screen.note(`Verifying run ${run}, because no newer run has anything to compare.`);
  // The ledger of a large run needs much memory, and says nothing new if there is no other run.
  const known = (await runsIn(home)).length > 1 ? await knownRuns(home) : undefined;
  const otherRuns = known === undefined ? [] : await otherRunsWithArrivals(home, known, run);
  const { different } = await withComparison(shell, { run, options, ledger: known?.ledger }, (items, noun) =>
    verifyView(screen, json, noun).show(run, items, otherRuns),
  );
  return different === 0 ? 0 : 5;
}

async function verifyAll(shell: Shell, options: Options): Promise<number> {
  const known = await knownRuns(options.home);
  const { ledger } = known;
  const view = verifyAllView(createScreen(shell.io), options.json);
  const unverified: UnverifiedRun[] = [];
  const arrivals = await arrivalsByRun(options.home, known);
  // Opening a run that cannot be read gives its error.
  for (const run of [...arrivals.keys(), ...ledger.unreadable].sort()) {
    const noteError = (error: unknown): void => {
      if (!(error instanceof KeyferryError)) throw error;
      unverified.push({ run, error });
    };
    // The output stays complete if a device is lost in the middle of a run.
    async function* untilError(items: AsyncIterable<VerifiedItem>): AsyncIterable<VerifiedItem> {
      try {
        yield* items;
      } catch (error) {
        noteError(error);
      }
    }
    // A refused PIN must not be tried once for each run, because devices lock after a few attempts.
    const retryPin = options.retryPin && unverified.length === 0;
    const comparison = { run, options: { ...options, retryPin }, ledger, isChosen: arrivals.get(run)?.has };
    await withComparison(shell, comparison, (items, noun) => view.add(run, untilError(items), noun)).catch(noteError);
  }
  const { different } = await view.end(unverified);
  return different + unverified.length === 0 ? 0 : 5;
}

interface Comparison {
  readonly run: string;
  readonly options: Options;
  readonly ledger: Ledger | undefined;
  readonly isChosen?: ((stored: StoredItem) => boolean) | undefined;
}

/** Opens the journal and the devices of a run. Its items are compared while `show` reads them. */
async function withComparison<Shown>(
  shell: Shell,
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
    const pinned = await pinnedPlaybook(planned);
    const without = absentRole(pinned, options);
    const plan = { ...planned, devices: planned.devices.filter(({ role }) => role !== without) };
    const present = Object.fromEntries(Object.entries(pinned.devices).filter(([role]) => role !== without));
    const bind = { options: await withDevicesOf(shell, options, journal), concurrency: null, plan, ledger };
    const bound = await bindPlaybook(shell, { ...pinned, devices: present }, { ...bind, secrets: 'unused' });
    try {
      checkPlanDevices(plan, bound.devices);
      const screen = createScreen(shell.io);
      const notice = (text: string) => void screen.note(text);
      const { playbook, devices } = bound;
      const items = verifyRun({ journal, playbook, devices, ledger: bound.ledger, isRecorded, isChosen, notice });
      const noun = nounOf(plan);
      const display = await shell.showReading(`${noun}s`);
      const { migrated, replaced = 0 } = journal.counts();
      const shown = await show(withProgress(items, display, migrated + replaced), noun);
      if (!isRecorded && !options.json)
        await screen.note(
          `Another process works on run ${run}, so this result was not recorded. Verify again when the run is over.`,
        );
      return shown;
    } finally {
      await bound.close();
    }
  });
}

/** With `--all`, the role of `--without` counts only in the runs that can work without it. */
function absentRole({ over, devices }: Playbook, { without, all }: VerifyOptions): string | undefined {
  const removable = over?.kind === 'keys' ? [over.from] : Object.keys(devices);
  if (without === undefined || removable.includes(without)) return without;
  if (all) return undefined;
  throw new KeyferryError('usage', `verify can work without ${removable.join(' or ')}, but not without ${without}.`);
}
