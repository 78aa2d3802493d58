/** get-attributes for PKCS#11 tokens. */
import { getAttributesBy } from '../../../../device/kit/get-attributes.ts';
import { inWords } from '../../../../primitives/keys/key-record.ts';
import { recordOf } from '../../objects/key-record.ts';
import { locate } from '../../objects/locate.ts';
import { checkValue } from '../../operations/fingerprints.ts';
import type { Token } from '../../token.ts';

export const getAttributes = getAttributesBy<Token>({
  read: (token, ref) =>
    token.guard('reading', `read the ${inWords(ref.locator)}`, async () => {
      const facts = await token.facts(await locate(token, ref), ref.locator.class);
      return recordOf(token, facts, await checkValue(token, facts), null);
    }),
});
