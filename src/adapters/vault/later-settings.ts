/**
 * The actions that give a copy in Vault the settings which it cannot get with its material. An owner raises the limits
 * on old versions after the move. Automatic rotation waits for the cut-over, because two Vaults that rotate one key
 * have different material under one version number.
 */
import {
  ABSENT,
  actionsIn,
  applied,
  block,
  changes,
  done,
  type Finding,
  type KeyRef,
  note,
  type OpenStore,
  object,
  required,
  type StoreAction,
} from '../../adapter.ts';
import { type Policy, versionsOf } from './keys.ts';
import { nameOf } from './names.ts';
import type { Transit } from './transit.ts';
import { latestOf, likenessOf, type Proofs, proofsOf } from './version-proofs.ts';

type Open = OpenStore<Transit>;
type Config = Partial<Pick<Policy, 'min_decryption_version' | 'min_encryption_version' | 'auto_rotate_period'>>;

interface Settings {
  readonly kind: 'vault-settings';
  readonly config: Required<Config>;
  /** They cover the versions that no limit holds back, so that only the copy of this key is changed. */
  readonly proofs: Proofs;
}

interface Request {
  readonly like: KeyRef;
  readonly settings: Settings;
  readonly part: 'limits' | 'rotation';
}

const firstUnlimited = (policy: Policy): number =>
  Math.max(policy.min_available_version, policy.min_decryption_version, policy.min_encryption_version);

async function settingsOf(open: Open, ref: KeyRef): Promise<Settings> {
  const { policy } = await open.locate(ref);
  const first = versionsOf(policy).find(({ version }) => version >= firstUnlimited(policy));
  if (first === undefined || first.unusableState !== undefined)
    throw open.fail('key-not-permitted', `no version of ${policy.name} can be compared with a copy.`);
  const { min_decryption_version, min_encryption_version, auto_rotate_period = 0 } = policy;
  const config = { min_decryption_version, min_encryption_version, auto_rotate_period };
  return { kind: 'vault-settings', config, proofs: await proofsOf(open.store, first) };
}

/** Returns the settings that the copy lacks. No limit is ever lowered. */
export function lackedConfig(copy: Config, source: Required<Config>, part: Request['part']): Config {
  const { auto_rotate_period: period } = source;
  if (part === 'rotation')
    return period === 0 || period === copy.auto_rotate_period ? {} : { auto_rotate_period: period };
  const { min_decryption_version: ownDecryption = 1, min_encryption_version: ownEncryption = 0 } = copy;
  const decryption = Math.max(ownDecryption, source.min_decryption_version);
  // Vault refuses a limit for encryption that is below the one for decryption, unless it is 0.
  const encryption = Math.max(ownEncryption, source.min_encryption_version);
  const raised = encryption === 0 ? 0 : Math.max(encryption, decryption);
  return {
    ...(decryption > ownDecryption && { min_decryption_version: decryption }),
    ...(raised > Math.max(1, ownEncryption) && { min_encryption_version: raised }),
  };
}

/** Returns null if the key is proven to be the copy, and has the versions that the change needs. */
async function whyUnproven(open: Open, copy: Policy, { settings: { proofs }, part }: Request): Promise<string | null> {
  const first = Math.max(proofs.first, firstUnlimited(copy));
  const shared = { ...proofs, first, proofs: proofs.proofs.slice(first - proofs.first) };
  const needed = part === 'rotation' ? latestOf(proofs) : first;
  if (copy.latest_version < needed) return `its copy on ${open.name} lacks version ${needed}, which must move first`;
  const { state } = shared.proofs.length === 0 ? { state: 'hidden' } : await likenessOf(open.store, copy, shared);
  return state === 'copy' || state === 'earlier'
    ? null
    : `nothing shows that ${copy.name} on ${open.name} has the same versions, so keyferry does not change that key`;
}

