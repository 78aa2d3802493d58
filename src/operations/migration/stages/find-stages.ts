/** Decides which stages a migration has, and which keys, objects and files go to each. */

import { basename } from 'node:path';
import { isKind, type OtherObject } from '../../../device/adapter.ts';
import { canCopyObjects, canReencryptFiles } from '../../../device/migration-abilities.ts';
import { goneEntries } from '../../../gate/names/renamed-keys.ts';
import { listedName, objectIn } from '../../../plan/selection/listed-keys.ts';
import type { Playbook } from '../../../playbook/model.ts';
import { ROUTES } from '../../../playbook/shipped.ts';
import { isReplacing, STAGE_NAMES, STAGES, type StageName } from '../../../playbook/stages.ts';
import { keys as counted } from '../../../primitives/encoding/quantities.ts';
import { firstNames } from '../../../primitives/encoding/wording.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { operatorError } from '../../../primitives/errors/or-error.ts';
import { keptName } from '../../../primitives/keys/compact-record.ts';
import { isHmacKey } from '../../../primitives/keys/hmac-hash.ts';
import { formsOfKey, underAliases } from '../../../primitives/keys/key-name.ts';
import { type KeyRecord, type Locator, locatorName, shownName } from '../../../primitives/keys/key-record.ts';
import { groupBy } from '../../../primitives/lists-by-key.ts';
import { renameNotes } from '../../../records/identity/rename-notes.ts';
import type { LeaveList } from '../../../records/ledger/leave-list.ts';
import type { IsOfPair, Ledger } from '../../../records/ledger/ledger.ts';
import type { Listing } from '../../../records/plans/key-list.ts';
import { ledgerIn } from '../../project/read-ledger.ts';
import type { WithoutCopy } from '../../report/documents.ts';
import { sharedLabelsOf } from '../../status/followed-migration.ts';
import type { Task } from '../../status/tasks.ts';
import { foreseenTasks } from '../planning/foresight.ts';
import { lateCorrections } from '../planning/late-corrections.ts';
import { recordPlannedAnswers, voidConsents } from '../planning/plan-answers.ts';
import { surveyMigration } from '../planning/survey-migration.ts';
import { chosenKeys, decidedKeys, type OpenMigration } from '../progress.ts';
import { followedBy } from '../result.ts';
import { chooseRoutes, keysThatWillMove, type Route, type Routes, stageFor } from '../routes/choose-route.ts';
import { cloningNotes } from '../routes/cloned-keys.ts';
import { isChosenBy, routesOfHeldVersions, SeenVersions, versionsAlong } from '../routes/key-versions.ts';
import { isListed, listedIn, loneObjects } from '../routes/listed-objects.ts';
import { Obstacles } from '../routes/obstacles.ts';
import { leftByList, withDispositions } from '../routes/without-copy.ts';
import { replacingStage, type SurveyedKey } from '../survey/survey.ts';
import type { DeviceSurvey } from '../survey/survey-device.ts';
import { escrowStage, requireEscrowDevice } from './escrow.ts';
import { playbookOf } from './playbook-changes.ts';
import { type Explained, givenInputs, planStage, type Stage } from './stage.ts';

export interface FoundStages {
  readonly stages: readonly Stage[];
  /**
   * The keys that need a stage, by `locatorName`, with the reason from the survey. A key is removed from this map when
   * the plan of a stage includes it.
   */
  readonly unplanned: Map<string, Explained>;
  readonly withoutCopy: readonly WithoutCopy[];
  /** Null: the migration has no list of keys. */
  readonly listed: ReadonlyMap<string, Listing> | null;
  readonly obstacles: Obstacles;
  readonly versions: SeenVersions;
  /** Returns false for a certificate, public key or data object that nobody has to copy now. */
  readonly isNeeded: (object: Locator & Parameters<IsOfPair>[0]) => boolean;
  /** The manifests of the migration, by the name of the stage that converts their files. */
  readonly manifests: ReadonlyMap<StageName, ListedManifest>;
  /** Sentences about the keys that wait for the vendor's tools, and about corrections that have come too late. */
  readonly notes: readonly string[];
  /** The labels of the keys whose CSRs must be written again. */
  readonly dueRequests: readonly string[];
  /** The tasks that the survey and the ledger let keyferry foresee, for all waves. */
  readonly foreseen: readonly Task[];
}

