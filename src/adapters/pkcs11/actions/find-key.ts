/**
 * find-key returns the one secret or private key with a given name. Manifests name keys in this way: by their label, or
 * by their id in hex.
 */
import { addTo } from '../../../collections/lists-by-key.ts';
import { KeyferryError } from '../../../errors/keyferry-error.ts';
import { opensBackup, withoutBackupMark } from '../../../keys/backup-mark.ts';
import { formsOfKey, formsOfName } from '../../../keys/key-name.ts';
import { labelHex } from '../../../keys/key-record.ts';
import { object, required } from '../../../schema/shape.ts';
import { block, done } from '../../actions/action.ts';
import { inWords } from '../locate.ts';
import { type ObjectIndex, type ObjectName, parseName } from '../object-index.ts';
import { pkcs11Action, type Token } from '../token.ts';

/** Maps the forms of labels and ids to the keys that have them. */
function keysByName(index: ObjectIndex): ReadonlyMap<string, readonly ObjectName[]> {
  const keys = new Map<string, ObjectName[]>();
  for (const [text] of index.entries()) {
    const name = parseName(text);
    if (name.class === 'public') continue;
    // Scripts may name the pair of a backup by the id that it had before it was marked.
    const forms = opensBackup(name) ? [...formsOfKey(name), `id ${withoutBackupMark(name).id}`] : formsOfKey(name);
    for (const form of forms) addTo(keys, form, name);
  }
  return keys;
}

/** Throws `key-not-found` or `key-ambiguous`. */
async function keyNamed(token: Token, text: string): Promise<ObjectName> {
  await token.ensureIndexed();
  const keys = token.index.derived(keysByName);
  const similar = [...new Set(formsOfName(text).flatMap((form) => keys.get(form) ?? []))];
  // Other spellings count only if no key has exactly this name.
  const exact = similar.filter(({ label, id }) => label === labelHex(text) || id === text.toLowerCase());
  const matches = exact.length > 0 ? exact : similar;
  const [only] = matches;
  const name = JSON.stringify(text);
  if (only === undefined)
    throw token.fail('key-not-found', `the device has no secret or private key with the label or id ${name}.`);
  if (matches.length === 1) return only;
  const all = matches.map(inWords).join(', ');
  throw token.fail('key-ambiguous', `${matches.length} keys have the name ${name}: ${all}.`, 'Name the key by its id.');
}

export const findKey = pkcs11Action({
  spec: {
    name: 'find-key',
    summary: 'Find the one secret or private key with a given label or id',
    effect: 'read',
    input: object({ name: required({ kind: 'string', description: 'The label, or the id in hex' }) }),
    outputs: { key: { type: 'key', lifetime: 'permanent', description: 'The key' } },
  },
  preview: (token, { name }) =>
    token.guard('reading', 'find a key', async () => {
      if (name === undefined) return [];
      try {
        const key = await keyNamed(token, name);
        return [{ level: 'duplicate', reason: `it is the ${inWords(key)}`, outputs: { key: token.ref(key) } }];
      } catch (error) {
        if (error instanceof KeyferryError && ['key-not-found', 'key-ambiguous'].includes(error.code))
          return [block(error.message)];
        throw error;
      }
    }),
  perform: (token, { args: { name } }) =>
    token.guard('reading', 'find a key', async () => done({ key: token.ref(await keyNamed(token, name)) })),
});
