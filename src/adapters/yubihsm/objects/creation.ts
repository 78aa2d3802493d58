/**
 * Recognises new objects on a YubiHSM after a call. No two objects of one type have the same id, and the device never
 * overwrites an object. So the id, which is chosen before the call, marks the new object
 * (src/device/kit/create-object.ts).
 */

import type { Expectation } from '../../../device/adapter.ts';
import { ABSENT, ambiguous, markerOf, type Source } from '../../../device/kit/action.ts';
import { creationsBy, type ObjectFinder } from '../../../device/kit/create-object.ts';
import type { KeyClass, KeyType } from '../../../primitives/keys/key-record.ts';
import { idHex, idText, type ObjectRef, objectIdOf } from '../wire/object-names.ts';
import { objectTypeName } from '../wire/objects.ts';
import type { YubiHsm } from '../yubihsm.ts';
import { fingerprintKey } from './fingerprints.ts';
import { type HsmObject, labelHexOf, objectInWords } from './key-model.ts';
import { refOf } from './locate.ts';

/** Describes the object that a call will create. */
export interface Target {
  /** The possible types of the object. For example, an imported AES key may be a symmetric key or a wrap key. */
  readonly objectTypes: readonly number[];
  readonly class: KeyClass;
  readonly type: KeyType;
  /** In hex. */
  readonly label: string;
  /** undefined: keyferry chooses the id, which then marks the object. */
  readonly id: number | undefined;
}

function expectedId(expectation: Expectation | undefined): number | undefined {
  const hex = expectation?.kind === 'count' ? expectation.locator.id : markerOf(expectation);
  return hex === undefined ? undefined : objectIdOf(hex);
}

async function objectsAt(hsm: YubiHsm, types: readonly number[], id: number): Promise<readonly HsmObject[]> {
  const objects: HsmObject[] = [];
  for (const type of types) {
    const info = await hsm.info({ id, type });
    if (info !== null) objects.push({ info, isHalf: false });
  }
  return objects;
}

const hasLabel =
  (label: string) =>
  ({ info }: HsmObject): boolean =>
    labelHexOf(info) === label;

/** True if the object is the key with this fingerprint. Returns null if it cannot be compared. */
async function isSame(hsm: YubiHsm, object: HsmObject, source: Source): Promise<boolean | null> {
  if (source === null) return null;
  const fingerprint = await fingerprintKey(hsm, object, source.salt, [source.fingerprint.method]);
  return fingerprint === null ? null : fingerprint.value === source.fingerprint.value;
}

export const objectFinder: ObjectFinder<YubiHsm, Target, ObjectRef, HsmObject> = {
  async forecast(hsm, target, source) {
    const { objectTypes, class: keyClass, type, label, id } = target;
    if (id === undefined) return { expectation: { kind: 'marker', id: idHex(await hsm.freeId()) }, already: null };
    const namesakes = (await objectsAt(hsm, objectTypes, id)).filter(hasLabel(label));
    const matches: HsmObject[] = [];
    for (const object of namesakes) if ((await isSame(hsm, object, source)) === true) matches.push(object);
    const fingerprint = source?.fingerprint ?? null;
    const locator = { serial: hsm.serial, class: keyClass, type, id: idHex(id), label, fingerprint };
    const expectation = { kind: 'count', locator, named: namesakes.length, same: matches.length } as const;
    const [first] = matches;
    if (first === undefined) return { expectation, already: null };
    const key = refOf(hsm, first, fingerprint);
    return { expectation, already: key, outputs: { key } };
  },
  identify: async (hsm, target, { expectation }) => ({
    ...target,
    id: target.id ?? expectedId(expectation) ?? (await hsm.freeId()),
  }),
  async created(hsm, _target, { type, id }) {
    const info = await hsm.info({ id, type });
    if (info !== null) return { info, isHalf: false };
    throw hsm.fail('key-not-found', `the ${objectTypeName(type)} ${idText(id)} was created and is not there.`);
  },
  async search(hsm, { expectation }, { objectTypes, label }, source) {
    const id = expectedId(expectation);
    if (expectation === undefined || id === undefined)
      return ambiguous('the journal does not say which object was expected');
    const existing = await objectsAt(hsm, objectTypes, id);
    const namesakes = existing.filter(hasLabel(label));
    const [object, ...others] = namesakes;
    if (object === undefined) {
      const [stranger] = existing;
      // The id was free before the call, so this object was created later.
      return stranger !== undefined && expectation.kind === 'marker'
        ? ambiguous(
            `${hsm.name} has a ${objectInWords(stranger.info)}, whose id was free before, but it is not the expected object`,
          )
        : ABSENT;
    }
    if (others.length > 0) {
      const types = namesakes.map(({ info }) => objectTypeName(info.type)).join(' and ');
      return ambiguous(`${types} on ${hsm.name} both have the expected id ${idText(id)} and label`);
    }
    // Only one object can have this type and id, and the device never overwrites it. It existed before, so the call did
    // not create it.
    if (expectation.kind === 'count' && expectation.named > 0) return ABSENT;
    if ((await isSame(hsm, object, source)) === false) {
      return ambiguous(`the ${objectInWords(object.info)} on ${hsm.name} is not the key that was to arrive`);
    }
    return { state: 'created', object };
  },
  guard: async (hsm, effect, _what, work) => (effect === 'checking' ? await hsm.checking(work) : await work()),
};

/** Declares an action that creates an object on a YubiHSM. */
export const yubihsmCreation = creationsBy(objectFinder);
