/**
 * Compares all keys of a run with their sources again, for `keyferry verify`, and records the result in the journal.
 */

import { copiesVersions, type Fact } from '../../device/action-spec.ts';
import type { BoundDevice } from '../../device/adapter.ts';
import { requireFiles } from '../../device/built-in/built-ins.ts';
import { NO_RENAMES } from '../../device/built-in/file-record.ts';
import { inOrder, keysAtOnce } from '../../device/in-parallel.ts';
import { materialIn } from '../../device/proof/known-key.ts';
import {
  hasOtherMaterial,
  type Material,
  materialOf,
  onCode,
  provesMaterial,
  readIfThere,
  refOn,
  saltBytes,
} from '../../device/proof/material.ts';
import { needsPairProof, ownershipOf, whyUnproven } from '../../device/proof/own-public-key.ts';
import { prove } from '../../device/proof/prove.ts';
import { StateOnDevice } from '../../gate/copy/state-on-device.ts';
import { essentialUses, onlyUses, stateOf, weaknessOf } from '../../gate/copy/weakness.ts';
import type { Gate } from '../../gate/gate.ts';
import { type ArrivedCopy, copiesOnTarget } from '../../plan/saved/arrived-copies.ts';
import { keyRefOf } from '../../plan/selection/sources.ts';
import type { ErrorCode } from '../../primitives/errors/codes.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Fingerprint } from '../../primitives/keys/fingerprint.ts';
import {
  type KeyRecord,
  type KeyRef,
  type Locator,
  shownName,
  type Usage,
  usesIn,
} from '../../primitives/keys/key-record.ts';
import { isBlocking, withoutRestrictions } from '../../primitives/keys/restrictions.ts';
import { VERIFY_CHECK, type Verification, type VerifiedCounts } from '../../records/journal/entry.ts';
import { isAlreadyThere, type Journal, type StoredItem, targetKeyOf } from '../../records/journal/journal.ts';
import type { Mark, Witness } from '../../records/ledger/facts.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { witnessOf } from '../../records/ledger/run-facts.ts';
import { hasPassedStep2, workingAgainNote, worksAgain } from '../../records/ledger/working-again.ts';
import type { Position } from '../../records/order/moment.ts';
import { readReason, storedReason } from '../../records/plans/causes.ts';
import { factLines } from '../../records/plans/facts.ts';
import { itemName, type PlanHead, type PlanItem } from '../../records/plans/model.ts';
import { compareKeys, sideOf, verificationOf } from '../calls/comparison.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import { boundDevice, requireDevicesAfter } from '../calls/run-devices.ts';
import { systemClock } from '../clock.ts';
import { repeatedArrivals } from './repeated-keys.ts';

/** The result of comparing one migrated key with its source again. */
export interface VerifiedItem {
  readonly key: string;
  readonly label: string;
  /** Only for a key without a label: the name that screens show. */
  readonly name?: string;
  readonly verification: Verification | null;
  readonly error: KeyferryError | null;
  /** Set for a successor. Its material is new, so there is nothing to compare. `error` says if it is missing. */
  readonly isReplaced?: true;
  /** Set if the key was compared with the fingerprint that its run has recorded, and not with its source. */
  readonly isByRecord?: true;
}

type Result = Omit<VerifiedItem, 'key' | 'label' | 'name'>;

type VerifyOptions = Pick<RunBasis, 'journal' | 'playbook' | 'devices' | 'moved'> & {
  /** What earlier runs have done. Default: nothing. */
  readonly ledger?: Ledger;
  /** False if another process owns the run, because only the owner may write to the journal. */
  readonly isRecorded: boolean;
  /** Shows one line of text to the operator. */
  readonly notice?: (text: string) => void;
  /** Chooses the items to compare. Default: all. */
  readonly isChosen?: (stored: StoredItem) => boolean;
};

interface Verifying extends VerifyOptions {
  readonly plan: PlanHead;
  readonly salt: Uint8Array;
  readonly witness: Witness;
  /** Gets the retired source keys that have a use again. */
  readonly working: KeyRecord[];
}

/** The devices preview this many items in one call. */
const BATCH = 256;

