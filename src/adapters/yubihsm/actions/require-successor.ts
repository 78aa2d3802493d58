/** require-successor: finds the key with the material of an old key, under any name. */
import { matchCopies } from '../../../device/kit/match-copies.ts';
import { successorAction } from '../../../device/kit/require-successor.ts';
import { fingerprintKey } from '../objects/fingerprints.ts';
import { kindOf, locatorOf } from '../objects/key-model.ts';
import { keyObjects, refOf } from '../objects/locate.ts';
import type { YubiHsm } from '../yubihsm.ts';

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
    return copies.map((copy) => (copy ? refOf(hsm, copy) : null));
  },
});
