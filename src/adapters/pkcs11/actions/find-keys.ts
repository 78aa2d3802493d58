/**
 * find-keys for PKCS#11 tokens. It refreshes the token's index and searches there, so that it does not have to read
 * each of a million keys.
 */
import { wantedId } from '../../../device/kit/arguments.ts';
import { findKeysBy } from '../../../device/kit/find-keys.ts';
import { parseName } from '../objects/object-index.ts';
import type { Token } from '../token.ts';

export const findKeys = findKeysBy<Token>({
  order: 'names',
  id: wantedId,
  locatorId: (text) => text.toLowerCase(),
  find: (token, isWanted) =>
    token.guard('reading', 'find keys', async () => {
      await token.refresh();
      const names: string[] = [];
      for (const [name] of token.index.entries()) if (isWanted(parseName(name))) names.push(name);
      return names.sort().map((name) => token.ref(parseName(name)));
    }),
});
