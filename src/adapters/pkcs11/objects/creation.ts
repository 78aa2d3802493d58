/**
 * Recognises new objects on a PKCS#11 token, for the steps in src/device/kit/create-object.ts. Several objects
 * may have the same name. So the new object either gets a random id, or keyferry counts the objects with its name
 * before and after the call. The search reads the device, not the index.
 */
import { randomBytes } from 'node:crypto';
import type { Expectation, Forecast, Outputs } from '../../../device/adapter.ts';
import { ABSENT, ambiguous, markerOf, type Source } from '../../../device/kit/action.ts';
import { creationsBy, type Identified, type SearchResult } from '../../../device/kit/create-object.ts';
import type { KeyClass, KeyType } from '../../../primitives/keys/key-record.ts';
import { inWords } from '../../../primitives/keys/key-record.ts';
import { bytesOf } from '../module/attribute-codec.ts';
import { CKA } from '../module/constants.ts';
import type { Handle } from '../module/cryptoki.ts';
import type { Token } from '../token.ts';
import { cachedFingerprint, findByName, findInIndex, lookRepeatedly, withFingerprint } from './locate.ts';
import { nameOf, type ObjectName } from './object-index.ts';
import { hasUnnamed, isUnfinished } from './unfinished.ts';

/** The object that a call creates, or the two halves of a pair with the same id. */
export interface Target {
  readonly classes: OneOrTwo<KeyClass>;
  readonly type: KeyType;
  readonly label: string;
  /** For a pair whose public key has another label than its private key. */
  readonly publicLabel?: string | undefined;
  /** undefined if keyferry chooses the id. The id is the marker then. */
  readonly id: string | undefined;
  /** The end of an id that keyferry chooses, in hex. */
  readonly idEnd?: string;
  /** True if an object that has this name already counts as the result of the call, whatever its material is. */
  readonly isOnlyOne?: true;
}

/** The handles are in the order of the target's classes. */
export interface Created {
  /** The name of the first object. */
  readonly name: ObjectName;
  readonly handles: OneOrTwo<Handle>;
}

export const nameFor = (
  { classes: [first], type, label, publicLabel = label, id }: Identified<Target>,
  keyClass = first,
): ObjectName => ({
  class: keyClass,
  type,
  id,
  label: keyClass === 'public' ? publicLabel : label,
});

const newId = ({ idEnd = '' }: Target): string => randomBytes(16).toString('hex') + idEnd;

async function forecast(token: Token, target: Target, source: Source): Promise<Forecast> {
  await token.ensureIndexed();
  const { id } = target;
  if (id === undefined) {
    return { expectation: { kind: 'marker', id: newId(target) }, already: null };
  }
  const name = nameFor({ ...target, id });
  const handles = token.index.handles(nameOf(name));
  const same = source === null ? [] : await withFingerprint(token, name, handles, source.fingerprint, source.salt);
  const key = token.ref(name, source?.fingerprint ?? null);
  const expectation = { kind: 'count', locator: key.locator, named: handles.length, same: same.length } as const;
  const isThere = same.length > 0 || (target.isOnlyOne === true && handles.length > 0);
  if (!isThere) return { expectation, already: null };
  const outputs = target.classes.length === 1 ? { key } : outputsOf(token, namesOf({ ...target, id }));
  return { expectation, already: key, outputs };
}

/**
 * Returns the outputs of the action that creates these objects: `key`, or `public_key` and `private_key` for a pair.
 */
const outputsOf = (token: Token, names: OneOrTwo<ObjectName>): Outputs =>
  Object.fromEntries(names.map((name) => [names.length === 1 ? 'key' : `${name.class}_key`, token.ref(name)]));

type OneOrTwo<Value> = readonly [Value, ...Value[]];

/** Like `map`, for lists that are never empty. */
const forEachHalf = <Half, Value>([first, ...others]: OneOrTwo<Half>, work: (half: Half) => Value): OneOrTwo<Value> => [
  work(first),
  ...others.map(work),
];

/** Like `forEachHalf`, for calls to the device. */
async function readEachHalf<Half, Value>(
  [first, ...others]: OneOrTwo<Half>,
  read: (half: Half) => Promise<Value>,
): Promise<OneOrTwo<Value>> {
  return await Promise.all([read(first), ...others.map(read)]);
}

const namesOf = (target: Identified<Target>) => forEachHalf(target.classes, (keyClass) => nameFor(target, keyClass));

function remember(token: Token, names: OneOrTwo<ObjectName>, handles: OneOrTwo<Handle>): Created {
  for (const [index, name] of names.entries()) token.index.add(name, handles[index] ?? 0n);
  return { name: names[0], handles };
}

/** Declares an action that creates an object, or a pair, on a PKCS#11 token. */
export const pkcs11Creation = creationsBy<Token, Target, Created['handles'], Created>({
  forecast,
  identify: (_token, target, { expectation }) => ({
    ...target,
    id: target.id ?? markerOf(expectation) ?? newId(target),
  }),
  created: (token, target, handles) => remember(token, namesOf(target), handles),
  async search(token, { expectation, wasAnswered }, target, source) {
    if (expectation === undefined || expectation.kind === 'named')
      return ambiguous('the journal does not say which object was expected');
    const result =
      expectation.kind === 'marker'
        ? await searchMarker(token, expectation.id, target, wasAnswered)
        : await searchName(token, expectation, target, source, wasAnswered);
    if (result.state === 'absent' && (await hasUnnamed(token))) return { ...result, hasUnnamed: true };
    return result;
  },
  guard: (token, effect, what, work) => token.guard(effect, what, work),
});

