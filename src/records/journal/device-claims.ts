/**
 * Keeps two runs from changing the same objects on a device. Without this, both could see that the device does not have
 * a key, and both would create it. A run first claims its devices, then its keys, as soon as its plan names them.
 * Claims in the state directory name their run. Those in the folder that all accounts share also keep runs from other
 * state directories apart. Runs in containers and on other computers are found only at the end of a run (see
 * src/workflows/checks/repeated-keys.ts).
 */

import { realpathSync } from 'node:fs';
import { hostname } from 'node:os';
import type { BoundDevice } from '../../device/adapter.ts';
import { withoutTag } from '../../device/serial-numbers.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { operatorError } from '../../primitives/errors/or-error.ts';
import {
  type ClaimFolder,
  claim,
  earlierClaims,
  type Refusal,
  sharedClaims,
  stateOfClaims,
} from '../../primitives/storage/claims.ts';
import { type Home, openHome } from '../../primitives/storage/home.ts';
import { type Lock, lockOwner } from '../../primitives/storage/lock.ts';
import type { DeviceUse, UsedObject } from '../plans/model.ts';
import { sharedFile } from './shared-file.ts';

export interface ClaimOptions {
  /** The path of the state directory. */
  readonly home: string;
  readonly run: string;
  /** The address of the database with the run's journal, if the run is new. */
  readonly journal?: string | undefined;
  /** Says that runs from other state directories are not kept away. */
  readonly notice: (text: string) => Promise<void>;
  /** Default: the folder that all accounts of this computer use. */
  readonly shared?: ClaimFolder | null;
  /** Set if the devices were read before this claim. `add` then also reports the runs since this mark. */
  readonly since?: ClaimMark | undefined;
}

/** The state of each folder of claims at one moment, by its path. A folder that cannot be used is absent. */
export type ClaimMark = ReadonlyMap<string, string>;

/** Call this before devices are read without a claim, if a run may later rely on that reading. */
export async function markClaims(home: string): Promise<ClaimMark> {
  const own = { path: await (await openHome(home)).claimsDir(), isShared: false };
  const mark = new Map<string, string>();
  for (const folder of [own, sharedClaims() ?? []].flat()) {
    // The claim itself reports the problem.
    const state = await stateOfClaims(folder).catch(operatorError);
    if (typeof state === 'string') mark.set(folder.path, state);
  }
  return mark;
}

/** Everything that a run has claimed. */
export interface DeviceClaims {
  /**
   * Claims these objects too. Rejects with `target-held` if another run uses one of them. Resolves with true if another
   * run may have changed the devices since the last claim. Then everything that was read from them is out of date.
   * `objects` is called several times.
   */
  add(objects: () => AsyncIterable<UsedObject> | Iterable<UsedObject>): Promise<boolean>;
  release(): void;
}

/** Says that a claim lists the devices of its objects. The claims of older versions do not. */
const LISTS_DEVICES = 'lists devices';

interface Conflict {
  readonly device: BoundDevice;
  /** The label of a key that both runs use. Null if one of the runs needs the device for itself. */
  readonly label: string | null;
}

/** Rejects with `target-held` if another run uses a device that this run needs for itself, or the other way round. */
export async function claimDevices(options: ClaimOptions, uses: readonly DeviceUse[]): Promise<DeviceClaims> {
  const { run, notice } = options;
  const home = await openHome(options.home);
  const folders: ClaimFolder[] = [{ path: await home.claimsDir(), isShared: false }];
  const shared = options.shared === undefined ? sharedClaims() : options.shared;
  if (shared !== null) folders.push(shared);
  else await notice(unprotected(home, 'This computer has no folder in which all accounts can write.'));
  const database = await databaseOf(home, options);
  const locks: Lock[] = [];
  const release = (): void => {
    for (const lock of locks.splice(0)) lock.release();
  };

  const lastStates = new Map(options.since);
  const claimAll = async (
    texts: () => AsyncIterable<string> | Iterable<string>,
    findConflict: (claims: (text: string) => boolean) => Promise<Conflict | null>,
  ): Promise<boolean> => {
    let isQuiet = true;
    for (const folder of [...folders]) {
      // Several machines can work on one run, and this computer may be two of them.
      const request = {
        run,
        own: ownText(run),
        texts: async function* () {
          yield LISTS_DEVICES;
          if (database !== null) yield database;
          yield* texts();
        },
        // A shared journal keeps its runs apart itself, on all machines. A run that is refused there can be resumed.
        findConflict: async (claims: (text: string) => boolean) =>
          database !== null && claims(database) ? null : await findConflict(claims),
      };
      const answer = await claim(folder, request).catch(async (error: unknown) => {
        if (!folder.isShared || !(error instanceof KeyferryError)) throw error;
        folders.splice(folders.indexOf(folder), 1);
        await notice(unprotected(home, `${error.message.replace(/\.$/, '')}.`));
        return null;
      });
      if (answer === null) continue;
      if ('conflict' in answer) throw await heldError(home, folder, answer);
      locks.push(answer);
      if (answer.before !== lastStates.get(folder.path)) isQuiet = false;
      lastStates.set(folder.path, answer.after);
    }
    return !isQuiet;
  };

  const ids = new Map(uses.map(({ device }) => [device, idOf(device)]));
  let isOutdated = false;
  try {
    const hasChanged = await claimAll(
      () =>
        uses.flatMap(({ device, isExclusive }) => {
          const id = ids.get(device);
          return isExclusive ? [`used ${id}`, `alone ${id}`] : [`used ${id}`];
        }),
      async (claims) => {
        const held = uses.find(({ device, isExclusive }) =>
          claims(`${isExclusive ? 'used' : 'alone'} ${ids.get(device)}`),
        );
        return held === undefined ? null : { device: held.device, label: null };
      },
    );
    isOutdated = hasChanged && options.since !== undefined;
  } catch (error) {
    release();
    throw error;
  }
  const textOf = (object: UsedObject): string => textWithId(object, ids.get(object.device));
  return {
    add: async (objects) => {
      const devices = new Set<BoundDevice>();
      for await (const { device } of objects()) devices.add(device);
      const deviceTexts = [...devices].map((device) => `objects on ${ids.get(device) ?? idOf(device)}`);
      const wasOutdated = isOutdated;
      isOutdated = false;
      const hasChanged = await claimAll(
        async function* () {
          yield* deviceTexts;
          for await (const object of objects()) yield textOf(object);
        },
        async (claims) => {
          // A comparison needs a hash of each object, and no other run of this computer can start in the meantime.
          if (claims(LISTS_DEVICES) && !deviceTexts.some(claims)) return null;
          for await (const object of objects()) if (claims(textOf(object))) return object;
          return null;
        },
      );
      return hasChanged || wasOutdated;
    },
    release,
  };
}

