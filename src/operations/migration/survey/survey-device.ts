/** Asks a device and its destinations how each key can get there, or what must replace it. Changes no device. */

import { randomBytes } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import {
  type AdapterSpec,
  type BoundDevice,
  type DeviceSettings,
  type Finding,
  isKind,
  notYet,
  type OtherObject,
} from '../../../device/adapter.ts';
import { inParallel, keysAtOnce } from '../../../device/in-parallel.ts';
import { canReencryptFiles, canRetireKeys } from '../../../device/migration-abilities.ts';
import { withAliasName } from '../../../device/names/application-name.ts';
import { materialOf, onCode, readIfThere, refOn } from '../../../device/proof/material.ts';
import { hasFixedUses, NO_WARNING } from '../../../device/properties/working-key.ts';
import { Gate } from '../../../gate/gate.ts';
import { followRenamedKeys } from '../../../gate/names/renamed-keys.ts';
import { makeSurveyPlan } from '../../../plan/make-plan.ts';
import type { MakePlanOptions } from '../../../plan/plan-options.ts';
import { type ReplacedSigner, signerSentences, signersAmong } from '../../../plan/retirement/replaced-signers.ts';
import { keyRefOf } from '../../../plan/selection/sources.ts';
import { isGeneratedAgain, recordedSuccessor } from '../../../plan/target/namesakes.ts';
import { ownIdOf } from '../../../plan/target/successor-ids.ts';
import { resolveInputs } from '../../../playbook/inputs.ts';
import { routesBetween, type ShippedName } from '../../../playbook/shipped.ts';
import { STAGES } from '../../../playbook/stages.ts';
import { quantity } from '../../../primitives/encoding/quantities.ts';
import { firstNames } from '../../../primitives/encoding/wording.ts';
import { failureOfKey } from '../../../primitives/errors/key-failure.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { HMAC_TYPE, hasHmacType } from '../../../primitives/keys/allowed-losses.ts';
import {
  type KeyRecord,
  type KeyRef,
  type Locator,
  locatorName,
  shownName,
} from '../../../primitives/keys/key-record.ts';
import { RESTRICTION_NAMES } from '../../../primitives/keys/restrictions.ts';
import type { Ledger } from '../../../records/ledger/ledger.ts';
import { standsAlone } from '../../../records/ledger/lone-objects.ts';
import { recordWorking, workingAgainNote, worksAgain } from '../../../records/ledger/working-again.ts';
import { hasCause } from '../../../records/plans/causes.ts';
import { listedRecord } from '../../../records/plans/digest.ts';
import type { PlanItem } from '../../../records/plans/model.ts';
import type { Caller, ReadingDisplay, SessionOptions } from '../../caller.ts';
import { deviceOpener, namedDevice, openDevices } from '../../devices/open-devices.ts';
import { editedCopies, readPlaybook } from '../../project/named-playbook.ts';
import { packagedPlaybook, packageVersion } from '../../project/package-files.ts';
import { readDevices } from '../../project/read-devices.ts';
import { ledgerIn } from '../../project/read-ledger.ts';
import { adapterOf } from '../../project/registry.ts';
import { playbookFor } from '../../runs/bound-playbook.ts';
import { otherObjectsOf } from '../../runs/take-inventory.ts';
import { PlannedRoutes } from './planned-routes.ts';
import {
  byName,
  type Destination,
  type Refusal,
  replacingStage,
  type Successor,
  type SurveyedKey,
  type SurveyRequest,
  survey as surveyKeys,
} from './survey.ts';

export interface DeviceSurvey {
  readonly source: BoundDevice;
  readonly targets: readonly BoundDevice[];
  readonly keys: readonly SurveyedKey[];
  readonly names: Ledger['names'];
  readonly certificates: SurveyRequest['certificates'];
  /** Full sentences about the signing keys that need a successor, and have none yet. */
  readonly signers?: readonly string[];
  /** The keys that these sentences are about. */
  readonly replacedSigners?: readonly ReplacedSigner[];
  /** Only with `withObjects`: the objects that no key takes along. Null if the device does not list them. */
  readonly objects?: readonly OtherObject[] | null;
}

