/**
 * Keeps what the audit log of an old device has shown about the use of its keys. Such a log is short, and keyferry's
 * own calls overwrite it. So from step 2 of the retirement on, every command reads the log directly after its login.
 *
 * Each reading has a position, which is greater than that of all earlier readings. Step 2 records the position of its
 * own reading in the journal, and only what later readings show counts.
 *
 * An application may share keyferry's login. So a session enters itself into the record with its first reading, before
 * it uses a key, and takes itself out with its last reading. It knows its own calls. Any other entry of that login is
 * an application's, unless the record names another session: one that was killed, or one that works at the same time.
 */

import { hostname } from 'node:os';
import { dirname } from 'node:path';
import type { LoggedUse, LogMark, LogsUse, UsageLog } from '../../device/abilities.ts';
import type { Locator } from '../../primitives/keys/key-record.ts';
import { withLock } from '../../primitives/storage/lock.ts';
import { isAlive, type ProcessMark, processIdentityOf } from '../../primitives/storage/process-mark.ts';
import { STATE_RECORDS } from '../../primitives/storage/state-records.ts';
import type { LoggedStatement } from './facts.ts';
import { type FileForm, readWhole } from './ledger-file.ts';
import { createLedgerFolder, ledgerPath, writeLines } from './records.ts';
import { versionsOf } from './shared-folder.ts';

const FORMAT = STATE_RECORDS.usage.version;
const WHAT = 'The record of the audit log';
const LOCK_WAIT_MS = 60_000;

/** A position is the time of a reading in milliseconds since the epoch, unless the clock has been set back. */
interface Positioned {
  readonly position: number;
}

export interface RecordedUse extends LoggedUse, Positioned {
  /** Set once the gate has reported the use: the statements that existed then, and that do not answer it. */
  readonly outdated?: readonly string[];
}

interface Session extends ProcessMark {
  readonly id: string;
  readonly host: string;
}

export interface UsageRecord extends Positioned {
  readonly serial: string;
  /** The position of the first reading. */
  readonly start: number;
  /** The newest entry that a reading has seen. */
  readonly last: LogMark | null;
  /** The newest reading which has found that entries are missing. */
  readonly gap: Positioned | null;
  /** The newest reading which has found that the log is off or cannot be read. */
  readonly limit: (Positioned & { readonly text: string }) | null;
  /** The newest reading which could not tell the uses of keyferry from those of an application with its login. */
  readonly unclear?: Positioned | undefined;
  /** The sessions that may use keys after `last`. Releases up to 0.8.0 lack this, and have ignored their own login. */
  readonly sessions?: readonly Session[];
  /** The newest use of each key by an application. */
  readonly uses: readonly RecordedUse[];
}

/** The head is the whole record. */
const USAGE: FileForm<UsageRecord, never> = {
  isHead: ({ position, uses }) => typeof position === 'number' && Array.isArray(uses),
  isLine: () => false,
  length: 'uncounted',
  remedy:
    'This file had what an audit log has shown. Delete it, roll back step 2 of the retirement, and take that step again.',
};

interface Reading {
  /** A use that the gate has just reported. */
  readonly reported?: RecordedUse | undefined;
  /** The devices from which the keys were restored. What their logs have shown follows the keys. */
  readonly formerSerials?: readonly string[];
  /** True if the session uses no key after this reading. */
  readonly isLast?: boolean;
}

/** Reads the log of the device, and returns the record once the reading is on disk. */
export async function recordUsage(
  home: string,
  device: LogsUse,
  { reported, formerSerials = [], isLast = false }: Reading = {},
): Promise<UsageRecord> {
  const serial = await device.serialOfLog();
  const path = ledgerPath(home, 'usage', serial);
  await createLedgerFolder(dirname(path), WHAT);
  const lock = {
    path: ledgerPath(home, 'usage-lock', serial),
    waitMs: LOCK_WAIT_MS,
    purpose: 'the record of an audit log',
  };
  return await withLock(lock, async () => {
    const [own, former] = [await recordsOf(home, [serial]), await recordsOf(home, formerSerials)];
    const earlier = merged(own) ?? continuedElsewhere(merged(former));
    // A session that ends after this test may still add entries that the reading lacks.
    const living = earlier?.sessions?.filter((each) => each.host === hostname() && isAlive(each)) ?? [];
    const log = await device.readUsageLog(earlier?.last ?? null);
    const { session, last, hasGap, limit } = log;
    const { certain, isUnclear } = usesOfApplications(log, own.length > 0 ? earlier : undefined);
    const self = { id: session, host: hostname(), ...processIdentityOf(process.pid) };
    const position = Math.max(Date.now(), (earlier?.position ?? 0) + 1);
    const known = (merged([...own, ...former])?.uses ?? []).map((use) =>
      use.handle === reported?.handle && use.position === reported.position ? reported : use,
    );
    const all = [...known, ...certain.map(({ handle, text }) => ({ handle, text, position }))];
    const record: UsageRecord = {
      serial,
      position,
      start: earlier?.start ?? position,
      last,
      gap: hasGap ? { position } : (earlier?.gap ?? null),
      limit: limit === null ? (earlier?.limit ?? null) : { position, text: limit },
      unclear: isUnclear ? { position } : earlier?.unclear,
      sessions: [...living.filter(({ id }) => id !== session), ...(isLast ? [] : [self])],
      uses: [...new Map(all.map((use) => [use.handle, use])).values()],
    };
    await writeLines(path, WHAT, { format: FORMAT, ...record }, []);
    return record;
  });
}

