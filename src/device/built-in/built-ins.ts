/**
 * Every playbook has the roles `verify` and `file`, without an entry in the devices file. One device carries out their
 * actions, and can use the other devices of the run. The actions of `file` come from the adapter for files.
 */
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { ActionSpec } from '../action-spec.ts';
import type { BoundDevice, Device } from '../adapter.ts';
import { ActingDevice } from '../kit/acting-device.ts';
import { ABSENT, specsOf, tableOf } from '../kit/action.ts';
import type { FileAction, FileServices, FilesConnection } from './connection.ts';
import type { FilesAdapter } from './files-adapter.ts';
import type { MovedFiles } from './moved-files.ts';
import { retired } from './retired.ts';
import { SAME_KEY } from './same-key.ts';

/** The role of the actions on files. */
export const FILES = 'file';
export const VERIFY = 'verify';
export const BUILT_IN_ROLES: readonly string[] = [VERIFY, FILES];

/** The action that compares two keys, as playbooks write it. */
export const COMPARISON = `${VERIFY}.${SAME_KEY.name}`;

/** The columns of a manifest. Expressions can use each of them. */
export const ROW_COLUMNS: readonly string[] = [
  'path',
  'key',
  'algorithm',
  'iv',
  'aad',
  'sha256',
  'new-key',
  'new-algorithm',
  'encoding',
];

/** Throws if the session has not loaded the adapter, so that its absence never counts as "there are no files". */
export function requireFiles(files: FilesAdapter | undefined): FilesAdapter {
  if (files === undefined) throw new Error('the adapter for files was asked for and not loaded');
  return files;
}

/** Returns the actions that a playbook can name for one of BUILT_IN_ROLES. */
export const builtInSpecs = (role: string, files: FilesAdapter | undefined): Readonly<Record<string, ActionSpec>> =>
  role === FILES
    ? specsOf(tableOf(requireFiles(files).actions))
    : { [SAME_KEY.name]: SAME_KEY, [retired.spec.name]: retired.spec };

/** Returns undefined for the comparison, which the engine carries out, and for the actions of other devices. */
export const builtInAction = (
  { target, action }: { readonly target: string; readonly action: string },
  files: FilesAdapter | undefined,
): FileAction | undefined =>
  BUILT_IN_ROLES.includes(target) ? actionsOf(files).find(({ spec }) => spec.name === action) : undefined;

const actionsOf = (files: FilesAdapter | undefined): readonly FileAction[] =>
  files === undefined ? [retired] : [retired, ...files.actions, ...files.undoActions];

const stopped = (): never => {
  throw new Error('a plan changes no file');
};

/** A plan only previews actions. */
const OF_PLANS: Omit<FileServices, 'devices' | 'names' | 'judgeRetirement'> = {
  requireRunning: () => undefined,
  progress: { begin: stopped, add: stopped },
  writtenFiles: { run: '', hasWritten: stopped },
  notice: stopped,
};

type Services = Pick<FileServices, 'devices' | 'names' | 'judgeRetirement'> &
  Partial<FileServices> & { readonly isWriting?: boolean; readonly moved?: MovedFiles | undefined };

/** Adds the built-in roles to the devices of a plan or a run. */
export function withBuiltIns(
  files: FilesAdapter | undefined,
  { moved, ...services }: Services,
): ReadonlyMap<string, BoundDevice<Device>> {
  const connection: FilesConnection = {
    ...OF_PLANS,
    isWriting: false,
    ...services,
    salt: new Uint8Array(0),
    keys: new Map(),
    parallel: 16,
    fail: (code, message) => new KeyferryError(code, message, { scope: 'item' }),
  };
  const actions = tableOf(actionsOf(files));
  const acting = new ActingDevice(connection, actions);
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
      return (await actions.get(call.action)?.reconcile?.(connection, request, source)) ?? ABSENT;
    },
  };
  const roles = BUILT_IN_ROLES.map(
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
