import { canSwitchOffKeys } from '../device/migration-abilities.ts';
import { keys as counted } from '../encoding/quantities.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { markClaims } from '../journal/device-claims.ts';
import { ENCRYPTING } from '../keys/key-record.ts';
import type { KeyView } from '../ledger/entry.ts';
import { FINDINGS } from '../ledger/gate/findings.ts';
import { DAY_MS, retirementOf } from '../ledger/gate/waiting-time.ts';
import { readLeaveList } from '../ledger/leave-list.ts';
import type { Ledger } from '../ledger/ledger.ts';
import type { MigrationDocument, StageDocument, Wait } from '../report/documents.ts';
import type { Caller } from '../session/caller.ts';
import { withDevicePool } from '../session/caller.ts';
import { ledgerIn } from '../session/project/read-ledger.ts';
import { isOver } from '../standing/run-record.ts';
import { checkOldDevice } from './check/check-old-device.ts';
import { checkJson } from './check/check-report.ts';
import { listedIn } from './listed-objects.ts';
import type { Attendant } from './migrate.ts';
import {
  chosenKeys,
  type MigrationResult,
  type OpenMigration,
  openMigration,
  resultOf,
  resumeOwnRuns,
} from './progress.ts';
import {
  givenInputs,
  type MigrationOptions,
  planStage,
  playbookOf,
  readStage,
  runStage,
  type Stage,
  stageDocument,
  type Work,
  withSteps,
} from './stage.ts';
import { statedKeys } from './statements.ts';
import { examplesOf, isListed, trustWait } from './waits.ts';

export type RetirementStep = 1 | 2 | 3;

export interface RetireOptions extends MigrationOptions {
  /** Absent: the first step that some key still needs. */
  readonly step?: RetirementStep | undefined;
  readonly skipBlocked: boolean;
  /** Leaves out the waiting time before step 3. Only for a simulated device. */
  readonly skipWait: boolean;
  /** True if the plan lists every key. */
  readonly items?: boolean;
}

function nextStepOf(key: KeyView, ledger: Ledger): RetirementStep {
  if (key.uses.some((use) => ENCRYPTING.includes(use))) return 1;
  const entry = ledger.find(key);
  return key.uses.length > 0 || entry === undefined || retirementOf(entry) === undefined ? 2 : 3;
}

/** The result only informs the caller. The playbook of step 3 checks the waiting time of each key itself. */
async function endOfWaitingTime(work: Work, keys: readonly KeyView[], ledger: Ledger): Promise<string | undefined> {
  if (keys.length === 0) return undefined;
  const input = (await playbookOf(work, 'retire-3')).inputs.after_days;
  const days = Number(input && (givenInputs(work).after_days ?? input.default));
  const since = keys.reduce((last, key) => {
    const entry = ledger.find(key);
    return Math.max(last, (entry && retirementOf(entry))?.at ?? 0);
  }, 0);
  const end = new Date(since + days * DAY_MS);
  return Number.isNaN(end.getTime()) ? undefined : end.toISOString();
}

export const retire = (caller: Caller, options: RetireOptions, attendant: Attendant): Promise<MigrationResult> =>
  withDevicePool(caller, options, (pooled) => retireInPool(pooled, options, attendant));

async function retireInPool(
  caller: Caller,
  options: RetireOptions,
  { follow, confirm }: Attendant,
): Promise<MigrationResult> {
  const work = await openMigration(caller, options, follow);
  const { from } = work;
  const refuse = (message: string, hint: string): KeyferryError =>
    new KeyferryError('usage', `${message}; nothing was done.`, { hint });
  if (!canSwitchOffKeys(from))
    throw refuse(
      `keyferry cannot switch off the keys of a ${from.adapter} device, so they go on working`,
      'If keyferry check says that the device can go, delete the keys with the tools of the device.',
    );
  if (options.skipWait && from.driver !== 'simulated')
    throw refuse(`${from.name} is not simulated, so the waiting time cannot be skipped`, 'Leave out --skip-wait.');
  if (givenInputs(work).without_successor !== undefined)
    throw refuse(
      'retire takes only keys that have a copy or a successor',
      'Leave out without_successor, or use the playbooks retire-keys-… yourself.',
    );
  const runs = [...(await resumeOwnRuns(work, (stage) => stage === `retire-${options.step}`))];
  if (runs.some(({ exitCode, state }) => exitCode !== 0 || !isOver(state))) return resultOf(work, { runs });

  // The plan shares the reading of the check.
  const since = options.dryRun ? undefined : await markClaims(options.home);
  const { next, ...checked } = await findStep(work, options);
  const found = { ...checked, runs };
  if (next === null) return resultOf(work, found);

  const { step, ...steering } = next;
  const { waitingFor } = found;
  const name = `retire-${step}` as const;
  const written = await playbookOf(work, name);
  const playbook = options.skipWait
    ? await withSteps(work, written, 'each', (each, at) => (written.each[at]?.spec.asksRuns ? null : each))
    : written;
  const stage = { name, playbook, ...steering, listsKeys: options.items };
  const planned = (plan: StageDocument): MigrationResult =>
    resultOf({ ...work, options: { ...options, dryRun: true } }, { ...found, stages: [plan] });
  if (options.dryRun) return planned(stageDocument(stage, await planStage(work, stage)));
  const ask = async (plan: StageDocument): Promise<void> => await confirm?.(planned(plan).document);
  const consent = { allowPlaintext: false, skipBlocked: options.skipBlocked, confirm: ask };
  const { plan, result } = await runStage(work, stage, consent, since && { ...(await readStage(work, stage)), since });
  if (result !== null) runs.push(result);
  const [usual] = plan.skipped;
  if (usual !== undefined) {
    const fact = `Step ${step} is not possible yet for ${counted(plan.summary.skip, 'key')}`;
    waitingFor.push({ what: 'step', text: `${fact}. For example, ${usual.examples[0]}: ${usual.reason}.` });
  }
  const stages = [{ ...plan, ...(result === null ? {} : { run: result.run }) }];
  // The standing and the check are from before the run.
  return resultOf(work, result === null ? { ...found, stages } : { runs, waitingFor, stages });
}

