/**
 * Keeps the proof that an EC or Ed25519 private key belongs to its public key, because a key that is disabled may
 * give no new one. Only a step of the retirement records such a proof. An earlier run or check does not, because
 * somebody may have replaced the key since.
 */

import { originOf, type PairProof, provingUses } from '../../device/proof/own-public-key.ts';
import { type KeyRecord, usesIn } from '../../primitives/keys/key-record.ts';
import { type Moment, prevailing } from '../order/moment.ts';
import { type KeyEntry, viewOf } from './entry.ts';
import type { Dated, NamedDevice } from './facts.ts';
import type { Ledger } from './ledger.ts';
import { type RecordLine, writeLastingLines } from './records.ts';

/** Returns undefined for other keys, and for a key that has no use with which it could prove itself. */
function proofBy(key: KeyRecord, salt: string): PairProof | undefined {
  const { fingerprint, uniqueId } = key.locator;
  if (key.class !== 'private' || key.type === 'rsa' || fingerprint === null || provingUses(key).length === 0)
    return undefined;
  return { fingerprint, salt, uses: usesIn(key.attributes), origin: originOf(key), uniqueId };
}

/**
 * For a key that has passed the gate in a run of step 1 or 2. The gate has used the key, unless a successor or
 * `verify: weak` has cleared it. Releases up to 0.6.0 did not use a key with a usage limit either.
 */
export function addProofOfStep(entry: KeyEntry, key: KeyRecord, fact: Dated): void {
  const { arrival } = entry;
  if (arrival?.kind === 'successor' || arrival?.by.isWeak || key.restrictions?.['usage-limit'] !== undefined) return;
  const proof = proofBy(key, fact.by.salt);
  if (proof !== undefined) noteProof(entry, fact, proof);
}

/** A key that can give a new proof must do so, before it is disabled again. */
export function endPairProof(entry: KeyEntry, fact: Dated): void {
  if (entry.locator.type !== 'rsa') noteProof(entry, fact, undefined);
}

export function addRecordedProof(entry: KeyEntry, { pairProof }: RecordLine, fact: Dated): void {
  if (pairProof !== undefined) noteProof(entry, fact, pairProof ?? undefined);
}

function noteProof(entry: KeyEntry, fact: Dated, proof: PairProof | undefined): void {
  entry.lastPairProof = prevailing(entry.lastPairProof, { ...fact, proof }, (each) => each.proof === undefined);
}

interface Occasion extends Moment {
  readonly home: string;
  readonly device: NamedDevice;
  readonly salt: string;
}

/** For keys that have proven themselves in a step that is blocked, so that the vendor's tool can disable them. */
export async function recordPairProofs(occasion: Occasion, keys: readonly KeyRecord[]): Promise<void> {
  const lines = keys.map((key) => ({ key: viewOf(key), isCertified: false, pairProof: proofBy(key, occasion.salt) }));
  await writeLastingLines(occasion.home, occasion, lines, 'pair-proofs');
}

/** Ends the proofs of keys that a check has found to be other keys. The next check would forget that finding. */
export async function recordRefutedProofs(
  occasion: Occasion,
  ledger: Ledger,
  checked: readonly RecordLine[],
): Promise<void> {
  const lines = checked.flatMap((line) => {
    if (!('key' in line) || line.result?.finding !== 'other-key') return [];
    // If the key is disabled, the finding may be about its copy, and the key could not prove itself again.
    if (!line.key.uses.includes('sign') && !line.key.uses.includes('derive')) return [];
    return ledger.find(line.key)?.pairProof === undefined ? [] : { key: line.key, isCertified: false, pairProof: null };
  });
  await writeLastingLines(occasion.home, occasion, lines, 'pair-proofs');
}
