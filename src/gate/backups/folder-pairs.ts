/**
 * Says what depends on a key that may open a folder: a backup, or the keys of a handover that have not arrived. The
 * mark on the device, the runs and the folders of the devices file can each show that the key opens a backup.
 */
import type { FolderFacts } from '../../device/abilities.ts';
import type { BoundDevice } from '../../device/adapter.ts';
import { inOrder, keysAtOnce } from '../../device/in-parallel.ts';
import { refOn, saltBytes } from '../../device/proof/material.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { FINGERPRINT_METHODS, sameFingerprint } from '../../primitives/keys/fingerprint.ts';
import { type KeyRecord, type Locator, locatorName, readable, shownName } from '../../primitives/keys/key-record.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';

/** Calls `look` for every folder of the devices file. Returns the name and the error of each unreadable folder. */
export type OpenFolders = (
  look: (folder: BoundDevice) => Promise<void>,
) => Promise<readonly (readonly [name: string, why: string])[]>;

export interface PairNeeds {
  /** Why the key must stay, as the end of a sentence about it, or null. */
  readonly backup: string | null;
  readonly warnings: readonly string[];
}

export const NO_NEEDS: PairNeeds = { backup: null, warnings: [] };

interface PairQuestion {
  readonly ledger: Ledger;
  readonly openFolders?: OpenFolders | undefined;
  readonly wantsWarnings?: true | undefined;
}

export async function pairNeeds(
  holder: BoundDevice,
  key: KeyRecord,
  { ledger, openFolders, wantsWarnings }: PairQuestion,
): Promise<PairNeeds> {
  if (key.class === 'secret') return NO_NEEDS;
  const { folders } = ledger;
  const locator = { ...key.locator, class: 'private' } as const;
  const backups = folders.openedBy(locator).flatMap(({ isBackup, path }) => (isBackup ? [path] : []));
  const warnings: string[] = [];
  let isSeen = false;
  const look = async (folder: BoundDevice): Promise<void> => {
    const facts = await folder.device.folder?.();
    if (facts === undefined || !(await opens(holder, key, facts))) return;
    if (facts.isBackup) backups.push(folder.description.label);
    else if (key.class === 'private' && wantsWarnings) warnings.push(...(await arrivalWarnings(folder, holder)));
    // A folder counts as seen only after its comparison, so that a failure becomes a warning.
    isSeen = true;
  };
  // The pair of a folder can do nothing but wrap and unwrap.
  const { wrap, sign, verify } = key.attributes;
  const isPossible = (canOpenFolders(key) || (key.type === 'rsa' && wrap === true)) && sign !== true && verify !== true;
  const failures = isPossible ? ((await openFolders?.(look)) ?? []) : [];
  const [path] = backups;
  if (path !== undefined || folders.opensBackup(locator)) {
    const which = path === undefined ? 'it opens a backup' : `${path} is a backup`;
    return {
      backup: `${which}, and nobody can open it without this key pair; keep the pair as long as the backup`,
      warnings: [],
    };
  }
  if (isSeen || !wantsWarnings) return { backup: null, warnings };
  const doubts = failures.map(
    ([name, why]) => `keyferry could not see whether keys in ${name} still need this key pair: ${why}`,
  );
  return { backup: null, warnings: [...recordedWarnings(key.locator, ledger), ...doubts] };
}

export const canOpenFolders = (key: KeyRecord): boolean =>
  key.class === 'private' && key.type === 'rsa' && key.attributes.unwrap === true;

/** A label is no proof, so the public keys are compared. */
export const opens = async (holder: BoundDevice, key: KeyRecord, { spki }: FolderFacts): Promise<boolean> =>
  Buffer.compare(await holder.device.publicKey(refOn(holder, key.locator)), spki) === 0;

/** A device can have 100,000 keys, so no caller collects their records. */
export async function* keysOn({ device }: BoundDevice): AsyncIterable<KeyRecord> {
  for await (const batch of device.inventory({ classes: ['secret', 'private'], kcv: false })) yield* batch;
}

