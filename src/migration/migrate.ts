/**
 * Does everything that can be done now for a migration, and says what it waits for. It has no state of its own: it goes
 * by what the devices and the ledger show, so it is always safe to repeat. It never switches off or destroys a key.
 */

import { mkdir } from 'node:fs/promises';
import { markClaims } from '../journal/device-claims.ts';
import { locatorName } from '../keys/key-record.ts';
import { isCleared } from '../ledger/gate/findings.ts';
import { readLeaveList } from '../ledger/leave-list.ts';
import { isRetiring, type StageName } from '../playbook/migration-file.ts';
import { checkJson } from '../report/check-report.ts';
import type { MigrationDocument, StageDocument } from '../report/documents.ts';
import { isOver } from '../report/run-record.ts';
import type { Caller } from '../session/caller.ts';
import { checkOldDevice } from '../session/check-old-device.ts';
import { withDevicePool } from '../session/device-pool.ts';
import { ledgerIn } from '../session/read-ledger.ts';
import type { EarlierPlan } from '../session/ready-run.ts';
import type { Follow } from '../session/start-run.ts';
import { fileError } from '../storage/write-file.ts';
import type { CheckedObject } from '../workflows/checks/check-device.ts';
import { findKeyStages, otherStages } from './find-stages.ts';
import { type MigrationResult, type OpenMigration, openMigration, resultOf, resumeOwnRuns } from './progress.ts';
import { sharingStages } from './sharing.ts';
import {
  byReason,
  canStart,
  type MigrationOptions,
  planStage,
  readStage,
  runStage,
  type Stage,
  stageDocument,
} from './stage.ts';
import { isListed, waitsOf } from './waits.ts';

export interface MigrateOptions extends MigrationOptions {
  readonly allowPlaintext: boolean;
  /** Consent to put the re-encrypted files in the place of the old ones. */
  readonly cutOver: boolean;
}

export interface Attendant {
  readonly follow: Follow;
  /** Called if there is work, and once more before keys are shared. If it rejects, no new run starts. */
  readonly confirm?: ((plan: MigrationDocument) => Promise<void>) | undefined;
}

/** The plans of these stages depend on the results of earlier ones. */
const NEEDS: Readonly<Partial<Record<StageName, readonly StageName[]>>> = {
  certificates: ['replace-pairs'],
  data: ['replace', 'replace-pairs'],
  'cut-over': ['data'],
};

export const migrate = (caller: Caller, options: MigrateOptions, attendant: Attendant): Promise<MigrationResult> =>
  withDevicePool(caller, options, (pooled) => migrateInPool(pooled, options, attendant));

