/** The actions with which a KeyStore receives wrapped keys. They recognise a key that has arrived already. */

import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import {
  type KeyRecord,
  type KeyRef,
  keyAttributes,
  labelText,
  serviceLabel,
  usageOf,
} from '../../primitives/keys/key-record.ts';
import type { RestrictionName } from '../../primitives/keys/restrictions.ts';
import type { WrappedKey } from '../../primitives/keys/wrapped-key.ts';
import { type LastingArgsOf, object, optional } from '../../primitives/schema/shape.ts';
import { done, note, REFUSED_KIND } from '../kit/action.ts';
import { targetCompanions } from '../kit/companions.ts';
import { GENERATE_RSA_KEY_PAIR, UNWRAP_INPUT } from '../kit/contracts.ts';
import { UNWRAP_KEY } from '../kit/create-object.ts';
import { foreignDifferences, gainFindings } from '../kit/lost-restrictions.ts';
import { successorAction } from '../kit/require-successor.ts';
import { arrivalFindings, successorOf } from './arrivals.ts';
import { type CallLimit, limitOf } from './call-limit.ts';
import { asKeyferryError } from './foreign-errors.ts';
import type { KeyOf, KeyStore, StoredKey } from './key-store.ts';
import { keyInWords, type OpenStore } from './open-store.ts';
import { actionsIn, creationsIn, type StoreAction } from './store-actions.ts';

export interface KeyTarget<Store extends KeyStore> {
  /** Generates the RSA key pair that `key` describes. Its private key must be non-exportable. */
  generatePair?(store: Store, key: StoredKey): Promise<void>;
  /**
   * For a device with one RSA key pair for all imports, in place of `generatePair`. The action `get-wrapping-key`
   * returns it. `keys` must find it by its label, and leave it out of the list of all keys.
   */
  readonly wrappingKey?: StoredKey;
  /**
   * For a device whose keys have only a name: returns the key with the id and the uses that the device will report. No
   * two keys can then have the same label.
   */
  storedAs?(store: Store, key: StoredKey): StoredKey;
  /** Says how an arrived key differs from the result of one import. It then fails, and a rollback keeps it. */
  whyChanged?(store: Store, key: KeyOf<Store>): string | null;
  /** The words of `declared.restrictions` that the device gives to each copy and successor. It loses all others. */
  readonly keptRestrictions?: readonly RestrictionName[];
  /** Sentences for the plan about a key that will arrive. */
  notes?(store: Store, key: StoredKey): readonly string[];
  /**
   * For a device that creates a key in two calls: creates the key without material, in the state `empty`. `unwrap` then
   * imports into it. If `unwrap` fails, the next attempt uses the same empty key.
   */
  create?(store: Store, key: StoredKey, limit: CallLimit): Promise<void>;
  /**
   * Creates the key that `key` describes, from the wrapped secret or the wrapped PKCS#8. It may return while the key is
   * `pending`.
   */
  unwrap(
    store: Store,
    key: StoredKey,
    wrapped: WrappedKey,
    unwrappingKey: KeyOf<Store>,
    limit: CallLimit,
  ): Promise<void>;
  /** Says why the device would not take such a key, so that the plan blocks it. Null if it would. */
  refusal?(store: Store, key: StoredKey): string | null;
}

export function targetActions<Store extends KeyStore>(target: KeyTarget<Store>): readonly StoreAction<Store>[] {
  const { wrappingKey } = target;
  return [
    unwrapKey(target),
    requireSuccessor,
    ...(wrappingKey ? [getWrappingKey(wrappingKey)] : []),
    ...targetCompanions<OpenStore<Store>>(),
  ];
}

const getWrappingKey = (key: StoredKey): StoreAction<KeyStore> =>
  actionsIn()({
    spec: {
      name: 'get-wrapping-key',
      summary: 'Find the RSA key pair with which the device unwraps all keys',
      effect: 'read',
      input: object({}),
      outputs: {
        public_key: GENERATE_RSA_KEY_PAIR.outputs.public_key,
        private_key: GENERATE_RSA_KEY_PAIR.outputs.private_key,
      },
    },
    perform: async (open) => done({ public_key: open.ref({ ...key, class: 'public' }), private_key: open.ref(key) }),
  });

const requireSuccessor = successorAction<OpenStore>({
  serial: (open) => open.facts.serial,
  async successors(open, old, salt) {
    const found: (KeyRef | null)[] = [];
    for (const like of old) {
      const key = await successorOf(open, like, salt);
      found.push(key === undefined ? null : open.ref(key));
    }
    return found;
  },
});

const INPUT = object({
  ...UNWRAP_INPUT.fields,
  label: optional({ kind: 'string', description: 'The label of the new key, in place of that of `like`' }),
});

type Args = Partial<LastingArgsOf<typeof INPUT>> & { readonly like: KeyRef };

/** Returns the key that the call creates, or the reason why there can be none. */
function arrivingKey<Store extends KeyStore>(target: KeyTarget<Store>, store: Store, args: Args): StoredKey | string {
  const { locator, record } = args.like;
  const payload = args['wrapped-key']?.payload;
  const label = args.label ?? labelText(target.storedAs === undefined ? locator.label : serviceLabel(args.like));
  if (label === undefined) return 'its label is no text';
  if (locator.class !== 'secret' && locator.class !== 'private') return 'only secret and private keys are unwrapped';
  const arriving: StoredKey = {
    class: locator.class,
    type: locator.type,
    label,
    id: locator.id,
    bits: record?.bits ?? payload?.bits ?? 0,
    curve: record?.curve ?? payload?.curve,
    algorithm: record?.algorithm,
    declared: { versions: record?.versions, restrictions: record?.restrictions },
    attributes: {
      ...usageOf(payload?.usage ?? record?.attributes ?? {}),
      extractable: false,
      ...keyAttributes(args.attributes),
    },
  };
  return target.refusal?.(store, arriving) ?? target.storedAs?.(store, arriving) ?? arriving;
}

