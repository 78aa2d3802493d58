/**
 * Chooses the route of each key of a migration. The survey has asked the devices with the default inputs. Where it has
 * found no way, plans with the inputs and the list of the migration decide. `survey`, `migrate` and `check` all go by
 * this answer, and `overview` by the one that the last check has recorded.
 */

import { triesRoutes } from '../../../device/abilities.ts';
import { isKind } from '../../../device/adapter.ts';
import { dossierOf } from '../../../gate/assessment/dossier.ts';
import { objectionTo } from '../../../gate/assessment/recorded.ts';
import { foreseeKey } from '../../../gate/needs/key-itself.ts';
import { trialKindOf } from '../../../plan/wrapping/trials.ts';
import { ROUTING_KINDS } from '../../../playbook/answers/decision-kinds.ts';
import { ROUTES, routesBetween } from '../../../playbook/shipped.ts';
import { replacingStageOf, STAGES } from '../../../playbook/stages.ts';
import { CURVES, hasSettingsToInherit, type KeyRecord, locatorName } from '../../../primitives/keys/key-record.ts';
import { groupBy } from '../../../primitives/lists-by-key.ts';
import { whyNotCounting } from '../../../records/decisions/doubt-words.ts';
import type { Doubt } from '../../../records/decisions/statements.ts';
import { viewOf } from '../../../records/ledger/entry.ts';
import type { Ledger } from '../../../records/ledger/ledger.ts';
import { keyIdInCell } from '../../../records/ledger/prepared-keys.ts';
import { hasCause } from '../../../records/plans/causes.ts';
import { type Listing, namedKey, namedSuccessorIn, preparedCellIn } from '../../../records/plans/key-list.ts';
import type { PlanItem } from '../../../records/plans/model.ts';
import { editedCopies } from '../../project/named-playbook.ts';
import type { BlockedKey } from '../../status/command-tasks.ts';
import { asksForAnother } from '../planning/late-corrections.ts';
import { decidedKeys, listingOf, type OpenMigration } from '../progress.ts';
import { playbookOf } from '../stages/playbook-changes.ts';
import { givenInputs, planStage, type Stage } from '../stages/stage.ts';
import { hasSuccessor, isReplaced, type Refusal, replacingStage, type SurveyedKey } from '../survey/survey.ts';
import type { DeviceSurvey } from '../survey/survey-device.ts';

/** `playbook` is the shipped one whose stage takes the key. For a key without a route, its plan shows the block. */
export type Route =
  | { readonly kind: 'nothing'; readonly playbook?: undefined }
  /** `question` is the reason for which the plan blocks the key until the migration has a further input. */
  | { readonly kind: 'move' | 'replace'; readonly playbook: string; readonly question?: string }
  /** `replacedWith` is the input with which the key would get a successor. */
  | {
      readonly kind: 'none';
      readonly reason: string;
      readonly playbook?: string;
      readonly replacedWith?: SuccessorInput;
    };

type SuccessorInput = 'also_extractable' | 'type';

export type Routes = ReadonlyMap<SurveyedKey, Route>;

interface Facts {
  readonly listed: ReadonlyMap<string, Listing> | null;
  readonly ledger: Ledger;
}

/** Maps the `locatorName` of a key to the route that a plan with the migration's inputs and list has found. */
type Planned = ReadonlyMap<string, Route>;