/**
 * Compares every key that the run moved, or that was already on the target, with its source again, in plan order.
 * Changes nothing on the devices. If a key is missing, different, impossible to compare or there more than once, or if
 * it has lost a use or a restriction, its result contains the error. The journal then records that the key needs
 * attention, so that `keyferry retry` processes it again.
 */
export async function* verifyRun(options: VerifyOptions): AsyncIterable<VerifiedItem> {
  const { journal, devices, isRecorded } = options;
  const verifying = verifyingOf(options);
  const position = options.ledger?.positions.next().position;
  let counts: VerifiedCounts = NONE_VERIFIED;
  const repeated = new Map<number, KeyferryError>();
  const observer = { notice: options.notice ?? (() => undefined) };
  const search = { ...verifying, clock: systemClock(), observer };
  for await (const { item, error } of repeatedArrivals(search)) repeated.set(item.item.index, error);
  const compare = async ({ stored, earlier }: Comparable) => ({
    stored,
    compared: await verifyStored(verifying, stored, earlier),
  });
  try {
    for await (const { stored, compared } of inOrder(comparables(verifying), keysAtOnce(devices.values()), compare)) {
      const verified = { ...compared, error: repeated.get(stored.item.index) ?? compared.error };
      counts = countVerdict(counts, verified);
      if (isRecorded) noteVerdict(journal, stored, verified, position);
      yield verified;
    }
  } finally {
    await recordWorkingSources(verifying);
  }
  const result = counts.different === 0 ? 'passed' : 'failed';
  if (isRecorded) await journal.append({ kind: 'check', name: VERIFY_CHECK, result, detail: counts, position });
}

/** No step of a playbook can correct a lost use or restriction, or a source key with other material. */
const BEYOND_RETRY: ReadonlySet<ErrorCode | undefined> = new Set(['attribute-mismatch', 'key-stale'] as const);

/**
 * For `keyferry retry`. The steps of a playbook would find a copy that has lost a use, and call it done. So if `verify`
 * has recorded such an error and it still holds, this records it again and returns it. Otherwise it returns null.
 */
export async function keepLastingFailure(
  run: Pick<RunBasis, 'journal' | 'playbook' | 'devices' | 'moved'> & { readonly gate: Pick<Gate, 'ledger'> },
  item: PlanItem,
): Promise<KeyferryError | null> {
  const { journal, playbook, devices, moved, gate } = run;
  const last = [...journal.entries({ kinds: ['item'], item: item.index })].at(-1)?.entry;
  if (last?.kind !== 'item' || !last.wasMigrated || !BEYOND_RETRY.has(last.error?.code)) return null;
  const stored = { ...last, item, at: null, wasMigrated: true, isRetried: true };
  const verifying = verifyingOf({ journal, playbook, devices, moved, ledger: gate.ledger, isRecorded: true });
  const verified = await verifyStored(verifying, stored, await earlierCopies(verifying, [stored]));
  if (!BEYOND_RETRY.has(verified.error?.code)) return null;
  noteVerdict(journal, stored, verified);
  return verified.error;
}

async function recordWorkingSources({ working: keys, plan, ledger, notice }: Verifying): Promise<void> {
  const device = plan.devices.find(({ serial }) => serial === keys[0]?.locator.serial);
  if (device === undefined) return;
  await ledger?.project.recordWorking({ device, keys, ...ledger.positions.next() });
  notice?.(workingAgainNote(device.name, keys));
}

/** To spare a device call for each AES key, such a key is read only if the comparison has been able to use it. */
const mayWork = ({ type }: KeyRecord, verification: Verification | null): boolean =>
  type !== 'aes' || (verification?.strength === 'strong' && verification.method !== 'digest');

function verifyingOf(options: VerifyOptions): Verifying {
  const plan = options.journal.head().plan as PlanHead;
  return { ...options, plan, salt: saltBytes(plan.salt), witness: witnessOf(options.journal.run, plan), working: [] };
}

async function verifyStored(
  run: Verifying,
  stored: StoredItem,
  earlier: ReadonlyMap<number, EarlierCopy>,
): Promise<VerifiedItem> {
  const { index, key, label } = stored.item;
  const copy = earlier.get(index);
  return {
    key,
    label,
    ...(label === '' && { name: itemName(stored.item) }),
    ...(await (copy === undefined ? verifyItem(run, stored) : verifyEarlierCopy(run, stored, copy))),
  };
}

