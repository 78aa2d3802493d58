/**
 * Files are a device like others. Every playbook has it under the names `file` and `verify`, without an entry in the
 * devices file. Its actions can use the other devices of the run, for example to decrypt a file with one key and
 * encrypt it with another.
 */

import type { ActionSpec } from '../../device/action-spec.ts';
import { type BoundDevice, type Device, isNotYet } from '../../device/adapter.ts';
import type { FileAction, FileServices, FilesConnection } from '../../device/built-in/connection.ts';
import type { MovedFiles } from '../../device/built-in/moved-files.ts';
import { retired } from '../../device/built-in/retired.ts';
import { SAME_KEY } from '../../device/built-in/same-key.ts';
import { ActingDevice } from '../../device/kit/acting-device.ts';
import { ABSENT, specsOf, tableOf } from '../../device/kit/action.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { checkFolder } from './actions/check-folder.ts';
import { commitFile } from './actions/commit.ts';
import { discardResult } from './actions/discard.ts';
import { markFile } from './actions/mark.ts';
import { readFile } from './actions/read.ts';
import { readDataKeyOfFile } from './actions/read-data-key.ts';
import { reencryptFile } from './actions/reencrypt.ts';
import { restoreFile } from './actions/restore.ts';
import { rewrapDataKeyInClear } from './actions/rewrap-in-clear.ts';
import { showAddress } from './actions/show-address.ts';
import { shredFile } from './actions/shred.ts';
import { writeFile } from './actions/write.ts';
import { writeDataKeyOfFile } from './actions/write-data-key.ts';
import { writeManifest } from './actions/write-manifest.ts';
import { writePackage } from './actions/write-package.ts';
import { writePlaintext } from './actions/write-plaintext.ts';

const FILE_ACTIONS: readonly FileAction[] = [
  checkFolder,
  readFile,
  writeFile,
  writePackage,
  writePlaintext,
  shredFile,
  markFile,
  reencryptFile,
  readDataKeyOfFile,
  writeDataKeyOfFile,
  rewrapDataKeyInClear,
  commitFile,
  writeManifest,
  showAddress,
];

/** Undo other actions. A playbook cannot name them. */
const UNDO_ACTIONS: readonly FileAction[] = [discardResult, restoreFile];

/** The role of the actions on files. */
export const FILES = 'file';

/** Maps the roles that every playbook has to their actions. */
export const BUILT_INS: Readonly<Record<string, Readonly<Record<string, ActionSpec>>>> = {
  verify: { [SAME_KEY.name]: SAME_KEY, ...specsOf(tableOf([retired])) },
  [FILES]: specsOf(tableOf(FILE_ACTIONS)),
};

/** The action that compares two keys, as playbooks write it. */
export const COMPARISON = `verify.${SAME_KEY.name}`;

const ACTIONS = tableOf([...FILE_ACTIONS, ...UNDO_ACTIONS, retired]);

interface Call {
  readonly target: string;
  readonly action: string;
}

const actionOf = ({ target, action }: Call): FileAction | undefined =>
  Object.hasOwn(BUILT_INS, target) ? ACTIONS.get(action) : undefined;

/** The files that a step writes for one key, as far as they are known. Empty for steps on other devices. */
export function writtenFiles(step: Call, args: Readonly<Record<string, unknown>>): readonly string[] {
  const known = Object.fromEntries(Object.entries(args).filter(([, value]) => !isNotYet(value)));
  return actionOf(step)?.writes?.(known) ?? [];
}

/** Says what a person does instead of this step, or returns undefined if the summary of the step says it. */
export const byHand = (step: Call, args: Readonly<Record<string, unknown>>): readonly string[] | undefined =>
  actionOf(step)?.byHand?.(args);

const stopped = (): never => {
  throw new Error('a plan changes no file');
};

/** A plan only previews actions. */
const OF_PLANS: Omit<FileServices, 'devices' | 'judgeRetirement'> = {
  requireRunning: () => undefined,
  progress: { begin: stopped, add: stopped },
  writtenFiles: { run: '', hasWritten: stopped },
  notice: stopped,
};

type Services = Pick<FileServices, 'devices' | 'judgeRetirement'> &
  Partial<FileServices> & { readonly isWriting?: boolean; readonly moved?: MovedFiles | undefined };

/** Adds the files to the devices of a plan or a run. */
export function withFiles({ moved, ...services }: Services): ReadonlyMap<string, BoundDevice<Device>> {
  const connection: FilesConnection = {
    ...OF_PLANS,
    isWriting: false,
    ...services,
    salt: new Uint8Array(0),
    keys: new Map(),
    parallel: 16,
    fail: (code, message) => new KeyferryError(code, message, { scope: 'item' }),
  };
  const acting = new ActingDevice(connection, ACTIONS);
  const device: Device = {
    describe: async () => DESCRIPTION,
    ping: async () => undefined,
    close: async () => undefined,
    preview: (...args) => acting.preview(...args),
    differences: (...args) => acting.differences(...args),
    expect: (...args) => acting.expect(...args),
    perform: (call) => acting.perform(call),
    async reconcile(call, source) {
      connection.salt = call.salt ?? connection.salt;
      // After a crash, a run may not know the keys any more. The files show what happened without them.
      const request = { ...call, args: call.args as never };
      return (await ACTIONS.get(call.action)?.reconcile?.(connection, request, source)) ?? ABSENT;
    },
  };
  const roles = Object.keys(BUILT_INS).map(
    (role) => [role, { role, settings: SETTINGS, description: DESCRIPTION, device }] as const,
  );
  const all = [...services.devices, ...roles];
  return new Map<string, BoundDevice<Device>>(
    moved === undefined ? all : all.map(([role, bound]) => [role, { ...bound, device: moved.around(bound.device) }]),
  );
}

const SETTINGS: BoundDevice['settings'] = { name: 'keyferry', adapter: 'files', driver: 'files', values: {} };
const DESCRIPTION: BoundDevice['description'] = {
  name: SETTINGS.name,
  adapter: SETTINGS.adapter,
  driver: SETTINGS.driver,
  trust: 'software',
  serial: '',
  label: '',
  manufacturer: '',
  model: '',
  firmware: '',
  capabilities: {
    wrap: [],
    unwrap: [],
    generate: [],
    fingerprints: [],
    uniqueIds: false,
    sessions: Number.MAX_SAFE_INTEGER,
    capacity: null,
    settle: { reads: 1, intervalMs: 0 },
    rates: {},
  },
};
