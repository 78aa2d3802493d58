/** The actions with which a KeyStore receives wrapped keys. They recognise a key that has arrived already. */

import type { Fingerprint, FingerprintMethod } from '../../keys/fingerprint.ts';
import { type KeyRef, labelText, usageOf } from '../../keys/key-record.ts';
import type { WrappedKey } from '../../keys/wrapped-key.ts';
import type { LastingArgsOf } from '../../schema/shape.ts';
import type { Finding } from '../adapter.ts';
import { block, done } from '../kit/action.ts';
import { keyAttributes } from '../kit/arguments.ts';
import { targetCompanions } from '../kit/companions.ts';
import { UNWRAP_INPUT } from '../kit/contracts.ts';
import { UNWRAP_KEY } from '../kit/create-object.ts';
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
  return [unwrapKey(target), ...targetCompanions<OpenStore<Store>>()];
}

type Args = Partial<LastingArgsOf<typeof UNWRAP_INPUT>> & { readonly like: KeyRef };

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
    spec: { ...UNWRAP_KEY, input: UNWRAP_INPUT },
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
