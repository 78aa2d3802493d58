/** Disables and enables the uses of a key through PKCS#11, all of them in one call. */

import { inList, usageActions } from '../../../../device/kit/usage-actions.ts';
import { KeyferryError } from '../../../../primitives/errors/keyferry-error.ts';
import type { KeyAttributes, KeyRef } from '../../../../primitives/keys/key-record.ts';
import { inWords } from '../../../../primitives/keys/key-record.ts';
import { boolAttribute, CKA_OF } from '../../module/attribute-codec.ts';
import type { Handle } from '../../module/cryptoki.ts';
import { factsToChange, findByName, findInIndex, locate, lookRepeatedly } from '../../objects/locate.ts';
import type { Token } from '../../token.ts';
import { refusalToSwitch } from './switch-trial.ts';

const DECLARE = 'its policy forbids that, give it capabilities: { switch-off: false } in the devices file';

/** Only the run finds a device that refuses this for stored keys alone. */
function withSetting(error: unknown): unknown {
  if (!(error instanceof KeyferryError)) return error;
  const message = `${error.message} If ${DECLARE}.`;
  return new KeyferryError(error.code, message, { ...error.toRecord(), cause: error });
}

/** Returns undefined if the material does not show which of the objects with one name is the key. */
const byMaterial = (token: Token, key: KeyRef): Promise<Handle | undefined> =>
  locate(token, key, 'change').catch((error: unknown) => {
    if (error instanceof KeyferryError && (error.code === 'key-ambiguous' || error.code === 'key-not-found'))
      return undefined;
    throw error;
  });

export const USAGE_ACTIONS = usageActions<Token>({
  isOneByOne: false,
  async refusal(token, uses) {
    const { name, profile } = token;
    if (!profile.canSetAttributes)
      return `${name} cannot change the usage of an existing key through PKCS#11; disable ${inList(uses)} with ${profile.attributeCommand ?? "the vendor's tool"}, then run this step again`;
    const failure = await token.guard('reading', 'disable a throw-away key', () => refusalToSwitch(token));
    if (failure === null) return null;
    return `${name} refuses to disable a session key (C_SetAttributeValue: ${failure}); if ${DECLARE}; if it refuses only session keys, write true there`;
  },
  async open(token, ref) {
    const what = inWords(ref.locator);
    const { handle, attributes } = await token.guard('reading', `read the ${what}`, () => factsToChange(token, ref));
    return {
      attributes,
      async set(uses, value) {
        const template = uses.map((name) => boolAttribute(CKA_OF[name], value));
        await token
          .guard('changing', `switch ${inList(uses)} of the ${what} ${value ? 'on' : 'off'}`, () =>
            token.pool.use((session) => token.module.C_SetAttributeValue(session, handle, template)),
          )
          .catch((error: unknown) => Promise.reject(value ? error : withSetting(error)));
        token.cache.forget(handle);
        const after = await token.guard('checking', `read the ${what} back`, () =>
          token.facts(handle, ref.locator.class),
        );
        return after.attributes;
      },
    };
  },
  look: (token, ref, { wasAnswered, isSettled }) =>
    token.guard('reading', `look at the ${inWords(ref.locator)}`, async () => {
      const { locator } = ref;
      let attributes: KeyAttributes | undefined;
      await lookRepeatedly(token, async () => {
        // A rollback asks about every key, and a search for each of them would take as long as the device has keys.
        const indexed = wasAnswered ? await findInIndex(token, locator) : [];
        const named = indexed.length === 1 ? indexed : await findByName(token, locator);
        const handle = named.length > 1 ? await byMaterial(token, ref) : named[0];
        attributes = handle === undefined ? undefined : (await token.facts(handle, locator.class)).attributes;
        return attributes !== undefined && isSettled(attributes) ? true : undefined;
      });
      return attributes ?? `none or several objects have the name ${inWords(locator)}`;
    }),
});
