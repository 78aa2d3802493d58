/** The audit log of the device: its entries, the chain of their digests, and the commands that read and free it. */
import { createHash } from 'node:crypto';
import { ByteReader, ByteWriter } from '../wire/bytes.ts';
import { COMMAND } from '../wire/frame.ts';
import { type Command, decodeNothing, encodeNothing } from './command.ts';

/**
 * An entry of the audit log has 32 bytes. The last 16 are its digest: the beginning of the SHA-256 of the other 16
 * bytes and of the digest before it. The first entry that is read cannot be checked, because the digest before it is
 * not known. https://developers.yubico.com/YubiHSM2/Concepts/Logs.html
 */
export const LOG_DIGEST_BYTES = 16;
/** The number of entries that the log can hold. */
export const LOG_PLACES = 62;
/** Stands in an entry if the command has no such object. */
export const NO_OBJECT = 0xffff;

export interface LogEntry {
  /** Increases by 1 with each entry, and begins again after 65535. */
  readonly number: number;
  readonly command: number;
  /** The length of the command's payload in bytes. */
  readonly length: number;
  /** The id of the authentication key of the session. */
  readonly sessionKey: number;
  readonly targetKey: number;
  readonly secondKey: number;
  /** The code of the reply, or the error byte. */
  readonly result: number;
  /** The device's own tick count, because it has no clock. */
  readonly tick: number;
  readonly digest: Uint8Array;
}

function encodeFields(entry: Omit<LogEntry, 'digest'>): Uint8Array {
  return new ByteWriter()
    .u16(entry.number)
    .u8(entry.command)
    .u16(entry.length)
    .u16(entry.sessionKey)
    .u16(entry.targetKey)
    .u16(entry.secondKey)
    .u8(entry.result)
    .u32(entry.tick)
    .toBytes();
}

export function encodeLogEntry(entry: LogEntry): Uint8Array {
  return new ByteWriter().bytes(encodeFields(entry)).fixed(entry.digest, LOG_DIGEST_BYTES, 'a log digest').toBytes();
}

export function readLogEntry(reader: ByteReader): LogEntry {
  return {
    number: reader.u16(),
    command: reader.u8(),
    length: reader.u16(),
    sessionKey: reader.u16(),
    targetKey: reader.u16(),
    secondKey: reader.u16(),
    result: reader.u8(),
    tick: reader.u32(),
    digest: reader.bytes(LOG_DIGEST_BYTES),
  };
}

/** Returns the digest that this entry must have if the digest before it is `previous`. */
export function logDigest(entry: Omit<LogEntry, 'digest'>, previous: Uint8Array): Uint8Array {
  const hash = createHash('sha256').update(encodeFields(entry)).update(previous).digest();
  return new Uint8Array(hash.subarray(0, LOG_DIGEST_BYTES));
}

/** True if `entry` is unchanged and comes directly after `previous`. */
export function followsInLog(entry: LogEntry, previous: Pick<LogEntry, 'number' | 'digest'>): boolean {
  if (entry.number !== ((previous.number + 1) & 0xffff)) return false;
  return Buffer.compare(entry.digest, logDigest(entry, previous.digest)) === 0;
}

export interface DeviceLog {
  /** Boots and logins that could not be recorded, because the log was full and force-audit was on. */
  readonly unloggedBoots: number;
  readonly unloggedAuthentications: number;
  readonly entries: readonly LogEntry[];
}

export function encodeDeviceLog(log: DeviceLog): Uint8Array {
  const writer = new ByteWriter().u16(log.unloggedBoots).u16(log.unloggedAuthentications).u8(log.entries.length);
  for (const entry of log.entries) writer.bytes(encodeLogEntry(entry));
  return writer.toBytes();
}

export function decodeDeviceLog(bytes: Uint8Array): DeviceLog {
  const reader = new ByteReader(bytes);
  const unloggedBoots = reader.u16();
  const unloggedAuthentications = reader.u16();
  const count = reader.u8();
  const entries = Array.from({ length: count }, () => readLogEntry(reader));
  reader.end();
  return { unloggedBoots, unloggedAuthentications, entries };
}

/**
 * `get-log-entries`: the device's audit log, oldest entry first, and the number of events that it could not log. The
 * caller has to check with `followsInLog` that the entries follow each other: a broken chain must be reported, not
 * refused.
 */
export const getLogEntries: Command<void, DeviceLog> = {
  code: COMMAND['get-log-entries'],
  effect: 'read',
  encode: encodeNothing,
  decode: (reply) => decodeDeviceLog(reply),
};

/**
 * `set-log-index`: tells the device that all entries up to this number have been read. The device may then overwrite
 * them.
 */
export const setLogIndex: Command<{ readonly number: number }, void> = {
  code: COMMAND['set-log-index'],
  effect: 'change',
  encode: ({ number }) => new ByteWriter().u16(number).toBytes(),
  decode: decodeNothing,
};
