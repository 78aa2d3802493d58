/**
 * Finds objects that SoftHSM has stored with CKA_TOKEN = false (see softhsm-searches.ts). Other programs see them, but
 * all other searches of keyferry miss them. They may have lost further attributes, so they never count as a copy or
 * successor, and no second object gets their name.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { ActionCall, Expectation, OtherObject } from '../../../device/adapter.ts';
import { inParallel } from '../../../device/in-parallel.ts';
import { quoted } from '../../../primitives/encoding/shell-word.ts';
import { isKeyRef, KEY_CLASSES, labelHex, labelText } from '../../../primitives/keys/key-record.ts';
import { boolAttribute, CKO_OF, hexOf, ulongOf } from '../module/attribute-codec.ts';
import { isGone } from '../module/ckr-errors.ts';
import { CKA, CKO } from '../module/constants.ts';
import type { Handle } from '../module/cryptoki.ts';
import { isSoftHsm } from '../module/softhsm-searches.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';
import { isUnfinished, isWithoutClass, MAKING_MS } from './unfinished.ts';

interface DamagedObject {
  /** A CKO_… number. */
  readonly objectClass: number;
  readonly id: string;
  readonly label: string;
}

/** `toolType` is the value of `--type` in pkcs11-tool. */
const CLASSES: ReadonlyMap<number, { readonly words: string; readonly toolType: string }> = new Map([
  [CKO.SECRET_KEY, { words: 'secret key', toolType: 'secrkey' }],
  [CKO.PRIVATE_KEY, { words: 'private key', toolType: 'privkey' }],
  [CKO.PUBLIC_KEY, { words: 'public key', toolType: 'pubkey' }],
  [CKO.CERTIFICATE, { words: 'certificate', toolType: 'cert' }],
  [CKO.DATA, { words: 'data object', toolType: 'data' }],
]);
const HALVES: readonly number[] = [CKO.PRIVATE_KEY, CKO.PUBLIC_KEY];

const SEARCHES = new Answers<readonly DamagedObject[]>();

/** A search for each new key would be too slow, so its result is kept until this is called. */
export const forgetDamagedObjects = (token: Token): void => SEARCHES.forget(token.login, 'damaged');

const damagedObjects = (token: Token): Promise<readonly DamagedObject[]> =>
  SEARCHES.get(token.login, 'damaged', () => search(token));

async function search(token: Token): Promise<readonly DamagedObject[]> {
  if (!isSoftHsm(token.info)) return [];
  const find = () => token.pool.use((session) => token.module.findObjects(session, [boolAttribute(CKA.TOKEN, false)]));
  const first = new Set(await find());
  if (first.size === 0) return [];
  // An object that another process is still creating looks the same, and must not be read.
  await delay(MAKING_MS);
  const lasting = (await find()).filter((handle) => first.has(handle));
  const objects = await inParallel(lasting, token.parallel, (handle) => readUnlessEmpty(token, handle));
  return objects.filter((object) => object !== null);
}

/** Returns null for the empty objects that killed processes leave. */
async function readUnlessEmpty(token: Token, handle: Handle): Promise<DamagedObject | null> {
  try {
    if (await token.pool.use((session) => isWithoutClass(token.module, session, handle))) return null;
    const readings = await token.read(handle, [CKA.CLASS, CKA.LABEL, CKA.ID]);
    const [objectClass = null, label = null, id = null] = readings.map(({ value }) => value);
    const object = { objectClass: ulongOf(objectClass), label: hexOf(label), id: hexOf(id) };
    if (object.label !== '' || object.id !== '') return object;
    return (await hasContent(token, handle, object.objectClass)) ? object : null;
  } catch (error) {
    if (isGone(error)) return null;
    throw error;
  }
}

async function hasContent(token: Token, handle: Handle, objectClass: number): Promise<boolean> {
  const keyClass = KEY_CLASSES.find((each) => CKO_OF[each] === objectClass);
  if (keyClass !== undefined) {
    const facts = await token.factsIfThere(handle, keyClass);
    return facts !== undefined && !(await isUnfinished(token, facts));
  }
  const [content] = await token.read(handle, [CKA.VALUE]);
  content?.value?.fill(0);
  return content?.value?.length !== 0;
}

function inWords({ objectClass, label, id }: DamagedObject): string {
  const name = label === '' ? 'without a label' : `"${labelText(label) ?? label}"`;
  const details = id === '' ? '' : `id ${id}, `;
  return `damaged ${CLASSES.get(objectClass)?.words ?? 'object'} ${name} (${details}CKA_TOKEN is false)`;
}

/** They have no digest, so that nothing on another device can vouch for them. Throws CryptokiError. */
export async function listDamagedObjects(token: Token): Promise<readonly OtherObject[]> {
  forgetDamagedObjects(token);
  return (await damagedObjects(token)).map((object) => ({
    kind: 'other',
    id: object.id,
    // People need a name to leave an object behind.
    label: object.label || labelHex('damaged object'),
    name: inWords(object),
    digest: null,
    problem: 'it is damaged (CKA_TOKEN is false), so keyferry cannot move or compare it',
    owners: [],
  }));
}

function isExpected(object: DamagedObject, { args }: ActionCall, expectation: Expectation): boolean {
  if (expectation.kind === 'marker') return object.id === expectation.id;
  // Certificates have the id of their key.
  if (expectation.kind === 'named') {
    const isOfKey = Object.values(args).some((key) => isKeyRef(key) && key.locator.id === object.id);
    return object.objectClass === CKO.CERTIFICATE && isOfKey;
  }
  const { locator } = expectation;
  const expectedClass = CKO_OF[locator.class];
  const isOfPair = HALVES.includes(expectedClass) && HALVES.includes(object.objectClass);
  if (object.objectClass !== expectedClass && !isOfPair) return false;
  if (locator.class === 'data') return object.label === locator.label;
  const hasLostLabel = object.label === '' && object.id !== '';
  return object.id === locator.id && (object.label === locator.label || hasLostLabel);
}

/** Says which damaged object has the name that the call creates, and how to delete it. Throws CryptokiError. */
export async function damageInTheWay(token: Token, call: ActionCall, expectation: Expectation): Promise<string | null> {
  const object = (await damagedObjects(token)).find((each) => isExpected(each, call, expectation));
  if (object === undefined) return null;
  const otherHalf = HALVES.includes(object.objectClass)
    ? ' If it is half of a newly generated pair, delete the other half too.'
    : '';
  return (
    `the token has a ${inWords(object)}, so keyferry creates no second one. Make sure that no application uses it and ` +
    `that no other object has its name, and delete it: \`${deleteCommand(token, object)}\`.${otherHalf} Then retry the run`
  );
}

function deleteCommand(token: Token, { objectClass, id, label }: DamagedObject): string {
  const words = ['pkcs11-tool', '--module', 'MODULE', '--token-label', token.info.label, '--login', '--delete-object'];
  words.push('--type', CLASSES.get(objectClass)?.toolType ?? 'TYPE');
  if (id !== '') words.push('--id', id);
  const text = labelText(label);
  if (text) words.push('--label', text);
  return words.map(quoted).join(' ');
}
