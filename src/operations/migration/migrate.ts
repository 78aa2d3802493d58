/**
 * Does everything that can be done now for a migration: it plans, asks for confirmation, runs the stages, and checks
 * the devices. It goes by what the devices and the ledger show, so it is always safe to
 * repeat. It never disables or destroys a key.
 */

import { canSwitchOffKeys } from '../../device/migration-abilities.ts';
import { isRetiring } from '../../playbook/stages.ts';
import { quotedPath } from '../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { isCleared } from '../../records/ledger/findings.ts';
import type { MigrationPlanHead } from '../../records/plans/migration-plan.ts';
import type { RunResult } from '../../workflows/engine.ts';
import { type Caller, withDevicePool } from '../caller.ts';
import { KeptHistory } from '../project/kept-history.ts';
import type { MigrationDocument } from '../report/documents.ts';
import type { Follow } from '../runs/start-run.ts';
import { blockedTask } from '../status/command-tasks.ts';
import type { Progress } from '../status/next-command.ts';
import { isOver } from '../status/run-record.ts';
import { type ConsentOption, optionsOf, type Task } from '../status/tasks.ts';
import { isAboutCertificates } from '../status/wave-plan.ts';
import type { CheckedObject } from './check/check-device.ts';
import { checkOldDevice } from './check/check-old-device.ts';
import { checkJson } from './check/check-report.ts';
import {
  type MigrationDraft,
  missingSignatures,
  partsOf,
  partsOfPlan,
  planMigration,
  shownStages,
} from './planning/plan-migration.ts';
import type { SavedPlan } from './planning/saved-plan.ts';
import { type OpenMigration, openMigration, resumeOwnRuns, type TakeSignatures } from './progress.ts';
import { RemainingWork } from './remaining-work.ts';
import { conclude, type Ending, interruptedParts, type MigrationResult, type Parts, planToConfirm } from './result.ts';
import { isListed } from './routes/listed-objects.ts';
import { keepCertificates, makeFoldersOfBlocked, runStages } from './stages/run-stages.ts';
import { sharingStages } from './stages/sharing.ts';
import type { GivenConsents } from './stages/stage-status.ts';
import type { MigrationOptions } from './work.ts';

export interface MigrateOptions extends MigrationOptions, GivenConsents {
  /** Every plan file with another digest is refused. */
  readonly expectDigest?: string | undefined;
  /** The path to which the plan is written. Nothing runs then. */
  readonly out?: string | undefined;
  /** Lets `out` replace a file. */
  readonly force?: boolean;
  /** If true, nothing runs, and the result has the whole plan. */
  readonly wantsPlan?: boolean;
}

export interface MigrationCallbacks {
  readonly follow: Follow;
  /** If true, an interruption after the first run gives the state `paused`, and is not thrown. */
  readonly pausesIfInterrupted?: boolean;
  /** Called if there is work, and once more before keys are shared. If it rejects, no new run starts. */
  readonly confirm?: ((plan: MigrationDocument) => Promise<void>) | undefined;
  /** Called before the cut-over of this many keys is recorded. Absent: the option `cutOver` alone says so. */
  readonly confirmCutOver?: ((keys: number) => Promise<boolean>) | undefined;
  /** Called before the command uses a plan file or continues a run that may lack signatures, but never in a dry run. */
  readonly takeSignatures?: TakeSignatures | undefined;
}

/** The parts of one command that all its phases share. */
interface Command {
  readonly work: OpenMigration;
  readonly options: MigrateOptions;
  readonly callbacks: MigrationCallbacks;
  readonly saved: SavedPlan | undefined;
  /** The runs that the command has continued or started so far. */
  readonly runs: RunResult[];
}

export async function migrate(
  caller: Caller,
  options: MigrateOptions,
  callbacks: MigrationCallbacks,
): Promise<MigrationResult> {
  return await conclude(await withDevicePool(caller, options, (pooled) => migrateInPool(pooled, options, callbacks)));
}

async function migrateInPool(caller: Caller, asked: MigrateOptions, callbacks: MigrationCallbacks): Promise<Ending> {
  const command = await open(caller, asked, callbacks);
  try {
    return await planRunAndCheck(command);
  } catch (error) {
    if (!callbacks.pausesIfInterrupted) throw error;
    return endingOf(command, interruptedParts(error, command.runs));
  }
}