/** Yields the items of a run that `verifyRun` compares. */
export async function* itemsOnTarget(run: Pick<Journal, 'items'>): AsyncIterable<StoredItem> {
  for await (const stored of run.items(['migrated', 'replaced', 'skipped', 'needs-attention']))
    if (isOnTarget(stored)) yield stored;
}

interface Comparable {
  readonly stored: StoredItem;
  readonly earlier: ReadonlyMap<number, EarlierCopy>;
}

async function* comparables(run: Verifying): AsyncIterable<Comparable> {
  for await (const batch of batchesOf(run)) {
    const earlier = await earlierCopies(run, batch);
    for (const stored of batch) yield { stored, earlier };
  }
}

async function* batchesOf({ journal, isChosen }: Verifying): AsyncIterable<readonly StoredItem[]> {
  let batch: StoredItem[] = [];
  for await (const stored of itemsOnTarget(journal)) {
    if (isChosen?.(stored) === false) continue;
    batch.push(stored);
    if (batch.length < BATCH) continue;
    yield batch;
    batch = [];
  }
  if (batch.length > 0) yield batch;
}

/** True for keys that should be on the target, because the run moved them or they were there before. */
const isOnTarget = (stored: StoredItem): boolean =>
  stored.state === 'migrated' ||
  stored.state === 'replaced' ||
  stored.wasMigrated ||
  isEarlierCopy(stored) ||
  (stored.target !== null && readReason(stored.reason).cause === 'already-there');

/** True if a plan has found the key on the target, so that the run has not touched it. */
const isEarlierCopy = (stored: StoredItem): boolean =>
  isAlreadyThere(stored) && stored.item.source.kind === 'key' && stored.target === null;

/** A key that was on the target before the run. Null: the target no longer has the key. */
type EarlierCopy = ArrivedCopy | null;

async function earlierCopies(
  { playbook, devices, ledger, plan }: Verifying,
  batch: readonly StoredItem[],
): Promise<ReadonlyMap<number, EarlierCopy>> {
  const { over } = playbook;
  const items = batch.filter(isEarlierCopy).map(({ item }) => item);
  if (items.length === 0 || over?.kind !== 'keys' || !devices.has(over.from)) return new Map();
  const search = copiesOnTarget(plan, items, { devices, playbook, ledger });
  // An auditor may be allowed to use keys, but not to list them. These keys then count as not comparable.
  const copies = await search.catch(onCode('permission-missing', null));
  if (copies === null) return new Map();
  return new Map(items.map(({ index }) => [index, copies.get(index) ?? null]));
}

async function verifyEarlierCopy(run: Verifying, stored: StoredItem, copy: EarlierCopy): Promise<Result> {
  const { source } = stored.item;
  if (copy === null) {
    const versions = copiesVersions(run.playbook.each) ? ' with all versions of its source' : '';
    const message = `"${itemName(stored.item)}" was on the target before the run, but no longer exists there${versions}`;
    return { verification: null, error: new KeyferryError('key-not-found', message) };
  }
  if (copy.key !== null)
    return await verifyItem(run, { ...stored, target: { ...copy.key, isReplaced: copy.isReplaced } });
  if (copy.privateCopy !== undefined && source.kind === 'key')
    return await compareMaterial(run, source.record, copy.privateCopy, false).catch((error: unknown) =>
      failureOf(run, error),
    );
  // The preview finds a copy with another name only by its fingerprint.
  const method = copy.comparedBy ?? (source.kind === 'key' ? source.record.locator.fingerprint?.method : undefined);
  return { verification: method === undefined ? null : verificationOf({ method, isSame: true }), error: null };
}

/**
 * A key that cannot be compared is not a failure, because the playbook allows it. A different or missing key is a
 * failure.
 */
export function verdictOf({ error, verification, isReplaced }: VerifiedItem): keyof VerifiedCounts {
  if (error !== null || verification?.result === 'different') return 'different';
  if (isReplaced) return 'replaced';
  return verification?.result === 'same' ? 'same' : 'notCompared';
}