/**
 * Names the database without its user and password. Returns null if the run has its journal only in the state
 * directory.
 */
async function databaseOf(home: Home, { run, journal }: ClaimOptions): Promise<string | null> {
  const hasBegun = (await home.listRuns()).includes(run);
  const address = hasBegun ? sharedFile(await home.runDir(run))?.url : journal;
  // A wrong address is reported when the journal is opened.
  if (address === undefined || !URL.canParse(address)) return null;
  const { host, pathname, searchParams } = new URL(address);
  return `journal ${host}${pathname} ${searchParams.get('host') ?? ''}`;
}

const ownText = (run: string): string => `run ${run}`;
const textWithId = ({ device, name }: UsedObject, id = idOf(device)): string => `object ${id} ${name}`;

/**
 * Returns a function that says whether another run has claimed one of these objects since this time, in milliseconds
 * since the epoch. Such a run found that the device did not have the object yet, or not completely.
 */
export async function claimsSince(
  { home, run, shared = sharedClaims() }: Omit<ClaimOptions, 'notice'>,
  since: number,
): Promise<(objects: Iterable<UsedObject>) => boolean> {
  const folders: ClaimFolder[] = [{ path: await (await openHome(home)).claimsDir(), isShared: false }];
  if (shared !== null) folders.push(shared);
  const claims = folders.map((folder) => earlierClaims(folder, ownText(run), since));
  return (objects) => [...objects].some((object) => claims.some((isClaimed) => isClaimed(textWithId(object))));
}

const unprotected = (home: Home, why: string): string =>
  `${why} So keyferry cannot see runs from other state directories than ${home.path}. Do not start another run into the same devices until this one has ended.`;

/**
 * Settings that distinguish devices with the same serial number. Simulators and test services can share a serial
 * number.
 */
const PLACES = ['state', 'endpoint', 'url', 'library-parameters'];

/** Identifies the device by its serial number, because one device can have several names in devices files. */
function idOf({ settings: { values, remote }, description }: BoundDevice): string {
  // Another state directory may know the device without its tag.
  const [serial, trust] = [withoutTag(description.serial), description.trust];
  const places = trust === 'hardware' ? [] : PLACES.map((name) => values[name] ?? null);
  // Paths on another host mean nothing here, and several accounts there can reach one device. Without a host, the text
  // is the same as in older versions.
  if (remote !== undefined && trust !== 'hardware')
    return JSON.stringify([serial, ...places, remote.host.replace(/^.*@/, '')]);
  return JSON.stringify([serial, ...places.map((place) => (typeof place === 'string' ? withoutLinks(place) : place))]);
}

/** A simulated device can be reached through several names of its folder. */
function withoutLinks(place: string): string {
  try {
    return realpathSync(place);
  } catch {
    // This is the address of a service.
    return place;
  }
}

async function heldError(home: Home, folder: ClaimFolder, refusal: Refusal<Conflict>): Promise<KeyferryError> {
  const { conflict, lock, pid, uid } = refusal;
  const { name } = conflict.device.settings;
  const owner = folder.isShared ? null : await lockOwner(lock);
  const process =
    owner === null
      ? `process ${pid} on ${hostname()}, of the account with user id ${uid}`
      : `process ${owner.pid} on ${owner.host}, since ${owner.since}`;
  const run = owner?.run;
  const hasBegun = run === undefined || (await home.listRuns()).includes(run);
  const doing = hasBegun ? 'is working' : 'is about to work';
  const wait =
    run === undefined
      ? 'Wait until that process has ended'
      : hasBegun
        ? `Wait until it has ended (keyferry status ${run} --watch)`
        : 'Answer its question or wait until it has ended';
  const why =
    conflict.label === null
      ? 'One of the two runs needs the device for itself.'
      : `Both runs would work on ${JSON.stringify(conflict.label)}.`;
  return new KeyferryError(
    'target-held',
    `${run === undefined ? 'Another run' : `Run ${run}`} ${doing} on the keys of ${name} (${process}). ${why} Nothing was changed.`,
    { device: name, hint: `${wait}, then run this command again: it will skip keys that have arrived by then.` },
  );
}