interface SurveyOptions extends SessionOptions, Pick<MakePlanOptions, 'needsTrial'> {
  /** The names of the destinations. */
  readonly to: readonly string[];
  readonly withObjects?: boolean;
  /** The input `wrapping_bits` of a migration, so that its stages can use the pair of the survey's trials. */
  readonly wrappingBits?: string | undefined;
  /** The keys of the device, if the command has listed them already. */
  readonly listedKeys?: readonly KeyRecord[];
}

export interface SurveyedDevices extends Pick<DeviceSurvey, 'source' | 'targets'> {
  readonly display: ReadingDisplay;
}

/** All devices are closed again when this resolves. */
export async function withSurveyedDevices<Result>(
  caller: Caller,
  name: string,
  options: SurveyOptions,
  work: (devices: SurveyedDevices) => Promise<Result>,
): Promise<Result> {
  const file = await readDevices(options);
  if (options.to.includes(name)) {
    throw new KeyferryError('usage', `${name} is the surveyed device, so it cannot be a destination.`);
  }
  const names = [name, ...new Set(options.to)];
  const open = await deviceOpener(caller, { options, order: Object.keys(file.devices) });
  const { devices, close } = await openDevices(
    caller,
    new Map(names.map((each) => [each, namedDevice(file, each)])),
    open,
  );
  const display = await caller.showReading('keys');
  try {
    const [source, ...targets] = [...devices.values()];
    if (source === undefined) throw new Error(`device "${name}" was opened and is not there`);
    return await work({ source, targets, display });
  } finally {
    display.stop();
    await close();
  }
}

/** Uses no key, unless the ledger must recognise one that has been renamed. */
export async function listKeys(
  { source, targets, display }: SurveyedDevices,
  ledger: Ledger,
): Promise<readonly KeyRecord[]> {
  const keys: KeyRecord[] = [];
  for await (const batch of source.device.inventory({ kcv: false }))
    display.show(keys.push(...batch.filter((key) => !ledger.isOfDestroyedPair(key)).map(listedRecord)), null);
  await followRenamedKeys({ ledger, old: source, keys, hasPublicKeys: true, others: targets });
  return keys;
}

export function surveyDevice(
  caller: Caller,
  name: string,
  options: SurveyOptions,
  knownLedger?: Ledger,
): Promise<DeviceSurvey> {
  return withSurveyedDevices(caller, name, options, async (devices) => {
    const { source, targets, display } = devices;
    const ledger = knownLedger ?? (await ledgerIn(options.home, options));
    const adapter = await adapterOf(source.settings, []);
    const { trials = new Map() } = caller;
    // The plans come first, so that their records and those of the survey are never in memory together.
    const routes = new Map<BoundDevice, Pick<Destination, 'planned' | 'throughFiles'>>();
    const { needsTrial } = options;
    const planning = { options, ledger, onProgress: display.show, trials, needsTrial };
    for (const target of targets) routes.set(target, await routesTo(source, target, planning));
    const keys = options.listedKeys ?? (await listKeys(devices, ledger));
    // A migration brings its ledger, and its check records these keys.
    const working = knownLedger === undefined ? keys.filter((key) => worksAgain(key, ledger)) : [];
    if (working.length > 0) {
      await recordWorking(options.home, {
        device: { ...source.description, name },
        keys: working,
        ...ledger.positions.next(),
      });
      await caller.notice(workingAgainNote(name, working));
    }
    ledger.noteName({ name, serial: source.description.serial });
    const givenUp = await withDeletedCopies(keys, targets, ledger);
    const refused = new Map(keys.flatMap((key) => refusalOf(key, routes, ledger, givenUp.has(key))));
    const certificates = await certificatesOf(source, keys, adapter);
    const destinations: Destination[] = [];
    for (const [target, found] of routes) {
      const isSameKind = target.settings.adapter === source.settings.adapter;
      const cloning = isSameKind ? adapter.cloning : undefined;
      destinations.push({
        name: target.settings.name,
        cloning: cloning ?? null,
        lacksReencryption: !canReencryptFiles(source.settings, target.settings),
        successors: await successorsOn(source, target, { keys, certificates, ledger, needsTrial }, refused),
        ...found,
      });
    }
    const tested = targets.length === 0 ? await withWrapRefusals(source, keys) : keys;
    const refusals = new Map(
      [...refused].map(([key, refusal]) => [key, { ...refusal, successor: successorIn(destinations, key) }]),
    );
    const surveyed = surveyKeys({ keys: tested, destinations, certificates, refusals, ledger, now: new Date() });
    const replaced = surveyed
      .filter((key) => awaitsSuccessor(key, ledger))
      .sort(byName)
      .map(({ record }) => record);
    const replacedSigners = await signersAmong(source, replaced);
    const signers = signerSentences(source, replacedSigners);
    const found = { source, targets, keys: surveyed, names: ledger.names, certificates, signers, replacedSigners };
    if (options.withObjects !== true) return found;
    const all = await otherObjectsOf(source);
    const destroyed = ledger.destroyedPairs(source.description.serial);
    return { ...found, objects: all?.filter((object) => standsAlone(object, ledger, destroyed)) ?? null };
  });
}