interface ListedManifest {
  readonly path: string;
  /**
   * True if rows were removed from the manifest after a run had read them. The files of those rows still need their
   * keys until a run reads the manifest again.
   */
  readonly hasLostRows: boolean;
  /** For a wave: those of its keys that have listed files. Null: the stages take all files. */
  readonly keysWithFiles: readonly Locator[] | null;
}

/** The survey and the ledger are local to this function, so that their memory is free for the plans and the check. */
export async function findKeyStages(
  work: OpenMigration,
  leave: LeaveList | null,
  witness?: {
    surveyed(keys: readonly SurveyedKey[], listed: FoundStages['listed'], names: Ledger['names']): void | Promise<void>;
    readonly appeared?: readonly Explained[];
    /** True if the plan can be run days later. Its answers then cover only the keys that exist now. */
    readonly isForFile?: boolean;
  },
): Promise<FoundStages> {
  const { migration, options } = work;
  const ledger = await ledgerIn(options.home, options);
  await requireEscrowDevice(work, ledger);
  const survey = await surveyMigration(work, ledger);
  const records = survey.keys.map(({ record }) => record);
  const { serial } = survey.source.description;
  work.surveyed.sharedLabels = sharedLabelsOf(records.map(({ locator }) => locator));
  work.surveyed.hasGoneKeys = goneEntries({ ledger, old: survey.source, keys: records }).length > 0;
  const followed = await followedBy(work, ledger);
  await recordPlannedAnswers(work, survey, { ledger, isForFile: witness?.isForFile === true });
  const routed = await routeKeys(work, survey, { ledger, leave });
  const { listed, isNeeded, chosen, routes, obstacles } = routed;
  await witness?.surveyed(survey.keys, listed, ledger.names);
  const own = records.filter(({ locator }) => listed?.has(locatorName(locator)) !== false);
  const candidates = options.wave === undefined ? records : own;
  const withoutCopy = leave === null ? [] : [...leftByList(candidates, leave, migration.leave ?? '')];
  if (leave?.decided) {
    const decided = own.filter((key) => ledger.decidedFor('disposition', key) !== undefined);
    const lone = isKind(work.from, 'pkcs11') ? await loneObjects(work) : [];
    const objects = lone.filter((other) => isListed({ other }, listed));
    withoutCopy.push(...(await withDispositions(work, { keys: records, own: decided, objects }, leave)));
  }
  // A command that goes on has these notes in its check.
  if (options.dryRun)
    for (const note of [
      ...survey.trustNotes,
      ...renameNotes(
        ledger,
        [survey.source, ...survey.targets].map(({ settings, description }) => ({
          ...description,
          name: settings.name,
        })),
      ),
    ])
      await work.caller.notice(note);
  const unplanned = new Map<string, Explained>();
  for (const [{ record, route: surveyed, reason }, route] of routes)
    if (route.kind !== 'nothing' && surveyed !== 'nothing')
      unplanned.set(keptName(record.locator), {
        label: shownName(record),
        reason: route.kind === 'none' ? route.reason : reason,
      });
  const laterKeys = options.wave === undefined ? [] : survey.keys.filter((key) => !routes.has(key));
  for (const { record } of keysThatWillMove(laterKeys, { ...survey, chosen }, ledger))
    obstacles.noteRoute(keptName(record.locator));
  const manifests = new Map<StageName, ListedManifest>();
  for (const name of ['data', 'deks'] as const) {
    const [path, other] = name === 'data' ? [migration.data, migration.deks] : [migration.deks, migration.data];
    if (path === undefined) continue;
    const rows = ledger.manifestsOf(serial).find((each) => each.path === path);
    // The plan reports the mistakes of a manifest that cannot be read.
    const hasFiles = ({ locator: key, aliases }: KeyRecord): boolean =>
      rows?.problem !== null ||
      rows.namesOf([...ledger.names.formsOf(key), ...underAliases(key, aliases).flatMap(formsOfKey)]).size > 0 ||
      ledger.names
        .allNames(key)
        .flatMap((each) => ledger.files.of(each))
        .some(({ manifest }) => manifest !== other);
    manifests.set(name, {
      path,
      hasLostRows: rows?.lacksAny(ledger.files.seenIn(path)) === true,
      keysWithFiles:
        options.wave === undefined ? null : chosen.flatMap(({ record }) => (hasFiles(record) ? record.locator : [])),
    });
  }
  const replacedPairs = [...routes].flatMap(([key, route]) => (hasNewPair(key, route, ledger) ? key.record : []));
  const job = replacedPairs.length === 0 ? undefined : await import('../certificates/due-requests.ts');
  const requests = await job?.dueRequests(work, replacedPairs, { ledger, listed });
  // A plan file has its own stages.
  const stages = options.plan !== undefined ? [] : await keyStages(work, routed, ledger);
  return {
    stages: [...stages, ...(requests?.stages ?? [])],
    dueRequests: requests?.labels ?? [],
    obstacles,
    unplanned,
    withoutCopy,
    listed,
    versions: new SeenVersions(records, isChosenBy(listed, leave), witness?.appeared),
    isNeeded,
    manifests,
    foreseen: foreseenTasks(survey, (key) => fateOf(key, routes.get(key)), {
      wave: options.wave,
      ledger,
      migration: followed,
    }),
    notes: [
      ...cloningNotes(migration, chosen),
      ...(requests?.notes ?? []),
      ...lateCorrections(work, chosen, { ledger, serial: survey.targets[0]?.description.serial, listed }),
    ],
  };
}

