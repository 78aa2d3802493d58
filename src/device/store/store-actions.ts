/** The actions that every KeyStore has, and the way in which its own actions create keys. */

import { randomBytes } from 'node:crypto';
import { type KeyRef, type KeyType, labelHex } from '../../primitives/keys/key-record.ts';
import type { ObjectShape } from '../../primitives/schema/shape.ts';
import type { ActionResult, Remains } from '../adapter.ts';
import { ABSENT, type Action, actionsOver, ambiguous, applied, done, markerOf, type Source } from '../kit/action.ts';
import { wantedId } from '../kit/arguments.ts';
import { DELETE_KEY } from '../kit/contracts.ts';
import { type Creation, creationsBy, type ObjectFinder } from '../kit/create-object.ts';
import { exportPublicKeyBy } from '../kit/export-public-key.ts';
import { findKeysBy } from '../kit/find-keys.ts';
import { getAttributesBy } from '../kit/get-attributes.ts';
import { requireAttributeBy } from '../kit/require-attribute.ts';
import { limitOf } from './call-limit.ts';
import { asKeyferryError } from './foreign-errors.ts';
import { fateOf, isGivenUp, unusableStateOf } from './key-states.ts';
import type { KeyName, KeyOf, KeyStore } from './key-store.ts';
import { keyInWords, locatorInWords, type OpenStore } from './open-store.ts';

/** The key that a call will create. With the id `undefined`, keyferry chooses an id that marks the key. */
export type NewKeyName = Omit<KeyName, 'id'> & { readonly type: KeyType; readonly id: string | undefined };

export type StoreAction<Store extends KeyStore> = Action<OpenStore<Store>>;

const newId = (): string => randomBytes(16).toString('hex');

const isSource = async (open: OpenStore, key: KeyOf<KeyStore>, source: Source): Promise<boolean | null> =>
  source === null ? null : await open.hasFingerprint(key, source.fingerprint, source.salt);

/** Returns the key that has taken the name, or null. An empty key of the right type only waits for its material. */
async function holderOf(open: OpenStore, name: KeyName & Pick<NewKeyName, 'type'>): Promise<KeyOf<KeyStore> | null> {
  const found = await open.named(name);
  return found?.declared?.state === 'empty' && found.type === name.type ? null : found;
}

/** Names are unique in a store. So a key that has the expected name, which was free before the call, is its result. */
const finder: ObjectFinder<OpenStore, NewKeyName, void, KeyOf<KeyStore>> = {
  async forecast(open, target, source) {
    const { id } = target;
    if (id === undefined) return { expectation: { kind: 'marker', id: newId() }, already: null };
    const found = await holderOf(open, { ...target, id });
    const isSame = found !== null && (await isSource(open, found, source)) === true;
    const key = open.ref({ ...target, id, bits: 0, attributes: {} }, source?.fingerprint);
    const counts = { named: found === null ? 0 : 1, same: isSame ? 1 : 0 };
    const expectation = { kind: 'count', locator: key.locator, ...counts } as const;
    return isSame ? { expectation, already: key, outputs: { key } } : { expectation, already: null };
  },
  async identify(open, target, { expectation }) {
    const name = { ...target, id: target.id ?? markerOf(expectation) ?? newId() };
    const holder = await holderOf(open, name);
    if (holder === null) return name;
    const state = holder.declared?.state === undefined ? '' : ` (${unusableStateOf(holder)})`;
    throw open.fail('key-not-permitted', `there is a ${keyInWords(name)} already${state}, so nothing was created.`);
  },
  async created(open, target, _answer, call) {
    const found = await open.whenReady(await open.named(target), () => limitOf(call));
    if (found !== null && found.declared?.state === undefined) return found;
    throw open.fail('key-not-found', `the ${keyInWords(target)} was created and is not there.`);
  },
  async search(open, call, target, source) {
    const { expectation, wasAnswered } = call;
    const id = target.id ?? markerOf(expectation);
    if (expectation === undefined || id === undefined)
      return ambiguous('the journal does not say which key was expected');
    // `identify` refuses a name that is taken.
    if (expectation.kind === 'count' && expectation.named > 0) return ABSENT;
    const listed = await open.settled(() => holderOf(open, { ...target, id }), wasAnswered);
    const found = await open.whenReady(listed, () => limitOf(call));
    if (found === null || found.declared?.state === 'empty' || isGivenUp(found)) return ABSENT;
    return (await isSource(open, found, source)) === false
      ? ambiguous(`the ${keyInWords(found)} on ${open.name} is not the key that was to arrive`)
      : { state: 'created', object: found };
  },
  guard: (open, effect, _what, work) =>
    work().catch((error: unknown) => {
      throw effect === 'checking' ? asKeyferryError(error, open.name, 'changed') : error;
    }),
};