export const NONE_VERIFIED: VerifiedCounts = { same: 0, different: 0, notCompared: 0 };

export function countVerdict(counts: VerifiedCounts, item: VerifiedItem): VerifiedCounts {
  const verdictName = verdictOf(item);
  const byRecord = verdictName === 'same' && item.isByRecord ? { byRecord: (counts.byRecord ?? 0) + 1 } : {};
  return { ...counts, ...byRecord, [verdictName]: (counts[verdictName] ?? 0) + 1 };
}

/** Writes an entry only if the state of the key changes, or if the key is still missing or different. */
function noteVerdict(journal: Journal, stored: StoredItem, verified: VerifiedItem, position?: Position): void {
  const { error } = verified;
  const isFailure = verdictOf(verified) === 'different';
  if (!isFailure && stored.state !== 'needs-attention') return;
  const isEarlier = isEarlierCopy(stored);
  journal.note({
    kind: 'item',
    item: stored.item.index,
    state: isFailure ? 'needs-attention' : isEarlier ? 'skipped' : verified.isReplaced ? 'replaced' : 'migrated',
    reason: isFailure
      ? `verify: ${error?.message ?? 'the key does not match its source'}`
      : isEarlier
        ? storedReason('already-there', stored.item.reason ?? 'on the target')
        : null,
    target: stored.target,
    verification: verified.verification,
    error: error?.toRecord() ?? null,
    ...(isFailure ? { wasMigrated: true } : {}),
    ...(position && { position }),
  });
}

/** An error that concerns only this item becomes its result. */
async function verifyItem(run: Verifying, stored: StoredItem): Promise<Result> {
  const { source } = stored.item;
  const { each, over } = run.playbook;
  const target = targetKeyOf(stored);
  const isData = each.some(({ spec }) => spec.establishes === 'result' || spec.establishes === 'result-in-place');
  try {
    if (source.kind === 'file' && target === null && isData) return await verifyFile(run, source.path);
    if (target === null || (source.kind === 'key' && over?.kind !== 'keys')) return { verification: null, error: null };
    return await verifyKey(run, stored, target);
  } catch (error) {
    return await failureOf(run, error);
  }
}

async function verifyFile({ playbook, devices, plan, moved, ledger }: Verifying, path: string): Promise<Result> {
  const { manifest } = moved?.valuesToday(plan.inputs) ?? plan.inputs;
  const list = typeof manifest === 'string' ? manifest : null;
  const verification = await requireFiles(playbook.files).verifyResult(
    { devices, names: ledger?.names ?? NO_RENAMES },
    moved?.today(path) ?? path,
    list,
  );
  return { verification, error: null };
}

/** Throws the error again if it concerns the whole run. */
async function failureOf(run: Verifying, error: unknown): Promise<Result> {
  await requireDevicesAfter(error, run);
  if (error instanceof KeyferryError && error.scope !== 'run') return { verification: null, error };
  throw error;
}

type Target = Pick<KeyRef, 'device' | 'locator'>;

async function verifyKey(run: Verifying, stored: StoredItem, { device, locator }: Target): Promise<Result> {
  const target = { kind: 'key', device, locator } as const;
  const { source } = stored.item;
  const planned = source.kind === 'key' ? source.record : null;
  const isReplaced = (stored.target as { readonly isReplaced?: boolean }).isReplaced === true;
  if (planned?.versions !== undefined && !isReplaced) {
    const { isWithdrawnAlike } = await import('./verify-versions.ts');
    if (await isWithdrawnAlike(run, planned, target)) return { verification: verificationOf(null), error: null };
  }
  const comparing =
    planned === null ? byRecords(run, target, locator.fingerprint) : compareMaterial(run, planned, target, isReplaced);
  const compared = await comparing.catch((error: unknown) => failureOf(run, error));
  if (compared.verification?.result === 'different' || compared.error?.code === 'key-not-found') return compared;
  // A lost use can be the reason why the comparison has failed.
  const weakness = await whyWeak(run, planned, target, isReplaced).catch((error: unknown) => {
    if (compared.error === null) throw error;
    return null;
  });
  if (
    weakness === null &&
    planned !== null &&
    compared.verification?.result === 'same' &&
    copiesVersions(run.playbook.each)
  )
    return await (await import('./verify-versions.ts')).verifyVersions(run, planned, target, compared);
  if (weakness === null) return compared;
  const { name } = boundDevice(run.devices, device).settings;
  const message = `${isReplaced ? 'the successor of ' : ''}"${itemName(stored.item)}" on ${name} ${weakness}`;
  const hint = 'Correct this on the device, then verify again.';
  return { ...compared, error: new KeyferryError('attribute-mismatch', `${message}. ${hint}`, { hint }) };
}

