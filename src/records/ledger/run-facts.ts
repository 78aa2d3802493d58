/**
 * Turns the journal of a run into facts of the ledger. An item establishes only the facts that its steps declare, and
 * only if it has finished. So a run that declares nothing changes nothing.
 */

import { existsSync } from 'node:fs';
import type { Fact } from '../../device/action-spec.ts';
import type { FileRow } from '../../device/built-in/described-files.ts';
import type { CutOver } from '../../device/built-in/file-states.ts';
import { markText } from '../../device/names/run-mark.ts';
import { provingUses } from '../../device/proof/own-public-key.ts';
import { isStatementKind } from '../../playbook/answers/decision-kinds.ts';
import { whyNoAnswer, whyNoStatement } from '../../playbook/answers/statement.ts';
import { lossesIn } from '../../primitives/keys/allowed-losses.ts';
import { compactLocator, onlyCopy, sharedText } from '../../primitives/keys/compact-record.ts';
import type { Fingerprint } from '../../primitives/keys/fingerprint.ts';
import { readHash } from '../../primitives/keys/hmac-hash.ts';
import { isKeyRef, isObjectClass, type KeyRecord, type Locator } from '../../primitives/keys/key-record.ts';
import { Sightings } from '../identity/objects.ts';
import type { LeftWrappingKey } from '../journal/entry.ts';
import { type Journal, type StoredItem, targetKeyOf } from '../journal/journal.ts';
import {
  EARLIER_RELEASE,
  isAtLeast,
  type Moment,
  outranks,
  type Position,
  prevailing,
  rankOf,
} from '../order/moment.ts';
import { decidedIn, decisionsIn } from '../plans/decision.ts';
import { pinnedDocument } from '../plans/digest.ts';
import { factLines, isUnwrittenManifest, namedDifferences, onlyCompletesCopy } from '../plans/facts.ts';
import { namedKey } from '../plans/key-list.ts';
import { isEscrow, migrationOf, type PlanDevice, type PlanHead, type PlanStepLine } from '../plans/model.ts';
import { rewritesRequests } from '../plans/rewriting.ts';
import { workOf } from '../plans/work.ts';
import { addArrival } from './arrival-facts.ts';
import type { Choices, Consent } from './current-migration.ts';
import { isOff, type KeyEntry, viewOf } from './entry.ts';
import {
  type Arrival,
  type Dated,
  isMissing,
  type Outcome,
  type SwitchOff,
  type UnusedStatement,
  type Witness,
} from './facts.ts';
import { type Ending, endingOf, type KeyItem } from './item-ending.ts';
import type { Ledger } from './ledger.ts';
import type { FilePlace, SeenRow } from './listed-files.ts';
import type { MovedManifest } from './moved-manifest.ts';
import { addProofOfStep, endPairProof } from './pair-proofs.ts';
import { addPreparedKey } from './prepared-keys.ts';
import { objectName } from './record-facts.ts';
import { noteRun, plannedMoment, type RunMoments } from './run-moments.ts';

export interface RecordedRun extends Pick<Journal, 'run' | 'items' | 'entries'> {
  readonly leftovers?: readonly { readonly object: string }[];
  readonly wrappingKeys?: readonly LeftWrappingKey[];
  readonly plan: PlanHead;
  /** The phase of the run. */
  readonly state: string;
  /** False if the run can still be resumed or cancelled. */
  readonly isOver: boolean;
  readonly isRollback: boolean;
  readonly moments: RunMoments;
}

/** Runs must be added from the oldest to the newest. The items are not kept, because they would double the memory. */
export async function addRun(ledger: Ledger, record: RecordedRun, moved: MovedManifest | null = null): Promise<void> {
  const facts = new RunFacts(ledger, record, moved);
  for await (const stored of record.items()) facts.addItem(stored);
  facts.finish();
}

/** True if the item is rolled back, but its copy is from an earlier run and is still there. */
export function hasKeptItsCopy({ plan, entries }: Pick<RecordedRun, 'plan' | 'entries'>, stored: StoredItem): boolean {
  if (stored.state !== 'rolled-back') return false;
  const called: string[] = [];
  for (const { entry } of entries({ kinds: ['intent'], scopes: ['each'], item: stored.item.index }))
    if (entry.kind === 'intent') called.push(entry.call.step);
  return onlyCompletesCopy(plan.each, called);
}

/** Adds only what a run says about folders and their key pairs, without reading most of its items. */
export async function addFolders(ledger: Ledger, record: RecordedRun): Promise<void> {
  const facts = new RunFacts(ledger, record);
  if (workOf(record.plan).kind === 'destroy' && ledger.folders.hasOpeners)
    for await (const stored of record.items(['migrated'])) facts.addItem(stored);
}

/** An operator's own playbook can name the hash in the key spec of the one step that creates its KMS keys. */
function hashNamedIn(plan: PlanHead): string | undefined {
  type Steps = readonly { readonly when?: unknown; readonly with?: { readonly spec?: unknown } }[];
  const { each = [] } = (pinnedDocument(plan) ?? {}) as { readonly each?: Steps };
  const specified = each.flatMap((step) => (step.when === undefined && readHash(step.with?.spec)) || []);
  return specified.length === 1 ? specified[0] : readHash(plan.inputs.hmac_hash);
}

