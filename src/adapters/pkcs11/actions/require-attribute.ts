/** require-attribute for PKCS#11 tokens. It uses attributes that were read a moment ago, if there are any. */
import { requireAttributeBy } from '../../../device/kit/require-attribute.ts';
import { asChanged } from '../../../primitives/keys/attribute-change.ts';
import { inWords } from '../../../primitives/keys/key-record.ts';
import { whyNotExportable } from '../objects/key-record.ts';
import { locate } from '../objects/locate.ts';
import type { Token } from '../token.ts';

export const requireAttribute = requireAttributeBy<Token>({
  inWords,
  look: (token, ref, name) =>
    token.guard(
      'reading',
      () => `check the ${inWords(ref.locator)}`,
      async () => {
        const facts = asChanged(await token.recentFacts(await locate(token, ref), ref.locator.class), ref);
        const why = name === 'extractable' && facts.failure !== undefined ? whyNotExportable(facts) : null;
        return why === null ? { value: facts.attributes[name] } : { value: false, why };
      },
    ),
});
