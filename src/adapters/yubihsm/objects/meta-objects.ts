/** Connects the keys of a YubiHSM with the meta objects in which Yubico's PKCS#11 module keeps their names. */
import { isDeepStrictEqual } from 'node:util';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { KeyRecord, Pkcs11Name } from '../../../primitives/keys/key-record.ts';
import { type MetaTarget, metaTargetOf } from '../../../primitives/keys/meta-object.ts';
import { getOpaque } from '../commands/objects.ts';
import { ALGORITHM } from '../wire/algorithms.ts';
import { decodeMetaObject } from '../wire/meta-object.ts';
import { ALL_DOMAINS, OBJECT_TYPE, type ObjectInfo } from '../wire/objects.ts';
import type { YubiHsm } from '../yubihsm.ts';
import { isKeyObject, labelHexOf, objectInWords } from './key-model.ts';
import { Readings } from './readings.ts';
import { sessionLacks } from './request-checks.ts';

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

type Marks = Pick<KeyRecord, 'pkcs11Name' | 'isMetaObject'>;

/** For one inventory. Returns a function that marks the keys with another name, and the meta objects that hold it. */
export async function metaObjectMarker(
  hsm: YubiHsm,
  listed: readonly Pick<ObjectInfo, 'type'>[],
): Promise<(info: ObjectInfo) => Promise<Marks>> {
  const all = listed.some(({ type }) => type === OBJECT_TYPE.opaque) ? await META_OBJECTS.all(hsm) : [];
  const nameOf = (key: ObjectInfo): Pkcs11Name | undefined => {
    const [name, ...others] = all.filter((each) => fits(each, key)).map((each) => each.name);
    // Nothing says which of two different names the module would take.
    return others.every((other) => isDeepStrictEqual(other, name)) ? name : UNREADABLE;
  };
  return async (info) => {
    const pkcs11Name = isKeyObject(info.type) ? nameOf(info) : undefined;
    if (pkcs11Name !== undefined) return { pkcs11Name };
    const own = all.find((each) => each.info.type === info.type && each.info.id === info.id);
    const isListed = own !== undefined && listed.some(({ type }) => type === own.target.type);
    const key = isListed ? await hsm.info(own.target) : null;
    return own && key && fits(own, key) && !nameOf(key)?.isUnreadable ? { isMetaObject: true } : {};
  };
}
