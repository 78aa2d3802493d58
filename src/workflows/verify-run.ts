/**
 * Compares all keys of a run with their sources again, for `keyferry verify`, and records the result in the journal.
 */
import { verifyResult } from '../adapters/files/reencryption.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { VERIFY_CHECK, type Verification, type VerifiedCounts } from '../journal/entry.ts';
import { type Journal, type StoredItem, targetKeyOf } from '../journal/journal.ts';
import { FINGERPRINT_METHODS, type Fingerprint, sameFingerprint } from '../keys/fingerprint.ts';
import type { Locator } from '../keys/key-record.ts';
import type { Ledger } from '../ledger/ledger.ts';
import { type ArrivedCopy, copiesOnTarget } from '../plan/compare-inventory.ts';
import type { PlanHead } from '../plan/model.ts';
import { keyRefOf } from '../plan/sources.ts';
import { systemClock } from './clock.ts';
import { compareKeys, verdict } from './comparison.ts';
import { repeatedArrivals } from './repeated-keys.ts';
import type { RunContext } from './run-context.ts';
import { boundDevice, requireDevicesAfter } from './run-devices.ts';

/** The result of comparing one migrated key with its source again. */
export interface VerifiedItem {
  readonly key: string;
  readonly label: string;
  readonly verification: Verification | null;
  readonly error: KeyferryError | null;
  /** Set for a successor. Its material is new, so there is nothing to compare. `error` says if it is missing. */
  readonly isReplaced?: true;
}

type VerifyOptions = Pick<RunContext, 'journal' | 'playbook' | 'devices'> & {
  /** What earlier runs have done. Default: nothing. */
  readonly ledger?: Ledger;
  /** False if another process owns the run, because only the owner may write to the journal. */
  readonly isRecorded: boolean;
  /** Shows one line of text to the operator. */
  readonly notice?: (text: string) => void;
};

/** The devices preview this many items in one call. */
const BATCH = 256;

/**
 * Compares every key that the run moved, or that was already on the target, with its source again, in plan order.
 * Changes nothing on the devices. If a key is missing, different, impossible to compare or there more than once, its
 * result contains the error. The journal then records that the key needs attention, so that `keyferry retry` processes
 * it again.
 */
export async function* verifyRun(options: VerifyOptions): AsyncIterable<VerifiedItem> {
  const { journal, isRecorded } = options;
  const plan = journal.head().plan as PlanHead;
  const salt = new Uint8Array(Buffer.from(plan.salt, 'hex'));
  let counts: VerifiedCounts = NONE_VERIFIED;
  const repeated = new Map<number, KeyferryError>();
  const observer = { notice: options.notice ?? (() => undefined) };
  const search = { ...options, salt, clock: systemClock(), observer };
  for await (const { item, error } of repeatedArrivals(search)) repeated.set(item.item.index, error);
  for await (const batch of batchesOf(journal.items(['migrated', 'replaced', 'skipped', 'needs-attention']))) {
    const earlier = await earlierCopies(options, batch, plan);
    for (const stored of batch) {
      const copy = earlier.get(stored.item.index);
      const compared =
        copy === undefined
          ? await verifyItem(options, stored, salt)
          : await verifyEarlierCopy(options, stored, copy, salt);
      const verified = { ...compared, error: repeated.get(stored.item.index) ?? compared.error };
      counts = countVerdict(counts, verified);
      if (isRecorded) noteVerdict(journal, stored, verified);
      yield verified;
    }
  }
  const result = counts.different === 0 ? 'passed' : 'failed';
  if (isRecorded) await journal.append({ kind: 'check', name: VERIFY_CHECK, result, detail: counts });
}

async function* batchesOf(items: AsyncIterable<StoredItem>): AsyncIterable<readonly StoredItem[]> {
  let batch: StoredItem[] = [];
  for await (const stored of items) {
    if (!isOnTarget(stored)) continue;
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
  (stored.target !== null && stored.reason?.startsWith('already-there: ') === true);

/** True if the target had the key when the plan was made, so that the run has not touched it. */
const isEarlierCopy = ({ item, target }: StoredItem): boolean =>
  item.action === 'duplicate' && item.source.kind === 'key' && target === null;

/** A key that was on the target before the run. Null: the target no longer has the key. */
type EarlierCopy = ArrivedCopy | null;

async function earlierCopies(
  { playbook, devices, ledger }: VerifyOptions,
  batch: readonly StoredItem[],
  plan: PlanHead,
): Promise<ReadonlyMap<number, EarlierCopy>> {
  const { over } = playbook;
  const items = batch.filter(isEarlierCopy).map(({ item }) => item);
  if (items.length === 0 || over?.kind !== 'keys' || !devices.has(over.from)) return new Map();
  const copies = await copiesOnTarget(plan, items, { devices, playbook, ledger }).catch((error: unknown) => {
    // An auditor may be allowed to use keys, but not to list them. These keys then count as not comparable.
    if (error instanceof KeyferryError && error.code === 'permission-missing') return null;
    throw error;
  });
  if (copies === null) return new Map();
  return new Map(items.map(({ index }) => [index, copies.get(index) ?? null]));
}

async function verifyEarlierCopy(
  options: VerifyOptions,
  stored: StoredItem,
  copy: EarlierCopy,
  salt: Uint8Array,
): Promise<VerifiedItem> {
  const { key, label, source } = stored.item;
  if (copy === null) {
    const error = new KeyferryError(
      'key-not-found',
      `"${label}" was on the target before the run, but no longer exists there`,
    );
    return { key, label, verification: null, error };
  }
  if (copy.key !== null)
    return await verifyItem(options, { ...stored, target: { ...copy.key, isReplaced: copy.isReplaced } }, salt);
  // The preview finds a copy with another name only by its fingerprint.
  const method = copy.comparedBy ?? (source.kind === 'key' ? source.record.locator.fingerprint?.method : undefined);
  const verification = method === undefined ? null : verdict(method, 'strong', true);
  return { key, label, verification, error: null };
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
  return { ...counts, [verdictName]: (counts[verdictName] ?? 0) + 1 };
}

/** Writes an entry only if the state of the key changes, or if the key is still missing or different. */
function noteVerdict(journal: Journal, stored: StoredItem, verified: VerifiedItem): void {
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
        ? `already-there: ${stored.item.reason ?? 'on the target'}`
        : null,
    target: stored.target,
    verification: verified.verification,
    error: error?.toRecord() ?? null,
    ...(isFailure ? { wasMigrated: true } : {}),
  });
}

