/** Builds the result of `migrate` and `retire`: the state, the exit code, the open work and the next command. */

import { hasFailedKeys } from '../../gate/assessment/recorded.ts';
import { isConverting } from '../../playbook/stages.ts';
import { Interruption } from '../../primitives/errors/interruption.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import type { MigrationPlan } from '../../records/plans/migration-plan.ts';
import { stageOf } from '../../records/plans/model.ts';
import { workOf } from '../../records/plans/work.ts';
import type { RunResult } from '../../workflows/engine.ts';
import { knownRuns } from '../project/read-ledger.ts';
import { currentOf } from '../project/read-migration.ts';
import type { MigrationDocument, Wait } from '../report/documents.ts';
import { summaryJson } from '../report/json.ts';
import { openWorkJson, waitsOf } from '../report/open-work-json.ts';
import { signaturesTask } from '../status/command-tasks.ts';
import { type FollowedMigration, findMigration, follow } from '../status/followed-migration.ts';
import type { Progress } from '../status/next-command.ts';
import type { Context } from '../status/object-needs.ts';
import { withRemedies } from '../status/remedies.ts';
import { waitsForApprovers } from '../status/run-record.ts';
import { nextArguments, type Standing, standingOf } from '../status/standing.ts';
import { wordsOf } from '../status/task-words.ts';
import { mergeTasks, type Task } from '../status/tasks.ts';
import type { OpenMigration } from './progress.ts';
import { verdictOf } from './verdict.ts';

export interface MigrationResult {
  readonly document: MigrationDocument;
  readonly exitCode: number;
  readonly standing: Standing;
  /** Only if `migrate` was asked for the whole plan. */
  readonly plan?: MigrationPlan | undefined;
}

type Field =
  | 'stages'
  | 'cannotBeUndone'
  | 'withoutStage'
  | 'withoutCopy'
  | 'check'
  | 'standing'
  | 'waitingTimeEnds'
  | 'digest'
  | 'appeared'
  | 'advice'
  | 'cutOverKeys';

/** The fields of the document that a command has collected. */
export type Parts = Partial<Pick<MigrationDocument, Field>> & {
  readonly runs?: readonly RunResult[];
  /** True if the command was interrupted between its runs, or after them. */
  readonly isInterrupted?: true;
};

/** The way in which a command has ended. It refers to no plan and no survey, because the ledger needs their memory. */
export interface Ending extends Pick<Context, 'forgottenCutOvers'> {
  readonly work: OpenMigration;
  readonly parts: Parts;
  /** The runs that the command has continued before its plan. Its own stages may have made up for their failures. */
  readonly resumed?: readonly RunResult[];
  /** Returns the tasks that the command has found. The command waits for those that are due. */
  readonly tasksIn?: (context: Context) => readonly Task[];
  /** Only for a plan: the tasks that people will be asked for. The command does not wait for them. */
  readonly foreseen?: readonly Task[];
  /** Says what the command knows about its next step. `due` are the tasks for which it waits. */
  progressOf(document: MigrationDocument, due: readonly Task[]): Progress;
  readonly plan?: MigrationPlan;
}

/** Runs have changed the devices, so an interruption after them must not hide their results. Throws other errors. */
export function interruptedParts(error: unknown, runs: readonly RunResult[]): Parts {
  if (!(error instanceof Interruption) || runs.length === 0) throw error;
  return { runs, isInterrupted: true };
}

export async function conclude(ending: Ending): Promise<MigrationResult> {
  const { work, parts, plan, forgottenCutOvers, resumed = [] } = ending;
  const { options } = work;
  const known = await knownRuns(options.home, undefined, options);
  const migration = await followedBy(work, known.ledger);
  const found = ending.tasksIn?.({ ledger: known.ledger, migration }) ?? [];
  const own = remedied(work, mergeTasks(found, missingSignatures(parts)), migration);
  const waitingFor = waitsOf(own, migration);
  const isForgiven = (run: RunResult): boolean => resumed.includes(run) && isMadeGood(run, known.ledger);
  const counting = parts.check ? parts.runs?.filter((run) => !isForgiven(run)) : parts.runs;
  const { document, exitCode } = documentOf(work, parts, waitingFor, counting);
  const due = own.filter(({ isDue }) => isDue);
  const progress = ending.progressOf(document, due);
  const standing = standingOf(known, migration, { ...progress, run: parts.runs?.at(-1)?.run, forgottenCutOvers });

  // The ledger knows all waves. The command of one wave speaks of them only when no wave is left.
  const isOfOneWave = options.wave !== undefined && (standing.next.wave !== undefined || options.dryRun);
  const rest = progress.unfinished !== undefined || isOfOneWave ? [] : standing.tasks;
  const tasks = mergeTasks(ending.foreseen === undefined ? rest : remedied(work, ending.foreseen, migration), own);
  const command = nextArguments(standing);
  const next = command === null ? null : `keyferry ${command}`;
  const left = { ...openWorkJson(tasks, migration), unlisted: unlistedIn(own, migration), next };
  return { document: { ...document, ...left }, exitCode, standing, plan };
}