/**
 * Returns the function that declares the actions that create a key. `target` names the key before the call, so that
 * keyferry finds it after a crash.
 */
export const creationsIn =
  <Store extends KeyStore>() =>
  <Input extends ObjectShape>(
    creation: Creation<OpenStore<Store>, Input, NewKeyName, void, KeyOf<Store>>,
  ): StoreAction<Store> & Required<Pick<StoreAction<Store>, 'expect'>> =>
    creationsBy<OpenStore<Store>, NewKeyName, void, KeyOf<Store>>(finder)(creation);

/** Returns the function that declares any other action. */
export const actionsIn = <Store extends KeyStore>() => actionsOver<OpenStore<Store>>();

/** Returns the key, or null if its name is free or belongs to other material now. */
async function remaining(open: OpenStore, ref: KeyRef): Promise<KeyOf<KeyStore> | null> {
  const found = await open.stored(ref);
  if (found !== null && !(await open.fitsSample(found, ref))) return null;
  const { fingerprint } = ref.locator;
  const salt = ref.salt === undefined ? open.salt : Buffer.from(ref.salt, 'hex');
  if (found === null || fingerprint === null || salt === null) return found;
  return (await open.hasFingerprint(found, fingerprint, salt)) === false ? null : found;
}

/** Returns the result of a deletion for a key that the device will end by itself, or null for any other key. */
function ending(open: OpenStore, key: KeyOf<KeyStore>): ActionResult | null {
  const fate = fateOf(key, open.facts);
  return fate === null ? null : done({ remains: { key: open.ref(key), fate } satisfies Remains });
}

const deleteKey = actionsIn()({
  spec: DELETE_KEY,
  async perform(open, { args: { key } }) {
    const found = await remaining(open, key);
    // The public key of a pair is deleted with the private key.
    if (found === null && key.locator.class === 'public') return done({});
    if (found === null)
      throw open.fail('key-not-found', `there is no ${locatorInWords(key.locator)} with this material.`);
    const before = ending(open, found);
    if (before !== null) return before;
    await open.store.delete(found);
    const after = await open.named(found).catch(() => found);
    const result = after === null || after.declared?.state === 'ended' ? done({}) : ending(open, after);
    if (result !== null) return result;
    throw open.fail('outcome-unknown', `the ${keyInWords(found)} may still be there.`, { outcome: 'unknown' });
  },
  async reconcile(open, { args }) {
    const found = await remaining(open, args.key);
    const result = found === null ? done({}) : ending(open, found);
    return result === null ? ABSENT : applied(result);
  },
});

export const COMMON_ACTIONS: readonly StoreAction<KeyStore>[] = [
  deleteKey,
  findKeysBy<OpenStore>({
    order: 'names',
    id: wantedId,
    locatorId: (id) => id.toLowerCase(),
    find: async (open, isWanted) =>
      (await open.store.keys())
        .filter((key) => !isGivenUp(key) && isWanted({ ...key, label: labelHex(key.label) }))
        .sort((one, other) => (`${one.label}/${one.id}` < `${other.label}/${other.id}` ? -1 : 1))
        .map((key) => open.ref(key)),
  }),
  getAttributesBy<OpenStore>({ read: async (open, key) => open.record(await open.locate(key)) }),
  requireAttributeBy<OpenStore>({
    inWords: locatorInWords,
    async look(open, key, name) {
      const { attributes, reason } = await open.locate(key);
      const isHeld = name === 'extractable' && reason !== undefined;
      return isHeld ? { value: false, why: reason } : { value: attributes[name] };
    },
  }),
  exportPublicKeyBy<OpenStore>(async (open, key) => ({ spki: await open.store.publicKey(await open.locate(key)) })),
];