async function verifyItem(options: VerifyOptions, stored: StoredItem, salt: Uint8Array): Promise<VerifiedItem> {
  const { key, label } = stored.item;
  const source = stored.item.source;
  const target = targetKeyOf(stored);
  if (source.kind === 'file' && target !== null) {
    return { key, label, ...(await compareRecorded(options, { ...target, salt }, target.locator.fingerprint)) };
  }
  if (
    source.kind === 'file' &&
    options.playbook.each.some(({ spec }) => spec.establishes === 'result' || spec.establishes === 'result-in-place')
  )
    return { key, label, ...(await compareResult(options, source.path)) };
  if (source.kind !== 'key' || target === null || options.playbook.over?.kind !== 'keys') {
    return { key, label, verification: null, error: null };
  }
  try {
    if ((stored.target as { readonly isReplaced?: boolean }).isReplaced === true) {
      const { error } = await compareRecorded(options, { ...target, salt }, target.locator.fingerprint);
      return { key, label, verification: null, error, isReplaced: true };
    }
    const { from } = options.playbook.over;
    const verification = options.devices.has(from)
      ? await compareKeys(
          { devices: options.devices, salt },
          {
            source: keyRefOf(source.record, from),
            target,
            sourceFingerprint: null,
            mayBeWeak: options.playbook.verify === 'weak',
          },
        )
      : null;
    if (verification?.result === 'same') return { key, label, verification, error: null };
    if (verification?.result === 'different') {
      const message = `"${label}" on ${target.device} does not match its source`;
      return { key, label, verification, error: new KeyferryError('verification-failed', message) };
    }
  } catch (error) {
    await requireDevicesAfter(error, options);
    if (!(error instanceof KeyferryError) || error.scope === 'run') throw error;
  }
  // The source key may have been retired or deleted since the run, or its device may no longer exist. The plan has its
  // fingerprint, and any error now concerns the copy.
  return { key, label, ...(await compareRecorded(options, { ...target, salt }, source.record.locator.fingerprint)) };
}

/** Compares a re-encrypted file with the original. */
async function compareResult(
  options: VerifyOptions,
  path: string,
): Promise<Pick<VerifiedItem, 'verification' | 'error'>> {
  try {
    return { verification: await verifyResult(options.devices, path), error: null };
  } catch (error) {
    await requireDevicesAfter(error, options);
    if (error instanceof KeyferryError && error.scope !== 'run') return { verification: null, error };
    throw error;
  }
}

/** Compares a key with a fingerprint from the journal, because its source may no longer exist. */
async function compareRecorded(
  options: VerifyOptions,
  target: { readonly device: string; readonly locator: Locator; readonly salt: Uint8Array },
  recorded: Fingerprint | null,
): Promise<Pick<VerifiedItem, 'verification' | 'error'>> {
  const { device, locator, salt } = target;
  const bound = boundDevice(options.devices, device);
  const key = { kind: 'key', device, locator } as const;
  try {
    const methods = recorded === null ? [] : [recorded.method];
    const current = recorded && (await bound.device.fingerprint({ key, salt, methods, byUse: true }));
    if (current === null) {
      // Without a fingerprint, keyferry can only check that the key exists and can be used.
      await bound.device.read(key, { kcv: false });
      await bound.device.fingerprint({ key, salt, methods: FINGERPRINT_METHODS });
      return { verification: null, error: null };
    }
    const verification = verdict(current.method, 'strong', sameFingerprint(current, recorded));
    const error = new KeyferryError(
      'verification-failed',
      `the key on ${device} does not match the key that the run recorded`,
    );
    return { verification, error: verification.result === 'same' ? null : error };
  } catch (error) {
    await requireDevicesAfter(error, options);
    if (error instanceof KeyferryError && error.scope !== 'run') return { verification: null, error };
    throw error;
  }
}