const copyOf = (open: Open, { locator }: KeyRef): Promise<Policy | null> =>
  open.store.policy(nameOf(Buffer.from(locator.label, 'hex').toString()));

/** Returns the change that the copy needs, or the reason why it gets none. */
async function changeFor(open: Open, request: Request): Promise<{ name: string; config: Config } | string> {
  const copy = await copyOf(open, request.like);
  if (copy === null) return `it has no copy under its name on ${open.name}`;
  const config = lackedConfig(copy, request.settings.config, request.part);
  return (isEmpty(config) ? null : await whyUnproven(open, copy, request)) ?? { name: copy.name, config };
}

const isEmpty = (config: Config): boolean => Object.keys(config).length === 0;

const action = actionsIn<Transit>();

const exportSettings = action({
  spec: {
    name: 'export-settings',
    summary: 'Read the limits and the automatic rotation of a key, with proofs of its newest versions',
    effect: 'read',
    input: object({ key: required({ kind: 'opaque', type: 'key', description: 'The oldest version of the key' }) }),
    outputs: { data: { type: 'artifact', lifetime: 'run', description: 'The settings and the proofs' } },
  },
  preview: async (open, { key }, salt) =>
    key === undefined || salt === null ? [] : [{ ...note(''), outputs: { data: await settingsOf(open, key) } }],
  perform: async (open, { args }) => done({ data: await settingsOf(open, args.key) }),
});

const copySettings = action({
  spec: {
    name: 'copy-settings',
    summary: 'Give the copy of a key the limits or the automatic rotation of that key',
    predict: ({ like, part }) => [
      changes('key', like, part === 'rotation' ? 'Start its automatic rotation' : 'Limit its old versions'),
    ],
    effect: 'change',
    input: object({
      like: required({ kind: 'opaque', type: 'key', description: 'The copy has the name of this key' }),
      settings: required({
        kind: 'opaque',
        type: 'artifact',
        accepts: (value: unknown): value is Settings => Object(value).kind === 'vault-settings',
        description: 'The result of export-settings',
      }),
      part: required({
        kind: 'enum',
        values: ['limits', 'rotation'],
        description: 'limits: min_decryption_version and min_encryption_version. rotation: auto_rotate_period',
      }),
    }),
    outputs: {},
    followsNewName: true,
    takesVersions: true,
  },
  async preview(open, { like, settings, part }): Promise<readonly Finding[]> {
    if (like === undefined || settings === undefined || part === undefined) return [];
    const change = await changeFor(open, { like, settings, part });
    if (typeof change === 'string') return [block(change)];
    if (isEmpty(change.config)) return [{ level: 'duplicate', reason: `its copy on ${open.name} has its ${part}` }];
    const values = Object.entries(change.config).map((setting) => setting.join('='));
    return [note(`its copy on ${open.name} gets ${values.join(' and ')}`)];
  },
  async perform(open, { args }) {
    const change = await changeFor(open, args);
    if (typeof change === 'string') throw open.fail('key-stale', `the key keeps its settings: ${change}.`);
    if (isEmpty(change.config)) return done({});
    await open.store.change(`keys/${change.name}/config`, change.config);
    const message = `${open.name} does not show the settings that keyferry has given to ${change.name}.`;
    return done({}, (await hasSettings(open, args)) ? [] : [{ code: 'verification-failed', message }]);
  },
  /** A second call sets the same values. */
  reconcile: async (open, { args }) =>
    args.settings !== undefined && (await hasSettings(open, { ...args, settings: args.settings }))
      ? applied(done({}))
      : ABSENT,
});

async function hasSettings(open: Open, { like, settings, part }: Request): Promise<boolean> {
  const look = async (): Promise<true | null> => {
    const copy = await copyOf(open, like);
    return (copy !== null && isEmpty(lackedConfig(copy, settings.config, part))) || null;
  };
  return (await open.settled(look)) === true;
}

export const SETTING_ACTIONS: readonly StoreAction<Transit>[] = [exportSettings, copySettings];
