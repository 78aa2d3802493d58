/** The record beside a re-encrypted file. The adapter for files writes it, and the gate decides by it. */

import type { Fingerprint } from '../../primitives/keys/fingerprint.ts';
import { hasName, labelWithoutVersion } from '../../primitives/keys/key-name.ts';
import { type Locator, locatorName } from '../../primitives/keys/key-record.ts';

/** Identifies one version of a file. The digest decides. The other fields only avoid reading the file. */
export interface FileMark {
  readonly size: number;
  /** In nanoseconds since the epoch. */
  readonly modified: string;
  readonly inode: string;
  /** The SHA-256 of the encrypted content. */
  readonly sha256: string;
}

export interface Encryption {
  readonly key: Locator;
  /** One of the names in DATA_CIPHERS, or for a file with a data key in DATA_KEY_ALGORITHMS, or a service's format. */
  readonly algorithm: string;
  /** In hex, like the additional authenticated data. */
  readonly iv: string;
  readonly aad: string;
  /** True if the file begins with the IV, and its ciphertext follows. */
  readonly isIvInFront?: true;
  /** True if the whole file is a ciphertext of the key's service, which alone can say whether the key reads it. */
  readonly isOfService?: true;
  /** True if the device finds the key only by its id, so that the new manifest must have the id. */
  readonly needsKeyId?: true;
  /** For a data key: raw, hex, base64 or base64url. Absent in records of earlier releases. */
  readonly encoding?: string;
  /** True if the column `new-algorithm` has chosen another algorithm than the old file has. */
  readonly isChosen?: true;
  /** For a CMS message: the element that names the certificate of the key, in hex. */
  readonly recipient?: string | undefined;
  /** The rank of the newest rename that was known when `key` had its name. Only later renames apply to that name. */
  readonly namedAt?: number | undefined;
  /** The former names of the key. `withPresentNames` sets them. */
  readonly formerKeys?: readonly Locator[] | undefined;
}

/** Lets the record of a file find a key that was renamed. records/identity/names.ts implements this. */
export interface NamesOfKeys {
  /** The rank of the newest rename, or 0. */
  readonly newestAt: number;
  presentName(key: Locator, rank: number): Locator;
  formerNames(key: Locator): readonly Locator[];
}

/** For a reader that has no ledger, or compares no names. */
export const NO_RENAMES: NamesOfKeys = { newestAt: 0, presentName: (key) => key, formerNames: () => [] };

/** Returns the record with the names that its keys have today. */
export function withPresentNames(record: ReencryptionRecord, names: NamesOfKeys): ReencryptionRecord {
  if (names.newestAt === 0) return record;
  const { original, result, replaces, earlier } = record;
  return {
    ...record,
    original: withPresentName(original, names),
    result: withPresentName(result, names),
    ...(replaces && { replaces: withPresentNames(replaces, names) }),
    ...(earlier && { earlier: withPresentNames(earlier, names) }),
  };
}

function withPresentName<Version extends Encryption>(version: Version, names: NamesOfKeys): Version {
  const key = version.key && names.presentName(version.key, version.namedAt ?? 0);
  const formerKeys = key ? names.formerNames(key) : [];
  return formerKeys.length === 0 ? version : { ...version, key, namedAt: names.newestAt, formerKeys };
}

/** A fingerprint with its salt in hex. */
export interface KeyMark extends Fingerprint {
  readonly salt: string;
}

