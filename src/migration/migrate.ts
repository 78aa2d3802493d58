/**
 * Does everything that can be done now for a migration, and says what it waits for. It has no state of its own: it goes
 * by what the devices and the ledger show, so it is always safe to repeat. It never switches off or destroys a key.
 */
import { existsSync, readdirSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { isKind } from '../device/adapter.ts';
import { type KeyRecord, type Locator, locatorName } from '../keys/key-record.ts';
import { isCleared } from '../ledger/gate/findings.ts';
import { type LeaveList, readLeaveList } from '../ledger/leave-list.ts';
import { groupBy } from '../lists-by-key.ts';
import type { Listing } from '../plan-model/key-list.ts';
import { isRetiring, STAGES, type StageName } from '../playbook/migration-file.ts';
import { ROUTES } from '../playbook/shipped.ts';
import { checkJson } from '../report/check-report.ts';
import type { MigrationDocument, StageDocument } from '../report/documents.ts';
import { isOver } from '../report/run-record.ts';
import type { Caller } from '../session/caller.ts';
import { checkOldDevice } from '../session/check-old-device.ts';
import { ledgerIn } from '../session/read-ledger.ts';
import type { Follow } from '../session/start-run.ts';
import { fileError } from '../storage/write-file.ts';
import type { SurveyedKey } from '../survey/survey.ts';
import { surveyDevice } from '../survey/survey-device.ts';
import type { CheckedObject } from '../workflows/checks/check-device.ts';
import {
  chosenKeys,
  listedIn,
  type MigrationResult,
  type OpenMigration,
  openMigration,
  resultOf,
  resumeOwnRuns,
} from './progress.ts';
import { sharingStages } from './sharing.ts';
import {
  byReason,
  canStart,
  type Explained,
  type MigrationOptions,
  planStage,
  playbookOf,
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

export async function migrate(
  caller: Caller,
  options: MigrateOptions,
  { follow, confirm }: Attendant,
): Promise<MigrationResult> {
  const work = await openMigration(caller, options, follow);
  const { migration } = work;
  const leave = migration.leave === undefined ? null : readLeaveList(migration.leave);
  const runs = [...(await resumeOwnRuns(work, (stage) => !isRetiring(stage)))];
  if (runs.some(({ state }) => !isOver(state))) return resultOf(work, { runs });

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
  const describe = async (stage: Stage): Promise<StageDocument> => {
    const plan = await planStage(work, stage);
    for (const { source } of plan.items)
      if (source.kind === 'key') unplanned.delete(locatorName(source.record.locator));
    return stageDocument(stage, plan);
  };
  for (const stage of stages) {
    const isLater = [...plans].some(([{ name }, plan]) => NEEDS[stage.name]?.includes(name) && hasWork(plan));
    plans.set(stage, { ...(await describe(stage)), ...(isLater ? { isLater } : {}) });
  }
  dropFinishedData(plans);
  const isAllowed = (stage: Stage, plan: StageDocument): boolean =>
    (stage.name !== 'cut-over' || options.cutOver) &&
    (plan.isLater === true ? stage.name !== 'data' || options.allowPlaintext : canStart(plan, consentFor(stage)));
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
      const { plan, result } = await runStage(work, now, consentFor(stage));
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

interface FoundStages {
  readonly stages: readonly Stage[];
  /** The keys that need a stage, by `locatorName`, with the reason of the survey. A plan that has a key removes it. */
  readonly unplanned: Map<string, Explained>;
  /** Null: the migration has no list of keys. */
  readonly listed: ReadonlyMap<string, Listing> | null;
  /** The names of later versions of listed keys that have no row of their own. */
  readonly unlistedVersions: ReadonlySet<string>;
  /** Returns false for a certificate, public key or data object that nobody has to copy. */
  readonly isNeeded: (object: Locator) => boolean;
  /** True if a run has read rows in the manifest that it no longer has. They need their keys until it is read again. */
  readonly hasLostRows: boolean;
}

/** The survey and the ledger are local to this function, so that their memory is free for the plans and the check. */
async function findKeyStages(work: OpenMigration, leave: LeaveList | null): Promise<FoundStages> {
  const { migration, options } = work;
  const survey = await surveyDevice(work.caller, migration.from, { ...options, to: [migration.to] });
  const records = survey.keys.map(({ record }) => record);
  const [{ serial }, ledger] = [survey.source.description, await ledgerIn(options.home, options)];
  const listed = listedIn(work, records, { serial, ledger });
  const destroyed = ledger.destroyedPairs(serial);
  const isNeeded = (object: Locator): boolean =>
    !leave?.find(object) && (object.class === 'data' || !destroyed.has(object.id));
  const isChosen = ({ locator }: KeyRecord): boolean =>
    listed?.has(locatorName(locator)) !== false && !leave?.find(locator);
  const manifest = ledger.manifestsOf(serial).find(({ path }) => path === migration.data);
  const hasLostRows = manifest?.lacksAny(ledger.files.seenIn(manifest.path)) === true;
  const chosen = survey.keys.filter(({ record }) => isChosen(record));
  const labels = new Set(chosen.map(({ record }) => record.label));
  const versions = records.filter(
    (each) => each.versionOf !== undefined && labels.has(each.versionOf) && !isChosen(each),
  );
  const unlistedVersions = new Set(versions.map(({ locator }) => locatorName(locator)));
  const unplanned = new Map(
    chosen
      .filter(needsStage)
      .map(({ record, reason }) => [locatorName(record.locator), { label: record.label, reason }]),
  );
  return { stages: await keyStages(work, chosen, listed), unplanned, listed, unlistedVersions, isNeeded, hasLostRows };
}

const isReplaced = ({ route }: SurveyedKey): boolean => route === 're-encrypt' || route === 're-issue';

/** False for a key that has its copy or its successor. Public keys go with their private keys, or as objects. */
const needsStage = (key: SurveyedKey): boolean =>
  key.route !== 'nothing' &&
  key.record.class !== 'public' &&
  (!isReplaced(key) || key.to === undefined || REPLACING.some((stage) => STAGES[stage] === key.by));

/** Returns only the objects for which the old device is still needed. */
async function checkOpenObjects({ caller, migration, options }: OpenMigration): Promise<{
  readonly check: MigrationDocument['check'];
  readonly objects: readonly CheckedObject[];
}> {
  const names = { old: migration.from, others: [migration.to] };
  const { objects, report } = await checkOldDevice(caller, names, options);
  return { check: checkJson(report), objects: objects.filter(({ result }) => !isCleared(result)) };
}

const REPLACING = ['replace', 'replace-pairs'] as const;

/** Hands each group of the survey to its playbook. The moves come first, in the order of their names. */
async function keyStages(
  work: OpenMigration,
  keys: readonly SurveyedKey[],
  listed: ReadonlyMap<string, Listing> | null,
): Promise<readonly Stage[]> {
  const { migration, mover, from, to } = work;
  const playbookFor = (key: SurveyedKey): string | undefined => {
    const { record, route, by } = key;
    if (route === 'nothing' || record.class === 'public') return undefined;
    if (REPLACING.some((stage) => STAGES[stage] === by)) return by;
    // A MAC key gets a successor too. Whether the old MACs still need checking is then a question about data.
    const isMacKey = route === 'decide' && record.class === 'secret' && record.attributes.sign === true;
    if (!record.exportable) {
      // The survey does not know the inputs, so the plan decides about the keys for which it has found no successor.
      const isOpen = isMacKey || (isReplaced(key) && key.to === undefined);
      if (!isOpen || !isKind(from, 'pkcs11') || !isKind(to, 'pkcs11')) return undefined;
      if (record.class === 'secret') return record.attributes.extractable === true ? undefined : STAGES.replace;
      return record.attributes.sign === true ? STAGES['replace-pairs'] : undefined;
    }
    if (migration.playbooks?.move !== undefined) return STAGES.move;
    const isDirect = ROUTES.some(({ name, restoredBy }) => name === by && restoredBy === undefined);
    // The survey does not know the inputs, so the plan decides about the keys for which it has found no playbook.
    return isDirect && (route === 'move' || route === 'move-pair') ? by : mover;
  };
  const groups = groupBy(keys, playbookFor);
  const stages: Stage[] = [];
  for (const usual of [...ROUTES.map(({ name }) => name).sort(), ...REPLACING.map((stage) => STAGES[stage])]) {
    const group = groups.get(usual);
    if (group === undefined) continue;
    const name = REPLACING.find((stage) => STAGES[stage] === usual) ?? 'move';
    const keyList = chosenKeys(
      group.map(({ record }) => record.locator),
      listed,
    );
    // A plan creates no folder, so it looks at that of the migration until the folder for the requests exists.
    const folder = existsSync(migration.requests) ? migration.requests : dirname(resolve(migration.file));
    stages.push({
      name,
      playbook: await playbookOf(work, name, usual),
      keyList,
      ...(name === 'replace-pairs' && { input: { folder } }),
    });
  }
  return stages;
}

/** The stages for what is no key. They exist only between PKCS#11 devices; the check names what is left otherwise. */
async function otherStages(work: OpenMigration, isNeeded: (object: Locator) => boolean): Promise<readonly Stage[]> {
  const { migration, from, to } = work;
  if (!isKind(from, 'pkcs11') || !isKind(to, 'pkcs11')) return [];
  const stages: Stage[] = [];
  if (work.list === undefined) {
    const stage = { name: 'objects', playbook: await playbookOf(work, 'objects') } as const;
    const objects = (await planStage(work, stage)).items.flatMap(({ action, source }) =>
      source.kind === 'key' && action !== 'duplicate' && isNeeded(source.record.locator) ? source.record.locator : [],
    );
    // Data objects wait for the consent to plaintext, and must not hold up the others.
    for (const group of groupBy(objects, (each) => each.class === 'data').values())
      stages.push({ ...stage, keyList: chosenKeys(group, null) });
  }
  if (existsSync(migration.certificates) && readdirSync(migration.certificates).some((name) => name.endsWith('.pem')))
    stages.push({
      name: 'certificates',
      playbook: await playbookOf(work, 'certificates'),
      input: { files: join(migration.certificates, '*.pem') },
    });
  const { data: manifest } = migration;
  // The manifest is one for all waves, and its files change their keys together.
  if (manifest !== undefined && work.options.wave === undefined)
    for (const name of ['data', 'cut-over'] as const)
      stages.push({ name, playbook: await playbookOf(work, name), input: { manifest } });
  return stages;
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
