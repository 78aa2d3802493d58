/**
 * Answers the question "is this the key of that record?". A key is known by its material. People change labels and
 * ids, and a restored device gets another serial number, so a name counts only where nothing better is known.
 */
import type { Fingerprint } from './fingerprint.ts';
import { isOtherKcv, type KeyRecord, type Locator } from './key-record.ts';

/**
 * - same: the material proves it, or the name is unchanged and nothing contradicts the record.
 * - perhaps: only a hint connects the two. The demands of the record hold for the key, and its clearances do not.
 * - other: something contradicts the record, or nothing connects the two.
 */
export type Recognition = 'same' | 'other' | 'perhaps';

/** Describes a key as a record has it, or as a device shows it now. An absent field says nothing. */
export interface KeySigns {
  /** A fingerprint in the locator is ignored, because its salt is not known. */
  readonly locator: Pick<Locator, 'serial' | 'class' | 'type' | 'id' | 'label'>;
  /** Two fingerprints are compared only if they have the same salt and the same method. */
  readonly materials?: readonly { readonly fingerprint: Fingerprint; readonly salt: string }[] | undefined;
  /** An identifier that the device never gives twice, such as the id of a key in AWS KMS. */
  readonly permanentId?: string | undefined;
  /** The time of creation, in any form. Different times prove different keys, and equal times prove nothing. */
  readonly createdAt?: string | undefined;
  /** A check value has only 24 bits. Different values prove different keys, and equal values are a hint. */
  readonly kcv?: string | null | undefined;
  /** A mark that people can remove or copy, such as a tag in AWS KMS. Equal marks are a hint. */
  readonly tag?: string | undefined;
}

/**
 * `proof` is the answer of a device that was asked whether the present key has the recorded material. It is null if
 * nobody has asked, or if the key cannot answer.
 */
export function recogniseKey(recorded: KeySigns, present: KeySigns, proof: boolean | null = null): Recognition {
  const [then, now] = [recorded.locator, present.locator];
  if (then.class !== now.class || then.type !== now.type) return 'other';
  const isProven = provenBy(recorded, present, proof);
  if (isProven !== null) return isProven ? 'same' : 'other';
  const [oldKcv, kcv] = [recorded.kcv ?? null, present.kcv ?? null];
  if (isOtherKcv(oldKcv, kcv) || compare(recorded.createdAt, present.createdAt) === false) return 'other';
  const [hasId, hasLabel] = [then.id === now.id, then.label === now.label];
  if (hasId && hasLabel) return then.serial === now.serial ? 'same' : 'perhaps';
  const hasPartOfName = (hasId && now.id !== '') || (hasLabel && now.label !== '');
  const hasHint = (kcv !== null && kcv === oldKcv) || compare(recorded.tag, present.tag) === true;
  return hasPartOfName || hasHint ? 'perhaps' : 'other';
}

/**
 * Like `recogniseKey`, for a clearance that an unchanged name must not give alone. Returns true only if the material
 * or an equal check value confirms the key, false for another key, and null otherwise.
 */
export function confirmKey(recorded: KeySigns, present: KeySigns, proof: boolean | null = null): boolean | null {
  const answer = recogniseKey(recorded, present, proof);
  if (answer !== 'same') return answer === 'other' ? false : null;
  return provenBy(recorded, present, proof) ?? (recorded.kcv && recorded.kcv === present.kcv ? true : null);
}

/** An AES key in Vault has neither a fingerprint nor a KCV, so only its time of creation tells it from a namesake. */
export const isKnownByCreation = (planned: KeyRecord): boolean =>
  planned.locator.fingerprint === null && creationOf(planned) !== undefined;

/** `present` has the name of the planned key. */
export const isCreatedAnew = (planned: KeyRecord, present: KeyRecord): boolean =>
  isKnownByCreation(planned) && compare(creationOf(planned), creationOf(present)) === false;

const creationOf = ({ versions, versionCreatedAt }: KeyRecord): string | undefined =>
  versions?.createdAt ?? versionCreatedAt;

const provenBy = (recorded: KeySigns, present: KeySigns, proof: boolean | null): boolean | null =>
  proof ?? compareMaterials(recorded, present) ?? compare(recorded.permanentId, present.permanentId);

const compare = (one: string | undefined, other: string | undefined): boolean | null =>
  one === undefined || other === undefined ? null : one === other;

/** One difference outweighs any number of equal fingerprints. */
function compareMaterials({ materials: recorded }: KeySigns, { materials: present }: KeySigns): boolean | null {
  if (recorded === undefined || present === undefined) return null;
  let isSame: boolean | null = null;
  for (const then of recorded)
    for (const now of present) {
      if (then.salt !== now.salt || then.fingerprint.method !== now.fingerprint.method) continue;
      if (then.fingerprint.value !== now.fingerprint.value) return false;
      isSame = true;
    }
  return isSame;
}
