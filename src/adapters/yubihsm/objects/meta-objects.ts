/** Reads and writes the meta objects in which Yubico's PKCS#11 module keeps the names of keys and certificates. */
import { isDeepStrictEqual } from 'node:util';
import type { ActionCall, Finding } from '../../../device/adapter.ts';
import { note } from '../../../device/kit/action.ts';
import { type MetaTarget, metaTargetOf } from '../../../device/names/meta-object.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import {
  type KeyRecord,
  type KeyRef,
  labelHex,
  labelText,
  type Pkcs11Name,
} from '../../../primitives/keys/key-record.ts';
import { getOpaque, putOpaque } from '../commands/objects.ts';
import { ALGORITHM } from '../wire/algorithms.ts';
import { capabilityMask } from '../wire/capabilities.ts';
import { decodeMetaObject, encodeMetaObject, metaObjectLabel } from '../wire/meta-object.ts';
import { ALL_DOMAINS, OBJECT_TYPE, type ObjectInfo } from '../wire/objects.ts';
import type { YubiHsm } from '../yubihsm.ts';
import { isKeyObject, labelHexOf, objectInWords } from './key-model.ts';
import { Readings } from './readings.ts';
import { headerOf, sessionLacks } from './request-checks.ts';

interface MetaObject {
  readonly info: ObjectInfo;
  readonly target: MetaTarget;
  readonly name: Pkcs11Name;
}

const UNREADABLE: Pkcs11Name = { isUnreadable: true };

async function contentOf(hsm: YubiHsm, info: ObjectInfo): Promise<Uint8Array | null> {
  if (sessionLacks(hsm, 'get-opaque') !== null) return null;
  return await hsm.call(getOpaque, { id: info.id }, `read the ${objectInWords(info)}`).catch((error: unknown) => {
    if (error instanceof KeyferryError && error.scope === 'item') return null;
    throw error;
  });
}

/** The module goes by the content. If that cannot be read, the label still shows which key has another name. */
async function readMetaObject(hsm: YubiHsm, info: ObjectInfo): Promise<MetaObject | null> {
  const target = metaTargetOf({ type: 'other', label: labelHexOf(info) });
  if (target === undefined) return null;
  const content = await contentOf(hsm, info);
  return { info, ...((content && decodeMetaObject(content)) ?? { target, name: UNREADABLE }) };
}

const META_OBJECTS = new Readings({ type: OBJECT_TYPE.opaque, algorithm: ALGORITHM['opaque-data'] }, readMetaObject);

export const forgetMetaObjects = (hsm: YubiHsm): void => META_OBJECTS.forget(hsm);

/** Newer modules give a meta object the domains of its key, and older ones give it all domains. */
const fits = ({ info, target }: MetaObject, key: ObjectInfo): boolean =>
  target.type === key.type &&
  target.id === key.id &&
  target.sequence === key.sequence &&
  (info.domains === key.domains || info.domains === ALL_DOMAINS);

function nameAmong(all: readonly MetaObject[], object: ObjectInfo): Pkcs11Name | undefined {
  const [name, ...others] = all.filter((each) => fits(each, object)).map((each) => each.name);
  // Nothing says which of two different names the module would take.
  return others.every((other) => isDeepStrictEqual(other, name)) ? name : UNREADABLE;
}

/** Returns a function that finds the name of a key or a certificate. */
export async function nameReader(hsm: YubiHsm): Promise<(object: ObjectInfo) => Pkcs11Name | undefined> {
  const all = await META_OBJECTS.all(hsm);
  return (object) => nameAmong(all, object);
}

/**
 * The device gives a restored object a sequence of its own, so its meta object may no longer fit. Nothing shows whether
 * such a meta object belongs to this object or to an earlier one with its id, so keyferry does not connect the two.
 * Returns a clause about the lost name, or null. `restored` is whichever of the two came last.
 */
export async function disconnectedName(hsm: YubiHsm, restored: ObjectInfo): Promise<string | null> {
  const all = await META_OBJECTS.all(hsm);
  const isRestored = ({ type, id }: MetaTarget | ObjectInfo): boolean => type === restored.type && id === restored.id;
  const meta = all.find(({ info, target }) => isRestored(info) || isRestored(target));
  const object = meta === undefined ? null : await hsm.info(meta.target);
  if (meta === undefined || object === null || nameAmong(all, object) !== undefined) return null;
  const { id, label } = meta.name;
  const parts = [id && `CKA_ID ${id}`, label && `CKA_LABEL ${JSON.stringify(labelText(label) ?? label)}`];
  const name = parts.filter(Boolean).join(' and ') || 'its name';
  return `applications would not find the ${objectInWords(object)} on ${hsm.name} by ${name}, because the ${objectInWords(meta.info)} does not fit its sequence or its domains`;
}