async function planRunAndCheck(command: Command): Promise<Ending> {
  const { work, options, callbacks, saved, runs } = command;
  // A mistake in this list stops the command before it continues a run.
  void work.decisions.leave;
  const { takeSignatures } = callbacks;
  if (options.plan !== undefined && saved?.head.quorum && !options.dryRun)
    await takeSignatures?.({ path: options.plan });
  const resumed = await resumeOwnRuns(work, (stage) => !isRetiring(stage), {
    digest: saved?.head.digest,
    takeSignatures,
  });
  runs.push(...resumed);
  if (runs.some(({ state }) => !isOver(state))) return endingOf(command, {});

  const isForFile = options.out !== undefined;
  const draft = await planMigration(work, options, { saved, isSaving: isSaving(options), isForFile });
  const signatures = await missingSignatures(draft);
  if (options.dryRun) return await endWithPlan(command, draft, signatures);
  // Nobody is asked to confirm a plan that still lacks its signatures.
  if (signatures.length > 0) return endingOf(command, partsOf(draft), signatures);

  if (draft.firstStage !== undefined) {
    await callbacks.confirm?.({ ...planToConfirm(work, { ...partsOfPlan(draft), runs }), ...draft.openWork });
    const stop = await runStages(draft.work, draft.planned, draft.startable, runs);
    if (stop !== null) return endingOf(command, partsOf(draft), stop.tasks);
  }
  await makeFoldersOfBlocked(draft.planned);
  saved?.release();
  return { ...(await check(command, draft)), resumed };
}

const isSaving = ({ out, wantsPlan }: MigrateOptions): boolean => out !== undefined || wantsPlan === true;

async function open(caller: Caller, asked: MigrateOptions, callbacks: MigrationCallbacks): Promise<Command> {
  const saved = await savedPlanOf(asked);
  const wave = saved === undefined ? asked.wave : (saved.head.wave ?? undefined);
  const dryRun = asked.dryRun || isSaving(asked);
  const options = {
    ...asked,
    wave,
    awaitsCertificates: saved?.head.awaitsCertificates,
    dryRun,
    history: new KeptHistory(),
  };
  return { work: await openMigration(caller, options, callbacks.follow), options, callbacks, saved, runs: [] };
}

async function savedPlanOf(options: MigrateOptions): Promise<SavedPlan | undefined> {
  if (options.plan === undefined && options.expectDigest !== undefined)
    throw new KeyferryError('usage', 'Every new plan has another digest, so --expect-digest needs a plan file.', {
      hint: 'Write one with: keyferry migrate --out FILE',
    });
  if (options.plan === undefined) return undefined;
  if (isSaving(options))
    throw new KeyferryError('usage', 'The plan is in a file already; nothing was done.', {
      hint: `Show it with: keyferry plan show ${quotedPath(options.plan)}`,
    });
  return await (await import('./planning/saved-plan.ts')).SavedPlan.open(options.plan, options);
}

async function endWithPlan(command: Command, draft: MigrationDraft, signatures: readonly Task[]): Promise<Ending> {
  const { out } = command.options;
  const asks = (draft.openWork.openWork ?? []).map(({ text }) => text);
  // If the command asks for the whole plan, this seals it, and writes it to `out`.
  const { stages, hasWork } = draft.planned;
  const { plan, document } = (await draft.file?.finish(stages, { asks, hasWork }, command.options)) ?? {};
  const parts = {
    ...partsOfPlan(draft),
    ...(document && { digest: document.digest, stages: shownStages(document.stages, draft) }),
  };
  const ending = { ...endingOf(command, parts, signatures), foreseen: draft.foreseen };
  if (plan === undefined) return ending;
  if (out === undefined) return { ...ending, plan };
  const { wave } = command.options;
  // Nobody should sign a plan that starts no run.
  if (plan.head.isIdle && !hasQuestion(draft))
    return { ...ending, plan, progressOf: (shown) => ({ ...afterPlan(shown, command.options), idleWave: wave ?? '' }) };
  const writtenPlan = { path: out, head: plan.head, hasQuestion: hasQuestion(draft) };
  return { ...ending, plan, progressOf: () => ({ writtenPlan }) };
}

/** True if the plan lacks keys or their escrow copies until people have answered a question. */
const hasQuestion = ({ found, foreseen }: MigrationDraft): boolean =>
  found.obstacles.questions.some(({ isDue }) => isDue) || foreseen.some(({ kind }) => kind === 'escrow-device');