export async function chooseRoutes(work: OpenMigration, keys: readonly SurveyedKey[], facts: Facts): Promise<Routes> {
  const moves = await plannedMoves(work, keys.filter(lacksMove(work, facts)), facts);
  const routes = new Map(keys.map((key) => [key, chooseRoute(work, key, moves, facts)]));
  // The survey has found no successor for these keys, but an input such as `type` may allow one.
  const doubtful = groupBy(
    keys.filter((key) => key.to === undefined && routes.get(key)?.kind === 'replace'),
    (key) => routes.get(key)?.playbook ?? '',
  );
  for (const [playbook, group] of doubtful) {
    const stage = await stageFor(work, playbook, group, facts.listed);
    const { items } = await planStage(work, stage);
    const planned = new Map(items.map((item) => [nameOf(item), routeOfItem(item, playbook)]));
    for (const key of group) {
      const route = planned.get(locatorName(key.record.locator));
      if (route?.kind === 'replace') routes.set(key, route);
      if (route?.kind !== 'none') continue;
      const reason = withoutSuccessor(work, key, key.refusal?.reason ?? key.record.reason ?? 'it cannot move');
      routes.set(key, { ...route, reason: `${reason}: ${route.reason}` });
    }
  }
  return routes;
}

const NOTHING: Route = { kind: 'nothing' };

/** The disposition of a key can only take a route away here. The survey has seen to `replace` already. */
function chooseRoute(work: OpenMigration, key: SurveyedKey, moves: Planned, facts: Facts): Route {
  const route = usualRoute(work, key, moves, facts);
  const disposition =
    route.kind === 'nothing' ? undefined : work.decisions.valueFor('disposition', namedKey(key.record));
  const [doubt] = route.kind === 'nothing' ? [] : doubtsAbout(work, key.record, facts.ledger);
  if (doubt !== undefined) return { kind: 'none', reason: whyNotCounting(doubt) };
  if (disposition === 'replace' && route.kind === 'move' && key.refusal?.isChosen) {
    const reason = `its disposition is replace, but ${work.to.name} generates no such key`;
    return { kind: 'none', reason, ...(key.refusal.successor === 'of-other-type' && { replacedWith: 'type' }) };
  }
  if (disposition !== 'move' || route.kind === 'move') return route;
  const why = key.refusal?.reason ?? key.record.reason ?? key.reason;
  return { kind: 'none', reason: `its disposition is move, so it gets no successor, but it cannot move: ${why}` };
}

/** Without the decision that was made for another key, this one would get the defaults, which nobody has chosen. */
function doubtsAbout({ decisions }: OpenMigration, key: KeyRecord, ledger: Ledger): readonly Doubt[] {
  if (decisions.isEmpty) return [];
  // The list of a survey has no check values.
  const known = key.kcv === null ? { ...key, kcv: ledger.whereabouts.find(key)?.kcv ?? null } : key;
  return ledger
    .consentsOf(key.locator.serial)
    .flatMap((choices) => ledger.statements.doubts(known, choices, ROUTING_KINDS));
}

function usualRoute(work: OpenMigration, key: SurveyedKey, moves: Planned, facts: Facts): Route {
  const { record, route, reason, refusal } = key;
  if (record.class === 'public') return NOTHING;
  if (needsAnotherSuccessor(work, key, facts.ledger) || mayLackSettings(work, key)) return replacing(key) ?? NOTHING;
  const planned = moves.size === 0 || !record.exportable ? undefined : moves.get(locatorName(record.locator));
  if (planned?.kind === 'move') return planned;
  if (route === 'nothing') return planned ?? completing(work, key, facts) ?? NOTHING;
  if (hasSuccessor(key)) return NOTHING;
  if (!record.exportable && record.class === 'private' && route !== 'clone' && !hasKnownFamily(record)) {
    const whyItStays = isReplaced(key) ? record.reason : reason;
    return { kind: 'none', reason: `${whyItStays}; keyferry generates no successor for a key of this kind` };
  }
  if (!record.exportable) return (hasUseForSuccessor(key) && replacing(key, work)) || { kind: 'none', reason };

  const successor = refusal?.successor && hasUseForSuccessor(key) ? replacing(key, work) : undefined;
  const replacedWith = successor && refusal && missingConsent(work, record, refusal, facts);
  if (successor !== undefined && replacedWith === undefined) return successor;
  const playbook = moverOf(work, key);
  if (planned?.kind !== 'none') return playbook === undefined ? { kind: 'none', reason } : { kind: 'move', playbook };
  if (replacedWith !== undefined) return { ...planned, replacedWith };
  return refusal === undefined ? planned : { ...planned, reason: withoutSuccessor(work, key, planned.reason) };
}