export const witnessOf = (run: string, plan: PlanHead): Witness => ({
  run,
  planned: plannedMoment(plan),
  salt: plan.salt,
  devices: plan.devices,
  prefix: typeof plan.inputs.prefix === 'string' ? plan.inputs.prefix : undefined,
  differs: namedDifferences(plan),
  isWeak: (pinnedDocument(plan) as { readonly verify?: unknown } | null)?.verify === 'weak',
  isEscrow: isEscrow(plan),
  inputs: Object.fromEntries(Object.entries(plan.inputs).map(([name, value]) => [name, String(value)])),
  typedInputs: plan.migrationPlan === undefined ? plan.typedInputs : undefined,
  hmacHash: hashNamedIn(plan),
  aliases: aliasSteps(plan).length === 0 ? undefined : new Map(),
  aliasLabels: plan.migration === undefined ? undefined : new Map(),
  exportDecisions: plan.migration === undefined ? undefined : new Map(),
});

/** Returns what the operator says about all data that no list names. Earlier releases accepted placeholders. */
export const statementIn = ({ elsewhere }: Readonly<Record<string, unknown>>): string | undefined =>
  asStatement(elsewhere, 'elsewhere');

export const asStatement = (text: unknown, subject: string): string | undefined =>
  typeof text === 'string' && whyNoStatement(text, subject) === null ? text : undefined;

export const consentIn = (inputs: Readonly<Record<string, unknown>>): Consent => ({
  statement: statementIn(inputs),
  trust: asStatement(inputs.trust, 'trust'),
  allowedLosses: lossesIn(inputs.allow_lost),
  withoutSuccessor: inputs.without_successor === true,
  hmacHash: readHash(inputs.hmac_hash),
});

/** Plans of earlier releases record no fact for these steps. */
const aliasSteps = ({ each }: PlanHead): string[] =>
  each.filter((line) => /\.(point|create)-alias$/.test(line.do)).map(({ id }) => id);

const NEVER = (): boolean => false;

/** Returns a test of the migration as it is at each call. A file that cannot be read has removed nothing. */
function removalFrom(ledger: Ledger, plan: PlanHead, key?: KeyEntry): () => boolean {
  const name = migrationOf(plan);
  const serial = plan.inventory?.serial ?? '';
  return () => {
    const own = ledger.migrations.filter((migration) => migration.name === name);
    // People can rename their migration.
    const all = own.length > 0 ? own.flatMap(({ choices }) => choices ?? []) : ledger.choicesOf(serial);
    const isStated = ({ unused, decisions }: Choices): boolean =>
      unused !== undefined ||
      (key !== undefined && decisions.of('unused', namedKey(key)).some(({ value }) => asStatement(value, 'unused')));
    return all.length > 0 && !all.some(isStated);
  };
}

const ARRIVALS = ['successor', 'service-copy', 'copy'] as const;
const SWITCHES = { 'encryption-off': 'encryption', 'decryption-off': 'decryption' } as const;

/** Later plans need runs with these facts even if they found everything done. */
const LASTING: readonly Fact[] = [
  'encryption-off',
  'decryption-off',
  'unused',
  'successor',
  'result',
  'result-in-place',
];

interface RequestOutputs {
  readonly request?: string;
  readonly content?: { readonly der?: string };
}

class RunFacts {
  readonly #ledger: Ledger;
  readonly #record: RecordedRun;
  readonly #by: Witness;
  readonly #sightings: Sightings;
  readonly #planned: Dated;
  /** Stands in for the positions that a run of an earlier release lacks. */
  readonly #earlierPosition: Position;
  /** The steps for each item, by the fact that they establish. */
  readonly #lines = new Map<Fact, readonly PlanStepLine[]>();
  /** Maps the index of an item to the moment at which its key was destroyed. */
  readonly #destroyed = new Map<number | null, Dated>();
  readonly #compared = new Map<number | null, Fingerprint>();
  /** Maps the ids of the steps that disable uses to the indexes of the items for which they have begun. */
  readonly #switched = new Map<string, Set<number | null>>();
  /** The items for which the run has begun to record that their keys are unused. */
  readonly #stated = new Map<
    number | null,
    Pick<UnusedStatement, 'fingerprint' | 'logPosition' | 'logStart' | 'isRemoved'>
  >();
  /** The indexes of the items for which a successor may have been generated. */
  readonly #generating = new Set<number | null>();
  /** The items for whose successors the run has written a CSR. */
  readonly #requested = new Map<number | null, RequestOutputs>();
  /** The result that the run has put in place for each item. */
  readonly #committed = new Map<number | null, CutOver>();
  /** The items whose results the run has only confirmed, so that their files stay where they are. */
  readonly #confirmed = new Set<number | null>();
  /** Maps the public keys in a run of step 1 to the names of their private keys. */
  readonly #publicKeys = new Map<KeyEntry, Pick<Locator, 'id' | 'label'>>();
  readonly #aliases = new Map<number | null, string>();
  readonly #moved: MovedManifest | null;
  /** The rows of the run's manifest that stand for rows of the moved one, and all others. */
  readonly #rows: Readonly<Record<'moved' | 'other', SeenRow[]>> = { moved: [], other: [] };
  readonly #statement: string | undefined;
  #isSigned: boolean | undefined;

