/**
 * The kinds of evidence that two keys are the same: fresh fingerprints, recorded fingerprints, challenges and KCVs.
 * The fingerprint of a private key is that of its public key. With `byUse`, the device also uses the private key once,
 * to prove that the two belong together. With `withoutHints`, a private key that neither shows nor proves its public
 * key has no fingerprint. The table in prove.ts says which evidence counts for which purpose.
 */

import {
  FINGERPRINT_METHODS,
  type Fingerprint,
  type FingerprintMethod,
  sameFingerprint,
} from '../../primitives/keys/fingerprint.ts';
import type { KeyRef } from '../../primitives/keys/key-record.ts';
import type { BoundDevice, ChallengeKind } from '../adapter.ts';
import type { KnownKey } from './known-key.ts';
import {
  crossCompare,
  hasMaterial,
  type Material,
  needsChallenge,
  provesMaterial,
  readIfThere,
  type Side,
} from './material.ts';
import { showsOrProves } from './own-public-key.ts';

export interface KeyComparison {
  readonly isSame: boolean;
  readonly method: FingerprintMethod | `cross-${ChallengeKind}` | 'kcv' | 'type' | 'absence';
  /** The value with which the copy was compared, if it can be compared with that value again later. */
  readonly material?: Material;
}

/** Null: this evidence says nothing about the keys. */
export type PendingComparison = Promise<KeyComparison | null>;

type Pair = Readonly<Record<'source' | 'copy', Side>>;
type Copy = Readonly<{ copy: Side; salt: Uint8Array }>;
type Planned = Readonly<{ planned: Fingerprint; key: KeyRef; holder: BoundDevice | undefined; salt: Uint8Array }>;
/** `missingCopy` sets `copyKcv`, so that the copy is read only once. */
type Gated = Pair & { readonly old: KnownKey; copyKcv?: string | null };

const byFingerprints = (expected: Fingerprint, actual: Fingerprint | null): KeyComparison | null =>
  actual && { isSame: sameFingerprint(expected, actual), method: actual.method };

const byKcvs = (one: string | null, other: string | null): KeyComparison | null =>
  one === null || other === null ? null : { isSame: one === other, method: 'kcv' };

async function byMaterials(
  { bound, key }: Side,
  materials: AsyncIterable<Material> | readonly Material[],
): PendingComparison {
  for await (const material of materials) {
    const isSame = await provesMaterial(bound, key.locator, material);
    if (isSame !== null) return { isSame, method: material.fingerprint.method, material };
  }
  return null;
}

/**
 * Both keys compute a fingerprint with the first method that they share. `known` is a fingerprint that the source key
 * has already computed, so its method is tried first. `isNewCopy`: the run has just created the copy from the source
 * key, so the proof of a private copy holds for its source too.
 */
export async function freshFingerprints(
  facts: Pair & Copy & { readonly known: Fingerprint | null; readonly isNewCopy?: boolean },
): PendingComparison {
  const { source, copy, salt, known } = facts;
  const all = [...(known === null ? [] : [known.method]), ...FINGERPRINT_METHODS];
  // A device may fail with a method that it does not offer.
  const offered = all.filter((method) =>
    [source, copy].every(({ bound }) => bound.description.capabilities.fingerprints.includes(method)),
  );
  for (const method of new Set([...offered, ...all])) {
    const request = { key: source.key, salt, methods: [method] };
    const own = known?.method === method ? known : await source.bound.device.fingerprint(request);
    if (own === null) continue;
    const arrived = await copy.bound.device.fingerprint({ ...request, key: copy.key, byUse: true, withoutHints: true });
    if (arrived === null) continue;
    if (!sameFingerprint(own, arrived)) return { isSame: false, method };
    if (method !== 'public-key' || facts.isNewCopy) return { isSame: true, method };
    const material = { fingerprint: own, salt: Buffer.from(salt).toString('hex') };
    const isOwn = await showsOrProves(source.bound, source.key.locator, material);
    if (isOwn !== null) return { isSame: isOwn, method };
  }
  return null;
}

/**
 * Like `freshFingerprints`, for the gate, which compares one old key with many candidates. A candidate that is missing
 * or broken counts as different.
 */
export const oldKeyFingerprints = ({ old, copy }: Gated): PendingComparison =>
  byMaterials(copy, old.materials(copy.bound));

/**
 * Compares the fingerprints that the plan has already read from both devices. Unequal fingerprints prove nothing,
 * because the devices may have used different methods.
 */
export const listedFingerprints = async ({ planned, key }: Planned): PendingComparison =>
  sameFingerprint(planned, key.locator.fingerprint) ? { isSame: true, method: planned.method } : null;

/** Each device has computed the fingerprint of a throw-away key. */
export const trialFingerprints = async (
  facts: Readonly<{ sent: Fingerprint; arrived: Fingerprint | null }>,
): PendingComparison => byFingerprints(facts.sent, facts.arrived);

