/**
 * export-public-key for PKCS#11 tokens. It also reads the name and the attributes of the public key, so that
 * import-public-half can give them to the copy. The plan already reads the public key, because it may be missing.
 */

import type { Finding } from '../../../device/adapter.ts';
import { block, note } from '../../../device/kit/action.ts';
import { exportPublicKeyBy, publicKeyOutputs, type ShownKey } from '../../../device/kit/export-public-key.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { inWords, type KeyRef, locatorName } from '../../../primitives/keys/key-record.ts';
import { locate } from '../objects/locate.ts';
import { publicHalfOf, spkiOf } from '../objects/public-half.ts';
import type { Token } from '../token.ts';

const read = (token: Token, key: KeyRef): Promise<ShownKey> =>
  token.guard('reading', `read the ${inWords(key.locator)}`, async () => {
    const facts = await token.recentFacts(await locate(token, key), key.locator.class);
    const spki = await spkiOf(token, facts);
    const half = facts.class === 'private' ? await publicHalfOf(token, facts, spki) : null;
    return half === null ? { spki } : { spki, name: { id: half.id, label: half.label }, traits: half.traits ?? {} };
  });

async function preview(token: Token, key: KeyRef): Promise<readonly Finding[]> {
  const { locator } = key;
  if (locator.class !== 'private') return [];
  try {
    const shown = await read(token, key);
    const half = { ...locator, class: 'public', ...shown.name } as const;
    const hasOwnName = locatorName(half) !== locatorName({ ...locator, class: 'public' });
    const reason = hasOwnName ? `its public key keeps its own name: ${inWords(half)}` : '';
    return [{ ...note(reason), outputs: publicKeyOutputs(shown) }];
  } catch (error) {
    if (error instanceof KeyferryError && error.code === 'capability-missing') return [block(error.message)];
    throw error;
  }
}

export const exportPublicKey = exportPublicKeyBy<Token>(read, preview);