export interface RoutedKeys extends Pick<FoundStages, 'listed' | 'isNeeded' | 'obstacles'> {
  /** The keys that the lists of the migration give to its stages. */
  readonly chosen: readonly SurveyedKey[];
  /** The later versions that move with their key or share its successor. */
  readonly along: ReadonlySet<KeyRecord>;
  /** Has all chosen keys but those of these versions that can go along. */
  readonly routes: Routes;
}

export async function routeKeys(
  work: OpenMigration,
  { source, keys }: DeviceSurvey,
  { ledger, leave }: { readonly ledger: Ledger; readonly leave: LeaveList | null },
): Promise<RoutedKeys> {
  const records = keys.map(({ record }) => record);
  const { serial } = source.description;
  const listed = await listedIn(work, records, { serial, ledger });
  work.decisions.names = ledger.names;
  if (leave !== null) leave.names = ledger.names;
  work.surveyed.voidConsents = voidConsents(work, records, ledger);
  const isChosen = isChosenBy(listed, leave);
  const along = versionsAlong(work, records, isChosen);
  const chosen = keys.filter(({ record }) => isChosen(record));
  const own = chosen.filter(({ record }) => !along.has(record));
  const held = routesOfHeldVersions(work, chosen, along, ledger);
  const ofOwn = await chooseRoutes(work, own, { listed, ledger });
  const routes: Routes = held.length === 0 ? ofOwn : new Map([...ofOwn, ...held]);
  const isNeeded = neededObjects(listed, leave, ledger.destroyedPairs(serial));
  return { listed, isNeeded, chosen, along, routes, obstacles: new Obstacles(work, routes, listed) };
}

/** This is outside `findKeyStages`, because a closure there would keep the ledger in memory until the command ends. */
const neededObjects =
  (listed: FoundStages['listed'], leave: LeaveList | null, isOfDestroyed: IsOfPair): FoundStages['isNeeded'] =>
  (object) =>
    listed?.has(listedName(object)) !== false &&
    !leave?.find(object) &&
    (object.class === 'data' || !isOfDestroyed(object));

/** True for a private key that has its successor, so that no other stage takes it. */
function hasNewPair({ record, refusal }: SurveyedKey, { playbook }: Route, ledger: Ledger): boolean {
  if (replacingStage(record, refusal !== undefined) !== 'replace-pairs' || record.versionOf !== undefined) return false;
  return playbook === undefined && ledger.whereabouts.find(record)?.arrival?.kind === 'successor';
}

