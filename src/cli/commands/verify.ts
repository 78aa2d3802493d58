/**
 * The command `verify`: compares the migrated keys of one run or of all runs with their sources again, and records the
 * results in the journals.
 */

import { withDevicePool } from '../../operations/caller.ts';
import { findRun } from '../../operations/project/find-run.ts';
import { knownRuns } from '../../operations/project/read-ledger.ts';
import { arrivalsByRun, newestComparable } from '../../operations/runs/arrived-items.ts';
import { aroundRun, type VerifyOptions, withComparison } from '../../operations/runs/compare-run.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { operatorError } from '../../primitives/errors/or-error.ts';
import type { VerifiedItem } from '../../workflows/checks/verify-run.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { createScreen } from '../terminal/screen.ts';
import { showVerified, type UnverifiedRun, verifyAllView } from '../views/verify-view.ts';

type Options = CommonOptions & VerifyOptions;

export async function verify(shell: Shell, requestedRun: string | undefined, options: Options): Promise<number> {
  const { home, json } = options;
  if (options.all && requestedRun !== undefined)
    throw new KeyferryError('usage', '--all covers every run, so it cannot be combined with the name of a run.');
  const named = await findRun(home, requestedRun);
  if (options.all) return await withDevicePool(shell, {}, (pooled) => verifyAll(pooled, options));
  const run = requestedRun === undefined ? ((await newestComparable(home)) ?? named) : named;
  const screen = createScreen(shell.io);
  if (run !== named && !json) await screen.note(`Verifying run ${run}, because no newer run has anything to compare.`);
  const { ledger, otherRuns } = await aroundRun(home, run);
  const { different } = await withComparison(shell, { run, options, ledger }, (items, noun) =>
    showVerified(screen, { run, items, noun, otherRuns }, json),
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
      unverified.push({ run, error: operatorError(error) });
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
