/**
 * Tells apart tokens that show the same constant serial number, and gives each number a tag. The files of two NSS
 * databases are a proof, and so are the objects of two tokens. A tag is only a name: the environment can lead an entry
 * to another token, so each command that opens both needs the proof again.
 */

import { createHash } from 'node:crypto';
import type { BoundDevice, DeviceSettings } from '../../device/adapter.ts';
import {
  hasTag,
  isConstantSerial,
  taggedSerial,
  WAY_TO_TWO_DEVICES,
  withoutTag,
  ZERO_SERIAL,
} from '../../device/serial-numbers.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { operatorError } from '../../primitives/errors/or-error.ts';
import { appendLines, linesOf } from '../../primitives/storage/line-file.ts';
import { statePath } from '../../primitives/storage/state-records.ts';
import { readRecord, recordPaths } from '../../records/ledger/records.ts';
import type { SessionOptions } from '../caller.ts';
import { runsIn } from '../project/find-run.ts';
import { readDevices } from '../project/read-devices.ts';
import { recordOf } from '../project/read-run.ts';
import { areTwoDatabases, databaseOf } from './nss-databases.ts';

/** Each line has the tagged serial numbers of two tokens that their objects have told apart. */
const pairsFile = (home: string): string => statePath(home, 'distinct-tokens');

/** The settings that choose a token. */
const PLACE = ['module', 'library-parameters', 'token', 'slot', 'manufacturer', 'model'];

function tagOf(settings: DeviceSettings): string {
  const { remote, values } = settings;
  const place = [remote?.host, remote?.environment, ...PLACE.map((name) => values[name])];
  const text = databaseOf(settings)?.path ?? JSON.stringify(place);
  return createHash('sha256').update(text).digest('hex').slice(0, 16);
}

/**
 * Returns the tag of a token that was told apart from another, or of an NSS database if the devices file has a second
 * one. Stored runs and checks keep their devices: if they or the serial numbers in `planned` have the number, they
 * decide.
 */
export async function serialTagOf(
  settings: DeviceSettings,
  options: SessionOptions,
  planned: readonly string[] = [],
): Promise<string | undefined> {
  if (settings.driver !== 'pkcs11') return undefined;
  const tag = tagOf(settings);
  const distinct = [...planned, ...linesOf(pairsFile(options.home)).flatMap((line) => line.split(' '))];
  const own = distinct.find((serial) => serial === taggedSerial(withoutTag(serial), tag));
  if (own === undefined && databaseOf(settings) === null) return undefined;
  const shown = withoutTag(own ?? ZERO_SERIAL);
  const known = [...planned, ...(await storedSerials(options.home))].filter((serial) => withoutTag(serial) === shown);
  if (known.length > 0) return known.some(hasTag) ? tag : undefined;
  if (own !== undefined) return tag;
  const { devices } = await readDevices(options);
  return Object.values(devices).some((other) => areTwoDatabases(settings, other)) ? tag : undefined;
}

/** Leaves out the runs and records that cannot be read. The ledger reports them. */
async function storedSerials(home: string): Promise<readonly string[]> {
  const devices: { readonly serial: string }[] = [];
  for (const run of await runsIn(home)) {
    const record = await recordOf(home, run).catch(operatorError);
    if (!(record instanceof KeyferryError)) devices.push(...record.plan.devices);
  }
  for (const path of await recordPaths(home)) {
    const record = await readRecord(path).catch(operatorError);
    if (!(record instanceof KeyferryError)) devices.push(record.head.device, ...record.head.others);
  }
  return devices.map(({ serial }) => serial);
}

interface Comparison {
  readonly home: string;
  /** The serial numbers in the stored plan for which the devices are opened. */
  readonly planned: readonly string[];
  /** The devices that the command already works with. Their serial numbers cannot change. */
  readonly inUse: readonly BoundDevice[];
}

const shownSerial = ({ description }: BoundDevice): string => withoutTag(description.serial);
const isTagged = ({ description }: BoundDevice): boolean => hasTag(description.serial);
const serialWithTag = (device: BoundDevice): string => taggedSerial(shownSerial(device), tagOf(device.settings));

/**
 * Compares devices that have just been opened with each other and with those in use. Returns the ones that must be
 * opened again to get their tags. Rejects with `usage` if only a tag separates two devices.
 */
export async function tellApart(opened: readonly BoundDevice[], comparison: Comparison): Promise<BoundDevice[]> {
  const { home, planned, inUse } = comparison;
  const toReopen: BoundDevice[] = [];
  for (const shown of new Set(opened.map(shownSerial).filter(isConstantSerial))) {
    const group = [...inUse, ...opened].filter((device) => shownSerial(device) === shown);
    const pairs = group
      .flatMap((one, index) => group.slice(0, index).map((other) => [other, one] as const))
      .filter(([, one]) => opened.includes(one))
      .filter(([one, other]) => isTagged(one) !== isTagged(other) || serialWithTag(one) !== serialWithTag(other));
    if (pairs.length === 0) continue;
    const untagged = group.filter((device) => !isTagged(device));
    const canHaveTags =
      untagged.length === 0 ||
      (untagged.every((device) => opened.includes(device) && device.settings.driver === 'pkcs11') &&
        ![...planned, ...(await storedSerials(home))].includes(shown));
    const doubtful = canHaveTags ? await firstDoubtful(pairs, comparison) : pairs.find((pair) => !pair.every(isTagged));
    if (doubtful === undefined) toReopen.push(...untagged);
    else if (group.some(isTagged)) {
      const names = doubtful.map(({ settings }) => settings.name).sort();
      const message = `${names.join(' and ')} show the same serial number, and may be one device; nothing was done.`;
      throw new KeyferryError('usage', message, { hint: `${WAY_TO_TWO_DEVICES}.` });
    }
  }
  return toReopen;
}

type Pair = readonly [BoundDevice, BoundDevice];

/** Returns the first pair that may be one token. If there is none, the state directory remembers the pairs. */
async function firstDoubtful(pairs: readonly Pair[], { home, planned }: Comparison): Promise<Pair | undefined> {
  const lines = linesOf(pairsFile(home));
  const newLines: string[] = [];
  for (const pair of pairs) {
    const [one, other] = pair;
    if (areTwoDatabases(one.settings, other.settings)) continue;
    const serials = pair.map(serialWithTag).sort();
    const line = serials.join(' ');
    // A worker has a state directory of its own, and joins a run after keys have moved.
    const isKnownPair = lines.includes(line) || serials.every((serial) => planned.includes(serial));
    const { areTwoTokens } = await import('./compare-tokens.ts');
    if (serials[0] === serials[1] || !(await areTwoTokens(one, other, isKnownPair))) return pair;
    if (!lines.includes(line)) newLines.push(line);
  }
  for (const line of newLines) appendLines(pairsFile(home), [line]);
  return undefined;
}