/** Without its wrapping key, a run can move no further key. So it pauses, and generates another when it is resumed. */
async function unwrappingKeyOf<Store extends KeyStore>(open: OpenStore<Store>, ref: KeyRef): Promise<KeyOf<Store>> {
  if (open.facts.capabilities.wrappingKeysExpire !== true) return await open.locate(ref);
  const pair = await open.stored(ref);
  if (pair !== null) return pair;
  throw open.fail('import-parameters-expired', 'the wrapping key has expired, so this key was not imported.', {
    scope: 'run',
    hint: 'Continue the run. keyferry generates a new wrapping key.',
  });
}

/** The second call of a creation in two steps. Its outcome is about the material, so an error names the empty key. */
async function fillEmptyKey(
  open: OpenStore,
  key: StoredKey,
  unwrap: () => Promise<void>,
  limit: CallLimit,
): Promise<void> {
  const stays = `The ${keyInWords(key)} has been created on ${open.name}, and the next attempt uses it.`;
  await unwrap().catch((thrown: unknown) => {
    const error = asKeyferryError(thrown, open.name, 'change');
    throw new KeyferryError(error.code, `${error.message.replace(/\.?$/, '.')} ${stays}`, error.toRecord());
  });
  const filled = await open
    .named(key)
    .then((listed) => open.whenReady(listed, () => limit))
    .catch((error: unknown) => Promise.reject(asKeyferryError(error, open.name, 'changed')));
  if (filled?.declared?.state === 'empty') throw open.fail('device-refused', `the import has failed. ${stays}`);
}

function unwrapKey<Store extends KeyStore>(target: KeyTarget<Store>): StoreAction<Store> {
  const requiredKey = (open: OpenStore<Store>, args: Args): StoredKey => {
    const arriving = arrivingKey(target, open.store, args);
    if (typeof arriving === 'string') throw open.fail('capability-missing', `the key cannot arrive: ${arriving}.`);
    return arriving;
  };
  const hasUniqueLabels = target.storedAs !== undefined;
  const differencesOf = ({ name }: OpenStore<Store>, old: KeyRecord, key: StoredKey, args: Partial<Args>) =>
    foreignDifferences(old, {
      device: name,
      attributes: { ...usageOf(old.attributes), ...key.attributes },
      requested: args.attributes,
    });
  return creationsIn<Store>()({
    spec: { ...UNWRAP_KEY, input: INPUT, ...(hasUniqueLabels ? { unique: ['name'] } : {}) },
    async previewAll(open, calls, salt) {
      const arrivals = calls.map(
        ({ like, ...args }) => like && { like, key: arrivingKey(target, open.store, { ...args, like }) },
      );
      const findings = await arrivalFindings(open, arrivals, { salt, hasUniqueLabels });
      return findings.map((own, index) => {
        const { key, like } = arrivals[index] ?? {};
        // A key that would arrive under another label is not refused for its kind.
        const renamed = like && typeof key === 'string' && arrivingKey(target, open.store, { like, label: 'key' });
        if (typeof renamed === 'string') return own.map((finding) => ({ ...finding, ...REFUSED_KIND }));
        if (own.length > 0 || typeof key !== 'object') return own;
        // The plan compares the output `name` of all keys, and blocks the second key with a label.
        const name = hasUniqueLabels ? [{ ...note(''), outputs: { name: key.label } }] : [];
        const [old, call = {}] = [like?.record, calls[index]];
        const gains = old ? gainFindings(differencesOf(open, old, key, call), call['allow-lost']) : [];
        return [...name, ...gains, ...(target.notes?.(open.store, key) ?? []).map(note)];
      });
    },
    async differences(open, { like, ...args }) {
      const key = like && arrivingKey(target, open.store, { ...args, like });
      if (like?.record === undefined || typeof key !== 'object') return [];
      return differencesOf(open, like.record, key, args);
    },
    target: requiredKey,
    async create(open, call) {
      const { args } = call;
      const wrapped = args['wrapped-key'];
      if ((args.mechanism ?? wrapped.mechanism) !== wrapped.mechanism)
        throw open.fail('argument-invalid', `the key was wrapped with ${wrapped.mechanism}, not ${args.mechanism}.`);
      if (open.facts.capabilities.unwrap?.includes(wrapped.mechanism) !== true)
        throw open.fail('capability-missing', `it cannot unwrap with ${wrapped.mechanism}.`);
      const [key, limit] = [requiredKey(open, args), limitOf(call)];
      const pair = await unwrappingKeyOf(open, args['unwrapping-key']);
      const unwrap = (): Promise<void> => target.unwrap(open.store, key, wrapped, pair, limit);
      if (target.create === undefined) return await unwrap();
      if ((await open.named(key)) === null) await target.create(open.store, key, limit);
      await fillEmptyKey(open, key, unwrap, limit);
    },
    async compare(open, { args }, created) {
      const differing = Object.entries(requiredKey(open, args).attributes).filter(
        ([name, value]) => (Reflect.get(created.attributes, name) ?? value) !== value,
      );
      const messages = [
        ...differing.map(
          ([name, value]) => `${open.name} has not set ${name} to ${value} for the ${keyInWords(created)}.`,
        ),
        ...[target.whyChanged?.(open.store, created) ?? []].flat(),
      ];
      return done(
        { key: await open.arrivedRef(created, args.like.locator.fingerprint) },
        messages.map((message) => ({ code: 'attribute-mismatch', message })),
      );
    },
  });
}