  constructor(ledger: Ledger, record: RecordedRun, moved: MovedManifest | null = null) {
    const { run, plan, moments } = record;
    this.#moved = moved;
    for (const device of plan.devices) ledger.noteName(device);
    const migration = migrationOf(plan);
    if (migration !== undefined) for (const { serial } of plan.devices) ledger.noteUse(serial, migration);
    this.#ledger = ledger;
    this.#record = record;
    this.#sightings = new Sightings(ledger.keyObjects);
    this.#statement = statementIn(plan.inputs);
    this.#by = witnessOf(run, plan);
    this.#planned = { by: this.#by, ...moments.planned };
    ledger.keyObjects.advanceTo(rankOf(this.#planned));
    this.#earlierPosition = ledger.positions.ofEarlierRun(moments.started.at);
    noteRun(ledger.positions, moments);
    for (const moment of moments.work) ledger.noteRecord(moment);
    ledger.runMarks.push(markText(run, 'run'), markText(run, 'item'));
    for (const { locator } of record.wrappingKeys ?? []) ledger.wrappingKeys.push(locator);
    if (LASTING.some((fact) => this.#has(fact))) ledger.lastingRuns.add(run);
    if (migration !== undefined && !record.isRollback) this.#addTransfers(migration);
    this.#addFolders();
    this.#addResultsOfPrepare();
    this.#readCalls();
  }

  addItem(stored: StoredItem): void {
    const { source } = stored.item;
    const ending = endingOf(stored);
    const { run, moments, isRollback } = this.#record;
    // A rollback records the items that it keeps once more, but does not prove them again. So they get the moment at
    // which the run started.
    const fact = isRollback && ending === 'done' ? { by: this.#by, ...moments.started } : this.#factOf(stored);
    if (ending === 'done' && !this.#has('packed') && !this.#has('trial')) this.#ledger.lastingRuns.add(run);
    const isFound = this.#confirmed.has(stored.item.index) && (ending === 'done' || ending === 'rolled-back');
    if (source.kind === 'file') this.#addFile(stored, source, isFound ? 'found' : ending, fact);
    else if (isObjectClass(source.record.class) && !this.#retires(source.record))
      this.#addObject(source.record, ending, fact);
    else if (this.#has('service-material')) this.#noteService(targetKeyOf(stored)?.locator, fact);
    else this.#addKey(stored, source.record, ending, fact);
  }

  /** A data object is retired like a key. */
  #retires({ class: kind }: KeyRecord): boolean {
    return kind === 'data' && (this.#has('unused') || this.#has('destroyed'));
  }

  /** For an entry of the journal, or for the state of an item. */
  #factOf({ at, seq = 0, position: own }: Pick<StoredItem, 'at' | 'seq' | 'position'>): Dated {
    const { moments } = this.#record;
    if (at === null) return { by: this.#by, ...moments.started };
    const position = own ?? moments.positionAt(seq);
    const fact = { by: this.#by, at, position: position === EARLIER_RELEASE ? this.#earlierPosition : position };
    this.#ledger.positions.note(fact);
    return fact;
  }

  finish(): void {
    const { plan } = this.#record;
    this.#linkHalves();
    if (this.#has('result') || this.#has('result-in-place')) this.#addLists();
    const { inventory } = plan;
    const device = plan.devices.find(({ serial }) => serial === inventory?.serial);
    if (inventory === undefined || device === undefined || !this.#countsKeys(device)) return;
    // A deletion on the old device alone does not know the target, which suggested commands need.
    const isAlone = plan.devices.length === 1 && workOf(plan).kind === 'destroy';
    const earlier = isAlone ? this.#ledger.devices.get(device.serial)?.by : undefined;
    const known = this.#ledger.noteDevice(device, earlier ?? this.#by, this.#isLeaving(device));
    known.counted = prevailing(known.counted, { ...this.#planned, keys: inventory.keys });
  }

  #addLists(): void {
    const [{ files }, { inputs }] = [this.#ledger, this.#record.plan];
    const { moved, other } = this.#rows;
    const today = this.#moved?.isProven ? { ...inputs, manifest: this.#moved.path } : null;
    // A row that has left the manifest ends when the new place is read, unless its file is still at the old place.
    const staying = new Set(other.filter(({ path }) => today === null || existsSync(path)));
    files.addList(inputs, [...staying]);
    if (today !== null) files.addList(today, [...moved, ...other.filter((row) => !staying.has(row))]);
  }

  #linesOf(fact: Fact): readonly PlanStepLine[] {
    const { each, afterEach = [] } = this.#record.plan;
    const lines = this.#lines.get(fact) ?? [...factLines(each, fact), ...factLines(afterEach, fact)];
    this.#lines.set(fact, lines);
    return lines;
  }

  #has(fact: Fact): boolean {
    return this.#linesOf(fact).length > 0;
  }

  #devicesOf(lines: readonly PlanStepLine[]): readonly PlanDevice[] {
    return this.#record.plan.devices.filter(({ name }) => lines.some(({ device }) => device === name));
  }

  /** A run that only destroys keys or rotates them does not say that the other keys of the device should leave it. */
  #countsKeys({ serial }: PlanDevice): boolean {
    const { kind } = workOf(this.#record.plan);
    return !['destroy', 'rotate', 'try'].includes(kind) || this.#ledger.devices.has(serial);
  }

  #isLeaving({ serial }: PlanDevice): boolean {
    const { kind } = workOf(this.#record.plan);
    const isBackup = this.#devicesOf(this.#linesOf('packed')).some(
      (to) => this.#ledger.folders.get(to.serial)?.isBackup,
    );
    if (kind === 'try' || isBackup || kind === 'other') return false;
    return kind !== 'destroy' || this.#ledger.devices.get(serial)?.isLeaving === true;
  }

  #addTransfers(migration: string): void {
    const { devices, inventory } = this.#record.plan;
    const from = devices.find(({ serial }) => serial === inventory?.serial);
    if (from === undefined) return;
    for (const to of this.#devicesOf(this.#linesOf('copy'))) this.#ledger.noteTransfer({ migration, from, to });
  }

  #addFolders(): void {
    const { folders } = this.#ledger;
    const { plan } = this.#record;
    for (const device of this.#devicesOf(this.#linesOf('packed'))) folders.note(device).isPackedHere = true;
    for (const device of this.#devicesOf(factLines([...plan.prepare, ...plan.finally], 'backup')))
      folders.note(device).isBackup = true;
    const [opening] = this.#devicesOf([...this.#linesOf('copy'), ...this.#linesOf('trial')]);
    const source = plan.devices.find(({ serial, driver }) => serial === plan.inventory?.serial && driver === 'folder');
    const { name } = plan.inputs;
    if (source === undefined || opening === undefined || typeof name !== 'string') return;
    if (plan.summary.move + plan.summary.duplicate === 0) return;
    const folder = folders.note(source);
    folders.noteOpening(folder, opening.serial, name);
    // Only a handover is answered with receipts.
    folder.isBackup ||= !this.#has('receipt');
  }

  /** Steps that run once can generate the pair of a folder, or a key whose material they give to a service. */
  #addResultsOfPrepare(): void {
    const { run, plan, state, moments, entries } = this.#record;
    const isOpening = factLines(plan.prepare, 'opener').length > 0;
    const [service] = this.#devicesOf(factLines(plan.prepare, 'service-copy'));
    if (!isOpening && service === undefined) return;
    // A cancelled run deletes what it has created.
    const destroyedBy = state === 'cancelled' ? run : null;
    const path = typeof plan.inputs.folder === 'string' ? plan.inputs.folder : null;
    for (const { entry } of entries({ kinds: ['outcome'], scopes: ['prepare'] })) {
      const outputs = (entry.kind === 'outcome' && entry.outputs) || {};
      for (const { locator } of Object.values(outputs).filter(isKeyRef)) {
        const device = plan.devices.find(({ serial }) => serial === locator.serial)?.name ?? '';
        const opener = {
          run,
          locator,
          device,
          path,
          since: moments.started.at,
          publicKey: String(outputs.spki_sha256),
          destroyedBy,
        };
        if (isOpening && locator.class === 'private') this.#ledger.folders.addOpener(opener);
        if (
          service !== undefined &&
          destroyedBy === null &&
          locator.class === 'secret' &&
          locator.serial !== service.serial
        )
          this.#noteService(locator, { by: this.#by, ...moments.started }, service.name);
        if (destroyedBy === null) this.#ledger.lastingRuns.add(run);
      }
    }
  }

  /** Some facts follow from a single call, however its item has ended. */
  #readCalls(): void {
    const { entries } = this.#record;
    const ids = (...facts: readonly Fact[]): string[] =>
      facts.flatMap((fact) => this.#linesOf(fact).map(({ id }) => id));
    const scopes = ['each', 'after-each'] as const;
    for (const { entry } of entries({ kinds: ['intent'], scopes, steps: ids('encryption-off', 'decryption-off') })) {
      if (entry.kind !== 'intent') continue;
      const { step, item } = entry.call;
      this.#switched.set(step, (this.#switched.get(step) ?? new Set<number | null>()).add(item));
      if (entry.compared !== undefined)
        this.#compared.set(item, { ...entry.compared, value: onlyCopy(entry.compared.value) });
    }
    const isRemovedFromFile = removalFrom(this.#ledger, this.#record.plan);
    for (const { entry } of entries({ kinds: ['intent'], scopes, steps: ids('unused') })) {
      if (entry.kind !== 'intent') continue;
      const { fingerprint, logPosition, logStart, isFromFile } = entry.stated ?? {};
      const isRemoved = isFromFile ? isRemovedFromFile : NEVER;
      this.#stated.set(entry.call.item, { fingerprint: fingerprint ?? undefined, logPosition, logStart, isRemoved });
    }
    for (const { entry, at, seq } of entries({ kinds: ['outcome'], scopes, steps: ids('destroyed') }))
      if (entry.kind === 'outcome' && entry.result === 'applied')
        this.#destroyed.set(entry.call.item, this.#factOf({ at, seq }));
    for (const { entry } of entries({ kinds: ['intent', 'outcome'], scopes, steps: ids('successor') }))
      if (entry.kind === 'intent') this.#generating.add(entry.call.item);
      else if (entry.kind === 'outcome' && entry.result === 'not-applied') this.#generating.delete(entry.call.item);
    for (const { entry } of entries({ kinds: ['outcome'], scopes, steps: ids('certificate-request') }))
      if (entry.kind === 'outcome' && entry.result === 'applied')
        this.#requested.set(entry.call.item, entry.outputs ?? {});
    for (const { entry } of entries({ kinds: ['outcome'], scopes, steps: ids('result-in-place') }))
      if (entry.kind === 'outcome' && entry.outputs) {
        const { digest, iv, original_digest: originalDigest } = entry.outputs as Partial<Record<string, string>>;
        this.#committed.set(entry.call.item, { digest, iv, originalDigest });
      }
    const confirming = this.#linesOf('result').flatMap((line) => (line.do.endsWith('-in-clear') ? line.id : []));
    for (const { entry } of entries({ kinds: ['outcome'], scopes, steps: confirming }))
      if (entry.kind === 'outcome' && entry.outputs && entry.outputs.path === undefined)
        this.#confirmed.add(entry.call.item);
    for (const { entry } of entries({ kinds: ['outcome'], scopes, steps: aliasSteps(this.#record.plan) })) {
      const { alias } = (entry.kind === 'outcome' && entry.outputs) || {};
      if (entry.kind === 'outcome' && typeof alias === 'string') this.#aliases.set(entry.call.item, alias);
    }
    const certified = new Map<string, Dated>();
    for (const { entry, at, seq } of entries({ kinds: ['outcome'], scopes, steps: ids('certificate') })) {
      const { id } = ((entry.kind === 'outcome' && entry.outputs?.imported) || {}) as { readonly id?: string };
      for (const { serial } of this.#devicesOf(this.#linesOf('certificate')))
        certified.set(`${serial}/${id}`, this.#factOf({ at, seq }));
    }
    if (certified.size === 0) return;
    for (const key of this.#ledger.keys()) {
      const { serial, id } = key.successor?.locator ?? {};
      const fact = certified.get(`${serial}/${id}`);
      if (fact !== undefined) key.certificate = prevailing(key.certificate, { ...fact, isMissing: false }, isMissing);
    }
  }

  #noteService(
    key: Locator | undefined,
    fact: Dated,
    name = this.#devicesOf(this.#linesOf('service-material'))[0]?.name,
  ): void {
    const entry = key && this.#ledger.keyObjects.sighted({ locator: key }, this.#planned);
    if (entry === undefined) return;
    entry.service = { ...fact, name: name ?? 'the key service' };
    // The run has generated the key, so it has seen it.
    entry.seen = prevailing(entry.seen, fact);
    this.#ledger.hasServices = true;
  }

  #addFile(
    stored: StoredItem,
    source: Extract<StoredItem['item']['source'], { kind: 'file' }>,
    ending: Ending,
    { at, position }: Moment,
  ): void {
    const { files } = this.#ledger;
    const { run, plan } = this.#record;
    const { row } = source;
    if (workOf(plan).kind === 'other') return;
    const today = row && this.#moved?.fileOf(row);
    const path = today ?? source.path;
    if (path !== source.path) files.noteMove(source.path, path);
    const [isCommit, isData] = [this.#has('result-in-place'), this.#has('result') || this.#has('result-in-place')];
    if (isData && row !== undefined) {
      const [key, algorithm] = [sharedText(row.values.key ?? ''), sharedText(row.values.algorithm ?? '')];
      this.#rows[today ? 'moved' : 'other'].push({ key, path, algorithm });
    }
    if (isData && ending === 'done') files.noteWriter(path, run);
    if (isCommit && ending === 'done') files.noteCutOver(path, this.#committed.get(stored.item.index));
    const isDone = ending === 'done' || ending === 'found';
    if (isCommit && isDone) files.noteNewRow(path, !this.#record.leftovers?.some(isUnwrittenManifest));
    if (isData && !isDone && row !== undefined) files.noteUnconverted(path, row.values);
    const earlier = files.stateOf(path);
    if (earlier !== undefined && (ending === 'pending' || ending === 'left-out')) return;
    const before = earlier?.place ?? 'old';
    const reached: FilePlace = isCommit || (ending === 'found' && before === 'in-place') ? 'in-place' : 'ready';
    const undone: FilePlace = isCommit ? 'ready' : 'old';
    const place = isDone ? reached : ending === 'rolled-back' ? undone : before;
    const state = isDone ? 'done' : ending === 'failed' ? 'failed' : 'open';
    if (isDone && row !== undefined && this.#has('result')) this.#noteResult(path, row);
    files.note(path, { run, at, position, label: stored.item.label, place: isData ? place : null, state });
  }

  /** The record beside the file names the key more exactly, but people can delete that record. */
  #noteResult(path: string, { values, newKey }: FileRow): void {
    const target = this.#record.plan.devices.find(({ role }) => role === 'target');
    const from = this.#record.plan.devices.find(({ role }) => role === 'source')?.serial;
    const name = values.new_key ?? newKey ?? values.key;
    if (target !== undefined && name !== undefined)
      this.#ledger.files.noteResult(path, { serial: target.serial, name: sharedText(name), from });
  }

  #addObject({ locator }: KeyRecord, ending: Ending, fact: Dated): void {
    const { serial, class: kind, id, label, uniqueId = null } = locator;
    if (!isObjectClass(kind) || !this.#has('object-copy') || ending === 'pending' || ending === 'left-out') return;
    const { objectCopies } = this.#ledger;
    const name = objectName(serial, { kind, id, label, digest: uniqueId });
    const copy = { ...fact, holds: ending === 'done' || ending === 'found' };
    objectCopies.set(
      name,
      prevailing(objectCopies.get(name), copy, ({ holds }) => !holds),
    );
  }

  #addKey(stored: StoredItem, record: KeyRecord, ending: Ending, fact: Dated): void {
    const view = { ...viewOf(record), locator: compactLocator(record.locator) };
    const entry = this.#sightings.entryOf(view, this.#planned);
    if (entry === undefined) return;
    const { plan } = this.#record;
    const { kind } = workOf(plan);
    entry.see(view, this.#planned, kind === 'retire');
    const device = plan.devices.find(({ serial }) => serial === record.locator.serial);
    // Plans of earlier releases have no inventory.
    if (plan.inventory === undefined && device !== undefined && this.#countsKeys(device))
      this.#ledger.noteDevice(device, this.#by, this.#isLeaving(device));
    const item = { entry, stored, record, ending, fact };
    if (this.#onlyWritesFiles(item)) {
      this.#addRequest(entry, stored);
      return;
    }
    if (entry.arrivals.length > 0 && hasKeptItsCopy(this.#record, stored)) return;
    if (stored.item.refutes) entry.lose(plan.devices, this.#planned);
    addPreparedKey(entry, stored.item);
    this.#addArrival(item);
    this.#addFiles(item);
    this.#addRetirement(item);
    this.#addSignedTexts(item);
    if (this.#saysHowItEnded(item)) {
      const state = OUTCOMES[ending];
      const reason = state === 'done' ? null : (stored.reason ?? stored.error?.message ?? null);
      entry.end({ by: fact.by, at: fact.at, position: fact.position, item: stored.item.key, state, reason });
    }
  }

  /** A run that writes a CSR again leaves the successor as it is, even if the run fails or is rolled back. */
  #onlyWritesFiles({ entry, stored: { item } }: KeyItem): boolean {
    if (!rewritesRequests(this.#record.plan)) return false;
    const { state, locator } = entry.successor ?? {};
    const isOnTarget = this.#by.devices.some(({ serial }) => serial === locator?.serial);
    return state === 'holds' && isOnTarget && !item.refutes && !this.#generating.has(item.index);
  }

  #addRequest(entry: KeyEntry, { item }: StoredItem): void {
    const outputs = this.#requested.get(item.index);
    if (outputs === undefined) return;
    entry.hasRequest = true;
    const subject = item.source.kind === 'key' ? decidedIn(item.source, 'subject') : undefined;
    entry.requestFile = { by: this.#by, path: outputs.request ?? '', subject };
    if (outputs.content?.der !== undefined) entry.request = outputs.content.der;
  }

  /** False if the run never reached the key or left it out, and its result would hide the result of an earlier run. */
  #saysHowItEnded({ entry, ending }: KeyItem): boolean {
    const { kind } = workOf(this.#record.plan);
    if (kind === 'other') return false;
    if (ending === 'done' || ending === 'found' || ending === 'failed') return true;
    const hasFailed = entry.outcomes.some(({ state }) => state === 'failed');
    const isBringing = kind === 'move' || kind === 'replace' || kind === 'pack' || kind === 'package';
    if (ending === 'rolled-back') return isBringing || hasFailed;
    return isBringing && !hasFailed && (ending === 'left-out' || entry.outcomes.length === 0);
  }

  #addArrival(item: KeyItem): void {
    const kind = ARRIVALS.find((each) => this.#has(each));
    if (kind === undefined) return;
    const { entry, stored, record, ending, fact } = item;
    const receivers = this.#devicesOf(ARRIVALS.flatMap((each) => this.#linesOf(each)));
    const arrival = addArrival(this.#ledger, item, {
      kind,
      targets: receivers.filter(({ serial }) => serial !== record.locator.serial),
      serviceLines: this.#linesOf('service-copy'),
      run: this.#record,
      planned: this.#planned,
      mayHaveGenerated: this.#generating.has(stored.item.index),
      alias: this.#aliases.get(stored.item.index),
    });
    if (arrival !== 'successor') return;
    this.#addRequest(entry, stored);
    if (ending === 'done' && this.#has('certificate-request'))
      entry.certificate = prevailing(entry.certificate, { ...fact, isMissing: true }, isMissing);
  }

  /** Adds the facts about files that hold the key: packages, folders, and the receipts and trials for them. */
  #addFiles({ entry, stored, record, ending, fact }: KeyItem): void {
    const isDone = ending === 'done' || ending === 'found';
    if (isDone && this.#has('package')) entry.packaged = fact;
    if (isDone && this.#has('receipt')) entry.receipt = fact;
    if (isDone && this.#has('trial')) entry.trial = fact;
    if (ending === 'failed' && this.#has('trial')) entry.trial = undefined;
    // The receipt that an earlier run has read is no longer there, or does not count for this key.
    if (ending === 'left-out' && this.#has('receipt') && !outranks(entry.receipt, fact)) entry.receipt = undefined;
    const [folder] = this.#devicesOf(this.#linesOf('packed'));
    if (folder === undefined) return;
    if (ending === 'rolled-back' || stored.wasMigrated) entry.lose([folder], fact, 'deleted');
    if (!isDone) return;
    if (ending === 'done' && !isAtLeast(entry.receipt, fact) && !this.#ledger.folders.get(folder.serial)?.isBackup)
      entry.receipt = undefined;
    const earlier = entry.packings.find(({ locator, state }) => locator.serial === folder.serial && state === 'holds');
    if (ending === 'found' && earlier !== undefined) return;
    const locator = compactLocator({ ...record.locator, serial: folder.serial, uniqueId: undefined });
    const packing: Arrival = {
      ...fact,
      kind: 'copy',
      locator,
      source: locator.fingerprint,
      isCompared: false,
      state: 'holds',
    };
    entry.pack(packing);
  }

  /**
   * Releases up to 0.8.0 have accepted a statement in any words. A run that needs signatures does nothing without them.
   */
  #addSignedTexts({ entry, stored: { item }, ending }: KeyItem): void {
    const { plan, isOver } = this.#record;
    this.#isSigned ??=
      plan.migrationPlan?.approval !== undefined || [...plan.prepare, ...plan.each].some(({ quorum }) => quorum);
    if (!this.#isSigned || (isOver && ending !== 'done' && ending !== 'found')) return;
    const own = item.source.kind === 'key' ? decisionsIn(item.source).filter(({ kind }) => isStatementKind(kind)) : [];
    const texts = [
      ...own,
      { kind: 'elsewhere', value: own.some(({ kind }) => kind === 'elsewhere') ? undefined : this.#statement },
      { kind: 'unused', value: item.unused },
      { kind: 'trust-statement', value: item.trust },
    ].flatMap(({ kind, value }) => (value === undefined || whyNoAnswer(value, kind) === null ? [] : sharedText(value)));
    if (texts.length > 0)
      entry.signedTexts = [
        ...(entry.signedTexts ?? []),
        ...texts.map((text) => ({ text, rank: rankOf(this.#planned) })),
      ];
  }

  #addRetirement(item: KeyItem): void {
    const { entry, stored, ending, fact } = item;
    const { plan } = this.#record;
    const { index, gate, trust, isTrustOpen = false } = stored.item;
    const isDone = ending === 'done' || ending === 'found';
    const destroyed = this.#destroyed.get(index);
    if (destroyed !== undefined) {
      entry.destroyed = destroyed;
      if (stored.item.lacks !== undefined) entry.lacks = stored.item.lacks;
      const decisions = stored.item.source.kind === 'key' ? decisionsIn(stored.item.source) : [];
      const { by, reason = '' } =
        decisions.find(({ kind, value }) => kind === 'disposition' && value === 'destroy') ?? {};
      if (by !== undefined) entry.discard = { by, reason };
      this.#ledger.folders.noteDestroyed(entry.locator, this.#record.run);
      this.#ledger.lastingRuns.add(this.#record.run);
    }
    if (this.#statement !== undefined && (isDone || ending === 'rolled-back'))
      entry.statement = prevailing(
        entry.statement,
        {
          ...fact,
          text: isDone ? this.#statement : null,
          migration: plan.typedInputs?.includes('elsewhere') ? undefined : migrationOf(plan),
        },
        ({ text }) => text === null,
      );
    if ((trust !== undefined || isTrustOpen) && (isDone || destroyed !== undefined))
      entry.trust = prevailing(entry.trust, { ...fact, isOpen: isTrustOpen, statement: trust }, ({ isOpen }) => isOpen);
    // The gate accepts a successor only with its certificate.
    if (gate === 'proven' && entry.certificate?.isMissing)
      entry.certificate = prevailing(entry.certificate, { ...this.#planned, isMissing: false }, isMissing);
    const fingerprint = this.#compared.get(index);
    if (fingerprint !== undefined) entry.compared = prevailing(entry.compared, { ...fact, fingerprint });
    if (this.#stated.has(index)) this.#addUnused(item);
    else this.#addSwitches(item);
    this.#addPairProof(item);
    this.#noteHalf(item);
  }

  #noteHalf({ entry, stored, ending }: KeyItem): void {
    const { source } = stored.item;
    if (!this.#has('encryption-off') || source.kind !== 'key') return;
    // If the operator skips a public key that nobody can disable, step 1 must not be due for ever.
    if (ending === 'left-out' && entry.hasFixedUses) return;
    if (entry.locator.class === 'public') this.#publicKeys.set(entry, source.otherHalf ?? entry.locator);
    if (ending !== 'done' && ending !== 'found') return;
    // A public key that still encrypts is either in this run or among the missed ones. Any other may be deleted.
    entry.publicKeys &&= entry.publicKeys.filter(({ encryption }) => isOff(encryption));
    if (entry.missedPublicKeys !== source.missedPublicKeys) entry.missedPublicKeys = source.missedPublicKeys;
  }

  /** The plan has paired the halves by their material. The link holds even if one of them is renamed later. */
  #linkHalves(): void {
    for (const [publicKey, name] of this.#publicKeys) {
      const privateKey = this.#ledger.privateKeyOf(publicKey.locator, name);
      if (privateKey === undefined) continue;
      privateKey.publicKeys = [...new Set(privateKey.publicKeys).add(publicKey)];
      const { id, label } = publicKey.locator;
      privateKey.missedPublicKeys &&= privateKey.missedPublicKeys.filter((key) => key.id !== id || key.label !== label);
    }
  }

  #addPairProof({ entry, stored, record, ending, fact }: KeyItem): void {
    const isFirstStep = this.#has('encryption-off');
    if (record.class !== 'private' || !(isFirstStep || this.#has('decryption-off'))) return;
    // A key that has passed the gate of the run has given its proof, even if the device then refuses to disable it.
    const hasPassed =
      ending === 'done' || ending === 'found' || (ending === 'failed' && this.#compared.has(stored.item.index));
    if (hasPassed && stored.item.gate === 'proven') addProofOfStep(entry, record, this.#planned);
    // After the rollback of step 2, a key that has signed its proof still cannot sign.
    const isUsable = isFirstStep ? record.attributes.sign === true : !entry.everUses.includes('sign');
    if (ending === 'rolled-back' && isUsable && provingUses(record).length > 0) endPairProof(entry, fact);
  }

  #addUnused({ entry, stored, ending, fact }: KeyItem): void {
    const { index, unused: text } = stored.item;
    const stated = this.#stated.get(index);
    if (stated === undefined || text === undefined || (ending !== 'done' && ending !== 'rolled-back')) return;
    const state = { isWithdrawn: ending === 'rolled-back', isOver: this.#record.isOver };
    const isDecided = stored.item.source.kind === 'key' && decidedIn(stored.item.source, 'unused') !== undefined;
    const own = isDecided &&
      stated.isRemoved !== NEVER && { isRemoved: removalFrom(this.#ledger, this.#record.plan, entry) };
    const unused = { ...fact, ...stated, ...state, ...own, text: sharedText(text) };
    entry.unused = prevailing(entry.unused, unused, ({ isWithdrawn }) => isWithdrawn);
    const { logPosition, logStart } = stated;
    if (logPosition !== undefined)
      this.#ledger.noteLoggedStatement(entry.locator.serial, { text, logPosition, logStart });
  }

  /** In a playbook with other steps, an item can finish although a condition has left out this one. */
  #lacksSwitch(fact: Fact, { item }: StoredItem): boolean {
    const lines = this.#linesOf(fact);
    const hasOthers = this.#record.plan.each.some((line) => !lines.includes(line));
    return hasOthers && !lines.some(({ id }) => this.#switched.get(id)?.has(item.index));
  }

  #addSwitches({ entry, stored, ending }: KeyItem): void {
    const isDone = ending === 'done' || ending === 'found';
    for (const [name, field] of Object.entries(SWITCHES)) {
      if (!this.#has(name as Fact) || (!isDone && ending !== 'rolled-back')) continue;
      if (ending !== 'found' && this.#lacksSwitch(name as Fact, stored)) continue;
      const fact = this.#factOf(stored);
      // An earlier run knows since when the uses are off, unless a record shows that they were on again meanwhile.
      if (ending === 'found' && isOff(entry[field])) {
        const found = { ...fact, state: 'found', isOver: this.#record.isOver } as const;
        if (field === 'decryption') entry.foundOff = [...(entry.foundOff ?? []), found];
        continue;
      }
      // Step 2 finds nothing to do for a key that only signs. After a rollback of step 1, that key is in use again.
      if (ending === 'found' && entry.encryption?.state === 'restored' && !isAtLeast(fact, entry.encryption)) continue;
      const state: SwitchOff['state'] = ending === 'done' ? 'off' : ending === 'found' ? 'found' : 'restored';
      entry[field] = prevailing(entry[field], { ...fact, state, isOver: this.#record.isOver }, (step) => !isOff(step));
    }
  }
}

const OUTCOMES: Readonly<Record<Ending, Outcome['state']>> = {
  done: 'done',
  found: 'done',
  failed: 'failed',
  'left-out': 'left-out',
  'rolled-back': 'open',
  pending: 'open',
};
