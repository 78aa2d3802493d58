/**
 * Decides which command comes next. For a migration, that is `migrate`, `retire` or `evidence`, with the wave and the
 * consent that are due. Without a migration, it is a single playbook. Old keys are retired only after their copies were
 * compared.
 */

import { existsSync, statSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { canRetireKeys, canSwitchOffKeys } from '../../device/migration-abilities.ts';
import { WITHOUT_SWITCH_OFF } from '../../device/properties/working-key.ts';
import type { AssessedKey, Place } from '../../gate/assessment/assessed-key.ts';
import { acceptedTrust } from '../../gate/assessment/assurances.ts';
import { isEditedSince, taskAfterPlaybooks } from '../../gate/assessment/open-keys.ts';
import type { Places } from '../../gate/assessment/places.ts';
import {
  endOfWaitingTime,
  hasLeftPublicKeyOn,
  isRetiredByStatement,
  nextStepOf,
  type RetirementStep,
} from '../../gate/assessment/retirement.ts';
import { isRetiring, STAGES } from '../../playbook/stages.ts';
import { dayOf, quantity } from '../../primitives/encoding/quantities.ts';
import { plainFileName, quotedPath } from '../../primitives/encoding/shell-word.ts';
import { firstNames } from '../../primitives/encoding/wording.ts';
import { currentApprovals, isUnsigned } from '../../records/approvals/state.ts';
import { namedKey } from '../../records/plans/key-list.ts';
import { type MigrationPlanHead, runOfPlan } from '../../records/plans/migration-plan.ts';
import { migrationOf, stageOf } from '../../records/plans/model.ts';
import { hasOwnPlace } from '../../records/plans/wave-order.ts';
import { type Concern, labelsOf, type Turn } from './concern.ts';
import { type FollowedMigration, usedMigration } from './followed-migration.ts';
import type { KnownRuns } from './known-runs.ts';
import type { OpenWork } from './open-work.ts';
import { type Invocation, migrateCommand, withWave } from './remedies.ts';
import { lastWorkOf, type RunRecord, verificationsOf } from './run-record.ts';
import { endsInRetirement, groupsOf, inputOf, NOTHING_ELSE, playbookFor } from './suggested-commands.ts';
import { type ConsentOption, TASK_KINDS, type TaskKind } from './tasks.ts';
import { runsAfter } from './verdicts.ts';
import { needsRun, planOfWave } from './wave-plan.ts';

export const USUAL_KEY = 'operator.pem';
export const USUAL_EVIDENCE = 'evidence';
export const NEW_KEY = 'openssl ecparam -name prime256v1 -genkey -noout -out';

const NAMED_WAVES = 12;
const AFTER_SIGNING = 'When the approvers have signed, this command takes their signatures and goes on.';

export interface NextCommand {
  /** The arguments of `keyferry`. Null if the evidence is signed, and nothing is left. */
  readonly command: string | null;
  /** Sentences that say when the command is due, or what it needs. */
  readonly before: readonly string[];
  /** Says what the command does, if its name does not. */
  readonly purpose?: string;
  /** The wave of `migrate`. */
  readonly wave?: string | undefined;
  /** Set if the command is a step of the retirement. */
  readonly step?: RetirementStep;
  /** Set if the command takes signatures that are still missing. */
  readonly toSign?: ToSign;
  /** The plan file whose work the command goes on with. */
  readonly planFile?: string | undefined;
}

/** A run, or the file of a saved plan. */
export type ToSign = { readonly run: string } | { readonly path: string };

/** The things that the command itself has done or seen, and that no ledger has. */
export interface Progress {
  /** Set if `migrate` has not finished the wave that the operator has chosen. Without `wave`: the whole list. */
  readonly unfinished?: Unfinished | undefined;
  /** The plan file that the command has run. `isOpen`: it still has work. */
  readonly plan?: { readonly path: string; readonly isOpen: boolean; readonly lacksSignatures?: boolean } | undefined;
  /** The plan file that the command has written. `hasQuestion`: it leaves keys out until people have answered. */
  readonly writtenPlan?:
    | { readonly path: string; readonly head: MigrationPlanHead; readonly hasQuestion: boolean }
    | undefined;
  /** The wave for which the command has written a plan without work. Empty for the whole list. */
  readonly idleWave?: string;
  /** The last run of the command. */
  readonly run?: string | undefined;
  /** True if a plan has found work for `migrate`. */
  readonly hasWork?: boolean;
  /** True if the plan blocks all of that work, so that nobody should sign it. */
  readonly isAllBlocked?: boolean;
  /** The step that the operator has chosen, and whose plan `retire` has only shown. */
  readonly shownStep?:
    | { readonly step: RetirementStep; readonly wave: string | undefined; readonly skipWait: boolean }
    | undefined;
}

interface Unfinished {
  readonly wave: string | undefined;
  /** The kinds of the tasks that are due. Default: those that the ledger knows for the wave. */
  readonly due?: readonly TaskKind[] | undefined;
  /** A run that has stopped goes on with the options that it has had. */
  readonly options?: readonly ConsentOption[];
}

interface Situation {
  readonly known: KnownRuns;
  readonly migration: FollowedMigration;
  readonly waves: OpenWork['waves'];
  readonly keys: readonly AssessedKey[];
  /** The keys that have a copy or a finished successor, and still exist. */
  readonly settled: readonly AssessedKey[];
  /** The keys that are still to be retired, but that the last check has not seen. */
  readonly unseen: readonly AssessedKey[];
}

export function nextOfMigration(situation: Situation, progress: Progress): NextCommand {
  return (
    writtenPlan(progress) ??
    wayBack(situation) ??
    correctedList(situation) ??
    chosenStep(progress) ??
    unfinishedStep(situation, progress) ??
    migration(situation, progress) ??
    withUnseenKeys(
      checkOfExpiry(situation) ?? retirement(situation) ?? lastCheck(situation) ?? evidence(situation),
      situation,
    )
  );
}

function withUnseenKeys(next: NextCommand, { unseen, migration: { from } }: Situation): NextCommand {
  if (unseen.length === 0 || !canRetireKeys(from)) return next;
  const keys = `${quantity(unseen.length, 'old key')} (${firstNames(labelsOf(unseen), 3)})`;
  const warning = `The last check has not seen ${keys} that keyferry has not destroyed. If such a key belongs to another login, run keyferry check with that login, and retire the key from there.`;
  return { ...next, before: [warning, ...next.before] };
}

function writtenPlan({ writtenPlan: plan }: Progress): NextCommand | undefined {
  if (plan === undefined) return undefined;
  const { path, head, hasQuestion } = plan;
  const wave = head.wave ?? undefined;
  if (head.quorum === 0) return { command: runOfPlan(path, head), before: [], wave };
  if (!hasQuestion) return { ...signing(path, head), wave };
  const asItIs = head.isIdle ? '' : ` To have it signed as it is, run: keyferry ${runOfPlan(path, head)}`;
  const before = [`Answer first, and write the plan again, so that the approvers sign only once.${asItIs}`];
  return { command: `${withWave('migrate', wave)} --out ${quotedPath(path)} --force`, before, wave };
}

const signing = (path: string, head: MigrationPlanHead): NextCommand => ({
  command: runOfPlan(path, head),
  before: [AFTER_SIGNING],
  toSign: { path },
});

/** `next` takes the signatures of the run, and goes on. */
function afterSignatures(next: NextCommand, record: RunRecord | undefined): NextCommand {
  if (record === undefined || !currentApprovals(record.approvals).some(isUnsigned)) return next;
  return { ...next, before: [AFTER_SIGNING], toSign: { run: record.run } };
}

const correctedList = ({ migration: { choices } }: Situation): NextCommand | undefined =>
  choices.listProblem === undefined ? undefined : { command: 'check', before: ['Correct the list of keys.'] };

function wayBack({ migration: { rollbacks, to } }: Situation): NextCommand | undefined {
  if (rollbacks.length === 0) return undefined;
  const why = `The keys on ${to.name} are retired. To use them again, roll back ${rollbacks.join(' and then ')}. If they were deleted since, migrate them back instead.`;
  return { command: `rollback ${rollbacks[0]}`, before: [why] };
}

function chosenStep({ shownStep }: Progress): NextCommand | undefined {
  if (shownStep === undefined) return undefined;
  const { step, wave, skipWait } = shownStep;
  return { command: `${withWave(`retire --step ${step}`, wave)}${skipWait ? ' --skip-wait' : ''}`, before: [] };
}

/** Several waves can wait at once, so the run of the command itself takes precedence over the oldest one. */
function unfinishedRun(
  { known, migration }: Situation,
  own?: string,
): { record: RunRecord; stage: string; wave: string | undefined } | undefined {
  const all = known.records.filter(({ isOver, plan }) => !isOver && migrationOf(plan) === migration.name);
  const record = all.find(({ run }) => run === own) ?? all[0];
  return record && { record, stage: stageOf(record.plan), wave: known.wavesOfRuns?.get(record.run) };
}

function unfinishedStep(situation: Situation, { unfinished, run: own }: Progress): NextCommand | undefined {
  const run = unfinishedRun(situation, own);
  if (run === undefined || !isRetiring(run.stage) || unfinished !== undefined) return undefined;
  const command = withWave(`retire --step ${run.stage.at(-1)}`, run.wave);
  return afterSignatures({ command, before: [] }, run.record);
}

/** The wave that `migrate` takes next, and the kinds of its tasks that are due. */
interface DueWave {
  readonly wave: string | undefined;
  readonly due: readonly TaskKind[];
}

function migration(situation: Situation, progress: Progress): NextCommand | undefined {
  const { unfinished, hasWork } = progress;
  const run = unfinishedRun(situation);
  const choices = run?.wave === undefined ? nextWaves(situation) : [run.wave];
  const [dueWave] = choices;
  if (unfinished === undefined && dueWave === undefined && run === undefined && !hasWork) return undefined;
  const wave = unfinished === undefined ? dueWave : unfinished.wave;
  const next = commandForWave(situation, progress, { wave, due: unfinished?.due ?? dueIn(situation, wave) });
  const named = unfinished === undefined ? choices.filter((each) => each !== '') : [];
  const isUnordered = named.length > 1 && !named.some(hasOwnPlace);
  const choice = `Choose the next wave. From the smallest to the largest, they are: ${firstNames(named, NAMED_WAVES)}`;
  const before = isUnordered ? [choice, ...next.before] : next.before;
  return afterSignatures({ ...next, before, wave }, run?.record);
}

function commandForWave(situation: Situation, progress: Progress, { wave, due }: DueWave): NextCommand {
  const { unfinished, hasWork = false, isAllBlocked, plan, idleWave } = progress;
  const { choices, old, file } = situation.migration;
  const run = unfinishedRun(situation)?.record;
  const options = consentOptions(due, unfinished?.options ?? []);
  const running = (planFile?: string): NextCommand => ({
    command: [migrateCommand({ wave, planFile }), ...options].join(' '),
    before: [],
    planFile,
  });
  if (plan?.lacksSignatures && run === undefined)
    return { ...running(plan.path), before: [AFTER_SIGNING], toSign: { path: plan.path } };
  if (plan?.isOpen) return running(plan.path);
  if (plan !== undefined && (choices.quorum === 0 || unfinished !== undefined || hasWork))
    return afterPlan({ wave, planFile: plan.path }, hasWork ? [] : due);

  // People who have begun to sign a single run finish that run.
  const isSingleRun = run !== undefined && run.plan.migrationPlan === undefined;
  if (choices.quorum === 0 || isSingleRun || idleWave?.toLowerCase() === (wave ?? '').toLowerCase()) return running();
  const saved = planOfWave(situation.known, situation.migration, { wave, due });
  if (saved === undefined || resolve(saved.path) === resolve(plan?.path ?? '.')) {
    // The work in a plan for the whole list may be that of a later wave.
    const hasOwnWork = hasWork && !isAllBlocked && (!wave || unfinished !== undefined);
    const isRunDue = run === undefined && (old === undefined || hasOwnWork || due.some(needsRun));
    if (isRunDue) return { command: newPlan(wave, dirname(file)), before: [] };
    return run === undefined && areStatements(due) ? { command: 'check', before: [] } : running();
  }
  if (!saved.isSigned && run === undefined) return signing(saved.path, saved.head);
  if (options.length > 0) return running(saved.path);
  return { command: runOfPlan(saved.path, saved.head), before: [], planFile: saved.path };
}

/** Files are re-encrypted before they are put in place, and people decide about each of the two. */
function consentOptions(due: readonly TaskKind[], given: readonly ConsentOption[]): readonly string[] {
  const options = [...due.flatMap((kind) => TASK_KINDS[kind].option ?? []), ...given];
  const first = options.includes('allow-plaintext') ? 'allow-plaintext' : options[0];
  return [...new Set([first ?? [], given].flat())].map((each) => `--${each}`);
}

function newPlan(wave: string | undefined, folder: string, name = 'migration'): string {
  const file = unusedName(join(folder, plainFileName(wave ?? '') || name), '.plan');
  return `${withWave('migrate', wave)} --out ${quotedPath(file)}`;
}

/** A wave that has begun is finished first. Objects without a wave come last, and have the empty name. */
function nextWaves({ keys, migration: { choices, old }, waves }: Situation): readonly string[] {
  const open = [...choices.waves, ''].filter((wave) => old === undefined || waves.has(wave.toLowerCase()));
  if (open.length <= 1) return open;
  const begun = new Set<string | undefined>();
  for (const { view, isDestroyed, decision, hasBegun } of keys) {
    const isOwn = view.locator.serial === old?.device.serial && !isDestroyed && decision === undefined;
    if (isOwn && hasBegun) begun.add(choices.waveOf(namedKey(view))?.toLowerCase());
  }
  const unfinished = open.find((wave) => begun.has(wave.toLowerCase()));
  return unfinished === undefined ? open : [unfinished];
}

const dueIn = ({ waves }: Situation, wave: string | undefined): readonly TaskKind[] =>
  [...waves].flatMap(([name, kinds]) => (!wave || name === wave.toLowerCase() ? [...kinds] : []));

/** Statements and consents need no run, so they need no new plan either. */
const areStatements = (due: readonly TaskKind[]): boolean =>
  due.length > 0 && due.every((kind) => TASK_KINDS[kind].isStatement);

function afterPlan({ wave, planFile = '' }: Invocation, due: readonly TaskKind[]): NextCommand {
  if (areStatements(due)) return { command: 'check', before: [], wave };
  const before = [`${planFile} has no more work, so the rest needs a new plan.`];
  return { command: newPlan(wave, dirname(planFile), 'next'), before, wave };
}

function unusedName(stem: string, ending = ''): string {
  let number = 1;
  const name = (): string => `${stem}${number === 1 ? '' : `-${number}`}${ending}`;
  while (existsSync(name())) number += 1;
  return name();
}

function retirement({ known: { ledger }, migration, settled }: Situation): NextCommand | undefined {
  const { from, to, old, choices } = migration;
  const keys = settled.filter((key) => nextStepOf(key, migration) !== null);
  if (!(choices.isWithoutSwitchOff ? canRetireKeys(from) : canSwitchOffKeys(from)) || keys.length === 0)
    return undefined;
  const isNeeded = (step: RetirementStep): boolean => keys.some((key) => nextStepOf(key, migration) === step);
  if (isNeeded(1)) {
    const when = `When the applications use ${to.name}, stop the old keys from encrypting and signing.`;
    return { command: 'retire --step 1', before: [when], step: 1 };
  }
  if (isNeeded(2)) {
    const when = keys.some((key) => nextStepOf(key, migration) === 2 && isRetiredByStatement(key, migration))
      ? 'When no application uses the old keys any more, take step 2, which starts the waiting time.'
      : 'When nothing needs the old keys any more, disable them.';
    return { command: 'retire --step 2', before: [when], step: 2 };
  }
  const before = ['Step 3 destroys the old keys for ever. It needs two approvers in the devices file.'];
  const end = endOfWaitingTime(keys, choices.daysOfStep3);
  if (end === undefined || end <= Date.now()) return { command: 'retire --step 3', before, step: 3 };
  const canSkip = ledger.checks.get(old?.device.serial ?? '')?.simulated.includes(from.name) === true;
  before.push(
    `The waiting time ends on ${dayOf(end)}.${canSkip ? ` ${from.name} is simulated, so you can skip it.` : ''}`,
  );
  return { command: `retire --step 3${canSkip ? ' --skip-wait' : ''}`, before, step: 3 };
}

function lastCheck({ known: { ledger, records }, migration: { old } }: Situation): NextCommand | undefined {
  const check = old && ledger.checks.get(old.device.serial);
  if (check === undefined || isEditedSince(check, ledger) || runsAfter(check, records).length > 0)
    return { command: 'migrate', before: ['The evidence needs a new check of the devices, with which migrate ends.'] };
  if (check.open + ledger.unreadable.length + ledger.unknownRecords.length > 0)
    return { command: 'migrate', before: [] };
  return undefined;
}

/** This comes before the retirement, because an old key is needed again when its copy has expired. */
function checkOfExpiry({ settled }: Situation): NextCommand | undefined {
  const hasExpired = settled.some(({ expiresAt }) => expiresAt <= Date.now());
  return hasExpired ? { command: 'check', before: ['Copies have expired since the last check.'] } : undefined;
}

function evidence({ known, migration: { file, fileOption, from, choices }, settled }: Situation): NextCommand {
  const inFolder = (name: string): string => relative('.', resolve(dirname(file), name));
  const [key, usual] = [inFolder(USUAL_KEY), inFolder(USUAL_EVIDENCE)];
  // Only its date tells how new a file is, and no file can catch up with a date in the future.
  const lastWork = Math.max(0, ...known.records.map(lastWorkOf).filter((at) => at <= Date.now()));
  const signedAt = statSync(join(usual, 'SHA256SUMS.sig'), { throwIfNoEntry: false })?.mtimeMs ?? -1;
  if (signedAt > lastWork && existsSync(join(usual, 'overview.json'))) return { command: null, before: [] };
  const before: string[] = [];
  const isRetired = canRetireKeys(from) && choices.isWithoutSwitchOff;
  // If keys were replaced, the check itself has this warning.
  if (!canSwitchOffKeys(from) && !isRetired && settled.every(({ arrival }) => arrival !== 'replaced'))
    before.push(
      `keyferry disables no keys on ${from.name}, so they still work. Repeat keyferry check just before anything is deleted there.`,
    );
  if (canRetireKeys(from) && !isRetired && settled.length > 0)
    before.push(
      `The old keys are not retired. To let keyferry destroy them first, remove "${WITHOUT_SWITCH_OFF}: false" from ${file}.`,
      `Then go on with: keyferry retire --step 2${fileOption}`,
      `With that line, they stay on ${from.name}, and only the evidence is left.`,
    );
  if (!existsSync(key)) before.push(`Name your key for the evidence, or create one: ${NEW_KEY} ${quotedPath(key)}`);
  return { command: `evidence --all --key ${quotedPath(key)} --out ${quotedPath(unusedName(usual))}`, before };
}

/** For a state directory without a migration. Returns the arguments of `keyferry`, or null if nothing is left. */
export function nextOfPlaybooks(known: KnownRuns, places: Places, concerns: readonly Concern[]): string | null {
  const commandAt = (turn: Turn): string | undefined =>
    concerns.find((concern) => concern.turn === turn && concern.command !== null)?.command ?? undefined;
  return (
    commandAt('now') ??
    checkOfRenamedDevice(known) ??
    verification(known, places) ??
    commandAt('compared') ??
    commandAt('last') ??
    retiringPlaybook(known, places)
  );
}

/** The records have only the former name of the device, so no command that they suggest would find it. */
function checkOfRenamedDevice({ ledger }: KnownRuns): string | undefined {
  const migration = usedMigration(ledger);
  return migration?.choices === undefined ? undefined : `check${migration.fileOption ?? ''}`;
}

/** Returns the command for copies that nobody has compared since their run, with `verify` or `check`. */
function verification({ records }: KnownRuns, { keys }: Places): string | undefined {
  const compared = new Set(records.filter((record) => verificationsOf(record).length > 0).map(({ run }) => run));
  const unchecked = keys.flatMap(({ place, uncheckedRun }) => (place === 'moved' && uncheckedRun) || []);
  const runs = new Set(unchecked.filter((run) => !compared.has(run)));
  const [run, ...others] = runs;
  return run === undefined ? undefined : `verify ${others.length === 0 ? run : '--all'}`;
}

const NEVER_RETIRED: readonly Place[] = ['destroyed', 'leftBehind', 'needsAttention'];

function retiringPlaybook({ ledger }: KnownRuns, places: Places): string | null {
  // Each task that a playbook can settle has had its turn, and the retirement takes the statements as inputs.
  const old = places.keys.filter(({ place, arrival }) => arrival !== null && !NEVER_RETIRED.includes(place));
  const groups = groupsOf(old).filter(({ route }) => endsInRetirement(route));
  for (const step of [1, 2] as const) {
    const group = groups.find(({ keys }) => keys.some((key) => nextStepOf(key) === step));
    if (group === undefined) continue;
    const needsHalves = step === 1 && group.keys.some(hasLeftPublicKeyOn);
    const inputs = trustInput(group.keys) + (needsHalves ? inputOf('with_public_keys', 'true') : '');
    return `run ${playbookFor(STAGES[`retire-${step}`].playbook, group.route, inputs)}`;
  }
  const [unused] = groups;
  if (unused === undefined) return null;
  const statement = old.map(({ view }) => ledger.statementOf(view)).find(Boolean);
  const elsewhere = statement ? inputOf('elsewhere', statement) : NOTHING_ELSE;
  // The plan says when the waiting time ends and who has to sign. Until then, a run would destroy nothing.
  return `plan ${playbookFor(STAGES['retire-3'].playbook, unused.route, elsewhere)}${trustInput(unused.keys)}`;
}

/** The input speaks for all keys of the command, so an earlier statement is repeated only if they all share it. */
function trustInput(keys: readonly AssessedKey[]): string {
  const [statement, ...others] = new Set(keys.flatMap((key) => acceptedTrust(key) ?? []));
  const isOpen = others.length > 0 || keys.some((key) => taskAfterPlaybooks(key) === 'trust');
  return inputOf('trust', isOpen ? 'Nobody needs signatures of the old keys, says the NAME team' : statement);
}