/** If somebody has damaged the file of the migration meanwhile, the file counts as the command has read it. */
export async function followedBy(work: OpenMigration, ledger: Ledger): Promise<FollowedMigration> {
  const { migration, options, from, to } = work;
  const { serial } = work.surveyed;
  const found =
    findMigration(ledger, { file: migration.file, serial }) ??
    follow(ledger, await currentOf(migration, options, ledger.names), serial);
  const sharedLabels = (): ReadonlySet<string> =>
    new Set([...found.sharedLabels(), ...(work.surveyed.sharedLabels ?? [])]);
  return { ...found, from, to, sharedLabels };
}

export function remedied(work: OpenMigration, tasks: readonly Task[], migration: FollowedMigration): readonly Task[] {
  const { wave, plan: planFile, awaitsCertificates } = work.options;
  return withRemedies(tasks, migration, { wave, planFile, awaitsCertificates });
}

function unlistedIn(tasks: readonly Task[], migration: FollowedMigration): MigrationDocument['unlisted'] {
  const task = tasks.find(({ kind }) => kind === 'unlisted');
  return task && { count: task.count, text: wordsOf(task, migration) };
}

const stoppedRun = ({ runs = [] }: Parts): RunResult | undefined => runs.findLast(({ exitCode }) => exitCode !== 0);

/**
 * True if the only fault of a finished run is that items have failed and have arrived since, or were dropped. The new
 * plan of the command has taken up the dropped ones.
 */
function isMadeGood(result: RunResult, ledger: Ledger): boolean {
  const { run, state, exitCode, plan, leftovers, counts, dropped = 0 } = result;
  const hasOnlyFailedKeys = exitCode === 1 && state === 'done' && leftovers.length + counts.needsAttention === 0;
  if (!hasOnlyFailedKeys) return false;
  if (counts.failed === 0) return dropped > 0;
  if (isConverting(stageOf(plan)) || stageOf(plan) === 'cut-over')
    return ![...ledger.files.states].some((file) => file.run === run && file.state === 'failed');
  if (!['move', 'replace'].includes(workOf(plan).kind)) return false;
  return !hasFailedKeys(ledger, run);
}

const isSigning = (run: RunResult): boolean => run.error?.code === 'approval-waiting';

function missingSignatures(parts: Parts): readonly Task[] {
  const run = stoppedRun(parts);
  if (run === undefined || !isSigning(run)) return [];
  const way = waitsForApprovers(run) ? '' : ` ${run.error?.hint}`;
  return [signaturesTask(`Run ${run.run} waits for signatures.${way}`)];
}

/** The document of a plan that waits for its confirmation. */
export function planToConfirm(work: OpenMigration, parts: Parts, waitingFor: readonly Wait[] = []): MigrationDocument {
  return documentOf({ ...work, options: { ...work.options, dryRun: true } }, parts, waitingFor).document;
}

function documentOf(
  { migration, options, from, to, simulated, requests, publicKeyFiles }: OpenMigration,
  parts: Parts,
  waitingFor: readonly Wait[],
  counting = parts.runs ?? [],
): Pick<MigrationResult, 'document' | 'exitCode'> {
  const { stages = [], runs = [], check = null, isInterrupted, ...rest } = parts;
  const stopped = stoppedRun({ runs: counting });
  const failed = stopped === undefined || isSigning(stopped) ? undefined : stopped;
  const work = { stages, stopped: failed, waitingFor, isInterrupted, isPlan: options.dryRun };
  const { canGo, state, exitCode } = verdictOf(check, work);
  const document = {
    migration: migration.migration,
    from: from.name,
    to: to.name,
    wave: options.wave ?? null,
    simulated,
    state,
    stages,
    runs: runs.map(summaryJson),
    ...(requests.length > 0 && { requests }),
    ...(publicKeyFiles.length > 0 && { publicKeyFiles }),
    ...rest,
    waitingFor,
    check: check?.canGo && !canGo ? null : check,
    error: failed?.error?.toRecord(),
  };
  return { document, exitCode };
}
