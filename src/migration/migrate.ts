/**
 * Does everything that can be done now for a migration, and says what it waits for. It has no state of its own: it goes
 * by what the devices and the ledger show, so it is always safe to repeat. It never switches off or destroys a key.
 */

import { mkdir } from 'node:fs/promises';
import { canReencryptFiles, canSwitchOffKeys } from '../device/migration-abilities.ts';
import { quoted } from '../encoding/shell-word.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { markClaims } from '../journal/device-claims.ts';
import { locatorName } from '../keys/key-record.ts';
import { isCleared } from '../ledger/gate/findings.ts';
import { readLeaveList } from '../ledger/leave-list.ts';
import { Ledger } from '../ledger/ledger.ts';
import { isConverting, isRetiring, type StageName } from '../playbook/migration-file.ts';
import type { MigrationDocument, StageDocument } from '../report/documents.ts';
import type { Caller } from '../session/caller.ts';
import { withDevicePool } from '../session/caller.ts';
import { ledgerIn } from '../session/project/read-ledger.ts';
import type { EarlierPlan } from '../session/runs/ready-run.ts';
import type { Follow } from '../session/runs/start-run.ts';
import { isOver } from '../standing/run-record.ts';
import { fileError } from '../storage/write-file.ts';
import type { CheckedObject } from './check/check-device.ts';
import { checkOldDevice } from './check/check-old-device.ts';
import { checkJson } from './check/check-report.ts';
import { fileStages, findKeyStages, otherStages } from './find-stages.ts';
import {
  type MigrationResult,
  type OpenMigration,
  openMigration,
  type Parts,
  resultOf,
  resumeOwnRuns,
} from './progress.ts';
import type { SavedPlan } from './saved-plan.ts';
import { sharingStages } from './sharing.ts';
import {
  byReason,
  canStart,
  lacksFolder,
  type MigrationOptions,
  planStage,
  readStage,
  releaseKeys,
  runStage,
  type Stage,
  stageDocument,
} from './stage.ts';
import { isListed, unlistedOf, waitsOf } from './waits.ts';

export interface MigrateOptions extends MigrationOptions {
  readonly allowPlaintext: boolean;
  /** Says that the applications change to the new keys, so that re-encrypted files take the place of the old ones. */
  readonly cutOver: boolean;
  /** Every plan file with another digest is refused. */
  readonly expectDigest?: string | undefined;
  /** The path to which the plan is written. Nothing runs then. */
  readonly out?: string | undefined;
  /** Lets `out` replace a file. */
  readonly force?: boolean;
  /** If true, nothing runs, and the result has the whole plan. */
  readonly wantsPlan?: boolean;
}

export interface Attendant {
  readonly follow: Follow;
  /** Called if there is work, and once more before keys are shared. If it rejects, no new run starts. */
  readonly confirm?: ((plan: MigrationDocument) => Promise<void>) | undefined;
}

/** The plans of these stages depend on the results of earlier ones. */
const NEEDS: Readonly<Partial<Record<StageName, readonly StageName[]>>> = {
  certificates: ['replace-pairs'],
  data: ['move', 'replace', 'replace-pairs'],
  deks: ['move', 'replace', 'replace-pairs'],
  'cut-over': ['data', 'deks'],
};

export const migrate = (caller: Caller, options: MigrateOptions, attendant: Attendant): Promise<MigrationResult> =>
  withDevicePool(caller, options, (pooled) => migrateInPool(pooled, options, attendant));

