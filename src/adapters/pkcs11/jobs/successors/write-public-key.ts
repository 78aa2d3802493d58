/** write-public-key for PKCS#11 devices. */
import { writePublicKeyBy } from '../../../../device/kit/successors/write-public-key.ts';
import { inWords } from '../../../../primitives/keys/key-record.ts';
import { locate } from '../../objects/locate.ts';
import { spkiOf } from '../../objects/public-half.ts';
import type { Token } from '../../token.ts';

export const writePublicKey = writePublicKeyBy<Token>((token, ref) =>
  token.guard('reading', `read the ${inWords(ref.locator)}`, async () => {
    const facts = await token.facts(await locate(token, ref), ref.locator.class === 'public' ? 'public' : 'private');
    return await spkiOf(token, facts);
  }),
);