/**
 * Returns the keys with the disposition `replace` whose recorded copies people have deleted to make way for a
 * successor. In AWS KMS, they can only schedule that.
 */
async function withDeletedCopies(
  keys: readonly KeyRecord[],
  targets: readonly BoundDevice[],
  ledger: Ledger,
): Promise<ReadonlySet<KeyRecord>> {
  const deleted = new Set<KeyRecord>();
  for (const key of keys) {
    if (ledger.decidedFor('disposition', key) !== 'replace') continue;
    const { kind, locator, by } = ledger.whereabouts.find(key)?.arrival ?? {};
    const holder = targets.find(({ description }) => description.serial === locator?.serial);
    if (holder === undefined || locator === undefined || by === undefined || kind === 'successor') continue;
    const copy = await readIfThere(holder, refOn(holder, locator, materialOf(locator, by.salt))).catch(
      onCode('key-ambiguous', undefined),
    );
    if (copy === null || AWAITING_DELETION.includes(copy?.unusableState)) deleted.add(key);
  }
  return deleted;
}

const AWAITING_DELETION: readonly (string | undefined)[] = ['PendingDeletion', 'PendingReplicaDeletion'];

/** Returns an entry for an exportable key that no destination takes, and that has no copy from an earlier run. */
function refusalOf(
  key: KeyRecord,
  routes: ReadonlyMap<BoundDevice, Pick<Destination, 'planned'>>,
  ledger: Ledger,
  hasDeletedCopy: boolean,
): readonly (readonly [KeyRecord, Refusal])[] {
  const arrival = key.exportable && !hasDeletedCopy ? ledger.whereabouts.find(key)?.arrival : undefined;
  if (!key.exportable || (arrival !== undefined && arrival.kind !== 'successor')) return [];
  const hasCopy = (): boolean => [...routes.values()].some(({ planned }) => planned.of(key)?.route === 'nothing');
  if (key.class !== 'public' && ledger.decidedFor('disposition', key) === 'replace' && !hasCopy())
    return [[key, { reason: 'its disposition is replace', needsConsent: false, isChosen: true }]];
  const refusals = [...routes].map(([{ description }, { planned }]) => {
    const { route, reason = '', refused } = planned.of(key) ?? {};
    // Once the successor exists, a plan may stop at its name, and no longer try the kind of the key.
    const isReplaced = route === 'decide' && arrival?.locator.serial === description.serial;
    return isReplaced || refused ? { reason, needsConsent: !isReplaced && refused === 'kind' } : undefined;
  });
  const [first] = refusals;
  return first === undefined || refusals.includes(undefined) ? [] : [[key, first]];
}

function successorIn(destinations: readonly Destination[], { locator }: KeyRecord): Refusal['successor'] {
  const all = destinations.flatMap(({ successors }) => successors.get(locatorName(locator)) ?? []);
  return all.map((each) => (each.state === 'impossible' ? each.unless : 'possible')).find(Boolean);
}

