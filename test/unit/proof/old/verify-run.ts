/**
 * Compares all keys of a run with their sources again, for `keyferry verify`, and records the result in the journal.
 */

import type { Fact } from '../../../../src/device/action-spec.ts';
import type { BoundDevice } from '../../../../src/device/adapter.ts';
import type { ErrorCode } from '../../../../src/errors/codes.ts';
import { KeyferryError } from '../../../../src/errors/keyferry-error.ts';
import type { Verification } from '../../../../src/journal/entry.ts';
import type { StoredItem } from '../../../../src/journal/journal.ts';
import { FINGERPRINT_METHODS, type Fingerprint, sameFingerprint } from '../../../../src/keys/fingerprint.ts';
import {
  isOtherKcv,
  type KeyRecord,
  type KeyRef,
  type Locator,
  type Usage,
  usesIn,
} from '../../../../src/keys/key-record.ts';
import type { Mark, Witness } from '../../../../src/ledger/entry.ts';
import { weaknessOf } from '../../../../src/ledger/gate/weakness.ts';
import type { Ledger } from '../../../../src/ledger/ledger.ts';
import { keyRefOf } from '../../../../src/plan/sources.ts';
import { factLines } from '../../../../src/plan-model/facts.ts';
import type { PlanHead } from '../../../../src/plan-model/model.ts';
import type { RunBasis } from '../../../../src/workflows/calls/run-basis.ts';
import { boundDevice, requireDevicesAfter } from '../../../../src/workflows/calls/run-devices.ts';
import { compareKeys, verdict } from './comparison.ts';
import { hasCode, hasMaterial, needsChallenge, readIfThere, refOn } from './material.ts';

/** The result of comparing one migrated key with its source again. */
export interface VerifiedItem {
  readonly key: string;
  readonly label: string;
  readonly verification: Verification | null;
  readonly error: KeyferryError | null;
  /** Set for a successor. Its material is new, so there is nothing to compare. `error` says if it is missing. */
  readonly isReplaced?: true;
  /** Set if the key was compared with the fingerprint that its run has recorded, and not with its source. */
  readonly isByRecord?: true;
}

type Result = Omit<VerifiedItem, 'key' | 'label'>;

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
}

/** Throws the error again if it concerns the whole run. */
async function failureOf(run: Verifying, error: unknown): Promise<Result> {
  await requireDevicesAfter(error, run);
  if (error instanceof KeyferryError && error.scope !== 'run') return { verification: null, error };
  throw error;
}

type Target = Pick<KeyRef, 'device' | 'locator'>;

export async function verifyKey(run: Verifying, stored: StoredItem, { device, locator }: Target): Promise<Result> {
  const target = { kind: 'key', device, locator } as const;
  const { source, label } = stored.item;
  const planned = source.kind === 'key' ? source.record : null;
  const isReplaced = (stored.target as { readonly isReplaced?: boolean }).isReplaced === true;
  const comparing =
    planned === null
      ? compareRecorded(run, target, locator.fingerprint)
      : compareMaterial(run, planned, target, isReplaced);
  const compared = await comparing.catch((error: unknown) => failureOf(run, error));
  if (compared.verification?.result === 'different' || compared.error?.code === 'key-not-found') return compared;
  // A lost use can be the reason why the comparison has failed.
  const weakness = await whyWeak(run, planned, target, isReplaced).catch((error: unknown) => {
    if (compared.error === null) throw error;
    return null;
  });
  if (weakness === null) return compared;
  const { name } = boundDevice(run.devices, device).settings;
  const message = `${isReplaced ? 'the successor of ' : ''}"${label}" on ${name} ${weakness}`;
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
  const entry = run.ledger?.find(planned);
  const from = over?.kind === 'keys' && entry?.destroyed === undefined ? run.devices.get(over.from) : undefined;
  const recorded = isReplaced ? target.locator.fingerprint : planned.locator.fingerprint;
  let verification: Verification | null = null;
  if (from !== undefined && !isReplaced) {
    const source = keyRefOf(planned, from.role);
    // The source key may have been retired or deleted since the run. An error about the copy is seen again below.
    verification = await compareKeys(run, {
      source,
      target,
      sourceFingerprint: null,
      mayBeWeak: verify === 'weak',
    }).catch((error: unknown) => failureOf(run, error).then(() => null));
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
      `the source key "${planned.label}" on ${from.settings.name} has other material now than at the time of the run`,
    );
  if (verification?.result === 'different')
    return failure('verification-failed', `"${planned.label}" on ${target.device} does not match its source`);
  const sampled = isReplaced ? undefined : entry?.compared;
  const result = (await compareSample(run, target, sampled)) ?? (await compareRecorded(run, target, recorded));
  return isReplaced ? { verification: null, error: result.error, isReplaced } : result;
}

