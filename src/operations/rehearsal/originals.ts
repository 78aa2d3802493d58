/**
 * Reads the real devices for a rehearsal: their keys, what they hold besides keys, and how long a call takes. Changes
 * nothing on them.
 */
import { randomBytes } from 'node:crypto';
import type { BoundDevice } from '../../device/adapter.ts';
import type { Surroundings, TwinOriginal } from '../../device/twin.ts';
import type { DevicesFile } from '../../playbook/devices-file.ts';
import type { ErrorCode } from '../../primitives/errors/codes.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { KeyRecord } from '../../primitives/keys/key-record.ts';
import type { Caller, SessionOptions } from '../caller.ts';
import { deviceOpener, openDevices } from '../devices/open-devices.ts';
import { readComparableKeys } from './comparable-keys.ts';

/** More sessions than any run uses, so that the simulated devices get the limits of the real ones. */
export const SESSIONS = 64;

export interface Original
  extends Pick<BoundDevice, 'settings' | 'description'>,
    Pick<TwinOriginal, 'callMs' | 'surroundings'> {
  readonly keys: readonly KeyRecord[];
  /** SubjectPublicKeyInfo (DER) in hex. Empty if no device has certificates, because nothing else needs them. */
  readonly publicKeys: ReadonlyMap<KeyRecord, string>;
}

/** Keys that are read one after the other to measure a call. */
const MEASURED = 5;

/** The fingerprints of the real keys stay in memory. `withData` names the device whose data objects a list may name. */
export async function readOriginals(
  caller: Caller,
  options: SessionOptions & { readonly fingerprint: boolean },
  {
    file,
    names,
    withData,
  }: { readonly file: DevicesFile; readonly names: readonly string[]; readonly withData?: string | undefined },
): Promise<readonly Original[]> {
  const open = await deviceOpener(caller, { options, sessions: SESSIONS, order: Object.keys(file.devices) });
  const wanted = names.flatMap((name) => {
    const settings = file.devices[name];
    return settings === undefined ? [] : [[name, settings] as const];
  });
  const { devices, close } = await openDevices(caller, new Map(wanted), open);
  const display = await caller.showReading('keys');
  try {
    const salt = options.fingerprint ? new Uint8Array(randomBytes(32)) : null;
    const all = [...devices.values()];
    const keysOf = await readComparableKeys(all, { salt, onProgress: (count) => display.show(count, null) });
    const read: Omit<Original, 'publicKeys'>[] = [];
    for (const bound of all) {
      const { settings, description } = bound;
      const keys = keysOf.get(settings.name) ?? [];
      const surroundings = await surroundingsOf(bound, settings.name === withData);
      read.push({ settings, description, keys, surroundings, callMs: await measureCall(bound, keys) });
    }
    const hasCertificates = read.some(({ surroundings }) => (surroundings.certificates ?? []).length > 0);
    const originals: Original[] = [];
    for (const original of read) {
      const bound = devices.get(original.settings.name);
      const publicKeys = hasCertificates && bound !== undefined ? await publicKeysOf(bound, original.keys) : new Map();
      originals.push({ ...original, publicKeys });
    }
    return originals;
  } finally {
    display.stop();
    await close();
  }
}

/** Returns the median, because the first call of a connection can take much longer. */
async function measureCall({ device, settings }: BoundDevice, keys: readonly KeyRecord[]): Promise<number> {
  const times: number[] = [];
  for (const { locator } of keys.slice(0, MEASURED)) {
    const start = performance.now();
    // Two objects can have the same name. The refusal takes as long as an answer.
    await device.read({ kind: 'key', device: settings.name, locator }, { kcv: false }).catch(() => undefined);
    times.push(performance.now() - start);
  }
  return Math.round(times.sort((a, b) => a - b)[Math.floor(times.length / 2)] ?? 0);
}

/** The device works, but it does not offer this, or not to this user. */
const REFUSALS: readonly ErrorCode[] = ['capability-missing', 'permission-missing', 'device-refused'];
const isRefusal = (error: unknown): error is KeyferryError =>
  error instanceof KeyferryError && REFUSALS.includes(error.code);

async function surroundingsOf({ device }: BoundDevice, withData: boolean): Promise<Surroundings> {
  try {
    const others = (withData ? await device.otherObjects?.(randomBytes(16)) : null) ?? [];
    const dataObjects = others.flatMap(({ kind, id, label }) => (kind === 'data' ? { id, label } : []));
    return { dataObjects, ...(await device.surroundings?.()) };
  } catch (error) {
    if (!isRefusal(error)) throw error;
    return { unread: [`Only the keys could be read. ${error.message}`] };
  }
}

/** Keys whose public key the device does not show are missing. */
async function publicKeysOf(
  { device, settings }: BoundDevice,
  keys: readonly KeyRecord[],
): Promise<ReadonlyMap<KeyRecord, string>> {
  const publicKeys = new Map<KeyRecord, string>();
  for (const record of keys) {
    if (record.class === 'secret') continue;
    try {
      const spki = await device.publicKey({ kind: 'key', device: settings.name, locator: record.locator });
      publicKeys.set(record, Buffer.from(spki).toString('hex'));
    } catch (error) {
      const isUnclear = error instanceof KeyferryError && error.code === 'key-ambiguous';
      if (!isUnclear && !isRefusal(error)) throw error;
    }
  }
  return publicKeys;
}