const awaitsSuccessor = ({ record, route, refusal }: SurveyedKey, ledger: Ledger): boolean =>
  route !== 'nothing' &&
  record.versionOf === undefined &&
  replacingStage(record, refusal?.successor !== undefined) === 'replace-pairs' &&
  ledger.whereabouts.find(record)?.arrival === undefined;

/**
 * Makes one plan after the other for the packaged playbooks that move keys from `source` to `target`, until every key
 * has a route. If a plan blocks keys with restrictions or certificates, a second one accepts losses.
 */
async function routesTo(
  source: BoundDevice,
  target: BoundDevice,
  {
    options,
    ...planning
  }: { readonly options: SurveyOptions } & Pick<MakePlanOptions, 'ledger' | 'onProgress' | 'trials' | 'needsTrial'>,
): Promise<Pick<Destination, 'planned' | 'throughFiles'>> {
  const all = routesBetween(source.settings, target.settings);
  // An edited copy in this folder may ask for approvals, which another playbook would leave out.
  const edited: (typeof all)[number][] = [];
  for (const route of all) if ((await editedCopies(route.name, options)).length > 0) edited.push(route);
  const fitting = [...new Set([...edited, ...all])];
  const planned = new PlannedRoutes(target.settings.name);
  let hasRoutes = false;
  for (const { name: by, restoredBy } of fitting) {
    if (restoredBy !== undefined) return { planned, throughFiles: [by, restoredBy] };
    if (hasRoutes) continue;
    const playbook = await readPlaybook(fileURLToPath(packagedPlaybook(`${by}.yaml`)));
    // With an empty prefix, the playbook selects all keys.
    const given: Record<string, string> = 'prefix' in playbook.inputs ? { prefix: '' } : {};
    if (options.wrappingBits !== undefined && 'wrapping_bits' in playbook.inputs)
      given.wrapping_bits = options.wrappingBits;
    const ports = { env: {}, prompt: () => Promise.reject(new Error('a packaged playbook asked for a secret')) };
    const from = playbook.over?.kind === 'keys' ? playbook.over.from : null;
    const roles = Object.keys(playbook.devices);
    const devices = new Map(roles.map((role) => [role, { ...(role === from ? source : target), role }]));
    /** Returns true if the plan blocks keys for what their copies would lack. The plan is then no longer in memory. */
    const addPlan = async (isLossy: boolean): Promise<boolean> => {
      const losses = Object.entries(LOSSES).filter(([name]) => isLossy && name in playbook.inputs);
      const request = { ...given, ...Object.fromEntries(losses) };
      const { inputs } = await resolveInputs({ playbook, given: request, secrets: 'unused', ports });
      let keys: readonly KeyRecord[] = [];
      const plan = await makeSurveyPlan({
        playbook: await playbookFor(
          playbook,
          new Map([...devices].map(([role, { settings }]) => [role, settings])),
          inputs,
        ),
        inputs,
        devices,
        ...planning,
        expectsMoves: !isLossy && !hasArrivals(planning.ledger),
        approvers: {},
        fingerprint: true,
        version: packageVersion(),
        onInventory: (all) => {
          keys = all;
        },
      });
      if (isLossy) planned.addLossy(plan);
      else planned.add(plan);
      hasRoutes = planned.hasRoutes(keys);
      return plan.items.some(isBlockedForLoss);
    };
    if ((await addPlan(false)) && 'allow_lost' in playbook.inputs) await addPlan(true);
  }
  return { planned };
}

function hasArrivals(ledger: Ledger | undefined): boolean {
  for (const { arrivals } of ledger?.whereabouts.keys() ?? []) if (arrivals.length > 0) return true;
  return false;
}

/** The inputs with which a playbook accepts all losses. */
const LOSSES = { allow_lost: [...RESTRICTION_NAMES, HMAC_TYPE].join(','), without_certificates: 'true' } as const;

