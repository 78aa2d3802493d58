/** Takes one step of the retirement for the keys of a migration that the check has cleared. */

import { canRetireKeys, canSwitchOffKeys } from '../../device/migration-abilities.ts';
import { NO_WARNING, WITHOUT_SWITCH_OFF } from '../../device/properties/working-key.ts';
import { destroyingRuns } from '../../gate/assessment/places.ts';
import { endOfWaitingTime, type RetirementStep } from '../../gate/assessment/retirement.ts';
import { isRetiring } from '../../playbook/stages.ts';
import { dayOf } from '../../primitives/encoding/quantities.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { markClaims } from '../../records/journal/device-claims.ts';
import type { KeyView } from '../../records/ledger/entry.ts';
import { FINDINGS, holdsUpOnlyDestruction } from '../../records/ledger/findings.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import type { Listing } from '../../records/plans/key-list.ts';
import { stageOf } from '../../records/plans/model.ts';
import type { RunResult } from '../../workflows/engine.ts';
import { type Caller, withDevicePool } from '../caller.ts';
import { ledgerIn } from '../project/read-ledger.ts';
import type { StageDocument, Wait } from '../report/documents.ts';
import { waitsOf } from '../report/open-work-json.ts';
import { missedStepTasks, notRetiredTasks, tooEarlyTasks } from '../status/command-tasks.ts';
import type { Progress } from '../status/next-command.ts';
import { checkedObject } from '../status/open-objects.ts';
import { isOver } from '../status/run-record.ts';
import type { Task } from '../status/tasks.ts';
import { lastStatementTasks, workingKeyTasks } from '../status/working-keys.ts';
import type { CheckedObject } from './check/check-device.ts';
import { checkOldDevice } from './check/check-old-device.ts';
import { checkJson } from './check/check-report.ts';
import type { MigrationCallbacks } from './migrate.ts';
import { type OpenMigration, openMigration, resumeOwnRuns } from './progress.ts';
import {
  conclude,
  type Ending,
  followedBy,
  interruptedParts,
  type MigrationResult,
  type Parts,
  planToConfirm,
  remedied,
} from './result.ts';
import { ReadyKeys } from './retirement/ready-keys.ts';
import { retiredKeys, statedKeys } from './retirement/statements.ts';
import { isListed, listedIn } from './routes/listed-objects.ts';
import { retiringPlaybookOf } from './stages/playbook-changes.ts';
import { givenInputs, planStage, readStage, runStage, type Stage, stageDocument } from './stages/stage.ts';
import type { MigrationOptions } from './work.ts';

export interface RetireOptions extends MigrationOptions {
  /** Absent: the first step that some key still needs. */
  readonly step?: RetirementStep | undefined;
  readonly skipBlocked: boolean;
  /** Leaves out the waiting time before step 3. Only for a simulated device. */
  readonly skipWait: boolean;
}

export async function retire(
  caller: Caller,
  options: RetireOptions,
  callbacks: MigrationCallbacks,
): Promise<MigrationResult> {
  return await conclude(await withDevicePool(caller, options, (pooled) => retireInPool(pooled, options, callbacks)));
}

async function retireInPool(
  caller: Caller,
  options: RetireOptions,
  { follow, confirm, pausesIfInterrupted, takeSignatures }: MigrationCallbacks,
): Promise<Ending> {
  const work = await openMigration(caller, options, follow);
  requireRetirable(work, options);
  // Without a step, the command continues only a run about which it asks first, and then takes no further step.
  const isWanted = (stage: string, lacksSignatures: boolean): boolean =>
    options.step === undefined
      ? isRetiring(stage) && lacksSignatures && takeSignatures !== undefined
      : stage === `retire-${options.step}`;
  const runs = [...(await resumeOwnRuns(work, isWanted, { takeSignatures }))];
  const step = options.step ?? STEPS.find((each) => runs.some(({ plan }) => stageOf(plan) === `retire-${each}`));
  try {
    return await takeStep(work, { ...options, step }, confirm, runs);
  } catch (error) {
    if (!pausesIfInterrupted) throw error;
    return { work, parts: interruptedParts(error, runs), progressOf: () => ({}) };
  }
}