async function isAnyUnfinished(token: Token, keyClass: KeyClass, handles: readonly Handle[] = []): Promise<boolean> {
  for (const handle of handles) if (await isUnfinished(token, await token.facts(handle, keyClass))) return true;
  return false;
}

const unfinished = (token: Token, names: OneOrTwo<ObjectName>): SearchResult<never> => ({
  state: 'unfinished',
  outputs: outputsOf(token, names),
});

/**
 * Returns the handles with these names from the index, or null if `isComplete` is false for them. Then only the device
 * can say what is missing.
 */
async function fromIndex(
  token: Token,
  names: OneOrTwo<ObjectName>,
  isComplete: (handles: readonly Handle[]) => boolean,
): Promise<OneOrTwo<Handle[]> | null> {
  const matches = await readEachHalf(names, (name) => findInIndex(token, name));
  return matches.every(isComplete) ? matches : null;
}

async function searchMarker(
  token: Token,
  marker: string,
  target: Target,
  wasAnswered?: true,
): Promise<SearchResult<Created>> {
  const look = () =>
    readEachHalf(target.classes, (keyClass) => token.find(keyClass, [{ type: CKA.ID, value: bytesOf(marker) }]));
  const known = wasAnswered && (await fromIndex(token, namesOf({ ...target, id: marker }), ({ length }) => length > 0));
  let matches = known || (await look());
  // If only one half is there, the device may still be synchronising the pair. So this waits for both.
  if (!known)
    await lookRepeatedly(token, async () => {
      matches = await look();
      return matches.every((handles) => handles.length > 0) ? true : undefined;
    });
  const counts = matches.map((handles) => handles.length);
  if (counts.every((count) => count === 0)) return ABSENT;
  if (counts.some((count) => count > 1)) return ambiguous(`several objects have the marker id ${marker}`);
  const presentClasses = target.classes.filter((_, index) => counts[index] === 1);
  if (presentClasses.length < target.classes.length) {
    return ambiguous(`${token.name} has only the ${presentClasses.join(' and ')} key of the pair with id ${marker}`);
  }
  const handles = forEachHalf(matches, ([handle = 0n]) => handle);
  const names = await readEachHalf(target.classes, (keyClass) =>
    token.nameAt(handles[target.classes.indexOf(keyClass)] ?? 0n, keyClass),
  );
  for (const [index, { class: keyClass }] of names.entries()) {
    if (await isAnyUnfinished(token, keyClass, matches[index])) return unfinished(token, names);
  }
  return { state: 'created', object: remember(token, names, handles) };
}

async function searchName(
  token: Token,
  expectation: Extract<Expectation, { kind: 'count' }>,
  target: Target,
  source: Source,
  wasAnswered?: true,
): Promise<SearchResult<Created>> {
  // After a crash, the action may no longer know the name, but the journal does.
  const identified = { ...target, id: expectation.locator.id, label: expectation.locator.label };
  const names = namesOf(identified);
  const [first] = names;
  const look = () => readEachHalf(names, (name) => findByName(token, name));
  const known = wasAnswered && (await fromIndex(token, names, ({ length }) => length > expectation.named));
  let matches = known || (await look());
  if (!known)
    await lookRepeatedly(token, async () => {
      matches = await look();
      return matches.some((handles) => handles.length !== expectation.named) ? true : undefined;
    });
  const [handles] = matches;
  const what = inWords(first);
  if (matches.some((others) => others.length !== handles.length)) {
    return ambiguous(`${token.name} has more public than private keys of the pair ${what}, or fewer`);
  }
  const added = handles.length - expectation.named;
  if (added < 0 || added > 1) {
    return ambiguous(
      `${token.name} had ${expectation.named} objects with the name ${what}, and now has ${handles.length}`,
    );
  }
  for (const [index, name] of added === 0 ? [] : names.entries()) {
    if (!(await isAnyUnfinished(token, name.class, matches[index]))) continue;
    // If no object had this name before the call, then the call has created the object that has it now.
    if (expectation.named === 0) return unfinished(token, names);
    return ambiguous(
      `${token.name} has ${handles.length} objects with the name ${what}, and one of them contains no key`,
    );
  }
  const same = source === null ? null : await countSame(token, first, handles, source);
  if (added === 0) {
    if (same === null || same === expectation.same) return ABSENT;
    return ambiguous(`another object has replaced a ${what} on ${token.name}`);
  }
  if (same !== null && same !== expectation.same + 1) {
    return ambiguous(`${token.name} has one more ${what}, but it is not the expected key`);
  }
  const arrived = source === null ? [] : await withFingerprint(token, first, handles, source.fingerprint, source.salt);
  const [newest, ...others] = forEachHalf(matches, (each) => each.at(-1) ?? 0n);
  const handle = names.length === 1 ? (arrived.at(-1) ?? newest) : newest;
  return { state: 'created', object: remember(token, names, [handle, ...others]) };
}

/** Returns null if the keys with this name do not support the fingerprint method of the source. */
async function countSame(
  token: Token,
  name: ObjectName,
  handles: readonly Handle[],
  source: NonNullable<Source>,
): Promise<number | null> {
  let same = 0;
  for (const handle of handles) {
    const fingerprint = await cachedFingerprint(token, name, handle, source.fingerprint, source.salt);
    if (fingerprint === null) return null;
    if (fingerprint.value === source.fingerprint.value) same += 1;
  }
  return same;
}