/**
 * A MAC key gets a successor too, and so does a pair that only derives. Whether anything still needs the old key is
 * then a question about data. A copy with the vendor's tools is better than a successor; see cloned-keys.ts.
 */
function hasUseForSuccessor(key: SurveyedKey): boolean {
  const { sign, decrypt, unwrap, derive } = key.record.attributes;
  if (key.refusal !== undefined) return key.record.class === 'private' || Boolean(sign || decrypt || unwrap);
  const use = key.record.class === 'secret' ? sign : derive;
  return isReplaced(key) || (key.route === 'decide' && use === true);
}

/** False for a private key such as an ML-DSA key, for which no input could bring a new pair. */
const hasKnownFamily = ({ type, curve }: KeyRecord): boolean =>
  type === 'rsa' || curve === 'Ed25519' || CURVES.some((name) => name === curve);

/** With `work`, the result is undefined too if the new device generates no keys. */
function replacing({ record, refusal }: SurveyedKey, work?: OpenMigration): Route | undefined {
  const stage = replacingStage(record, refusal !== undefined);
  if (stage === undefined || (work !== undefined && !isKind(work.to, 'key-generator'))) return undefined;
  return { kind: 'replace', playbook: STAGES[stage].playbook };
}

/**
 * Returns the input that the migration lacks to replace an exportable key. Another device might take the key as it is,
 * so only people can decide that it gets new material. They do so too if they name the successor or its type.
 */
function missingConsent(
  work: OpenMigration,
  { type, locator }: KeyRecord,
  refusal: Refusal,
  { listed }: Facts,
): SuccessorInput | undefined {
  const inputs = givenInputs(work);
  const hasNewType = (inputs.type ?? 'same') !== 'same' && (type === 'aes' || type === 'des3');
  const isNamed = namedSuccessorIn(listingOf(locator, listed)) !== undefined;
  if (!(refusal.needsConsent || refusal.isChosen) || hasNewType || isNamed) return undefined;
  if (refusal.successor === 'of-other-type') return 'type';
  return refusal.isChosen || inputs.also_extractable === 'true' ? undefined : 'also_extractable';
}

function withoutSuccessor({ from, to }: OpenMigration, { refusal }: SurveyedKey, whyItStays: string): string {
  const hasDetour = isKind(from, 'vault') && isKind(to, 'kms') && refusal !== undefined;
  return `${whyItStays}; ${hasDetour ? 'migrate it to an HSM first' : `it gets no successor on ${to.name} either`}`;
}

/** Only a plan shows whether a successor in AWS KMS has the aliases and the rotation that its old key has now. */
const mayLackSettings = ({ to }: OpenMigration, key: SurveyedKey): boolean =>
  isKind(to, 'kms') &&
  hasSettingsToInherit(key.record) &&
  key.record.versionOf === undefined &&
  !key.record.exportable &&
  (key.route === 'nothing' || hasSuccessor(key));

/** The list and the inputs can ask for another successor for a key that has one. */
function needsAnotherSuccessor(work: OpenMigration, key: SurveyedKey, ledger: Ledger): boolean {
  const { record } = key;
  const entry = ledger.whereabouts.find(record);
  if (entry === undefined || key.refusal?.needsConsent || replacing(key) === undefined) return false;
  const finding = objectionTo(ledger, record)?.finding;
  const isWrong =
    finding === 'other-hash' || finding === 'other-usage' || asksForAnother(work, record, entry.successor);
  const isUnadopted = foreseeKey(dossierOf(ledger, viewOf(record))).finding === 'unadopted';
  return isUnadopted || (isWrong && record.versionOf === undefined);
}

/**
 * The survey does not know the new names of the list, so it takes a renamed copy as it is. The last check knows whether
 * that copy lacks a certificate or its public key.
 */