async function migrateInPool(
  caller: Caller,
  asked: MigrateOptions,
  { follow, confirm }: Attendant,
): Promise<MigrationResult> {
  const isSaving = asked.out !== undefined || asked.wantsPlan === true;
  const saved = await savedPlanOf(asked, isSaving);
  const options = { ...asked, dryRun: asked.dryRun || isSaving, ...(saved && { wave: saved.head.wave ?? undefined }) };
  const opened = await openMigration(caller, options, follow);
  const { migration } = opened;
  const leave = migration.leave === undefined ? null : readLeaveList(migration.leave);
  const runs = [...(await resumeOwnRuns(opened, (stage) => !isRetiring(stage), saved?.head.digest))];
  if (runs.some(({ state }) => !isOver(state))) return resultOf(opened, { runs, digest: saved?.head.digest });
  const work = saved === undefined ? opened : { ...opened, list: await saved.currentList(migration, leave) };

  const draft = isSaving ? new (await import('./plan-draft.ts')).PlanDraft(work, leave) : undefined;
  const since = options.dryRun ? null : await markClaims(options.home);
  const found = await findKeyStages(work, leave, saved ?? draft);
  const { unplanned, listed, versions, manifests, notes } = found;
  const stages = (await saved?.stages(work)) ?? [
    ...found.stages,
    ...(await otherStages(work, found)),
    ...(await fileStages(work, found)),
  ];
  const consentFor = ({ name }: Stage) => ({
    allowPlaintext: options.allowPlaintext,
    skipBlocked: name !== 'cut-over',
    isRereading: manifests.get(name)?.hasLostRows === true,
  });
  const escrowLacksConsent = (): boolean =>
    !options.allowPlaintext &&
    [...plans.values()].some((plan) => plan.stage === 'escrow' && plan.exposesPlaintext && plan.summary.move > 0);
  const isAllowed = (stage: Stage, plan: StageDocument): boolean =>
    (stage.name !== 'move' || !escrowLacksConsent()) &&
    (stage.name !== 'cut-over' || options.cutOver) &&
    (plan.isLater === true ? !needsPlaintext(plan) || options.allowPlaintext : canStart(plan, consentFor(stage)));
  const plans = new Map<Stage, StageDocument>();
  // Only the first stage can reuse its plan. Its run changes the devices, so the later stages are planned again.
  const first = new Map<Stage, EarlierPlan>();
  for (const stage of stages) {
    const read = await readStage(work, stage);
    draft?.add(stage, read.plan);
    for (const { source } of read.plan.items)
      if (source.kind === 'key') unplanned.delete(locatorName(source.record.locator));
    const document = stageDocument(stage, read.plan);
    // Between other devices, whole files are always refused, and data keys always pass through this computer.
    const isLater =
      comesLater(stage, plans) &&
      !isConverted(stage, document.summary) &&
      (stage.name !== 'data' || canReencryptFiles(work.from, work.to));
    const willExpose = isLater && stage.name === 'deks' && !canReencryptFiles(work.from, work.to);
    const plan = {
      ...document,
      ...(isLater && { isLater }),
      ...(willExpose && { exposesPlaintext: true }),
    };
    plans.set(stage, plan);
    saved?.planned(read.plan);
    const isFirst = first.size === 0 && !plan.isLater && !lacksFolder(stage) && isAllowed(stage, plan);
    if (since !== null && isFirst) first.set(stage, { ...read, since });
  }
  dropFinishedData(plans);
  const shown = (): StageDocument[] => [...plans.values()];
  const ofFile = saved && { digest: saved.head.digest, appeared: byReason(saved.appeared) };
  const result = (parts: Parts = {}): MigrationResult => resultOf(work, { ...ofFile, runs, stages: shown(), ...parts });
  const planned = (parts: Parts): MigrationResult =>
    resultOf({ ...work, options: { ...options, dryRun: true } }, { ...ofFile, runs, stages: shown(), ...parts });
  const withoutStage = unplanned.size === 0 ? undefined : byReason([...unplanned.values()]);
  if (draft !== undefined) {
    const { plan, document } = await draft.finish(plans.keys(), options);
    return { ...planned({ withoutStage, digest: document.digest, stages: document.stages }), plan };
  }

  const allowed = [...plans].filter(([stage, plan]) => isAllowed(stage, plan));
  const [next] = allowed.find(([, { isLater }]) => isLater !== true) ?? [];
  // Nobody is asked to confirm a plan that still lacks its signatures.
  const permission = await next?.pinned?.permission();
  const unsigned = permission !== undefined && 'what' in permission ? [permission] : [];
  if (options.dryRun) return planned({ withoutStage, waitingFor: unsigned });
  if (unsigned.length > 0) return result({ waitingFor: unsigned });

  /** Returns the result of the command if it must end here, and null otherwise. */
  const runAll = async (chosen: readonly Stage[], shownPlan: Parts): Promise<MigrationResult | null> => {
    await confirm?.(planned(shownPlan).document);
    let mayCutOver: boolean | undefined;
    for (const stage of chosen) {
      if (stage.name === 'cut-over') {
        mayCutOver ??= await areAllReady(work, plans);
        if (!mayCutOver) continue;
      }
      if (stage.input?.folder !== undefined) await makeFolders([stage.input.folder, migration.certificates]);
      const { plan, result: run, wait } = await runStage(work, stage, consentFor(stage), first.get(stage));
      first.clear();
      plans.set(stage, { ...plan, ...(run === null ? {} : { run: run.run }) });
      if (wait !== undefined) return result({ waitingFor: [wait] });
      if (run === null) continue;
      runs.push(run);
      releaseKeys(stage);
      if (run.exitCode !== 0) return result();
    }
    return null;
  };
  const startable = allowed.map(([stage]) => stage);
  const stopped = next === undefined ? null : await runAll(startable, { withoutStage });
  if (stopped !== null) return stopped;

  saved?.release();
  const isConfirming = options.cutOver && !canSwitchOffKeys(work.from);
  const cutOverKeys = isConfirming ? await (await import('./cut-over.ts')).recordCutOver(work, listed, versions) : 0;
  let { check, objects } = await checkOpenObjects(work);
  const listedObjects = objects.filter((object) => isListed(object, listed));
  for (const stage of await (saved?.sharingStages(work, listedObjects) ?? sharingStages(work, listedObjects)))
    plans.set(stage, stageDocument(stage, await planStage(work, stage)));
  const sharing = new Map([...plans].filter(([stage, plan]) => stage.name === 'share' && isAllowed(stage, plan)));
  if (sharing.size > 0) {
    const ended = await runAll([...sharing.keys()], { stages: [...sharing.values()] });
    if (ended !== null) return ended;
    ({ check, objects } = await checkOpenObjects(work));
  }
  if (check !== null) check = { ...check, notes: [...check.notes, ...notes] };
  // The ledger only explains why objects still need the old device, and reading it takes long.
  const ledger = objects.length === 0 ? new Ledger() : await ledgerIn(options.home, work.options);
  const situation = { objects, listed, versions, stages: shown(), ledger, lostUses: check?.lostUses };
  // A stage that has run has released its list of keys.
  const keyStages = stages.filter((stage) => plans.get(stage)?.run === undefined);
  const waitingFor = waitsOf(work, { ...situation, ...options, keyStages });
  return result({ waitingFor, unlisted: unlistedOf(work, situation), check, cutOverKeys: cutOverKeys || undefined });
}