/** `runs` has the runs that the command has continued, and gets the new one. */
async function takeStep(
  work: OpenMigration,
  options: RetireOptions,
  confirm: MigrationCallbacks['confirm'],
  runs: RunResult[],
): Promise<Ending> {
  const ending = (parts: Parts, tasks: readonly Task[] = [], progress: Progress = {}): Ending => ({
    work,
    parts: { ...parts, runs },
    tasksIn: () => tasks,
    progressOf: () => progress,
  });
  if (runs.some(({ exitCode, state }) => exitCode !== 0 || !isOver(state))) return ending({});

  // The plan shares the reading of the check.
  const since = options.dryRun ? undefined : await markClaims(options.home);
  const { parts, tasks, waitingFor, next, lastWarnings, warnings } = await findStep(work, options);
  if (next === null) return ending(parts, tasks);
  const warned = (plan: StageDocument): StageDocument =>
    withNotes(plan, [...warnings, ...(next.step === 3 ? lastWarnings : [])]);
  const stage = await stageFor(work, options, next);
  if (options.dryRun) {
    const plan = warned(stageDocument(stage, await planStage(work, stage)));
    return ending({ ...parts, stages: [plan] }, tasks, afterPlan(plan, next.step, options));
  }

  const ask = async (plan: StageDocument): Promise<void> =>
    await confirm?.(planToConfirm(work, { ...parts, runs, stages: [warned(plan)] }, waitingFor));
  const consent = { allowPlaintext: false, skipBlocked: options.skipBlocked, confirm: ask };
  const { plan: planned, result } = await runStage(
    work,
    stage,
    consent,
    since && { ...(await readStage(work, stage)), since },
  );
  const plan = warned(planned.document);
  const open = [...tasks, ...tooEarlyTasks(next.step, planned.status.summary.skip, plan.skipped[0])];
  if (result === null) return ending({ ...parts, stages: [plan] }, open);
  runs.push(result);
  // The counts and the check are from before the run, so the result leaves them out.
  const isWaiting = next.step === 2 && result.exitCode === 0;
  const advice = isWaiting ? testOfApplications(plan, result.run, work.from.name) : undefined;
  return ending({ stages: [{ ...plan, run: result.run }], advice }, open);
}

const withNotes = (plan: StageDocument, notes: readonly string[]): StageDocument => ({
  ...plan,
  notes: [...plan.notes, ...notes],
  stageNotes: [...plan.stageNotes, ...notes],
  notable: { ...plan.notable, notes: [...plan.notable.notes, ...notes] },
});

/** keyferry runs no application, so the waiting time is their only test. */
function testOfApplications({ workingKeys = 0 }: StageDocument, run: string, old: string): readonly string[] {
  return [
    'Run each application once now, also those that run rarely, because keyferry has tried none of them.',
    ...(workingKeys > 0 ? [`Keys on ${old} still work, so do that while the application cannot reach ${old}.`] : []),
    `If an application fails, take this step back with: keyferry rollback ${run}`,
  ];
}

function requireRetirable(work: OpenMigration, { skipWait }: RetireOptions): void {
  const { from } = work;
  const refuse = (message: string, hint: string): KeyferryError =>
    new KeyferryError('usage', `${message}; nothing was done.`, { hint });
  if (!canRetireKeys(from))
    throw refuse(
      `keyferry cannot disable the keys of a ${from.adapter} device, so they go on working`,
      'If keyferry check says that the device can go, delete the keys with the tools of the device.',
    );
  if (!canSwitchOffKeys(from) && work.migration[WITHOUT_SWITCH_OFF] === false)
    throw refuse(
      `keyferry cannot disable the keys of a ${from.adapter} device, so ${NO_WARNING}`,
      `To accept that risk, remove "${WITHOUT_SWITCH_OFF}: false" from ${work.migration.file}.`,
    );
  if (skipWait && from.driver !== 'simulated')
    throw refuse(`${from.name} is not simulated, so the waiting time cannot be skipped`, 'Leave out --skip-wait.');
  if (givenInputs(work).without_successor !== undefined)
    throw refuse(
      'retire takes only keys that have a copy or a successor',
      'Leave out without_successor, and give the keys that need no copy the disposition destroy.',
    );
}

interface NextStep extends Pick<Stage, 'keyList' | 'input'> {
  readonly step: RetirementStep;
  /** True if no key of the step can be disabled. */
  readonly onlyStates: boolean;
}

async function stageFor(work: OpenMigration, options: RetireOptions, next: NextStep): Promise<Stage> {
  const { step, onlyStates, ...steering } = next;
  const name = `retire-${step}` as const;
  const statesUnused = Boolean(steering.input?.unused);
  const playbook = await retiringPlaybookOf(work, name, { statesUnused, onlyStates, skipWait: options.skipWait });
  return { name, playbook, ...steering, listsKeys: options.items };
}

/** If the operator has chosen a step or a wave, the plan that the operator has just read is the step to take. */
function afterPlan({ summary, blocks }: StageDocument, step: RetirementStep, options: RetireOptions): Progress {
  const { wave, skipWait } = options;
  const isChosen = options.step !== undefined || wave !== undefined;
  const canRun = summary.skip < summary.total && blocks.length + summary.block === 0;
  return isChosen && canRun ? { shownStep: { step, wave, skipWait } } : {};
}

