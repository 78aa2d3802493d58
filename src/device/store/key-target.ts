/** The actions with which a KeyStore receives wrapped keys. They recognise a key that has arrived already. */
import type { Fingerprint, FingerprintMethod } from '../../keys/fingerprint.ts';
import { type KeyRef, labelText, usageOf } from '../../keys/key-record.ts';
import { spkiSha256 } from '../../keys/public-key.ts';
import { isWrappedKey, type WrappedKey } from '../../keys/wrapped-key.ts';
import { type LastingArgsOf, object, optional, required, withDefault } from '../../schema/shape.ts';
import type { Finding } from '../adapter.ts';
import { block, done } from '../kit/action.ts';
import { artifact, attributes, key, keyAttributes, label, mechanism } from '../kit/arguments.ts';
import { UNWRAP_KEY } from '../kit/create-object.ts';
import { allowLost } from '../kit/lost-restrictions.ts';
import { matchCopies } from '../kit/match-copies.ts';
import type { KeyName, KeyOf, KeyStore, StoredKey } from './key-store.ts';
import { keyInWords, type OpenStore } from './open-store.ts';
import { creationsIn, type StoreAction } from './store-actions.ts';

export interface KeyTarget<Store extends KeyStore> {
  /** Generates the RSA key pair that `key` describes. Its private half must never leave the device. */
  generatePair(store: Store, key: StoredKey): Promise<void>;
  /** Creates the key that `key` describes, from the wrapped secret or the wrapped PKCS#8. */
  unwrap(store: Store, key: StoredKey, wrapped: WrappedKey, unwrappingKey: KeyOf<Store>): Promise<void>;
  /** Says why the device would not take such a key, so that the plan blocks it. Null if it would. */
  refusal?(store: Store, key: StoredKey): string | null;
}

export function targetActions<Store extends KeyStore>(target: KeyTarget<Store>): readonly StoreAction<Store>[] {
  return [generatePair(target), unwrapKey(target)];
}

const generatePair = <Store extends KeyStore>(target: KeyTarget<Store>): StoreAction<Store> =>
  creationsIn<Store>()({
    spec: {
      name: 'generate-rsa-key-pair',
      summary: 'Generate an RSA key pair on the device',
      input: object({
        purpose: required({ kind: 'enum', values: ['wrapping'], description: 'The private key only unwraps' }),
        label,
        'modulus-bits': withDefault(
          { kind: 'integer', minimum: 2048, maximum: 8192, description: 'Modulus in bits' },
          2048,
        ),
      }),
      outputs: {
        public_key: { type: 'key', lifetime: 'permanent', description: 'The public key' },
        private_key: { type: 'key', lifetime: 'permanent', description: 'The private key' },
        spki_sha256: { type: 'string', lifetime: 'permanent', description: 'SHA-256 of the public key (SPKI), hex' },
      },
      undo: [{ action: 'delete-key', argument: 'key', output: 'private_key' }],
    },
    target: (_open, args) => ({ class: 'private', type: 'rsa', label: args.label, id: undefined }),
    create: ({ store }, { args }, name) =>
      target.generatePair(store, {
        ...name,
        bits: args['modulus-bits'],
        attributes: { unwrap: true, extractable: false, local: true },
      }),
    compare: async (open, _call, pair) =>
      done({
        public_key: open.ref({ ...pair, class: 'public' }),
        private_key: open.ref(pair),
        spki_sha256: spkiSha256(await open.store.publicKey(pair)),
      }),
  });

const input = object({
  'wrapped-key': artifact(isWrappedKey, 'The wrapped key from wrap-key'),
  'unwrapping-key': key('The key that decrypts it'),
  like: key('The new key gets label, id, type and usage of this key'),
  mechanism: optional(mechanism),
  attributes,
  'allow-lost': allowLost,
});
type Args = Partial<LastingArgsOf<typeof input>> & { readonly like: KeyRef };

/** Returns the key that the call creates, or the reason why there can be none. */
function arrivingKey<Store extends KeyStore>(target: KeyTarget<Store>, store: Store, args: Args): StoredKey | string {
  const { locator, record } = args.like;
  const payload = args['wrapped-key']?.payload;
  const label = labelText(locator.label);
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
    attributes: {
      ...usageOf(payload?.usage ?? record?.attributes ?? {}),
      extractable: false,
      ...keyAttributes(args.attributes),
    },
  };
  return target.refusal?.(store, arriving) ?? arriving;
}

