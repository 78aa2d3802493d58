/**
 * delete-key destroys one object. It reads the object again just before that, so that an outdated handle never destroys
 * another object.
 */

import { saltOf } from '../../../device/kit/acting-device.ts';
import { ABSENT, ambiguous, applied, block, done } from '../../../device/kit/action.ts';
import { key } from '../../../device/kit/arguments.ts';
import { inWords } from '../../../primitives/keys/key-record.ts';
import { object } from '../../../primitives/schema/shape.ts';
import { findByName, isNamesake, locate, lookRepeatedly, withFingerprint } from '../objects/locate.ts';
import { pkcs11Action } from '../token.ts';

export const deleteKey = pkcs11Action({
  spec: {
    name: 'delete-key',
    summary: 'Destroy a key on the device',
    effect: 'destroy',
    input: object({ key: key('The key to destroy') }),
    outputs: {},
    establishes: 'destroyed',
    pointOfNoReturn: true,
  },
  preview({ profile }, { key }) {
    if (key?.record?.attributes.destroyable !== false || key.changes?.destroyable === true) return [];
    const way = profile.attributeCommand ?? "the vendor's tool if the device allows that";
    return [
      block(
        `it cannot be destroyed, because destroyable is false; set that attribute with ${way}, or list the key under "leave"`,
      ),
    ];
  },
  async perform(token, { args: { key } }) {
    const what = inWords(key.locator);
    const handle = await token.guard('reading', `find the ${what}`, () => locate(token, key, 'change'));
    await token.guard('changing', `delete the ${what}`, () => token.destroy(handle));
    token.cache.forget(handle);
    token.index.remove(key.locator, handle);
    return done({});
  },
  async reconcile(token, { args }) {
    const { locator } = args.key;
    const { fingerprint } = locator;
    const salt = saltOf(args.key, token);
    return await token.guard('reading', `look for the ${inWords(locator)}`, async () => {
      const remaining = await lookRepeatedly(token, async () => {
        const matches = await findByName(token, locator);
        const same =
          fingerprint === null || salt === null || matches.length < 2
            ? matches
            : await withFingerprint(token, locator, matches, fingerprint, salt);
        return same.length === 0 ? undefined : same;
      });
      const [only] = remaining ?? [];
      if (remaining === undefined || only === undefined) return applied(done({}));
      if (remaining.length === 1) {
        // A second call would delete this object, whatever it is.
        if (!(await isNamesake(token, args.key, only))) return ABSENT;
        return ambiguous(
          `${token.name} has another key with the name ${inWords(locator)}, so the key may be deleted already`,
        );
      }
      return ambiguous(`${token.name} has ${remaining.length} objects with the name ${inWords(locator)}`);
    });
  },
});
