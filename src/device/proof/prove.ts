/**
 * Decides whether two keys are the same. Each row of the table lists the evidence for one purpose, in the order in
 * which keyferry tries it. The first answer is final, whether it is "same" or "different". A name proves nothing.
 */
import * as by from './evidence.ts';

const EVIDENCE = {
  /**
   * A plan finds that the target already has a copy. This row compares a private key by its public key.
   * src/plan/target/unproven-keys.ts then asks for the proofs of an EC key.
   */
  plan: [by.listedFingerprints, by.plannedFingerprint],
  /** A throw-away secret has gone from the source to the target. A private key is compared where it arrives. */
  trial: [by.trialFingerprints],
  /** A plan or a run finds a key with the name of the copy, and one of the devices has no fingerprints for it. */
  namesake: [by.otherType, by.challenge],
  /**
   * A run can use both keys, so it never relies on records. It must notice a broken copy even if it cannot compare that
   * copy.
   */
  run: [by.freshFingerprints, by.challenge, by.requireUsable, by.kcvIfAllowed],

  /**
   * `verify` first compares as a run does. It uses `verifyByRecord` if the source key is disabled or gives no
   * answer.
   */
  verify: [by.freshFingerprints, by.challenge, by.requireUsable, by.kcvIfAllowed],
  verifyByRecord: [by.recordedSample, by.recordedFingerprint, by.requirePresent, by.requireUsable],

  /** A key under a new name may be the source of a recorded copy. */
  rename: [by.freshFingerprints, by.challenge],

  /** A rollback deletes the copy, so a KCV is never enough. */
  rollback: [by.freshFingerprints, by.challenge, by.requireUsable, by.arrivalFingerprint],
  /** The key is a successor, or the operator has overridden the gate. So it need not prove its public key. */
  rollbackByRecord: [by.arrivalFingerprint, by.arrivalHint],

  /**
   * The gate also judges keys that are disabled. Such a key cannot compute a fingerprint, so only its records and
   * its KCV are available.
   */
  gate: [by.oldKeyFingerprints, by.ledgerRecords, by.missingCopy, by.challenge, by.kcvIfSwitchedOff],
  /** The device of the copy has no fingerprints. The challenge comes before the records, to get a new sample. */
  gateByChallenge: [by.oldKeyFingerprints, by.missingCopy, by.sampledChallenge, by.ledgerRecords],
} as const;

export type Purpose = keyof typeof EVIDENCE;
type Row<Facts> = readonly ((facts: Facts) => by.PendingComparison)[];

/** Everything that the evidence in a row needs to know. */
export type FactsFor<For extends Purpose> = (typeof EVIDENCE)[For] extends Row<infer Facts> ? Facts : never;

/** Returns null if no evidence answers. That never means "same". Rejects if a device fails. */
export async function prove<For extends Purpose>(purpose: For, facts: FactsFor<For>): by.PendingComparison {
  for (const evidence of EVIDENCE[purpose] as Row<FactsFor<For>>) {
    const proof = await evidence(facts);
    if (proof !== null) return proof;
  }
  return null;
}