const isBlockedForLoss = ({ action, source, causes }: PlanItem): boolean =>
  action === 'block' &&
  source.kind === 'key' &&
  (source.record.restrictions !== undefined || hasHmacType(source.record) || hasCause({ causes }, 'lost-certificates'));

/** Without a destination there is no plan, so the source is asked whether it wraps its private keys at all. */
async function withWrapRefusals(source: BoundDevice, keys: readonly KeyRecord[]): Promise<readonly KeyRecord[]> {
  const mechanism = 'aes-kwp';
  if (!is(source, 'pkcs11') || !source.description.capabilities.wrap.includes(mechanism)) return keys;
  const leaving = keys.filter((key) => key.class === 'private' && key.exportable);
  const calls = leaving.map((key) => ({
    key: keyRefOf(key, source.settings.name),
    'wrapping-key': notYet('key'),
    mechanism,
  }));
  const answers = await source.device.preview('wrap-key', calls, null);
  const reasons = new Map(
    leaving.map((key, index) => [key, answers[index]?.find(({ level }) => level === 'block')?.reason]),
  );
  return keys.map((key) => {
    const reason = key.attributes.wrapWithTrusted === true ? undefined : reasons.get(key);
    return reason === undefined ? key : { ...key, exportable: false, reason };
  });
}

/** The actions that generate successors, each with the stage whose playbook has it. */
const GENERATIONS = [
  ['generate-successor', 'replace'],
  ['generate-successor-pair', 'replace-pairs'],
] as const;

/** Asks the device `target` about a successor for each key that cannot move. */
async function successorsOn(
  source: BoundDevice,
  target: BoundDevice,
  {
    keys,
    certificates,
    ledger,
    needsTrial,
  }: Required<Pick<SurveyRequest, 'keys' | 'certificates' | 'ledger'>> & Pick<SurveyOptions, 'needsTrial'>,
  refused: ReadonlyMap<KeyRecord, unknown>,
): Promise<Destination['successors']> {
  const successors = new Map<string, Successor>();
  if (!is(source, 'key-store') || !is(target, 'key-generator')) return successors;
  const devices = new Map([source, target].map((bound) => [bound.role, bound]));
  const gate = new Gate({ ledger, devices, salt: randomBytes(16).toString('hex'), now: Date.now });
  const stateOf = async (old: KeyRecord, findings: readonly Finding[], by: ShippedName): Promise<Successor> => {
    const key = (await isGeneratedAgain(ledger, old, source)) ? null : await recordedSuccessor(ledger, old, target);
    if (key !== null) return await certification(target, key, certificates.has(locatorName(old.locator)));
    if (findings.some(({ level, isNameTaken }) => level === 'duplicate' || isNameTaken))
      return (await gate.findCopy(source.role, old)) === null ? { state: 'taken', by } : { state: 'copied' };
    const refusal = findings.find(({ level }) => level === 'block');
    if (refusal === undefined) return { state: 'possible', by };
    return { state: 'impossible', reason: refusal.reason, unless: refusal.cause && 'possible' };
  };
  for (const [action, stage] of GENERATIONS) {
    const by = STAGES[stage].playbook;
    const staying = keys.filter(
      (key) =>
        replacingStage(key, refused.has(key)) === stage &&
        key.versionOf === undefined &&
        (key.type !== 'other' || key.algorithm !== undefined),
    );
    if (staying.length === 0) continue;
    const calls = await inParallel(staying, keysAtOnce([source, target]), async (key) => {
      const { id } = await ownIdOf(key, { source, target });
      const newName = withAliasName(key, id ? { id } : undefined);
      const unselected = needsTrial?.(key) === false && ({ isUnselected: true } as const);
      return { like: { ...keyRefOf(key, source.settings.name), ...(newName && { newName }), ...unselected } };
    });
    const answers = await target.device.preview(action, calls, null);
    await inParallel(staying.entries(), keysAtOnce([target]), async ([index, old]) => {
      const state = await stateOf(old, answers[index] ?? [], by).catch(unreadable);
      const needsType = refused.has(old) && state.state === 'impossible' && (await takesAes(target, calls[index]));
      successors.set(locatorName(old.locator), needsType ? { ...state, unless: 'of-other-type' } : state);
    });
  }
  const oldest = new Map(
    keys.flatMap(({ label, locator, versions }) => (versions ? [[label, locatorName(locator)]] : [])),
  );
  for (const { locator, versionOf } of keys) {
    const shared = successors.get(oldest.get(versionOf ?? '') ?? '');
    if (shared !== undefined) successors.set(locatorName(locator), shared);
  }
  return successors;
}