function unwrapKey<Store extends KeyStore>(target: KeyTarget<Store>): StoreAction<Store> {
  const requiredKey = (open: OpenStore<Store>, args: Args): StoredKey => {
    const arriving = arrivingKey(target, open.store, args);
    if (typeof arriving === 'string') throw open.fail('capability-missing', `the key cannot arrive: ${arriving}.`);
    return arriving;
  };
  return creationsIn<Store>()({
    spec: { ...UNWRAP_KEY, input },
    previewAll: (open, calls, salt) =>
      arrivalFindings(
        open,
        calls.map(({ like, ...args }) => like && { like, key: arrivingKey(target, open.store, { ...args, like }) }),
        salt,
      ),
    target: requiredKey,
    async create(open, { args }) {
      const wrapped = args['wrapped-key'];
      if ((args.mechanism ?? wrapped.mechanism) !== wrapped.mechanism)
        throw open.fail('argument-invalid', `the key was wrapped with ${wrapped.mechanism}, not ${args.mechanism}.`);
      if (open.facts.capabilities.unwrap?.includes(wrapped.mechanism) !== true)
        throw open.fail('capability-missing', `it cannot unwrap with ${wrapped.mechanism}.`);
      await target.unwrap(open.store, requiredKey(open, args), wrapped, await open.locate(args['unwrapping-key']));
    },
    compare(open, { args }, created) {
      const differing = Object.entries(requiredKey(open, args).attributes).filter(
        ([name, value]) => (Reflect.get(created.attributes, name) ?? value) !== value,
      );
      return done(
        { key: open.ref(created, args.like.locator.fingerprint) },
        differing.map(([name, value]) => ({
          code: 'attribute-mismatch',
          message: `${open.name} has not set ${name} to ${value} for the ${keyInWords(created)}.`,
        })),
      );
    },
  });
}

/** A source key, with the name that its copy would get or the reason why it cannot arrive. */
export interface Arrival {
  readonly like: KeyRef;
  readonly key: KeyName | string;
}

const nameOf = (key: KeyName): string => JSON.stringify([key.class, key.label, key.id]);

/**
 * For the preview of an action that brings keys: says which ones the device has already, under any name, and which
 * names other keys have taken. An entry is undefined if only the run will know its key.
 */
export async function arrivalFindings<Store extends KeyStore>(
  open: OpenStore<Store>,
  arrivals: readonly (Arrival | undefined)[],
  salt: Uint8Array | null,
): Promise<readonly (readonly Finding[])[]> {
  const named = arrivals.flatMap((each) =>
    each === undefined || typeof each.key === 'string' ? [] : [{ each, source: each.like.locator, name: each.key }],
  );
  const keys = named.length === 0 ? [] : await open.store.keys();
  const fingerprint = async (key: KeyOf<Store>, method: FingerprintMethod): Promise<Fingerprint | null> =>
    salt === null ? null : await open.fingerprint(key, salt, [method]);
  const copies = await matchCopies(named, {
    keys,
    kindOf: (key) => key,
    fingerprint,
    isNamesake: (key, { name }) => nameOf(key) === nameOf(name),
  });
  const copyOf = new Map(named.map(({ each }, index) => [each, copies[index]]));
  const taken = new Set(keys.map(nameOf));
  return arrivals.map((each): readonly Finding[] => {
    if (each === undefined) return [];
    if (typeof each.key === 'string') return [block(`${open.name} cannot take it: ${each.key}`)];
    const copy = copyOf.get(each);
    const { fingerprint } = each.like.locator;
    if (copy) {
      const reason = `already on ${open.name} as ${keyInWords(copy)}`;
      // A key with another name may belong to somebody else, so the plan does nothing more with it.
      const outputs = nameOf(copy) === nameOf(each.key) ? { outputs: { key: open.ref(copy, fingerprint) } } : {};
      return [{ level: 'duplicate', reason, ...outputs }];
    }
    if (!taken.has(nameOf(each.key))) return [];
    const why = fingerprint === null || salt === null ? 'the two cannot be compared' : 'it is another key';
    return [block(`${open.name} has a ${keyInWords(each.key)} already, and ${why}`)];
  });
}