interface FoundStep {
  readonly parts: Parts;
  /** The tasks for the keys that `retire` leaves alone. */
  readonly tasks: readonly Task[];
  readonly waitingFor: readonly Wait[];
  /** Null if no key is ready for the step. */
  readonly next: NextStep | null;
  readonly lastWarnings: readonly string[];
  /** Signs that the step is a slip. */
  readonly warnings: readonly string[];
}

type CheckedKey = Extract<CheckedObject, { readonly key: KeyView }>;

/** The checked objects and the ledger are local to this function, so that their memory is free for the plan. */
async function findStep(work: OpenMigration, options: RetireOptions): Promise<FoundStep> {
  const names = { old: work.migration.from, others: [work.migration.to] };
  const { objects, report, lastWarnings } = await checkOldDevice(work.caller, names, work.options);
  const { serial } = report.head.device;
  const ledger = await ledgerIn(options.home, work.options);
  const migration = await followedBy(work, ledger);
  const { own, listed } = await ownKeys(work, objects, { serial, ledger });
  // Step 2 starts the waiting time again for a key that an application has used.
  const isReady = ({ result }: CheckedKey): boolean =>
    FINDINGS[result.finding].mayGo ||
    result.finding === 'in-use' ||
    (holdsUpOnlyDestruction(result.finding) && options.step !== 3);
  const needed = own.filter((object) => !isReady(object));
  const ready = own.filter(isReady).map(({ key }) => key);
  const encrypting = new Set(own.flatMap(({ key, result }) => (result.hasEncryptingPublicKey ? key : [])));
  const keys = new ReadyKeys(ready, { ledger, migration }, encrypting);
  const destroyed = destroyingRuns(ledger, serial).length;
  const end = endOfWaitingTime(keys.assessed(keys.before(3)), migration.choices.daysOfStep3);
  const parts = {
    standing: { ...keys.standing, destroyed, stillNeeded: needed.length },
    waitingTimeEnds: end === undefined ? undefined : new Date(end).toISOString(),
    check: checkJson(report),
  };

  const step = options.step ?? STEPS.find((each) => keys.before(each).length > 0);
  const due = step === undefined ? [] : keys.dueFor(step, options.skipWait);
  const {
    keys: taken,
    unstated,
    input,
  } = step === 3 ? statedKeys(due, { ledger, migration }) : { keys: due, unstated: [], input: keys.inputFor(due) };
  // Step 2 itself settles the tasks of the keys that it takes.
  const settled = new Set(step === 2 ? due : []);
  const working = workingKeyTasks(keys.assessed(ready.filter((key) => !settled.has(key))), migration, step);
  const open = needed.map((object) => checkedObject(object, ledger));
  const early = step === undefined ? [] : missedStepTasks(step, keys.behind(step, options.skipWait));
  const tasks = remedied(
    work,
    [...notRetiredTasks(open, { ledger, migration }), ...working, ...early, ...lastStatementTasks(unstated)],
    migration,
  );
  const keyList = retiredKeys(taken, listed, { ledger, migration });
  const onlyStates = step === 2 && !keys.switchesOffAny(due);
  const next = step === undefined || taken.length === 0 ? null : { step, onlyStates, keyList, input };
  const warnings = step === 2 ? slowClockNotes(ledger) : [];
  return { parts, tasks, waitingFor: waitsOf(tasks, migration), next, lastWarnings, warnings };
}

/** This is no refusal, because the clock of the earlier runs may have been the wrong one. */
function slowClockNotes({ positions }: Ledger): readonly string[] {
  const { laterDate } = positions.next().position;
  if (laterDate === undefined) return [];
  return [
    `CHECK THE CLOCK: this computer has the date ${dayOf(Date.now())}, but keyferry has records from ${dayOf(laterDate)}. If the clock is slow, correct it before this step. Otherwise those records have a wrong date, and this step is due again if that date comes before step 3.`,
  ];
}

const STEPS: readonly RetirementStep[] = [1, 2, 3];

/** Returns the keys that the list names, and that nobody leaves behind. */
async function ownKeys(
  work: OpenMigration,
  objects: readonly CheckedObject[],
  device: { readonly serial: string; readonly ledger: Ledger },
): Promise<{ readonly own: readonly CheckedKey[]; readonly listed: ReadonlyMap<string, Listing> | null }> {
  const all = objects.filter((object) => 'key' in object);
  const others = objects.flatMap((object) => ('other' in object ? object.other : []));
  const listed = await listedIn(
    work,
    all.map(({ key }) => key),
    { ...device, objects: others },
  );
  work.decisions.names = device.ledger.names;
  const { leave } = work.decisions;
  const isLeft = ({ key, result }: CheckedKey): boolean =>
    result.decision !== undefined || leave?.find({ kind: key.kind, ...key.locator })?.value === 'leave';
  return { own: all.filter((each) => isListed(each, listed) && !isLeft(each)), listed };
}