export interface ReencryptionRecord {
  /** Releases that write format 1 refuse format 2, because they would trust the name of the new key. */
  readonly format: 1 | 2;
  readonly original: FileMark & Encryption;
  readonly result: FileMark & Encryption;
  /**
   * Says how keyferry knows that it decrypted the old file correctly: by its GCM tag, the check in AES-KW, the digest
   * in the manifest, or not at all. readable: the content is not random, so the key was right. Nothing shows whether
   * somebody has changed the file before.
   */
  readonly proof: 'gcm-tag' | 'key-wrap' | 'sha256' | 'readable' | 'none';
  /** True if the result has got the ACL and the extended attributes of the old file. */
  readonly hasRights?: true;
  /** True if the old file had further hard links at the cut-over. Absent in records of releases up to 0.7.0. */
  readonly hadOtherLinks?: true | undefined;
  /** True if only a data key in the file was rewrapped. */
  readonly isDataKey?: true;
  /**
   * Recognises the new key, because another key can get its name. Null: its device cannot compute a fingerprint of it.
   * Absent in format 1.
   */
  readonly newKey?: KeyMark | null;
  /** Recognises the old key in the same way, before a rollback relies on it. Absent in records of earlier releases. */
  readonly oldKey?: KeyMark | null;
  /**
   * Recognises the `sha256` of the row with which the content was compared. It is hashed together with the digest of
   * the result. Null: the row had none. Absent in records of earlier releases.
   */
  readonly rowDigest?: string | null;
  /** Describes the unusable file that this result will replace. `original` is then at `NAME.original`. */
  readonly replaces?: ReencryptionRecord;
  /** The record of the migration before this one, if that migration has put the file under the old key. */
  readonly earlier?: ReencryptionRecord;
}

/**
 * none: there is no result for this file as it is now.
 * ready: the result is complete, and the file has not changed since.
 * committed: the result has taken the file's place.
 */
export type ReencryptionState =
  | { readonly state: 'none'; readonly record: ReencryptionRecord | null }
  | { readonly state: 'ready' | 'committed'; readonly record: ReencryptionRecord };

/** A listed file and the files beside it, as they were at one moment. */
export interface FileReading {
  readonly path: string;
  readonly isThere: boolean;
  /** True if the file has the content from which the recorded result was made. */
  readonly isOriginal: boolean;
  /** True if `NAME.reencrypted` exists, with any content. */
  readonly hasResult: boolean;
  /** True if `NAME.original` exists, with any content. */
  readonly hasOriginal: boolean;
  /** The record beside the file. `current` can have the one that it replaces. */
  readonly latest: ReencryptionRecord | null;
  /** The record of the result that has taken the place of the file. */
  readonly inPlace: ReencryptionRecord | null;
  readonly current: ReencryptionState;
}

/** True if the key has the device and the name that a record gives. This says nothing about its material. */
export function hasRecordedName({ key: recorded, isOfService, needsKeyId }: Encryption, key: Locator): boolean {
  if (recorded.serial !== key.serial) return false;
  if (needsKeyId === true) return recorded.id === key.id;
  // The ciphertext of a service can belong to any version of its key.
  if (isOfService === true) return labelWithoutVersion(recorded) === labelWithoutVersion(key);
  return locatorName(recorded) === locatorName(key);
}

/** True if a cell of a manifest has the label or the id of the key, or a former one. */
export const isNameOf = (
  name: string | undefined,
  { key, formerKeys }: Pick<Encryption, 'key' | 'formerKeys'>,
): boolean =>
  name !== undefined && (hasName(key, name) || formerKeys?.some((former) => hasName(former, name)) === true);

/** True if a wrong row would have made the conversion fail. */
export const isProven = ({ proof }: ReencryptionRecord): boolean => proof !== 'none' && proof !== 'readable';

/** Returns the records of the migrations before this one, newest first. */
export function earlierRecords({ earlier }: ReencryptionRecord): readonly ReencryptionRecord[] {
  return earlier === undefined ? [] : [earlier, ...earlierRecords(earlier)];
}

/** True if an earlier migration has taken the file away from this key, and a later one has converted it again. */
export function isFormerKey(record: ReencryptionRecord, key: Locator): boolean {
  if (hasRecordedName(record.original, key) || hasRecordedName(record.result, key)) return false;
  return earlierRecords(record).some(({ original }) => hasRecordedName(original, key));
}

/** Says how people undo a cut-over whose run is lost. They keep the result, in case the old file is unreadable. */
export const undoByHand = (path: string): string =>
  `move the file and its .reencrypted.json to another folder, delete its row in the manifest that ends in .new, and give ${path}.original its old name`;

/** The states in which a conversion has nothing to do, with the reason that its plan shows. */
export const FINISHED = {
  converted: 'it already has a result for this key',
  'in-place': 'it is already encrypted with the new key',
  rewritten: 'it has been written since its cut-over, and the new key reads it',
} as const;