/** A device that takes no key of some type or length may still generate an AES-256 successor for it. */
async function takesAes({ device }: BoundDevice, call: { readonly like: KeyRef } | undefined): Promise<boolean> {
  if (call?.like.locator.type !== 'aes' && call?.like.locator.type !== 'des3') return false;
  const [findings = []] = await device.preview('generate-successor', [{ ...call, type: 'aes-256' }], null);
  return findings.every(({ level, cause, isNameTaken }) => level !== 'block' || cause !== undefined || isNameTaken);
}

const unreadable = (error: unknown): Successor => ({ state: 'impossible', reason: failureOfKey(error) });

/** `isCertified`: the old key has a certificate, so its successor `key` needs one too. */
async function certification({ device }: BoundDevice, key: KeyRef, isCertified: boolean): Promise<Successor> {
  if (!isCertified || key.locator.class !== 'private') return { state: 'there' };
  const { outputs } = await device.perform({ action: CERTIFICATES, args: { key } });
  if (outputs.pem !== '') return { state: 'there' };
  const [storing = []] = await device.preview('store-certificate', [{ path: notYet('string') }], null);
  return storing.some(({ level }) => level === 'block')
    ? { state: 'certified-elsewhere' }
    : { state: 'uncertified', by: 'store-certificates' };
}

const is = ({ settings }: { readonly settings: DeviceSettings }, adapter: string): boolean => isKind(settings, adapter);

const CERTIFICATES = 'export-certificates';

/**
 * Maps the `locatorName` of each certified key to its certificates (PEM). The map is empty if the device does not
 * support certificates.
 */
async function certificatesOf(
  source: BoundDevice,
  keys: readonly KeyRecord[],
  { actions }: AdapterSpec,
): Promise<ReadonlyMap<string, readonly string[]>> {
  if (actions[CERTIFICATES] === undefined) return new Map();
  const locators = new Map<string, Locator>();
  for (const { locator, isUnclear } of keys)
    if (locator.class === 'private' && !isUnclear) locators.set(locatorName(locator), locator);
  const read = async ([name, locator]: [string, Locator]): Promise<[string, readonly string[]]> => {
    const key = { kind: 'key', device: source.settings.name, locator };
    // The plan reports the keys that share their whole name.
    const result = await source.device
      .perform({ action: CERTIFICATES, args: { key } })
      .catch(onCode('key-ambiguous', null));
    const certificates = String(result?.outputs.pem ?? '').split(/(?<=-----END CERTIFICATE-----\n)/);
    return [name, certificates.filter(Boolean)];
  };
  const all = await inParallel(locators, keysAtOnce([source]), read);
  return new Map(all.filter(([, certificates]) => certificates.length > 0));
}

/** Returns the keys that `retire` could destroy, but not disable. */
export function workingKeysOf({ source, keys }: Pick<DeviceSurvey, 'source' | 'keys'>): readonly KeyRecord[] {
  if (!canRetireKeys(source.settings)) return [];
  const working = keys.filter(({ record }) => record.class !== 'public' && hasFixedUses(record));
  return working.map(({ record }) => record);
}

/** Returns sentences about the signing keys that need a successor, and about the keys that cannot be disabled. */
export function surveyNotes(survey: DeviceSurvey): readonly string[] {
  const { signers = [], source } = survey;
  const names = workingKeysOf(survey).map(shownName).sort();
  if (names.length === 0) return signers;
  const keys = `${quantity(names.length, 'key')} (${firstNames(names, 3)})`;
  return [...signers, `keyferry cannot disable ${keys} on ${source.settings.name}, so ${NO_WARNING}.`];
}