/** For a folder that is no longer here: names the keys that runs have seen in it and have not unpacked. */
function recordedWarnings(key: Locator, ledger: Ledger): readonly string[] {
  const serials = new Set(ledger.folders.openedBy(key).map(({ serial }) => serial));
  const missing = new Set<string>();
  for (const entry of serials.size === 0 ? [] : ledger.keys()) {
    const packed = entry.packings.filter(({ state }) => state === 'holds').map(({ locator }) => locator);
    for (const locator of [entry.locator, ...packed].filter(({ serial }) => serials.has(serial)))
      if (ledger.find({ locator })?.arrival === undefined) missing.add(shownName(entry));
  }
  const many = `${missing.size} ${missing.size === 1 ? 'key' : 'keys'}`;
  return missing.size === 0
    ? []
    : [`${many} of its folder did not arrive, and cannot be unpacked without this key pair: ${inWords([...missing])}`];
}

/** A warning names at most this many keys. */
const NAMED_KEYS = 20;

function inWords(keys: readonly string[]): string {
  const names = keys.slice(0, NAMED_KEYS).map(readable);
  return names.join(', ') + (keys.length > NAMED_KEYS ? ` and ${keys.length - NAMED_KEYS} more` : '');
}

async function namesOn(holder: BoundDevice): Promise<ReadonlySet<string>> {
  const names = new Set<string>();
  for await (const { locator } of keysOn(holder)) names.add(locatorName(locator));
  return names;
}

/** Compares each key of the folder with the key that has its name on the device now. */
async function arrivalWarnings(folder: BoundDevice, holder: BoundDevice): Promise<readonly string[]> {
  const { serial } = holder.description;
  const salt = saltBytes(folder.description.salt ?? '');
  // A search for a missing key can be slow. So the device is listed once, after the first key that is not the same.
  let names: Promise<ReadonlySet<string>> | undefined;
  const hasName = async ({ locator }: KeyRecord): Promise<boolean> => {
    names ??= namesOn(holder);
    return (await names).has(locatorName({ ...locator, serial }));
  };
  const arrivalOf = async (key: KeyRecord): Promise<'same' | 'missing' | 'uncompared'> => {
    if (names !== undefined && !(await hasName(key))) return 'missing';
    const request = { key: refOn(folder, key.locator), salt, methods: FINGERPRINT_METHODS };
    const fingerprint = await folder.device.fingerprint(request);
    if (fingerprint === null) return 'uncompared';
    const { uniqueId: _file, ...name } = key.locator;
    const copy = { kind: 'key', device: holder.role, locator: { ...name, serial, fingerprint } } as const;
    const arrived = await holder.device.fingerprint({ key: copy, salt, methods: [fingerprint.method] });
    if (arrived === null) return 'uncompared';
    return sameFingerprint(arrived, fingerprint) ? 'same' : 'missing';
  };
  const missing: string[] = [];
  const uncompared: string[] = [];
  const compared = inOrder(keysOn(folder), keysAtOnce([holder]), async (key) => {
    const arrival = await arrivalOf(key).catch((error: unknown) => {
      if (!(error instanceof KeyferryError) || error.scope === 'run') throw error;
      return error.code === 'key-not-found' ? 'missing' : 'uncompared';
    });
    return { key, arrival: arrival === 'same' || (await hasName(key)) ? arrival : 'missing' };
  });
  for await (const { key, arrival } of compared)
    if (arrival !== 'same') (arrival === 'missing' ? missing : uncompared).push(shownName(key));
  const of = ({ length }: readonly string[]): string =>
    `${length} ${length === 1 ? 'key' : 'keys'} of ${folder.description.label}`;
  const { name } = holder.settings;
  return [
    missing.length > 0 &&
      `${of(missing)} did not arrive on ${name}, and cannot be unpacked without this key pair: ${inWords(missing)}; run handover-3-unpack first`,
    uncompared.length > 0 &&
      `${of(uncompared)} cannot be compared on ${name}, and can get no receipt without this key pair: ${inWords(uncompared)}; run handover-7-answer first`,
  ].filter((warning) => warning !== false);
}