interface FoundStep extends Pick<MigrationDocument, 'standing' | 'waitingTimeEnds' | 'check'> {
  readonly waitingFor: Wait[];
  /** Null if no key is ready for the step. */
  readonly next: ({ readonly step: RetirementStep } & Pick<Stage, 'keyList' | 'input'>) | null;
}

/** The checked objects and the ledger are local to this function, so that their memory is free for the plan. */
async function findStep(work: OpenMigration, options: RetireOptions): Promise<FoundStep> {
  const { migration, from } = work;
  const names = { old: migration.from, others: [migration.to] };
  const { objects, report } = await checkOldDevice(work.caller, names, work.options);
  const { serial } = report.head.device;
  const ledger = await ledgerIn(options.home, work.options);
  const all = objects.filter((object) => 'key' in object);
  const listed = await listedIn(
    work,
    all.map(({ key }) => key),
    { serial, ledger, objects: objects.flatMap((object) => ('other' in object ? object.other : [])) },
  );
  const leave = migration.leave === undefined ? null : readLeaveList(migration.leave);
  const own = all.filter(
    (each) => isListed(each, listed) && each.result.decision === undefined && !leave?.find(each.key.locator),
  );
  const isReady = ({ result }: (typeof own)[number]): boolean => FINDINGS[result.finding].mayGo;
  const ready = own.filter(isReady).map(({ key }) => ({ key, next: nextStepOf(key, ledger) }));
  const needed = own.filter((each) => !isReady(each));
  const before = (step: RetirementStep): number => ready.filter(({ next }) => next === step).length;
  const destroyed = [...ledger.keys()].filter((each) => each.locator.serial === serial && each.destroyed).length;
  const standing = {
    inUse: before(1),
    decryptOnly: before(2),
    switchedOff: before(3),
    destroyed,
    stillNeeded: needed.length,
  };
  const waitingFor: Wait[] = [];
  if (needed.length > 0)
    waitingFor.push({
      what: 'migration',
      text: `${from.name} is still needed for ${counted(needed.length, 'key')} (${examplesOf(needed)}), which retire leaves alone. To see what is missing, run: keyferry ${needed.some(({ result }) => result.finding === 'unknown-needs') ? 'check' : 'migrate'}`,
    });
  if (report.lostUses !== undefined && needed.some(({ result }) => result.lost !== undefined))
    waitingFor.push({ what: 'uses', text: report.lostUses.text });
  const trusted = needed.filter(({ result }) => result.finding === 'open-trust');
  if (trusted.length > 0) waitingFor.push(trustWait(work, trusted));
  const switchedOff = ready.flatMap(({ key, next }) => (next === 3 ? key : []));
  const waitingTimeEnds = await endOfWaitingTime(work, switchedOff, ledger);
  const found = { standing, waitingTimeEnds, waitingFor, check: checkJson(report) };
  const step = options.step ?? ([1, 2, 3] as const).find((each) => before(each) > 0);
  // A key that has missed an earlier step goes into the plan too, which then says so.
  const keys = ready.filter(
    ({ next }) => step !== undefined && (options.skipWait && step === 3 ? next === 3 : next <= step),
  );
  if (step === undefined || keys.length === 0) return { ...found, next: null };
  const due = keys.map(({ key }) => key);
  const stated = step === 3 ? statedKeys(work, due, listed) : { keys: due, unstated: [], input: undefined };
  if (stated.unstated.length > 0)
    waitingFor.push({
      what: 'data',
      text: `Nobody has said what else is encrypted under ${counted(stated.unstated.length, 'key')} (${examplesOf(stated.unstated.map((key) => ({ key })))}), so step 3 leaves them alone. Say it in the column elsewhere of the list of keys.`,
    });
  const locators = stated.keys.map(({ locator }) => locator);
  return { ...found, next: { step, keyList: chosenKeys(locators, listed), input: stated.input } };
}