/** Records the cut-over, checks the devices, and shares the keys that the check has proven. */
async function check(command: Command, draft: MigrationDraft): Promise<Ending> {
  const { options, callbacks, saved, runs } = command;
  const { work, planned, stageTasks, found } = draft;
  const cutOverKeys = await recordCutOver(command, draft);
  let checked = await checkOpenObjects(work, found);

  const ownOf = ({ objects }: OpenObjects): readonly CheckedObject[] =>
    objects.filter((object) => isListed(object, found.listed));
  if (await keepCertificates(work, ownOf(checked))) checked = await checkOpenObjects(work, found);
  const own = ownOf(checked);
  const stages = await (saved?.sharingStages(work, own) ?? sharingStages(work, own));
  for (const stage of stages) await planned.planAgain(stage);
  const sharing = stages.filter((stage) => planned.isAllowed(stage));
  if (sharing.length > 0) {
    const documents = sharing.map((stage) => planned.documentOf(stage));
    await callbacks.confirm?.(planToConfirm(work, { ...partsOf(draft), runs, stages: documents }));
    const stop = await runStages(work, planned, sharing, runs);
    if (stop !== null) return endingOf(command, partsOf(draft), stop.tasks);
    checked = await checkOpenObjects(work, found);
  }

  const needless = ownOf(checked).length === 0 ? planned.dropNeedlessBlocks() : [];
  const hasOpenFile = checked.objects.some(({ result }) => result.file !== undefined);
  if (runs.length > 0 && !hasOpenFile) await planned.planAwaitedCutOvers();
  const remaining = new RemainingWork(work, checked.objects, { ...found, planned, stageTasks, given: options, runs });
  const report = { ...checked.report, notes: [...checked.report.notes, ...found.notes, ...needless] };
  const parts = { ...partsOf(draft), cutOverKeys: cutOverKeys || undefined };
  const ending = endingOf(command, { ...parts, check: report });
  // If the check needs nothing, only the blocks are left to solve.
  if (report.canGo && planned.isBlocked) return { ...ending, tasksIn: () => [blockedTask()] };
  return { ...ending, tasksIn: remaining.tasksIn.bind(remaining), forgottenCutOvers: planned.forgottenCutOvers };
}

async function recordCutOver({ options, callbacks }: Command, { work, found }: MigrationDraft): Promise<number> {
  if (!options.cutOver || canSwitchOffKeys(work.from)) return 0;
  const job = await import('./retirement/cut-over.ts');
  return await job.recordCutOver(work, found, callbacks.confirmCutOver);
}

interface OpenObjects {
  readonly report: NonNullable<MigrationDocument['check']>;
  /** Only the objects for which the old device is still needed. */
  readonly objects: readonly CheckedObject[];
}

async function checkOpenObjects(
  { caller, migration, options }: OpenMigration,
  { obstacles }: MigrationDraft['found'],
): Promise<OpenObjects> {
  const { objects, report } = await checkOldDevice(
    caller,
    { old: migration.from, others: [migration.to] },
    { ...options, obstacleOf: obstacles.of },
  );
  // No stage can help a key that an application still uses. It is a task of the retirement.
  const open = objects.filter(({ result }) => !isCleared(result) && result.finding !== 'in-use');
  // The unconverted files of other waves hold up only the destruction.
  const own = options.wave === undefined ? open : open.filter(({ result }) => result.finding !== 'untried-data');
  return { report: checkJson(report), objects: own };
}

function endingOf({ work, options, saved, runs }: Command, parts: Parts, tasks: readonly Task[] = []): Ending {
  return {
    work,
    parts: { digest: saved?.head.digest, ...parts, runs },
    tasksIn: () => tasks,
    progressOf: (document, due) =>
      options.dryRun ? afterPlan(document, options) : afterWork(document, due, options, saved?.head),
  };
}

/** A plan for the whole migration goes on as every other screen would. */
function afterPlan({ stages }: MigrationDocument, { wave, plan: path }: MigrateOptions): Progress {
  const hasWork = stages.some(({ summary }) => summary.move + summary.block > 0);
  const isChosen = wave !== undefined || path !== undefined;
  return {
    hasWork,
    isAllBlocked: stages.every(({ summary }) => summary.move === 0),
    unfinished: hasWork && isChosen ? { wave } : undefined,
    plan: path === undefined ? undefined : { path, isOpen: hasWork },
  };
}

function afterWork(
  document: MigrationDocument,
  due: readonly Task[],
  given: MigrateOptions,
  head?: MigrationPlanHead,
): Progress {
  const { state, appeared = [] } = document;
  const lacksSignatures = due.some(({ kind }) => kind === 'signatures');
  const hasStopped = state === 'paused' || state === 'failed' || lacksSignatures;
  const options: ConsentOption[] = [];
  if (hasStopped && given.allowPlaintext) options.push('allow-plaintext');
  if (hasStopped && given.cutOver) options.push('cut-over');
  const kinds = due.map(({ kind }) => kind).filter((kind) => kind !== 'unlisted');
  const awaitsCertificates =
    head?.awaitsCertificates === true && appeared.length === 0 && kinds.some(isAboutCertificates);
  const isOpen = hasStopped || optionsOf(due).length > 0 || awaitsCertificates;
  return {
    hasWork: appeared.length > 0,
    unfinished: state === 'done' ? undefined : { wave: given.wave, due: kinds, options },
    plan: given.plan === undefined ? undefined : { path: given.plan, isOpen, lacksSignatures },
  };
}