/** True if another key has taken the name of the source key. False if the key is gone, or nothing shows a change. */
async function hasOtherMaterial(from: BoundDevice, { locator, kcv }: KeyRecord, salt: string): Promise<boolean> {
  const { fingerprint } = locator;
  const isSame = fingerprint && (await hasMaterial(from, locator, { fingerprint, salt }));
  if (isSame === true) return false;
  try {
    const now = await readIfThere(from, refOn(from, { ...locator, fingerprint: null, uniqueId: undefined }), true);
    return now !== null && (isSame === false || isOtherKcv(kcv, now.kcv));
  } catch (error) {
    if (hasCode(error, 'key-ambiguous')) return isSame === false;
    throw error;
  }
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
  // The run could not choose the uses on such a device. Whether their loss matters is a question for `check`.
  const isFixed = kind === 'service-copy' || holder.description.capabilities.hasNoUsageFlags === true;
  const uses = isFixed ? [] : usesIn(planned?.attributes ?? {}).filter((use) => arrived.attributes[use] !== undefined);
  const expected =
    planned !== null && isReplaced
      ? { uses: usesOfSuccessor(arrived, planned) }
      : { uses, restrictions: planned?.restrictions };
  // If the key was on the target before this run, the run that created it knows which differences were meant.
  const creator =
    planned && ledger?.find(planned)?.arrivals.find(({ locator }) => locator.serial === target.locator.serial);
  const differs = [...witness.differs, ...(creator?.by.differs ?? [])];
  return weaknessOf(arrived, expected, differs)?.reason ?? null;
}

/** A successor must decrypt and sign as the old key does. But a pair of another type, such as EC, cannot decrypt. */
function usesOfSuccessor(successor: KeyRecord, old: KeyRecord): readonly Usage[] {
  const canDecrypt = successor.class === 'secret' || successor.type === old.type;
  return usesIn(old.attributes, canDecrypt ? ['decrypt', 'sign'] : ['sign']);
}

/** True if a later migration has brought this key to yet another device, and has retired it here. */
export function hasMovedOn(ledger: Ledger | undefined, locator: Locator): boolean {
  const entry = ledger?.find({ locator });
  return entry?.arrival !== undefined && (entry.isSwitchedOff || entry.destroyed !== undefined);
}

/** Compares a key with a fingerprint from the journal, because its source may no longer exist. */
async function compareRecorded(
  { devices, salt }: Verifying,
  key: KeyRef,
  recorded: Fingerprint | null,
): Promise<Result> {
  const { device } = boundDevice(devices, key.device);
  const current = recorded && (await device.fingerprint({ key, salt, methods: [recorded.method], byUse: true }));
  if (recorded === null || current === null) {
    // Without a fingerprint, keyferry can only check that the key exists and can be used.
    await device.read(key, { kcv: false });
    await device.fingerprint({ key, salt, methods: FINGERPRINT_METHODS });
    return { verification: null, error: null };
  }
  return resultByRecord(key, verdict(current.method, 'strong', sameFingerprint(current, recorded)));
}

function resultByRecord(key: KeyRef, verification: Verification): Result {
  const message = `the key on ${key.device} does not match the key that the run recorded`;
  const error = verification.result === 'same' ? null : new KeyferryError('verification-failed', message);
  return { verification, error, isByRecord: true };
}

/** A copy without a fingerprint is compared with the sample that was recorded before its source was switched off. */
async function compareSample({ devices }: Verifying, key: KeyRef, mark: Mark | undefined): Promise<Result | null> {
  const holder = boundDevice(devices, key.device);
  if (mark?.fingerprint.sample === undefined || !needsChallenge(key.locator, holder)) return null;
  await holder.device.read(key, { kcv: false });
  const isSame = await hasMaterial(holder, key.locator, { fingerprint: mark.fingerprint, salt: mark.by.salt });
  return isSame === null ? null : resultByRecord(key, verdict('cross-encrypt', 'strong', isSame));
}