function fateOf({ record }: SurveyedKey, route: Route | undefined): 'copy' | 'successor' | undefined {
  if (record.versionOf !== undefined) return undefined;
  if (route?.kind === 'replace') return 'successor';
  return route?.kind === 'move' ? 'copy' : undefined;
}

/** Hands the keys of each route to its playbook. The escrow comes first, and then the moves by name. */
export async function keyStages(
  work: OpenMigration,
  { chosen, routes, listed }: RoutedKeys,
  ledger: Ledger,
): Promise<readonly Stage[]> {
  const { escrow } = work.migration;
  const stages: Stage[] = [];
  if (escrow !== undefined) {
    // A key that has moved already gets its escrow copy now. One that cannot move gets none.
    const isMoving = (key: SurveyedKey): boolean =>
      key.route === 'nothing'
        ? !key.record.isCertificate && !key.record.isMetaObject && key.refusal === undefined
        : (routes.get(key)?.kind ?? 'move') === 'move';
    const moving = chosen.filter((key) => key.record.exportable && isMoving(key));
    const records = moving.map(({ record }) => record).filter(({ locator }) => ledger.isCounted(locator));
    if (records.length > 0) stages.push(await escrowStage(work, escrow, records, decidedKeys(work, records, listed)));
  }
  const groups = groupBy(chosen, (key) => routes.get(key)?.playbook);
  for (const shipped of [
    ...ROUTES.map(({ name }) => name).sort(),
    ...STAGE_NAMES.filter(isReplacing).map((stage) => STAGES[stage].playbook),
  ]) {
    const group = groups.get(shipped);
    if (group === undefined) continue;
    const stage = await stageFor(work, shipped, group, listed);
    const isRouted = (key: SurveyedKey): boolean => routes.get(key)?.kind !== 'none';
    const records = group.filter(isRouted).map(({ record }) => record);
    const note = noteFor(work, stage, records);
    stages.push({ ...stage, ...(note !== undefined && { note }) });
  }
  if (![work.from, work.to].every(({ conventions }) => conventions?.hasLaterSettings)) return stages;
  const { settingStages } = await import('./later-settings.ts');
  return [...stages, ...(await settingStages(work, { chosen, routes, listed }, ledger))];
}

function noteFor(work: OpenMigration, { name, playbook }: Stage, keys: readonly KeyRecord[]): string | undefined {
  if (name === 'move') return ignoredInputsNote(work, playbook, keys) ?? certificatesNote(work, keys);
  const notes = [name === 'replace' && macNote(keys), work.from.adapter === 'vault' && exportableNote(keys)];
  return notes.filter(Boolean).join(' ') || undefined;
}

function exportableNote(keys: readonly KeyRecord[]): string | undefined {
  const locked = keys.filter(({ attributes }) => attributes.extractable === false);
  if (locked.length === 0) return undefined;
  return `${named(locked, 'key')} would move with the old material if the owner set exportable in Vault first, which cannot be undone.`;
}

const named = (keys: readonly KeyRecord[], noun: string): string =>
  `${counted(keys.length, noun)} (${firstNames(keys.map(shownName), 3)})`;

/** These inputs decide who can use a new KMS key, under which name, where, and for how long. */
const KMS_KEY_INPUTS = ['multi_region', 'administrators', 'users', 'expires', 'alias_prefix'];

/** A stage gets only the inputs that its playbook declares, and the operator's own playbook may lack some. */
function ignoredInputsNote(
  work: OpenMigration,
  { name, inputs }: Playbook,
  keys: readonly KeyRecord[],
): string | undefined {
  const given = givenInputs(work);
  const relevant = keys.some(isHmacKey) ? [...KMS_KEY_INPUTS, 'hmac_hash'] : KMS_KEY_INPUTS;
  const ignored = relevant.filter((input) => Object.hasOwn(given, input) && !Object.hasOwn(inputs, input));
  if (ignored.length === 0 || !isKind(work.to, 'kms')) return undefined;
  return `The playbook ${name} does not declare these inputs, so they have no effect on its keys: ${ignored.join(', ')}.`;
}