/** The copy computes a fingerprint, which must equal the fingerprint that this plan has read from the source. */
export const plannedFingerprint = async ({ planned, key, holder, salt }: Planned): PendingComparison =>
  byFingerprints(planned, (await holder?.device.fingerprint({ key, salt, methods: [planned.method] })) ?? null);

/**
 * The copy computes a fingerprint, which must equal the fingerprint that its run has recorded. Rejects if the copy is
 * missing or broken. A successor is no copy of anything, so it need not prove its public key.
 */
export async function recordedFingerprint(
  facts: Copy & { readonly recorded: Fingerprint | null; readonly isSuccessor?: boolean },
): PendingComparison {
  const { copy, salt, recorded } = facts;
  if (recorded === null) return null;
  const request = { key: copy.key, salt, methods: [recorded.method], byUse: true, withoutHints: !facts.isSuccessor };
  return byFingerprints(recorded, await copy.bound.device.fingerprint(request));
}

/** The copy must still have the fingerprint that it had on arrival. A missing or broken copy counts as different. */
export async function arrivalFingerprint({ copy, salt }: Copy): PendingComparison {
  const { fingerprint } = copy.key.locator;
  return fingerprint && (await byMaterials(copy, [{ fingerprint, salt: Buffer.from(salt).toString('hex') }]));
}

/** Like `arrivalFingerprint`, but a private key that gives no proof is recognised by the public key with its id. */
export async function arrivalHint({ copy, salt }: Copy): PendingComparison {
  const { fingerprint } = copy.key.locator;
  if (fingerprint?.method !== 'public-key') return null;
  const isSame = await hasMaterial(copy.bound, copy.key.locator, {
    fingerprint,
    salt: Buffer.from(salt).toString('hex'),
  });
  return isSame === null ? null : { isSame, method: fingerprint.method };
}

/** Compares the copy with the fingerprints and samples that the ledger has recorded for the old key. */
export const ledgerRecords = ({ old, copy }: Gated): PendingComparison => byMaterials(copy, old.records(copy.bound));

/** A copy without fingerprints answers the challenge that was recorded before its source was disabled. */
export async function recordedSample({
  copy,
  sampled,
}: Copy & { readonly sampled: Material | undefined }): PendingComparison {
  if (sampled?.fingerprint.sample === undefined || !needsChallenge(copy.key.locator, copy.bound)) return null;
  await requirePresent({ copy });
  const proof = await byMaterials(copy, [sampled]);
  return proof && { isSame: proof.isSame, method: 'cross-encrypt' };
}

/** One key encrypts or wraps random data, and the other key must get that data back. */
export const challenge = ({ source, copy }: Pair): PendingComparison => crossCompare(source, copy);

/** A challenge whose data and ciphertext are kept as a sample. The step that disables the old key records it. */
export async function sampledChallenge({ old, source, copy }: Gated): PendingComparison {
  const proof = await crossCompare(source, copy);
  const { fingerprint } = old.record.locator;
  if (!proof?.isSame || fingerprint === null) return proof;
  return { ...proof, material: { fingerprint: { ...fingerprint, sample: proof.sample }, salt: old.salt } };
}

/** A KCV has only 24 bits, so the caller must allow it, as a playbook does with `verify: weak`. */
export async function kcvIfAllowed({
  source,
  copy,
  mayBeWeak,
}: Pair & { readonly mayBeWeak: boolean }): PendingComparison {
  if (!mayBeWeak) return null;
  const [one, other] = await Promise.all([source.bound.device.read(source.key), copy.bound.device.read(copy.key)]);
  return byKcvs(one.kcv, other.kcv);
}

/**
 * Different KCVs prove that the keys differ. Equal KCVs are accepted only if the old key is disabled, because such
 * a key can give no stronger evidence.
 */
export async function kcvIfSwitchedOff({ old, copyKcv = null }: Gated): PendingComparison {
  const proof = byKcvs(old.record.kcv, copyKcv);
  return proof?.isSame === false || old.isSwitchedOff ? proof : null;
}

export const otherType = async ({ source, copy }: Pair): PendingComparison =>
  source.key.locator.type === copy.key.locator.type ? null : { isSame: false, method: 'type' };

export async function missingCopy(facts: Gated): PendingComparison {
  const record = await readIfThere(facts.copy.bound, facts.copy.key, true);
  facts.copyKcv = record?.kcv ?? null;
  return record === null ? { isSame: false, method: 'absence' } : null;
}

/** Proves nothing, but rejects if the copy is missing. */
export const requirePresent = ({ copy }: Pick<Copy, 'copy'>): PendingComparison =>
  copy.bound.device.read(copy.key, { kcv: false }).then(() => null);

/** Proves nothing, but uses the copy once, and rejects if it is incomplete. */
export const requireUsable = ({ copy, salt }: Copy): PendingComparison =>
  copy.bound.device.fingerprint({ key: copy.key, salt, methods: FINGERPRINT_METHODS }).then(() => null);
