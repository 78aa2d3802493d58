/** Finds out what is already on the target: keys with the same material under any name, and ids that are in use. */

import type { Finding } from '../../../device/adapter.ts';
import { matchCopies } from '../../../device/kit/match-copies.ts';
import { groupRepeated } from '../../../device/kit/repeated-keys.ts';
import { FINGERPRINT_METHODS } from '../../../primitives/keys/fingerprint.ts';
import type { Locator } from '../../../primitives/keys/key-record.ts';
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
  const isNamesake = (object: HsmObject, { objectType, id, label }: Arriving): boolean =>
    object.info.type === objectType && object.info.id === id && locatorOf(hsm.serial, object).label === label;
  const copies = await matchCopies(arriving, {
    keys: objects,
    kindOf: ({ info }) => kindOf(info),
    fingerprint: async (object, method) => (salt === null ? null : await fingerprintKey(hsm, object, salt, [method])),
    isNamesake,
  });
  return arriving.map((each, index): readonly Finding[] => {
    const copy = copies[index] ?? null;
    if (copy !== null) {
      const reason = `already on ${hsm.name} as ${objectInWords(copy.info)}`;
      // A key with another name may belong to somebody else, so the plan does nothing more with it.
      const outputs = { key: refOf(hsm, copy, each.source.fingerprint) };
      return [{ level: 'duplicate', reason, ...(isNamesake(copy, each) ? { outputs } : {}) }];
    }
    const isTaken = objects.some(({ info }) => info.type === each.objectType && info.id === each.id);
    if (!isTaken || each.id === undefined) return [];
    const comparison =
      each.source.fingerprint === null || salt === null ? 'the two cannot be compared' : 'it is another key';
    const reason = `${objectTypeName(each.objectType)} ${idText(each.id)} is on ${hsm.name} already, and ${comparison}`;
    return [{ level: 'block', reason }];
  });
}