/** `earlier` is the record of this device before the reading. `isUnclear` is true if the result may lack a use. */
function usesOfApplications(
  { session, uses, isOff }: UsageLog,
  earlier: UsageRecord | undefined,
): { readonly certain: readonly LoggedUse[]; readonly isUnclear: boolean } {
  const unlikeOwn = uses.filter(({ isOwnLogin, isOwnCommand }) => !(isOwnLogin && isOwnCommand));
  // `start` or `gap` already says that the time before the first reading is unknown.
  if (earlier === undefined) return { certain: unlikeOwn, isUnclear: false };
  // An earlier release has recorded no session, and has also passed over the entries before `last`.
  if (earlier.sessions === undefined) return { certain: unlikeOwn, isUnclear: !isOff };
  if (earlier.sessions.every(({ id }) => id === session)) return { certain: uses, isUnclear: false };
  return { certain: unlikeOwn, isUnclear: unlikeOwn.length < uses.length };
}

async function recordsOf(home: string, serials: readonly string[]): Promise<readonly UsageRecord[]> {
  const paths = await Promise.all(serials.map((serial) => versionsOf(home, ledgerPath(home, 'usage', serial))));
  return await Promise.all(paths.flat().map(async (path) => (await readWhole(path, USAGE)).head));
}

/** The new device has a log of its own, and nobody has read the last entries of the former one. */
const continuedElsewhere = (record: UsageRecord | undefined): UsageRecord | undefined =>
  record && { ...record, last: null, gap: { position: record.position + 1 } };

const byPosition = (one: Positioned, other: Positioned): number => one.position - other.position;

/** Continues the record that has begun first, from its newest reading, with all that any computer has seen. */
function merged(records: readonly UsageRecord[]): UsageRecord | undefined {
  const start = Math.min(...records.map((record) => record.start));
  const continued = records.filter((record) => record.start === start).sort(byPosition);
  const newest = continued.at(-1);
  if (newest === undefined) return records[0];
  const gaps = continued.flatMap(({ gap }) => gap ?? []).sort(byPosition);
  const unclear = continued
    .flatMap((record) => record.unclear ?? [])
    .sort(byPosition)
    .at(-1);
  const limits = records.flatMap(({ limit }) => limit ?? []).sort(byPosition);
  // The last use of each key counts. Of two equal uses, that must be the one which the gate has reported.
  const reported = ({ outdated }: RecordedUse): number => outdated?.length ?? -1;
  const uses = records.flatMap((record) => record.uses).sort((a, b) => byPosition(a, b) || reported(a) - reported(b));
  const position = Math.max(...records.map((record) => record.position));
  return { ...newest, position, gap: gaps.at(-1) ?? null, limit: limits.at(-1) ?? null, unclear, uses };
}

/** Returns the uses since the first of these statements. */
export function usesSinceStep2(
  { uses, start }: UsageRecord,
  steps: readonly LoggedStatement[],
): readonly RecordedUse[] {
  // The positions of a record that has begun again say nothing about an earlier step, because clocks can be wrong.
  const isBefore = ({ logPosition = 0, logStart = start }: LoggedStatement, use: RecordedUse): boolean =>
    logStart !== start || logPosition < use.position;
  return uses.filter((use) => steps.some((step) => isBefore(step, use)));
}

/** Returns the newest of these uses that concerns the key. `names` are its present name and its former ones. */
export function useAmong(
  uses: readonly RecordedUse[],
  handle: string,
  names: readonly Pick<Locator, 'id'>[],
): RecordedUse | undefined {
  const handles = names.map(({ id }) => handle.replace(names[0]?.id ?? '', id));
  return uses
    .filter((use) => handles.includes(use.handle))
    .sort(byPosition)
    .at(-1);
}

/** Says what the log cannot show for the time since the reading with the position `since`. */
export function doubtsAbout(device: string, record: UsageRecord, since: number): readonly string[] {
  const { position, start, gap, limit, unclear } = record;
  const hasGap = start > since || (gap !== null && gap.position > since);
  const opening = limit?.position === position ? 'The' : 'An earlier reading since step 2 says: the';
  return [
    ...(limit !== null && limit.position >= since ? [`${opening} audit log of ${device} ${limit.text}.`] : []),
    ...(hasGap ? [`The audit log of ${device} has a gap since step 2, so keyferry has not seen all its entries.`] : []),
    ...(unclear !== undefined && unclear.position > since ? [unclearSentence(device)] : []),
    `Silence in the audit log of ${device} proves nothing, because an application may not have run since step 2.`,
  ];
}

const unclearSentence = (device: string): string =>
  `The audit log of ${device} has a gap since step 2: a killed or parallel command, or an earlier release, has left it unclear whether keyferry or an application with the same login has used keys.`;