async function migrateInPool(
  caller: Caller,
  options: MigrateOptions,
  { follow, confirm }: Attendant,
): Promise<MigrationResult> {
  const work = await openMigration(caller, options, follow);
  const { migration } = work;
  const leave = migration.leave === undefined ? null : readLeaveList(migration.leave);
  const runs = [...(await resumeOwnRuns(work, (stage) => !isRetiring(stage)))];
  if (runs.some(({ state }) => !isOver(state))) return resultOf(work, { runs });

  const since = options.dryRun ? null : await markClaims(options.home);
  const {
    stages: forKeys,
    unplanned,
    listed,
    unlistedVersions,
    isNeeded,
    hasLostRows,
  } = await findKeyStages(work, leave);
  const stages = [...forKeys, ...(await otherStages(work, isNeeded))];
  const consentFor = ({ name }: Stage) => ({
    allowPlaintext: options.allowPlaintext,
    skipBlocked: name !== 'cut-over',
    isRereading: name === 'data' && hasLostRows,
  });
  const plans = new Map<Stage, StageDocument>();
  const hasWork = (plan: StageDocument): boolean => plan.isLater === true || plan.summary.move > 0;
  const isAllowed = (stage: Stage, plan: StageDocument): boolean =>
    (stage.name !== 'cut-over' || options.cutOver) &&
    (plan.isLater === true ? stage.name !== 'data' || options.allowPlaintext : canStart(plan, consentFor(stage)));
  // The first run changes the devices, so only its own plan is still right when its turn comes.
  const first = new Map<Stage, EarlierPlan>();
  for (const stage of stages) {
    const isLater = [...plans].some(([{ name }, plan]) => NEEDS[stage.name]?.includes(name) && hasWork(plan));
    const read = await readStage(work, stage);
    for (const { source } of read.plan.items)
      if (source.kind === 'key') unplanned.delete(locatorName(source.record.locator));
    const plan = { ...stageDocument(stage, read.plan), ...(isLater ? { isLater } : {}) };
    plans.set(stage, plan);
    if (since !== null && first.size === 0 && !isLater && isAllowed(stage, plan)) first.set(stage, { ...read, since });
  }
  dropFinishedData(plans);
  const startable = [...plans].filter(([stage, plan]) => isAllowed(stage, plan)).map(([stage]) => stage);
  const shown = (): StageDocument[] => [...plans.values()];
  const planned = (parts: Pick<MigrationDocument, 'stages' | 'withoutStage'>): MigrationResult =>
    resultOf({ ...work, options: { ...options, dryRun: true } }, { runs, ...parts });
  const wholePlan = planned({
    stages: shown(),
    withoutStage: unplanned.size === 0 ? undefined : byReason([...unplanned.values()]),
  });
  if (options.dryRun) return wholePlan;
  if (startable.some((stage) => plans.get(stage)?.isLater !== true)) await confirm?.(wholePlan.document);
  else startable.length = 0;

  /** Returns false if a run has not ended well. */
  const runAll = async (chosen: readonly Stage[]): Promise<boolean> => {
    for (const stage of chosen) {
      const isPairs = stage.name === 'replace-pairs';
      if (isPairs) await makeFolders([migration.requests, migration.certificates]);
      const now = isPairs ? { ...stage, input: { folder: migration.requests } } : stage;
      const { plan, result } = await runStage(work, now, consentFor(stage), isPairs ? undefined : first.get(stage));
      first.clear();
      plans.set(stage, { ...plan, ...(result === null ? {} : { run: result.run }) });
      if (result === null) continue;
      runs.push(result);
      if (result.exitCode !== 0) return false;
    }
    return true;
  };
  if (!(await runAll(startable))) return resultOf(work, { runs, stages: shown() });

  let { check, objects } = await checkOpenObjects(work);
  const listedObjects = objects.filter((object) => isListed(object, listed));
  for (const stage of await sharingStages(work, listedObjects))
    plans.set(stage, stageDocument(stage, await planStage(work, stage)));
  const sharing = new Map([...plans].filter(([stage, plan]) => stage.name === 'share' && isAllowed(stage, plan)));
  if (sharing.size > 0) {
    await confirm?.(planned({ stages: [...sharing.values()] }).document);
    if (!(await runAll([...sharing.keys()]))) return resultOf(work, { runs, stages: shown() });
    ({ check, objects } = await checkOpenObjects(work));
  }
  const ledger = await ledgerIn(options.home, work.options);
  const situation = { objects, listed, unlistedVersions, stages: shown(), ledger, lostUses: check?.lostUses };
  const waitingFor = waitsOf(work, { ...situation, ...options });
  return resultOf(work, { runs, stages: shown(), waitingFor, check });
}

/** Returns only the objects for which the old device is still needed. */
async function checkOpenObjects({ caller, migration, options }: OpenMigration): Promise<{
  readonly check: MigrationDocument['check'];
  readonly objects: readonly CheckedObject[];
}> {
  const names = { old: migration.from, others: [migration.to] };
  const { objects, report } = await checkOldDevice(caller, names, options);
  return { check: checkJson(report), objects: objects.filter(({ result }) => !isCleared(result)) };
}

/**
 * Once the old keys are destroyed, nothing can be planned for their files. That is no block if the cut-over has
 * replaced all of these files. The check at the end still looks at every old key that is left.
 */
function dropFinishedData(plans: Map<Stage, StageDocument>): void {
  const named = (wanted: StageName) => [...plans].find(([{ name }]) => name === wanted);
  const [data, cutOver] = [named('data'), named('cut-over')];
  if (data === undefined || cutOver === undefined) return;
  const [stage, { summary }] = data;
  if (summary.block > 0 && summary.move === 0 && cutOver[1].summary.duplicate === summary.total) plans.delete(stage);
}

async function makeFolders(folders: readonly string[]): Promise<void> {
  for (const folder of folders)
    await mkdir(folder, { recursive: true, mode: 0o755 }).catch((error: unknown) => {
      throw fileError(error, `The folder ${folder} cannot be created`);
    });
}