async function savedPlanOf(options: MigrateOptions, isSaving: boolean): Promise<SavedPlan | undefined> {
  if (options.plan === undefined && options.expectDigest !== undefined)
    throw new KeyferryError('usage', 'Every new plan has another digest, so --expect-digest needs a plan file.', {
      hint: 'Write one with: keyferry migrate --out FILE',
    });
  if (options.plan === undefined) return undefined;
  if (isSaving)
    throw new KeyferryError('usage', 'The plan is in a file already; nothing was done.', {
      hint: `Show it with: keyferry plan show ${quoted(options.plan)}`,
    });
  return await (await import('./saved-plan.ts')).SavedPlan.open(options.plan, options);
}

/** True if the plan of the stage depends on the result of an earlier one that has work. */
function comesLater({ name }: Stage, earlier: ReadonlyMap<Stage, StageDocument>): boolean {
  const needs = NEEDS[name] ?? [];
  return [...earlier].some(([stage, plan]) => needs.includes(stage.name) && (plan.isLater || plan.summary.move > 0));
}

/** True if every file of the stage has its result already, so that no earlier stage can give it more work. */
const isConverted = ({ name, pinned }: Stage, { total, duplicate, skip }: StageDocument['summary']): boolean =>
  isConverting(name) && pinned?.isWaiting !== true && duplicate > 0 && duplicate + skip === total;

/** A plan that depends on an earlier stage cannot know yet that whole files need plaintext. */
const needsPlaintext = ({ stage, exposesPlaintext }: StageDocument): boolean =>
  stage === 'data' || (stage === 'deks' && exposesPlaintext);

/** The applications change to the new keys at once, so the files of one manifest wait for those of the other. */
async function areAllReady(work: OpenMigration, plans: Map<Stage, StageDocument>): Promise<boolean> {
  const stages = [...plans.keys()].filter(({ name }) => name === 'cut-over');
  for (const stage of stages.length > 1 ? stages : [])
    plans.set(stage, stageDocument(stage, await planStage(work, stage)));
  const isRefused =
    !canReencryptFiles(work.from, work.to) &&
    [...plans].some(([{ name }, plan]) => name === 'data' && plan.summary.block > 0);
  const isBlocked = (stage: Stage): boolean =>
    (plans.get(stage)?.summary.block ?? 0) + (plans.get(stage)?.blocks.length ?? 0) > 0;
  return !isRefused && (stages.length === 1 || !stages.some(isBlocked));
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
 * After the old keys are destroyed, the plan blocks all their files. This function drops such a plan if the cut-over
 * has already replaced all of these files. The final check still looks at every old key that is left.
 */
function dropFinishedData(plans: Map<Stage, StageDocument>): void {
  for (const [stage, { summary }] of plans) {
    if (!isConverting(stage.name) || summary.block === 0 || summary.move > 0) continue;
    const [, cutOver] =
      [...plans].find(([{ name, input }]) => name === 'cut-over' && input?.manifest === stage.input?.manifest) ?? [];
    if (cutOver?.summary.duplicate === summary.total) plans.delete(stage);
  }
}

async function makeFolders(folders: readonly string[]): Promise<void> {
  for (const folder of folders)
    await mkdir(folder, { recursive: true, mode: 0o755 }).catch((error: unknown) => {
      throw fileError(error, `The folder ${folder} cannot be created`);
    });
}