/** Returns the parts of a name that the new object keeps, or undefined if there are none. */
export function keptName(
  name: Pkcs11Name = {},
  chosen: { id?: unknown; label?: unknown } = {},
): Pkcs11Name | undefined {
  const { id, publicId, label, publicLabel } = name;
  const parts = {
    ...(chosen.id === undefined && { id, publicId }),
    ...(chosen.label === undefined && { label, publicLabel }),
  };
  return Object.values(parts).some((part) => part !== undefined) ? parts : undefined;
}

interface Naming {
  readonly like?: KeyRef | undefined;
  readonly id?: string | undefined;
  readonly label?: string | undefined;
}

/** A name from the playbook or from a list of keys takes precedence. */
export const inheritedName = ({ like, ...chosen }: Naming): Pkcs11Name | undefined =>
  keptName(like?.record?.pkcs11Name, {
    id: chosen.id ?? like?.newName?.id,
    label: chosen.label ?? like?.newName?.label,
  });

/** Returns null if this login can write a meta object. */
export const namingProblem = (hsm: YubiHsm): string | null => sessionLacks(hsm, 'put-opaque', 'get-opaque');

export function nameNotes(hsm: YubiHsm, name: Pkcs11Name | undefined): readonly Finding[] {
  if (name === undefined) return [];
  const problem = namingProblem(hsm);
  if (problem === null)
    return [note(`a meta object on ${hsm.name} gives it the name by which applications know it through PKCS#11`)];
  return [note(`it does not get the name by which applications know it through PKCS#11, because ${problem}`)];
}

/**
 * Writes a meta object as the module does: with the domains of its object, and exportable if that object is. An object
 * that has a meta object keeps it.
 */
export async function giveName(hsm: YubiHsm, object: ObjectInfo, name: Pkcs11Name | undefined): Promise<void> {
  if (name === undefined || namingProblem(hsm) !== null || (await nameReader(hsm))(object) !== undefined) return;
  const request = {
    type: OBJECT_TYPE.opaque,
    algorithm: ALGORITHM['opaque-data'],
    label: labelHex(metaObjectLabel(object)),
    domains: object.domains,
    capabilities: object.capabilities & capabilityMask(['exportable-under-wrap']),
  };
  const header = headerOf(request, await hsm.freeId());
  await hsm.call(putOpaque, { ...header, data: encodeMetaObject(object, name) }, `name the ${objectInWords(object)}`);
}

/**
 * Only the new key shows its sequence, so its name follows it. A call that is reconciled after a crash catches up on
 * that, unless it was answered long ago.
 */
export async function inheritName(hsm: YubiHsm, call: ActionCall<Naming>, key: ObjectInfo): Promise<void> {
  if (!call.wasAnswered && call.mark?.isTemporary !== true) await giveName(hsm, key, inheritedName(call.args));
}

type Marks = Pick<KeyRecord, 'pkcs11Name' | 'isMetaObject'>;

/** For one inventory. Returns a function that marks the keys with another name, and the meta objects that hold it. */
export async function metaObjectMarker(
  hsm: YubiHsm,
  listed: readonly Pick<ObjectInfo, 'type'>[],
): Promise<(info: ObjectInfo) => Promise<Marks>> {
  const all = listed.some(({ type }) => type === OBJECT_TYPE.opaque) ? await META_OBJECTS.all(hsm) : [];
  const nameOf = (key: ObjectInfo): Pkcs11Name | undefined => nameAmong(all, key);
  return async (info) => {
    const pkcs11Name = isKeyObject(info.type) ? nameOf(info) : undefined;
    if (pkcs11Name !== undefined) return { pkcs11Name };
    const own = all.find((each) => each.info.type === info.type && each.info.id === info.id);
    const isListed = own !== undefined && listed.some(({ type }) => type === own.target.type);
    const key = isListed ? await hsm.info(own.target) : null;
    return own && key && fits(own, key) && !nameOf(key)?.isUnreadable ? { isMetaObject: true } : {};
  };
}