async function compareMaterial(
  run: Verifying,
  planned: KeyRecord,
  target: KeyRef,
  isReplaced: boolean,
): Promise<Result> {
  const { over, verify } = run.playbook;
  const entry = run.ledger?.whereabouts.find(planned);
  const from = over?.kind === 'keys' && entry?.destroyed === undefined ? run.devices.get(over.from) : undefined;
  const recorded = isReplaced ? target.locator.fingerprint : planned.locator.fingerprint;
  let verification: Verification | null = null;
  if (from !== undefined && !isReplaced) {
    const source = keyRefOf(planned, from.role);
    // The source key may have been retired or deleted since the run. An error about the copy is seen again below.
    const comparing = compareKeys('verify', run, { source, target, mayBeWeak: verify === 'weak' });
    verification = await comparing.catch((error: unknown) => failureOf(run, error).then(() => null));
  }
  if (
    from !== undefined &&
    run.ledger !== undefined &&
    hasPassedStep2(run.ledger, planned) &&
    mayWork(planned, verification)
  ) {
    const source = { ...keyRefOf(planned, from.role), salt: run.plan.salt };
    const now = await readIfThere(from, source).catch(onCode('key-ambiguous', null));
    if (now !== null && worksAgain(now, run.ledger)) run.working.push(now);
  }
  const isSame = verification?.result === 'same';
  if (isSame && (recorded === null || entry?.isSwitchedOff !== true)) return { verification, error: null };
  const failure = (code: ErrorCode, message: string): Result => ({
    verification,
    error: new KeyferryError(code, message),
  });
  if (!isSame && from !== undefined && (await hasOtherMaterial(from, planned, run.plan.salt)))
    return failure(
      'key-stale',
      `the source key "${shownName(planned)}" on ${from.settings.name} has other material now than at the time of the run`,
    );
  const doubt = isSame || isReplaced || from === undefined ? null : await doubtAboutSource(run, from, planned, target);
  if (doubt?.code === 'key-stale') return { verification: null, error: doubt };
  if (verification?.result === 'different')
    return failure('verification-failed', `"${shownName(planned)}" on ${target.device} does not match its source`);
  const result = await byRecords(run, target, recorded, isReplaced ? { isSuccessor: true } : { mark: entry?.compared });
  if (isReplaced) return { verification: null, error: result.error, isReplaced };
  if (result.error !== null || (result.verification !== null && doubt === null)) return result;
  const error = verify === 'weak' ? null : (doubt ?? (await doubtAboutCopy(run, planned, target)));
  return { verification: null, error };
}

const notComparable = (planned: KeyRecord, why: string): KeyferryError =>
  new KeyferryError('capability-missing', `"${shownName(planned)}" cannot be compared: ${why}`);

/** A record says nothing about a private key that may have taken the place of the source key since the run. */
async function doubtAboutSource(
  run: Verifying,
  from: BoundDevice,
  planned: KeyRecord,
  target: KeyRef,
): Promise<KeyferryError | null> {
  if (!needsPairProof(from, planned)) return null;
  const material = materialOf(planned.locator, run.plan.salt);
  const record = await readIfThere(from, refOn(from, planned.locator, material)).catch(
    onCode('key-ambiguous', planned),
  );
  if (record === null) return null;
  const old = { bound: from, record, entry: run.ledger?.whereabouts.find(planned) };
  const copyHas = (proof: Material) => provesMaterial(boundDevice(run.devices, target.device), target.locator, proof);
  const ownership = await ownershipOf(old, material, copyHas);
  if (ownership === 'foreign')
    return new KeyferryError(
      'key-stale',
      `the source key "${shownName(planned)}" on ${from.settings.name} does not have the public key that the run has copied`,
    );
  return ownership === 'unproven' ? notComparable(planned, whyUnproven(record, from.settings.name)) : null;
}