function completing({ mover }: OpenMigration, { record }: SurveyedKey, { listed, ledger }: Facts): Route | undefined {
  if (record.class !== 'private' || !record.exportable || mover === undefined) return undefined;
  if (listingOf(record.locator, listed).newName === undefined) return undefined;
  const finding = objectionTo(ledger, record)?.finding;
  return finding === 'lost-certificate' || finding === 'lost-public-key'
    ? { kind: 'move', playbook: mover }
    : undefined;
}

/**
 * Returns the keys of later waves that move without a doubt. They have had no trials, so between two tokens a chosen
 * key of the same kind must have passed its own.
 */
export function keysThatWillMove(
  laterKeys: readonly SurveyedKey[],
  { source, targets, chosen }: Pick<DeviceSurvey, 'source' | 'targets'> & { readonly chosen: readonly SurveyedKey[] },
  ledger: Ledger,
): readonly SurveyedKey[] {
  const moving = laterKeys.filter((key) => movesAsSurveyed(key, ledger));
  if (moving.length === 0 || ![source, ...targets].every(({ device }) => triesRoutes(device))) return moving;
  const routeOf = ({ record, by }: SurveyedKey): string => JSON.stringify([by, trialKindOf(record)]);
  const tried = new Set(chosen.filter(hasDirectMove).map(routeOf));
  return moving.filter((key) => tried.has(routeOf(key)));
}

/** Only a plan can judge a new name or a recorded block. */
function movesAsSurveyed(key: SurveyedKey, ledger: Ledger): boolean {
  const { record } = key;
  const { blocked, cause } = objectionTo(ledger, record) ?? {};
  const hasNewName = ledger.choicesOf(record.locator.serial).some((choices) => choices.newNameOf(namedKey(record)));
  return hasDirectMove(key) && !hasNewName && (blocked ?? cause) === undefined;
}

const hasDirectMove = ({ route, by }: SurveyedKey): boolean =>
  (route === 'move' || route === 'move-pair') &&
  ROUTES.some(({ name, restoredBy }) => name === by && restoredBy === undefined);

function moverOf({ migration, mover }: OpenMigration, key: SurveyedKey): string | undefined {
  if (migration.playbooks?.move !== undefined) return STAGES.move.playbook;
  return hasDirectMove(key) ? key.by : mover;
}

/** Returns a test for the exportable keys that only a plan with the inputs and the list can decide about. */
const lacksMove =
  ({ to }: OpenMigration, { listed, ledger }: Facts) =>
  (key: SurveyedKey): boolean => {
    const { record, route } = key;
    if (!record.exportable || record.class === 'public' || key.refusal?.isChosen) return false;
    if (route !== 'nothing') return !hasDirectMove(key) && !hasSuccessor(key);
    return to.adapter === 'kms' && awaitsKmsKey(record, listingOf(record.locator, listed), ledger);
  };

/** True if the row names a prepared key that is not known to have this key. */
function awaitsKmsKey(record: KeyRecord, listing: Listing, ledger: Ledger): boolean {
  const cell = preparedCellIn(listing);
  if (cell === undefined) return false;
  const entry = ledger.whereabouts.find(record);
  return entry?.arrival === undefined || keyIdInCell(cell, entry) !== entry.arrival.locator.id;
}

/** Gives each key the first playbook that moves it, or else the one that explains best why it cannot move. */
async function plannedMoves(work: OpenMigration, keys: readonly SurveyedKey[], { listed }: Facts): Promise<Planned> {
  const planned = new Map<string, Route>();
  const exposed = new Set<string>();
  let open = keys;
  for (const { name, exposes } of open.length === 0 ? [] : await routesToTry(work)) {
    if (open.length === 0) break;
    const playbook = work.migration.playbooks?.move === undefined ? name : STAGES.move.playbook;
    const { items } = await planStage(work, await stageFor(work, playbook, open, listed));
    const moving = new Set<string>();
    for (const item of items) {
      const [key, isMoving] = [nameOf(item), item.action === 'move' || item.action === 'duplicate'];
      if (isMoving) moving.add(key);
      if (item.action === 'block' && exposes !== undefined) exposed.add(key);
      // The general playbook would blame the mechanism for a key that can only move in plaintext.
      const explainsBest = exposed.has(key) ? exposes !== undefined : name === work.mover;
      if (isMoving || explainsBest) planned.set(key, routeOfItem(item, playbook));
    }
    open = open.filter(({ record }) => !moving.has(locatorName(record.locator)));
  }
  return planned;
}

