/** require-successor: finds the key with the material of an old key, under any name, or else its namesake. */
import { matchCopies } from '../../../device/kit/match-copies.ts';
import { successorAction } from '../../../device/kit/require-successor.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import { fingerprintKey } from '../objects/fingerprints.ts';
import { type HsmObject, kindOf, locatorOf } from '../objects/key-model.ts';
import { keyObjects, refOf } from '../objects/locate.ts';
import type { YubiHsm } from '../yubihsm.ts';

/** A key that is disabled has no fingerprint, and the successor of a non-exportable key has other material. */
const isFoundByName = ({ locator, record }: KeyRef): boolean =>
  locator.fingerprint === null || record?.exportable === false;

export const requireSuccessor = successorAction<YubiHsm>({
  serial: (hsm) => hsm.serial,
  async successors(hsm, old, salt) {
    const objects = await keyObjects(hsm);
    const sources = old.map(({ locator }) => ({ source: locator }));
    const copies = await matchCopies(sources, {
      keys: objects,
      kindOf: ({ info }) => kindOf(info),
      fingerprint: async (object, method) => (salt === null ? null : await fingerprintKey(hsm, object, salt, [method])),
      isNamesake: (object, { source }) => locatorOf(hsm.serial, object).label === source.label,
    });
    // The gate compares a namesake with the records of earlier runs.
    const namesakeOf = ({ locator: source }: KeyRef): HsmObject | undefined =>
      objects.find((object) => {
        const { class: keyClass, type, label } = locatorOf(hsm.serial, object);
        return keyClass === source.class && type === source.type && label === source.label;
      });
    return old.map((key, at) => {
      const copy = copies[at] ?? (isFoundByName(key) ? namesakeOf(key) : undefined);
      return copy ? refOf(hsm, copy) : null;
    });
  },
});
