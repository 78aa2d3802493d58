/**
 * Makes a simulated token look like a real one. The keys are written into the state file directly, because no function
 * of PKCS#11 sets attributes such as CKA_LOCAL, and because a token can have keys that nobody could create on it today.
 */
import { createPrivateKey, createPublicKey, randomBytes } from 'node:crypto';
import { bytesOf, CKA_OF, CKO_OF, ckkOf, ulongBytes } from '../../adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKO } from '../../adapters/pkcs11/module/constants.ts';
import { numberOfAlgorithm } from '../../adapters/pkcs11/objects/key-algorithms.ts';
import { restrictionAttributes } from '../../adapters/pkcs11/objects/restrictions.ts';
import type { TwinBuilder, TwinDevice, TwinKey, TwinOriginal } from '../../device/twin.ts';
import { certificateFields } from '../../primitives/formats/certificates/certificate-fields.ts';
import type { Certificate } from '../../primitives/formats/certificates/certificates.ts';
import { ATTRIBUTE_NAMES, type KeyRecord } from '../../primitives/keys/key-record.ts';
import { HIDDEN } from '../../primitives/keys/restrictions.ts';
import { seededRandom } from '../planned-faults.ts';
import { StateFile } from '../state-file.ts';
import { attributeRow, CLASS_FLAGS, FLAG, ValueList } from './attributes.ts';
import type { Fault } from './faults.ts';
import { publicComponents } from './key-components.ts';
import { packObject } from './packed-object.ts';
import { HIDDEN_DATE, type SimulatedObject, UnstoredObject } from './simulated-object.ts';
import { NO_KEY, newUid } from './template.ts';

export const PKCS11_TWIN: TwinBuilder = {
  lacking: '',
  settings: ({ description: { label, capabilities }, keys, callMs, faults }) => {
    const { wrap, unwrap, fingerprints, uniqueIds, capacity, rates } = capabilities;
    return {
      token: label,
      sessions: capabilities.sessions,
      capabilities: {
        wrap,
        unwrap,
        fingerprints,
        'unique-ids': uniqueIds,
        ...(capacity === null ? {} : { 'key-limit': Math.max(1, keys + capacity) }),
        ...(Object.keys(rates).length === 0 ? {} : { rates }),
      },
      faults: [...(faults === null ? [] : plannedFaults(faults)), ...(callMs === 0 ? [] : latencies(callMs))],
    };
  },
  store: async (device, keys) => storeObjects(device, keys.map(objectLike)),
  async furnish(device) {
    const { certificates = [], dataObjects = [] } = device.surroundings;
    storeObjects(device, [...certificates.map(certificateObject), ...dataObjects.map(dataObject)]);
    return [];
  },
};

export function storeObjects(
  { state, serial }: Pick<TwinDevice, 'state' | 'serial'>,
  objects: readonly SimulatedObject[],
): void {
  const file = new StateFile({ stateDir: state, name: serial, apply: () => undefined });
  try {
    file.change((put) => {
      for (const object of objects) put(String(object.uid), packObject(object));
    });
  } finally {
    file.close();
  }
}

/** Changes of a device take at least as long as reading it. */
const latencies = (ms: number): readonly Fault[] =>
  (['C_GenerateKey', 'C_GenerateKeyPair', 'C_WrapKey', 'C_UnwrapKey'] as const).map((call) => ({
    call,
    kind: 'latency',
    ms,
  }));

/**
 * keyferry tests the mechanisms with the first calls of each process. If these went wrong, it would not know what the
 * device can do.
 */
const FIRST_FAULT = { C_WrapKey: 15, C_UnwrapKey: 6 } as const;

/**
 * Each process counts its calls from 1, so a run that is resumed after a fault always gets further before the next one.
 */
function plannedFaults({ seed, keys }: NonNullable<TwinOriginal['faults']>): readonly Fault[] {
  const random = seededRandom(seed);
  const fault = (call: keyof typeof FIRST_FAULT, kind: Fault['kind'], earliest = 0): Fault => ({
    call,
    kind,
    nth: FIRST_FAULT[call] + Math.floor((earliest + random() / 2) * keys),
  });
  return [
    fault('C_UnwrapKey', 'lost-reply'),
    fault('C_UnwrapKey', 'lost-reply'),
    fault('C_UnwrapKey', 'late-disconnect'),
    fault('C_UnwrapKey', 'late-logout', 0.25),
    // These two stop the run, so they come later than the others.
    fault('C_UnwrapKey', 'full', 0.25),
    fault('C_UnwrapKey', 'gone', 0.25),
    fault('C_WrapKey', 'busy'),
    fault('C_WrapKey', 'disconnect'),
  ];
}

