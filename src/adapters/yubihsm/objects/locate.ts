/**
 * Finds the object that a locator names, by its type, id and label. Two objects can share all of these in keyferry's
 * terms, for example an AES key and an AES wrap key. Then the fingerprint decides. Without a fingerprint the call
 * fails, because keyferry does not guess.
 */
import { saltOf } from '../../../device/kit/acting-device.ts';
import type { Fingerprint } from '../../../primitives/keys/fingerprint.ts';
import { type KeyRef, type Locator, labelText } from '../../../primitives/keys/key-record.ts';
import { objectIdOf } from '../wire/object-names.ts';
import { objectTypeName } from '../wire/objects.ts';
import type { YubiHsm } from '../yubihsm.ts';
import { fingerprintKey } from './fingerprints.ts';
import { type HsmObject, isKeyObject, kindOf, labelHexOf, locatorOf, placesOf } from './key-model.ts';

/** Describes a key that may not exist, for messages: `private key "payments" (id 0100)`. */
export function inWords({ class: keyClass, label, id }: Pick<Locator, 'class' | 'label' | 'id'>): string {
  const text = labelText(label);
  const name = text === undefined ? `label 0x${label}` : `"${text}"`;
  return `${keyClass} key ${name}${id === '' ? '' : ` (id ${id})`}`;
}

/** Returns all key objects that the session sees. */
export async function keyObjects(hsm: YubiHsm): Promise<readonly HsmObject[]> {
  const objects: HsmObject[] = [];
  for (const { type, id } of await hsm.list()) {
    const info = isKeyObject(type) ? await hsm.info({ type, id }) : null;
    // null: the object was deleted after it was listed.
    if (info !== null) objects.push({ info, isHalf: false });
  }
  return objects;
}

/** Returns all objects with the id, class, type and label of the locator. The serial number is not checked. */
export async function objectsNamed(
  hsm: YubiHsm,
  locator: Pick<Locator, 'class' | 'type' | 'id' | 'label'>,
): Promise<readonly HsmObject[]> {
  const id = objectIdOf(locator.id);
  if (id === undefined) return [];
  const objects: HsmObject[] = [];
  for (const { objectType, isHalf } of placesOf(locator.class, locator.type)) {
    const info = await hsm.info({ id, type: objectType });
    if (info === null || labelHexOf(info) !== locator.label) continue;
    const kind = kindOf(info, isHalf);
    if (kind.class === locator.class && kind.type === locator.type) objects.push({ info, isHalf });
  }
  return objects;
}

/** Rejects with `key-not-found` or `key-ambiguous`. */
export async function locate(hsm: YubiHsm, key: KeyRef): Promise<HsmObject> {
  const { locator } = key;
  if (locator.serial !== hsm.serial) {
    throw hsm.fail(
      'key-not-found',
      `the ${inWords(locator)} is on the device ${locator.serial}, not on ${hsm.serial}.`,
    );
  }
  const candidates = await objectsNamed(hsm, locator);
  const [first] = candidates;
  if (first === undefined) throw hsm.fail('key-not-found', `the device has no ${inWords(locator)}.`);
  if (candidates.length === 1) return first;
  const matches = await withFingerprint(hsm, candidates, key);
  const [match] = matches;
  if (match !== undefined && matches.length === 1) return match;
  const types = candidates.map(
    ({ info, isHalf }) => `${isHalf ? 'public key of the ' : ''}${objectTypeName(info.type)}`,
  );
  throw hsm.fail(
    'key-ambiguous',
    `${types.join(' and ')} both match the ${inWords(locator)}, and cannot be told apart.`,
  );
}

/** Returns the candidates that hold the fingerprinted key. */
export async function withFingerprint(
  hsm: YubiHsm,
  candidates: readonly HsmObject[],
  key: KeyRef,
): Promise<readonly HsmObject[]> {
  const [{ fingerprint }, salt] = [key.locator, saltOf(key, hsm)];
  if (fingerprint === null || salt === null) return [];
  const matches: HsmObject[] = [];
  for (const each of candidates) {
    const actual = await fingerprintKey(hsm, each, salt, [fingerprint.method]);
    if (actual?.value === fingerprint.value) matches.push(each);
  }
  return matches;
}

export const refOf = (hsm: YubiHsm, object: HsmObject, fingerprint: Fingerprint | null = null): KeyRef => ({
  kind: 'key',
  device: hsm.name,
  locator: locatorOf(hsm.serial, object, fingerprint),
});