/**
 * The general playbook takes every key that another one takes, except those that need plaintext. As in the survey, an
 * edited copy comes first, because it may ask for approvals.
 */
async function routesToTry({ from, to, mover, migration, options }: OpenMigration): Promise<typeof ROUTES> {
  const routes = mover === undefined ? [] : routesBetween(from, to);
  const general = routes.filter(({ name }) => name === mover);
  if (migration.playbooks?.move !== undefined || to.adapter !== 'kms') return general;
  const edited: (typeof ROUTES)[number][] = [];
  for (const route of routes) if ((await editedCopies(route.name, options)).length > 0) edited.push(route);
  return [...new Set([...edited, ...general, ...routes.filter(({ exposes }) => exposes !== undefined)])];
}

/** Returns the route that the plan of this shipped playbook shows for the item. */
export function routeOfItem(item: PlanItem, playbook: string): Route {
  const { source, action } = item;
  const kind = replacingStageOf(playbook) === undefined ? 'move' : 'replace';
  if (action === 'move' || action === 'duplicate') return { kind, playbook };
  const reason = item.reason?.replace(/\.$/, '') ?? '';
  // A missing input is a task of its own, and so is a successor that an application has yet to generate.
  const isAwaited = kind === 'replace' && source.kind === 'key' && namedSuccessorIn(source) !== undefined;
  const isQuestion = isAwaited || questionsIn(item).length > 0;
  return isQuestion ? { kind, playbook, question: reason } : { kind: 'none', reason, playbook };
}

/** Each row has the cause of a block, and the task that asks for the input. */
const INPUTS = [
  ['lacks-usage', 'usage'],
  ['lacks-hash', 'hash'],
  ['lacks-domains', 'domains'],
  ['lost-certificates', 'lost-certificates'],
  ['lost-restrictions', 'lost-restrictions'],
] as const;

/** Returns the inputs for which a plan blocks the item. No input lifts the refusal of a type. */
export function questionsIn(item: PlanItem): readonly Omit<BlockedKey, 'object'>[] {
  const { causes = [] } = item;
  return INPUTS.filter(([code]) => hasCause(item, code) && !hasCause(item, 'refused-type')).map(([code, input]) => ({
    input,
    values: causes.flatMap((cause) => (cause.code === code && cause.values) || []),
  }));
}

const nameOf = ({ source }: PlanItem): string => (source.kind === 'key' ? locatorName(source.record.locator) : '');

/** Returns the stage in which this shipped playbook, or the one that takes its place, works on the keys. */
export async function stageFor(
  work: OpenMigration,
  shipped: string,
  keys: readonly SurveyedKey[],
  listed: Facts['listed'],
): Promise<Stage> {
  const name = replacingStageOf(shipped) ?? 'move';
  // A stage gets an extractable key to replace only if that key cannot move.
  const hasExtractable = keys.some(({ record, refusal }) =>
    name === 'replace' ? record.attributes.extractable === true : refusal !== undefined,
  );
  const input = {
    ...(name !== 'move' && hasExtractable && { also_extractable: 'true' }),
    ...(name === 'replace-pairs' && { folder: work.migration.requests }),
  };
  const records = keys.map(({ record }) => record);
  return {
    name,
    playbook: await playbookOf(work, name, shipped),
    keyList: decidedKeys(work, records, listed),
    ...(Object.keys(input).length > 0 && { input }),
  };
}