async function doubtAboutCopy(run: Verifying, planned: KeyRecord, target: KeyRef): Promise<KeyferryError | null> {
  const holder = boundDevice(run.devices, target.device);
  if (!needsPairProof(holder, planned)) return null;
  const copy = await holder.device.read({ ...target, salt: run.plan.salt }, { kcv: false });
  return notComparable(planned, whyUnproven(copy, holder.settings.name));
}

/** Says which use or restriction of the planned key the arrived key lacks, or returns null. */
async function whyWeak(
  run: Verifying,
  planned: KeyRecord | null,
  target: KeyRef,
  isReplaced: boolean,
): Promise<string | null> {
  const { ledger, plan, witness } = run;
  const holder = boundDevice(run.devices, target.device);
  const has = (fact: Fact): boolean => factLines(plan.each, fact).some(({ device }) => device === holder.settings.name);
  const kind = isReplaced ? 'successor' : (['service-copy', 'copy'] as const).find(has);
  if (kind === undefined || hasMovedOn(ledger, target.locator)) return null;
  const arrived = await holder.device.read({ ...target, salt: plan.salt }, { kcv: false });
  const copy = new StateOnDevice(holder, target, arrived);
  const state = await stateOf(copy);
  // The run could not choose the uses on such a device. Whether their loss matters is a question for `check`.
  const isFixed = kind === 'service-copy' || holder.description.capabilities.hasNoUsageFlags === true;
  const isChosen = (use: Usage): boolean =>
    arrived.attributes[use] !== undefined && arrived.attributes[use] === state.attributes[use];
  const uses = isFixed ? [] : usesIn(planned?.attributes ?? {}).filter(isChosen);
  const old = planned ?? arrived;
  const expected = onlyUses(
    old,
    isReplaced && planned !== null ? await essentialUses(old, usesForSuccessor(arrived, old), copy) : uses,
  );
  const restrictions = withoutRestrictions(
    isReplaced ? {} : (planned?.restrictions ?? {}),
    (name) => !isBlocking(name),
  );
  // If the key was on the target before this run, the run that created it knows which differences were meant.
  const creator =
    planned &&
    ledger?.whereabouts.find(planned)?.arrivals.find(({ locator }) => locator.serial === target.locator.serial);
  const differs = [...witness.differs, ...(creator?.by.differs ?? [])];
  return weaknessOf(state, { ...expected, old: { ...expected.old, restrictions } }, { differs })?.reason ?? null;
}

/** A pair of another type, such as EC, cannot decrypt. */
function usesForSuccessor(successor: KeyRecord, old: KeyRecord): readonly Usage[] {
  const canDecrypt = successor.class === 'secret' || successor.type === old.type;
  return usesIn(old.attributes).filter((use) => canDecrypt || use !== 'decrypt');
}

/** True if a later migration has brought this key to yet another device, and has retired it here. */
export function hasMovedOn(ledger: Ledger | undefined, locator: Locator): boolean {
  const entry = ledger?.whereabouts.find({ locator });
  return entry?.arrival !== undefined && (entry.isSwitchedOff || entry.destroyed !== undefined);
}

/** Compares a key with the records of its run and of the retirement, because its source may no longer exist. */
async function byRecords(
  run: Verifying,
  key: KeyRef,
  recorded: Fingerprint | null,
  { mark, isSuccessor = false }: { readonly mark?: Mark | undefined; readonly isSuccessor?: boolean } = {},
): Promise<Result> {
  const own = recorded?.sample === undefined ? undefined : { fingerprint: recorded, salt: run.plan.salt };
  const sampled = mark === undefined ? own : materialIn(mark);
  const proof = await prove('verifyByRecord', {
    copy: sideOf(run, key),
    salt: run.salt,
    recorded,
    sampled,
    isSuccessor,
  });
  if (proof === null) return { verification: null, error: null };
  const message = `the key on ${key.device} does not match the key that the run recorded`;
  const error = proof.isSame ? null : new KeyferryError('verification-failed', message);
  return { verification: verificationOf(proof), error, isByRecord: true };
}
