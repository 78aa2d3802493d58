/**
 * Commands about the device itself: device info, storage, options, random numbers, and the end of a session. The device
 * also sends its device info outside a session.
 */
import { ALGORITHM } from '../wire/algorithms.ts';
import { ByteReader, ByteWriter, WireError } from '../wire/bytes.ts';
import { COMMAND, type FirmwareVersion } from '../wire/frame.ts';
import { type Command, decodeNothing, encodeNothing } from './command.ts';

export interface DeviceInfo {
  readonly firmware: FirmwareVersion;
  readonly serial: number;
  readonly logTotal: number;
  readonly logUsed: number;
  /** These are numbers, because newer firmware may have algorithms without a name here. */
  readonly algorithms: readonly number[];
}

export function encodeDeviceInfo(info: DeviceInfo): Uint8Array {
  const writer = new ByteWriter()
    .u8(info.firmware.major)
    .u8(info.firmware.minor)
    .u8(info.firmware.patch)
    .u32(info.serial)
    .u8(info.logTotal)
    .u8(info.logUsed);
  for (const algorithm of info.algorithms) writer.u8(algorithm);
  return writer.toBytes();
}

export function decodeDeviceInfo(bytes: Uint8Array): DeviceInfo {
  const reader = new ByteReader(bytes);
  const info = {
    firmware: { major: reader.u8(), minor: reader.u8(), patch: reader.u8() },
    serial: reader.u32(),
    logTotal: reader.u8(),
    logUsed: reader.u8(),
  };
  return { ...info, algorithms: [...reader.rest()] };
}

export const firmwareText = (firmware: FirmwareVersion): string =>
  `${firmware.major}.${firmware.minor}.${firmware.patch}`;

/** `get-device-info`, outside a session: firmware, serial number and algorithms. */
export const getDeviceInfo: Command<void, DeviceInfo> = {
  code: COMMAND['get-device-info'],
  effect: 'read',
  encode: encodeNothing,
  decode: decodeDeviceInfo,
};

/**
 * `get-device-public-key`, outside a session (firmware 2.3). Returns the device's own P-256 key as X | Y, 64 bytes. The
 * device uses this key to prove its identity in an asymmetric login. Nothing protects the reply: somebody who can
 * change it can pretend to be the device. So compare the key with a copy from a trusted place.
 */
export const getDevicePublicKey: Command<void, Uint8Array> = {
  code: COMMAND['get-device-public-key'],
  effect: 'read',
  encode: encodeNothing,
  decode(reply) {
    const reader = new ByteReader(reply);
    const algorithm = reader.u8();
    if (algorithm !== ALGORITHM['ecp256-yubico-authentication']) {
      throw new WireError(`a device key of algorithm ${algorithm}`);
    }
    const point = reader.bytes(64);
    reader.end();
    return point;
  },
};

/**
 * The reply of `get-storage-info`: the number of objects (records) and of pages of flash memory, and how many are free.
 */
export interface StorageInfo {
  readonly totalRecords: number;
  readonly freeRecords: number;
  readonly totalPages: number;
  readonly freePages: number;
  readonly pageBytes: number;
}

export const getStorageInfo: Command<void, StorageInfo> = {
  code: COMMAND['get-storage-info'],
  effect: 'read',
  encode: encodeNothing,
  decode(reply) {
    const reader = new ByteReader(reply);
    const info = {
      totalRecords: reader.u16(),
      freeRecords: reader.u16(),
      totalPages: reader.u16(),
      freePages: reader.u16(),
      pageBytes: reader.u16(),
    };
    reader.end();
    if (info.freeRecords > info.totalRecords || info.freePages > info.totalPages) {
      throw new WireError('the free space is larger than the total space');
    }
    return info;
  },
};

/**
 * The options of `set-option` and `get-option`. They apply to the whole device. The value `fixed` means on until the
 * device is reset.
 */
export const OPTION = { forceAudit: 1, commandAudit: 3, algorithmToggle: 4, fipsMode: 5 } as const;
export const OPTION_VALUE = { off: 0, on: 1, fixed: 2 } as const;

export const getOption: Command<{ readonly option: number }, Uint8Array> = {
  code: COMMAND['get-option'],
  effect: 'read',
  encode: ({ option }) => new ByteWriter().u8(option).toBytes(),
  decode: (reply) => new Uint8Array(reply),
};

/** Reads an option that has a single value, such as force-audit or fips-mode: 0, 1 or 2. */
export function readSwitch(value: Uint8Array): number {
  const reader = new ByteReader(value);
  const state = reader.u8();
  reader.end();
  if (state > OPTION_VALUE.fixed) throw new WireError(`an option of value ${state}`);
  return state;
}

/**
 * Reads an option that consists of pairs, such as command-audit or algorithm-toggle. Returns the value for each command
 * or algorithm.
 */
export function readSwitches(value: Uint8Array): ReadonlyMap<number, number> {
  const reader = new ByteReader(value);
  const switches = new Map<number, number>();
  while (reader.remaining > 0) {
    const which = reader.u8();
    const state = reader.u8();
    if (switches.has(which)) throw new WireError(`option value ${which} appears twice`);
    switches.set(which, state);
  }
  return switches;
}

/** `close-session`: frees the session at once. Otherwise the device ends it 30 seconds after its last command. */
export const closeSession: Command<void, void> = {
  code: COMMAND['close-session'],
  effect: 'read',
  encode: encodeNothing,
  decode: decodeNothing,
};

/** `get-pseudo-random`: random bytes from the device's generator. */
export const getPseudoRandom: Command<{ readonly count: number }, Uint8Array> = {
  code: COMMAND['get-pseudo-random'],
  effect: 'read',
  encode: ({ count }) => new ByteWriter().u16(count).toBytes(),
  decode(reply, { count }) {
    const reader = new ByteReader(reply);
    const bytes = reader.bytes(count);
    reader.end();
    return bytes;
  },
};
