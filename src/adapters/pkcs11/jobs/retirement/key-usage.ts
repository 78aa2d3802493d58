/** Switches the uses of a key off and on through PKCS#11, all of them in one call. */

import { inList, usageActions } from '../../../../device/kit/usage-actions.ts';
import type { KeyAttributes } from '../../../../keys/key-record.ts';
import { inWords } from '../../../../keys/key-record.ts';
import { boolAttribute, CKA_OF } from '../../module/attribute-codec.ts';
import { factsToChange, findByName, findInIndex, lookRepeatedly } from '../../objects/locate.ts';
import type { Token } from '../../token.ts';

export const USAGE_ACTIONS = usageActions<Token>({
  isOneByOne: false,
  refusal: ({ name, profile }, uses) =>
    profile.canSetAttributes
      ? null
      : `${name} cannot change the usage of an existing key through PKCS#11; switch off ${inList(uses)} with ${profile.attributeCommand ?? "the vendor's tool"}, then run this step again`,
  async open(token, ref) {
    const what = inWords(ref.locator);
    const { handle, attributes } = await token.guard('reading', `read the ${what}`, () => factsToChange(token, ref));
    return {
      attributes,
      async set(uses, value) {
        const template = uses.map((name) => boolAttribute(CKA_OF[name], value));
        await token.guard('changing', `switch ${inList(uses)} of the ${what} ${value ? 'on' : 'off'}`, () =>
          token.pool.use((session) => token.module.C_SetAttributeValue(session, handle, template)),
        );
        token.cache.forget(handle);
        const after = await token.guard('checking', `read the ${what} back`, () =>
          token.facts(handle, ref.locator.class),
        );
        return after.attributes;
      },
    };
  },
  look: (token, { locator }, { wasAnswered, isSettled }) =>
    token.guard('reading', `look at the ${inWords(locator)}`, async () => {
      let attributes: KeyAttributes | undefined;
      await lookRepeatedly(token, async () => {
        // A rollback asks about every key, and a search for each of them would take as long as the device has keys.
        const indexed = wasAnswered ? await findInIndex(token, locator) : [];
        const [handle, ...others] = indexed.length === 1 ? indexed : await findByName(token, locator);
        const isOne = handle !== undefined && others.length === 0;
        attributes = isOne ? (await token.facts(handle, locator.class)).attributes : undefined;
        return attributes !== undefined && isSettled(attributes) ? true : undefined;
      });
      return attributes ?? `none or several objects have the name ${inWords(locator)}`;
    }),
});
