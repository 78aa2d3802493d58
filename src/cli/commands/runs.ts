/** `keyferry runs` lists the runs of a state directory, and `runs prune` deletes old ones. */

import { runsIn } from '../../operations/project/find-run.ts';
import { ledgerIn } from '../../operations/project/read-ledger.ts';
import { recordOf } from '../../operations/project/read-run.ts';
import { type RunRecord, retryable } from '../../operations/status/run-record.ts';
import { operatorError } from '../../primitives/errors/or-error.ts';
import { openHome } from '../../primitives/storage/home.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { confirm } from '../terminal/prompt.ts';
import { createScreen } from '../terminal/screen.ts';
import { showOpenHandovers } from '../views/open-handovers.ts';
import { type ListedRun, showPruned, showRuns } from '../views/runs-view.ts';

export interface PruneOptions {
  readonly keep: number;
  readonly yes: boolean;
}

async function listedRuns(home: string): Promise<readonly ListedRun[]> {
  const listed: ListedRun[] = [];
  for (const run of await runsIn(home)) {
    try {
      listed.push({ run, record: await recordOf(home, run), error: null });
    } catch (error) {
      listed.push({ run, record: null, error: operatorError(error) });
    }
  }
  return listed;
}

export async function list(shell: Shell, options: CommonOptions): Promise<number> {
  const screen = createScreen(shell.io);
  await showRuns(screen, await listedRuns(options.home), options.json);
  if (!options.json) await showOpenHandovers(screen, options.home);
  return 0;
}

/** Only the journals show that the signatures of a plan were used, or have ended. */
const hasOpenSignatures = ({ plan }: RunRecord): boolean => (plan.migrationPlan?.approval?.expiresAt ?? 0) > Date.now();

/** Deletes no run that `overview`, reports or later plans need, because nobody could say then where its keys are. */
export async function prune(shell: Shell, options: CommonOptions & PruneOptions): Promise<number> {
  const home = await openHome(options.home);
  const over = (await listedRuns(options.home))
    .flatMap(({ record }) => record ?? [])
    .filter((record) => record.isOver && !record.isOwned && retryable(record) === 0 && !hasOpenSignatures(record));
  const { neededRuns } = await ledgerIn(options.home);
  const isNeeded = ({ run, wrappingKeys, plan }: RunRecord): boolean =>
    neededRuns.has(run) || wrappingKeys.length > 0 || plan.inventory?.lacksNamedKey === true;
  const needed = over.filter(isNeeded).length;
  const old = over.flatMap((record) => (isNeeded(record) ? [] : record.run)).slice(options.keep);
  if (old.length > 0 && !options.yes) await confirm(shell.io, `Delete the records of ${old.length} runs?`);
  await home.deleteRuns(old);
  await showPruned(createScreen(shell.io), old, needed, options.json);
  return 0;
}
