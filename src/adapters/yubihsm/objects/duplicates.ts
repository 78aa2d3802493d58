/**
 * Finds out what is already on the target: keys with the same material under any name, and ids that are in use. If
 * several source keys have the same material, an object on the target counts for only one of them: first for the key
 * with the same name, else for the next key.
 */

import type { Finding } from '../../../device/adapter.ts';
import { groupRepeated } from '../../../device/kit/repeated-keys.ts';
import { FINGERPRINT_METHODS, type FingerprintMethod } from '../../../keys/fingerprint.ts';
import { type Locator, locatorName } from '../../../keys/key-record.ts';
import { addTo } from '../../../lists-by-key.ts';
import { idText } from '../wire/object-names.ts';
import { objectTypeName } from '../wire/objects.ts';
import type { YubiHsm } from '../yubihsm.ts';
import { fingerprintKey } from './fingerprints.ts';
import { type HsmObject, kindOf, locatorOf, objectInWords } from './key-model.ts';
import { keyObjects, refOf } from './locate.ts';

/** A key that will be created on this device. */
export interface Arriving {
  readonly source: Locator;
  /** The type of the new object. */
  readonly objectType: number;
  /** undefined: keyferry chooses the id. */
  readonly id: number | undefined;
  readonly label: string;
}

interface Copy {
  readonly object: HsmObject;
  /** The name of the source key that this copy is counted for, or null. */
  matchedSource: string | null;
}

export async function repeatedKeys(hsm: YubiHsm, salt: Uint8Array): Promise<readonly (readonly Locator[])[]> {
  const keys = (await keyObjects(hsm)).map((object) => ({ object, locator: locatorOf(hsm.serial, object) }));
  return await groupRepeated(keys, ({ object }) => fingerprintKey(hsm, object, salt, FINGERPRINT_METHODS));
}

/** Returns one list of findings for each key. Without a salt, no key is fingerprinted, and no copy is found. */
export async function duplicateFindings(
  hsm: YubiHsm,
  arriving: readonly Arriving[],
  salt: Uint8Array | null,
): Promise<readonly (readonly Finding[])[]> {
  if (arriving.length === 0) return [];
  const objects = await keyObjects(hsm);
  const copies = salt === null ? new Map<string, Copy[]>() : await copiesOf(hsm, objects, arriving, salt);
  const claims = arriving.map((each) => claim(hsm, copies, each, true));
  return arriving.map((each, index): readonly Finding[] => {
    const copy = claims[index] ?? claim(hsm, copies, each, false);
    if (copy !== null) {
      const reason = `already on ${hsm.name} as ${objectInWords(copy.object.info)}`;
      // A key with another name may belong to somebody else, so the plan does nothing more with it.
      const outputs = { key: refOf(hsm, copy.object, each.source.fingerprint) };
      return [{ level: 'duplicate', reason, ...(isNamesake(hsm, each, copy) ? { outputs } : {}) }];
    }
    const isTaken = objects.some(({ info }) => info.type === each.objectType && info.id === each.id);
    if (!isTaken || each.id === undefined) return [];
    const comparison =
      each.source.fingerprint === null || salt === null ? 'the two cannot be compared' : 'it is another key';
    const reason = `${objectTypeName(each.objectType)} ${idText(each.id)} is on ${hsm.name} already, and ${comparison}`;
    return [{ level: 'block', reason }];
  });
}

const place = (method: FingerprintMethod, keyClass: string, type: string, value: string): string =>
  `${method}/${keyClass}/${type}/${value}`;

async function copiesOf(
  hsm: YubiHsm,
  objects: readonly HsmObject[],
  arriving: readonly Arriving[],
  salt: Uint8Array,
): Promise<Map<string, Copy[]>> {
  const methodsByClass = new Map<string, Set<FingerprintMethod>>();
  for (const { source } of arriving) {
    if (source.fingerprint === null) continue;
    const methods = methodsByClass.get(source.class) ?? new Set();
    methodsByClass.set(source.class, methods.add(source.fingerprint.method));
  }
  const copies = new Map<string, Copy[]>();
  for (const object of objects) {
    const kind = kindOf(object.info);
    for (const method of methodsByClass.get(kind.class) ?? []) {
      const fingerprint = await fingerprintKey(hsm, object, salt, [method]);
      if (fingerprint === null) continue;
      const key = place(method, kind.class, kind.type, fingerprint.value);
      addTo(copies, key, { object, matchedSource: null });
    }
  }
  return copies;
}

const isNamesake = (hsm: YubiHsm, { objectType, id, label }: Arriving, { object }: Copy): boolean =>
  object.info.type === objectType && object.info.id === id && locatorOf(hsm.serial, object).label === label;

function claim(hsm: YubiHsm, copies: ReadonlyMap<string, Copy[]>, arriving: Arriving, isExact: boolean): Copy | null {
  const { source } = arriving;
  const { fingerprint } = source;
  if (fingerprint === null) return null;
  const claimant = locatorName(source);
  const copy = copies
    .get(place(fingerprint.method, source.class, source.type, fingerprint.value))
    ?.find(
      (each) =>
        each.matchedSource === claimant ||
        (each.matchedSource === null && (!isExact || isNamesake(hsm, arriving, each))),
    );
  if (copy === undefined) return null;
  copy.matchedSource = claimant;
  return copy;
}
