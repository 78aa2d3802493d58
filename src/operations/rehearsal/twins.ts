/** Fills the simulated devices of a rehearsal, and compares them with the real ones. */
import type { DeviceSettings } from '../../device/adapter.ts';
import type { TwinBuilder, TwinCopy, TwinDevice, TwinKey } from '../../device/twin.ts';
import { type KeyRecord, locatorName } from '../../primitives/keys/key-record.ts';
import { listedRecord } from '../../records/plans/digest.ts';
import { RandomKeys } from '../../simulators/random-keys.ts';
import { TwinCertificates } from '../../simulators/twin-certificates.ts';
import type { Caller, SessionOptions } from '../caller.ts';
import { deviceOpener, type OpenedDevices, openDevices } from '../devices/open-devices.ts';
import { readDevicesFile } from '../project/read-devices.ts';
import { type Original, SESSIONS } from './originals.ts';
import type { RehearsedDevice } from './rehearsal.ts';
import { differencesOf, nameOf } from './twin-differences.ts';

/** Keys that are generated and stored together. */
const BATCH = 1_000;

export interface Twins {
  readonly originals: readonly Original[];
  readonly builders: ReadonlyMap<string, TwinBuilder>;
}

interface Filling extends Twins {
  readonly signal: AbortSignal;
}

/** A simulated device, with the keys that were stored in it. */
interface FilledTwin {
  readonly original: Original;
  readonly builder: TwinBuilder;
  readonly device: TwinDevice;
  readonly keys: TwinKey[];
}

/** Both maps have the names of the devices as their keys. */
interface FilledTwins {
  /** Sentences about each device that people need in the rehearsal. */
  readonly notes: ReadonlyMap<string, readonly string[]>;
  readonly keys: ReadonlyMap<string, readonly TwinKey[]>;
}

/** Several entries can stand for one device with different users. Such a device gets each key once. */
export async function fillTwins(
  caller: Caller,
  options: SessionOptions,
  { originals, builders, signal }: Filling,
): Promise<FilledTwins> {
  const randomKeys = new RandomKeys();
  const opened = await openTwins(caller, options);
  await opened.close();
  const twins: FilledTwin[] = [];
  const stored = new Map<string, Set<string>>();
  for (const original of originals) {
    const { settings, keys, publicKeys, surroundings } = original;
    const twin = opened.devices.get(settings.name);
    const builder = builders.get(settings.name);
    if (twin === undefined || builder === undefined) throw new Error(`the twin of ${settings.name} was not opened`);
    const state = String(twin.settings.values.state);
    const device = { state, serial: twin.description.serial, surroundings };
    const earlier = stored.get(state) ?? new Set();
    const newKeys = keys.filter(({ locator }) => !earlier.has(locatorName(locator)));
    stored.set(state, new Set([...earlier, ...keys.map(({ locator }) => locatorName(locator))]));
    const filled: FilledTwin = { original, builder, device, keys: [] };
    for (let start = 0; start < newKeys.length; start += BATCH) {
      signal.throwIfAborted();
      const batch = newKeys.slice(start, start + BATCH).map(async (record) => {
        return { record, material: await randomKeys.materialFor(record, publicKeys.get(record)) };
      });
      const twinKeys = await Promise.all(batch);
      await builder.store(device, twinKeys);
      filled.keys.push(...twinKeys);
    }
    twins.push(filled);
  }
  const keysIn = (state: string): readonly TwinKey[] =>
    twins.flatMap(({ device, keys }) => (device.state === state ? keys : []));
  return {
    notes: await furnishTwins(twins, () => copiesIn(caller, options, twins)),
    keys: new Map(twins.map(({ original, device }) => [original.settings.name, keysIn(device.state)])),
  };
}

async function furnishTwins(
  twins: readonly FilledTwin[],
  readCopies: () => Promise<readonly TwinCopy[]>,
): Promise<ReadonlyMap<string, readonly string[]>> {
  const pairs = new Map<string, Uint8Array>();
  for (const { original, keys } of twins)
    for (const { record, material } of keys) {
      const publicKey = original.publicKeys.get(record);
      if (publicKey !== undefined) pairs.set(publicKey, material);
    }
  const real = twins.flatMap(({ device }) => device.surroundings.certificates ?? []);
  const certificates = new TwinCertificates(
    real.map(({ der }) => der),
    pairs,
  );
  let copies: Promise<readonly TwinCopy[]> | undefined;
  const notes = new Map<string, readonly string[]>();
  const furnished = new Set<string>();
  for (const { original, builder, device } of twins) {
    const { surroundings } = device;
    const own = furnished.has(device.state) ? [] : (surroundings.certificates ?? []);
    furnished.add(device.state);
    const fitting = own.map((each) => ({ ...each, der: certificates.certificateFor(each.der) }));
    const sentences = await builder.furnish?.(
      { ...device, surroundings: { ...surroundings, certificates: fitting } },
      () => {
        copies ??= readCopies();
        return copies;
      },
    );
    notes.set(original.settings.name, [...(surroundings.unread ?? []), ...(sentences ?? [])]);
  }
  return notes;
}

/**
 * Reads the simulated keys with their check values. Keys that share a name are left out, because nothing shows which is
 * which.
 */
async function copiesIn(
  caller: Caller,
  options: SessionOptions,
  twins: readonly FilledTwin[],
): Promise<readonly TwinCopy[]> {
  const { devices, close } = await openTwins(caller, options);
  try {
    const copies: TwinCopy[] = [];
    for (const { original, keys } of twins) {
      const byName = new Map<string, KeyRecord | null>();
      for await (const batch of devices.get(original.settings.name)?.device.inventory({}) ?? [])
        for (const key of batch) byName.set(nameOf(key), byName.has(nameOf(key)) ? null : key);
      for (const key of keys) {
        const twin = byName.get(nameOf(key.record));
        if (twin !== undefined && twin !== null) copies.push({ ...key, twin });
      }
    }
    return copies;
  } finally {
    await close();
  }
}

/** Opens all devices of a rehearsal. */
async function openTwins(caller: Caller, options: SessionOptions): Promise<OpenedDevices> {
  const { devices } = await readDevicesFile(options.devices);
  const open = await deviceOpener(caller, { options, sessions: SESSIONS });
  return await openDevices(caller, new Map(Object.entries<DeviceSettings>(devices)), open);
}

/** Reads the twins as every later command will, and returns what is not as on the real devices. */
export async function compareTwins(
  caller: Caller,
  options: SessionOptions,
  { originals, builders, signal, notes }: Filling & { readonly notes: ReadonlyMap<string, readonly string[]> },
): Promise<readonly RehearsedDevice[]> {
  const { devices, close } = await openTwins(caller, options);
  try {
    const result: RehearsedDevice[] = [];
    for (const { settings, description, keys } of originals) {
      const { name } = settings;
      const twin = devices.get(name);
      if (twin === undefined) throw new Error(`the twin of ${name} was not opened`);
      const twinKeys: KeyRecord[] = [];
      for await (const batch of twin.device.inventory({ kcv: false })) {
        signal.throwIfAborted();
        twinKeys.push(...batch.map(listedRecord));
      }
      const differences = differencesOf({ description, keys }, { description: twin.description, keys: twinKeys });
      const { lacking = '' } = builders.get(name) ?? {};
      const lackingKeys = keys.length === 0 || lacking === '' ? [] : [lacking];
      const all = [...lackingKeys, ...(notes.get(name) ?? []), ...differences];
      result.push({ name, keys: twinKeys.length, differences: all });
    }
    return result;
  } finally {
    await close();
  }
}
