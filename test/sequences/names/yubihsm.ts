/** Reads and changes the names on a simulated YubiHSM. A key gets another name by its export and import. */
import { ALGORITHM } from '../../../src/adapters/yubihsm/wire/algorithms.ts';
import { OBJECT_TYPE, ORIGIN } from '../../../src/adapters/yubihsm/wire/objects.ts';
import { type DeviceState, objectKey, type StoredObject } from '../../../src/simulators/yubihsm/device-state.ts';
import { generateInYubiHsm, inState, isApplicationKey, yubiHsmKeyOf } from '../yubihsm-keys.ts';
import { isSameName, type Name, type NamedKey, type NamedStore } from './named-key.ts';

const keyOf = (object: StoredObject): NamedKey => ({
  ...yubiHsmKeyOf(object),
  id: object.id.toString(16).padStart(4, '0'),
});

const objectsOf = ({ objects }: DeviceState, key: NamedKey): readonly StoredObject[] =>
  [...objects.values()].filter((object) => isApplicationKey(object) && isSameName(keyOf(object), key));

const META_HEAD_BYTES = 8;
const META_ID = 0x6000;
const LABEL_TAG = 2;

/** A meta object begins with the text `MDB1`, and the type, the id and the sequence of its key. */
const metaHeadOf = ({ type, id, sequence }: StoredObject): Buffer =>
  Buffer.from([...Buffer.from('MDB1'), type, id >> 8, id & 0xff, sequence]);

const metaObjectsOf = ({ objects }: DeviceState, key: StoredObject): readonly StoredObject[] =>
  [...objects.values()].filter(({ material }) => metaHeadOf(key).equals(material.subarray(0, META_HEAD_BYTES)));

function putMetaObject(state: DeviceState, key: StoredObject, items: Uint8Array): void {
  const head = metaHeadOf(key);
  const label = `Meta object for 0x${Buffer.from([key.sequence, key.type, key.id >> 8, key.id & 0xff]).toString('hex')}`;
  const object = {
    ...key,
    type: OBJECT_TYPE.opaque,
    algorithm: ALGORITHM['opaque-data'],
    id: META_ID,
    sequence: (state.sequences.get(objectKey(OBJECT_TYPE.opaque, META_ID)) ?? -1) + 1,
    capabilities: 0n,
    origin: ORIGIN.imported,
    label: Buffer.from(label),
    material: Buffer.concat([head, items]),
  };
  state.commit([{ kind: 'put', object }]);
}

/** Stores the label as Yubico's PKCS#11 module does. Only one key of a device can get such a label. */
export const setPkcs11Label = (dir: string, key: NamedKey, label: string): void =>
  inState(dir, (state) => {
    const item = Buffer.from([LABEL_TAG, 0, label.length, ...Buffer.from(label)]);
    for (const object of objectsOf(state, key)) putMetaObject(state, object, item);
  });

function removeWithMetaObject(state: DeviceState, key: StoredObject): void {
  state.commit([key, ...metaObjectsOf(state, key)].map((object) => ({ kind: 'remove', object })));
}

function importAs(state: DeviceState, object: StoredObject, name: Name): StoredObject {
  const id = Number.parseInt(name.id, 16);
  const sequence = (state.sequences.get(objectKey(object.type, id)) ?? -1) + 1;
  const origin = object.origin | ORIGIN.importedWrapped;
  const imported = { ...object, id, label: Buffer.from(name.label), sequence, origin };
  state.commit([{ kind: 'put', object: imported }]);
  return imported;
}

export const yubiHsm: NamedStore = {
  keys: (dir) => inState(dir, ({ objects }) => [...objects.values()].filter(isApplicationKey).map(keyOf)),
  rename: (dir, key, name) =>
    inState(dir, (state) => {
      for (const object of objectsOf(state, key)) {
        const metaObjects = metaObjectsOf(state, object);
        removeWithMetaObject(state, object);
        const imported = importAs(state, object, name);
        for (const { material } of metaObjects) putMetaObject(state, imported, material.subarray(META_HEAD_BYTES));
      }
    }),
  duplicate: (dir, key, name) =>
    inState(dir, (state) => {
      for (const object of objectsOf(state, key)) importAs(state, object, name);
    }),
  remove: (dir, key) =>
    inState(dir, (state) => {
      for (const object of objectsOf(state, key)) removeWithMetaObject(state, object);
    }),
  generate: (fixture, device, label, spec) => generateInYubiHsm(fixture.path(device), label, spec),
  restore: (dir) =>
    inState(dir, (state) => {
      const { identity, lastEntry } = state;
      if (identity === undefined) throw new Error(`${dir} holds no YubiHSM.`);
      state.commit([{ kind: 'identity', identity: { ...identity, serial: identity.serial + 1 } }]);
      if (lastEntry !== undefined) state.commit([{ kind: 'log-read', number: lastEntry.number }]);
    }),
};