function certificatesNote(work: OpenMigration, keys: readonly KeyRecord[]): string | undefined {
  if (!keys.some((key) => key.class === 'private')) return undefined;
  const { to, certificates, escrow } = work.migration;
  const written = `that ${to} cannot store are written into the folder ${basename(certificates)}.`;
  if (givenInputs(work).without_certificates === 'true')
    return `The keys move without their certificates. Those ${written}`;
  // An escrow device keeps the certificates, and the plan for Vault names each one that has no room.
  return isKind(work.to, 'kms') && escrow === undefined ? `Certificates ${written}` : undefined;
}

function macNote(keys: readonly KeyRecord[]): string | undefined {
  const macKeys = keys.filter(({ attributes: { sign, verify, decrypt } }) => (sign || verify) && !decrypt);
  if (macKeys.length === 0) return undefined;
  return `${named(macKeys, 'MAC key')} will get new material. It verifies no old MAC, and partners need it too. The disposition leave keeps such a key.`;
}

/**
 * Returns the stages for certificates, public keys and data objects. The check reports the objects that no stage can
 * copy between these devices.
 */
export async function objectStages(
  work: OpenMigration,
  { isNeeded, listed }: Pick<FoundStages, 'isNeeded' | 'listed'>,
): Promise<readonly Stage[]> {
  const { from, to } = work;
  const stages: Stage[] = [];
  const isAnyListed = listed === null || [...listed.keys()].some((name) => objectIn(name) !== null);
  const lone = canCopyObjects(from, to) && isAnyListed ? await knownObjects(work) : [];
  if (lone?.length !== 0) {
    const stage = { name: 'objects', playbook: await playbookOf(work, 'objects') } as const;
    const byName = groupBy(lone ?? [], ({ kind, id, label }) => listedName({ class: kind, id, label }));
    const isWanted = (object: Locator): boolean =>
      byName.get(listedName(object))?.some(({ kind, certifiedKeys }) => isNeeded({ ...object, kind, certifiedKeys })) ??
      isNeeded(object);
    const objects = (await planStage(work, stage)).items.flatMap(({ action, source }) =>
      source.kind === 'key' && action !== 'duplicate' && isWanted(source.record.locator) ? source.record : [],
    );
    // Data objects wait for the consent to plaintext, and must not hold up the others.
    for (const group of groupBy(objects, (each) => each.class === 'data').values())
      stages.push({ ...stage, keyList: decidedKeys(work, group, listed) });
  }
  return stages;
}

/** Returns the objects that belong to no key, or null if only the plan of their stage can tell. */
async function knownObjects(work: OpenMigration): Promise<readonly OtherObject[] | null> {
  // An external adapter need not list other objects, and an absent list would look like an empty one.
  if (work.from.plugIn !== undefined) return null;
  const objects = await loneObjects(work).catch(operatorError);
  return objects instanceof KeyferryError ? null : objects;
}

/** The stages that convert the files of each manifest, and after them those that put the results in place. */
export async function fileStages(
  work: OpenMigration,
  { manifests, listed }: Pick<FoundStages, 'manifests' | 'listed'>,
): Promise<readonly Stage[]> {
  const { from, to } = work;
  if (!isKind(from, 'kek-holder') || !isKind(to, 'kek-holder')) return [];
  const [converting, committing]: [Stage[], Stage[]] = [[], []];
  for (const [name, { path, keysWithFiles }] of manifests) {
    const isRefused = name === 'data' && !canReencryptFiles(from, to);
    // Whole files can be re-encrypted only between two tokens. Another source needs no stage for them if the new device
    // has PKCS#11, because the copy of a key decrypts the files unchanged. For other new devices the stage stays, so
    // that its plan refuses the files and says what to do.
    if (keysWithFiles?.length === 0 || (isRefused && isKind(to, 'pkcs11'))) continue;
    const fields = { input: { manifest: path }, ...(keysWithFiles && { keyList: chosenKeys(keysWithFiles, listed) }) };
    converting.push({ name, playbook: await playbookOf(work, name), ...fields });
    if (!isRefused) committing.push({ name: 'cut-over', playbook: await playbookOf(work, 'cut-over'), ...fields });
  }
  return [...converting, ...committing];
}