function certificateObject({ der, label, id = '' }: Certificate): SimulatedObject {
  const { serial, issuer, subject } = certificateFields(der);
  const values = new ValueList();
  values.set(CKA.CERTIFICATE_TYPE, ulongBytes(X_509));
  const known = { LABEL: bytesOf(label), ID: bytesOf(id), SUBJECT: subject, ISSUER: issuer, SERIAL_NUMBER: serial };
  for (const [name, value] of Object.entries(known)) values.set(CKA[name as keyof typeof known], value);
  return otherObject(CKO.CERTIFICATE, values, der);
}

function dataObject({ id, label }: { readonly id: string; readonly label: string }): SimulatedObject {
  const values = new ValueList();
  values.set(CKA.LABEL, bytesOf(label));
  values.set(CKA.APPLICATION, bytesOf(id));
  return otherObject(CKO.DATA, values, randomBytes(32));
}

function otherObject(objectClass: number, values: ValueList, material: Uint8Array): SimulatedObject {
  return new UnstoredObject({
    uid: newUid(),
    index: 0,
    class: objectClass,
    keyType: NO_KEY,
    flags: USUAL_FLAGS,
    keyGenMechanism: -1,
    isCheckValueEmpty: false,
    values,
    material,
    keyObject: null,
    session: 0,
  });
}

/** CKC_X_509, the value of CKA_CERTIFICATE_TYPE. */
const X_509 = 0;

export function objectLike({ record, material }: TwinKey): SimulatedObject {
  const { material: stored, numbers } = storedForm(record, material);
  const values = new ValueList();
  values.set(CKA.LABEL, bytesOf(record.locator.label));
  values.set(CKA.ID, bytesOf(record.id));
  for (const [type, value] of numbers) values.set(type, value);
  let flags = flagsLike(record);
  for (const { type, value } of restrictionAttributes(record.restrictions ?? {}, record.class)) {
    const bit = attributeRow(type)?.bit ?? -1;
    if (bit < 0) values.set(type, value);
    else flags = value[0] === 1 ? flags | (1 << bit) : flags & ~(1 << bit);
  }
  if (record.restrictions?.['start-date'] === HIDDEN) values.set(CKA.START_DATE, HIDDEN_DATE);
  if (record.restrictions?.['end-date'] === HIDDEN) values.set(CKA.END_DATE, HIDDEN_DATE);
  const keyClass = CKO_OF[record.class];
  return new UnstoredObject({
    uid: newUid(),
    index: 0,
    class: keyClass,
    keyType: keyTypeLike(record),
    flags: flags & (CLASS_FLAGS[keyClass] ?? 0),
    keyGenMechanism: -1,
    isCheckValueEmpty: false,
    values,
    material: stored,
    keyObject: null,
    session: 0,
  });
}

/** PKCS#11 gives these attributes to every key that does not say otherwise. Some devices do not show them. */
const USUAL_FLAGS = FLAG.TOKEN | FLAG.MODIFIABLE | FLAG.DESTROYABLE | (1 << (attributeRow(CKA.COPYABLE)?.bit ?? 0));

function flagsLike({ attributes }: KeyRecord): number {
  let flags = USUAL_FLAGS;
  for (const name of ATTRIBUTE_NAMES) {
    const bit = 1 << (attributeRow(CKA_OF[name])?.bit ?? 0);
    if (attributes[name] === true) flags |= bit;
    if (attributes[name] === false) flags &= ~bit;
  }
  return flags;
}

function keyTypeLike({ type, algorithm = '' }: KeyRecord): number {
  // algorithmOf writes the numbers of unknown types like this.
  const [, unnamed] = /^ckk-0x([0-9a-f]+)$/.exec(algorithm) ?? [];
  return ckkOf(type) ?? numberOfAlgorithm(algorithm) ?? Number.parseInt(unnamed ?? 'ffffffff', 16);
}

/**
 * Returns the bytes that the state file has for a key, and the numbers that everybody may read. Unusable keys have no
 * numbers.
 */
function storedForm(
  { class: keyClass }: KeyRecord,
  material: Uint8Array,
): { readonly material: Uint8Array; readonly numbers: ReadonlyMap<number, Uint8Array> } {
  if (keyClass === 'secret' || !isPkcs8(material)) return { material, numbers: new Map() };
  const privateKey = createPrivateKey({ key: Buffer.from(material), format: 'der', type: 'pkcs8' });
  const key = keyClass === 'private' ? privateKey : createPublicKey(privateKey);
  const numbers = publicComponents(key)?.values ?? new Map<number, Uint8Array>();
  return {
    material: keyClass === 'private' ? material : key.export({ format: 'der', type: 'spki' }),
    numbers,
  };
}

/** Keys of types that Node.js cannot generate have other bytes, which no function can use. */
const isPkcs8 = (material: Uint8Array): boolean => material.length > UNUSABLE_BYTES;
const UNUSABLE_BYTES = 16;
