/**
 * Reads the newest checks of all computers that share a database. Each check records which objections of the other
 * checks it has left standing. So the order of two checks never depends on the clocks of their computers.
 */
import { dirname } from 'node:path';
import { withoutBackupMark } from '../../device/names/backup-mark.ts';
import { type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import type { RecordVersion } from '../journal/shared-work.ts';
import type { CheckedFiles } from './examined-files.ts';
import type { NamedDevice } from './facts.ts';
import { FINDINGS, type Finding, isCleared } from './findings.ts';
import { objectName } from './record-facts.ts';
import { type CheckResult, type ListedObject, type RecordHead, readRecord, type StoredRecord } from './records.ts';
import { copyPath } from './shared-folder.ts';

/** The part of the head of a check that is meant for other computers. */
export interface Review {
  /** Maps the digest of each check that this one has known to the numbers of the lines that still object. */
  readonly standing: Readonly<Record<string, readonly number[]>>;
  /** Absent if no finding of this check can be about files. */
  readonly files?: CheckedFiles | undefined;
  /** A sentence for each time that people have set aside the objections of a computer. */
  readonly dismissals: readonly string[];
}

export interface SharedCheck extends StoredRecord {
  readonly version: RecordVersion;
  /** The host and the state directory, as messages show them. */
  readonly computer: string;
  readonly review: Review | undefined;
  readonly files: CheckedFiles;
}

export interface StandingObjection extends Pick<CheckResult, 'finding' | 'reason' | 'file'> {
  readonly check: SharedCheck;
  /** The first object of the check has the number 0. */
  readonly line: number;
  /** The result of `nameOfObject`. */
  readonly object: string;
}

export const isFolder = ({ adapter }: NamedDevice): boolean => adapter === 'parcel';

/**
 * Returns the time that a receipt must be newer than to end an objection, or minus infinity if any receipt may end it.
 * A look at a device has the time of its check. An answer of the other site has its own time, which the folder compares
 * if the computer shares its answers. Releases up to 0.6.1 do not, so the time of their check stands in.
 */
export function faultSeenAt(
  finding: Finding,
  { at, others }: Pick<RecordHead, 'at' | 'others'>,
  sharesAnswers: boolean,
): number {
  const isFault = FINDINGS[finding].inRetire === 'fail' && finding !== 'unconfirmed';
  const isFromDevice = finding !== 'denied' && !others.every(isFolder);
  // A folder without a file of the key says nothing about its copy.
  const isFromUnsharedAnswer = finding !== 'only-here' && !sharesAnswers;
  return isFault && (isFromDevice || isFromUnsharedAnswer) ? at : Number.NEGATIVE_INFINITY;
}

export const nameOfKey = (key: Locator): string => locatorName(withoutBackupMark(key));

export const nameOfObject = (serial: string, object: ListedObject): string =>
  'key' in object ? nameOfKey(object.key.locator) : objectName(serial, object.other);

export async function readSharedCheck(home: string, version: RecordVersion): Promise<SharedCheck> {
  const record = await readRecord(copyPath(home, version));
  const { review } = record.head as RecordHead & { readonly review?: Review };
  // A check from before the database knows only the files that its findings name.
  const files = review?.files ?? { folder: dirname(version.home), open: [], unreadable: [], marks: {} };
  return { ...record, version, computer: `${version.host}:${version.home}`, review, files };
}

/** Has an entry for each of the checks that has known this one. */
export function reviewsOf({ version }: SharedCheck, all: readonly SharedCheck[]): readonly ReadonlySet<number>[] {
  const lists = all.map(({ review }) => review?.standing[version.digest]);
  return lists.filter((lines) => lines !== undefined).map((lines) => new Set(lines));
}

/** Returns the objections of a check that none of the other checks has ended. */
export async function objectionsOf(check: SharedCheck, all: readonly SharedCheck[]): Promise<StandingObjection[]> {
  const reviews = reviewsOf(check, all);
  if (reviews.some(({ size }) => size === 0)) return [];
  const objections: StandingObjection[] = [];
  let line = -1;
  for await (const object of check.lines()) {
    line += 1;
    const { result } = object;
    // The finding `objected` only repeats an objection, which must be able to end at its origin.
    if (result === undefined || isCleared(result) || result.finding === 'objected') continue;
    if (!reviews.every((standing) => standing.has(line))) continue;
    const { finding, reason, file } = result;
    objections.push({ check, line, object: nameOfObject(check.head.device.serial, object), finding, reason, file });
  }
  return objections;
}
