/** Decides which stages a migration has, and which keys, objects and files go to each. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { isKind } from '../device/adapter.ts';
import { type KeyRecord, type Locator, locatorName } from '../keys/key-record.ts';
import type { LeaveList } from '../ledger/leave-list.ts';
import type { Ledger } from '../ledger/ledger.ts';
import { groupBy } from '../lists-by-key.ts';
import type { Listing } from '../plan-model/key-list.ts';
import { STAGES } from '../playbook/migration-file.ts';
import { ROUTES } from '../playbook/shipped.ts';
import { ledgerIn } from '../session/read-ledger.ts';
import type { SurveyedKey } from '../survey/survey.ts';
import { surveyDevice } from '../survey/survey-device.ts';
import { escrowStage, requireEscrowDevice } from './escrow.ts';
import { chosenKeys, listedIn, type OpenMigration } from './progress.ts';
import { type Explained, planStage, playbookOf, type Stage } from './stage.ts';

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
export async function findKeyStages(
  work: OpenMigration,
  leave: LeaveList | null,
  witness?: { surveyed(keys: readonly SurveyedKey[], listed: FoundStages['listed'], leave: LeaveList | null): void },
): Promise<FoundStages> {
  const { migration, options } = work;
  await requireEscrowDevice(work);
  const survey = await surveyDevice(work.caller, migration.from, { ...options, to: [migration.to] });
  const records = survey.keys.map(({ record }) => record);
  const [{ serial }, ledger] = [survey.source.description, await ledgerIn(options.home, options)];
  const listed = listedIn(work, records, { serial, ledger });
  witness?.surveyed(survey.keys, listed, leave);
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
  return {
    stages: await keyStages(work, chosen, listed, ledger),
    unplanned,
    listed,
    unlistedVersions,
    isNeeded,
    hasLostRows,
  };
}

const isReplaced = ({ route }: SurveyedKey): boolean => route === 're-encrypt' || route === 're-issue';

/** False for a key that has its copy or its successor. Public keys go with their private keys, or as objects. */
const needsStage = (key: SurveyedKey): boolean =>
  key.route !== 'nothing' &&
  key.record.class !== 'public' &&
  (!isReplaced(key) || key.to === undefined || REPLACING.some((stage) => STAGES[stage] === key.by));

const REPLACING = ['replace', 'replace-pairs'] as const;

/** Hands each group of the survey to its playbook. The escrow comes first, and then the moves by name. */
async function keyStages(
  work: OpenMigration,
  keys: readonly SurveyedKey[],
  listed: ReadonlyMap<string, Listing> | null,
  ledger: Ledger,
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
  if (migration.escrow !== undefined) {
    // A key that has moved already gets its escrow copy now.
    const isMoving = (key: SurveyedKey): boolean => key.route === 'nothing' || playbookFor(key) !== undefined;
    const moving = keys.filter((key) => key.record.exportable && isMoving(key) && ledger.isCounted(key.record.locator));
    const locators = moving.map(({ record }) => record.locator);
    if (locators.length > 0) stages.push(await escrowStage(work, migration.escrow, chosenKeys(locators, listed)));
  }
  for (const usual of [...ROUTES.map(({ name }) => name).sort(), ...REPLACING.map((stage) => STAGES[stage])]) {
    const group = groups.get(usual);
    if (group === undefined) continue;
    const name = REPLACING.find((stage) => STAGES[stage] === usual) ?? 'move';
    const keyList = chosenKeys(
      group.map(({ record }) => record.locator),
      listed,
    );
    stages.push({
      name,
      playbook: await playbookOf(work, name, usual),
      keyList,
      ...(name === 'replace-pairs' && { input: { folder: migration.requests } }),
    });
  }
  return stages;
}

/** The stages for what is no key. They exist only between PKCS#11 devices; the check names what is left otherwise. */
export async function otherStages(
  work: OpenMigration,
  isNeeded: (object: Locator) => boolean,
): Promise<readonly Stage[]> {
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
