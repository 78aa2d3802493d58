/**
 * find-key returns the one secret or private key with a given name. Manifests name keys in this way: by their label, or
 * by their id in hex.
 */

import { block, done } from '../../../../device/kit/action.ts';
import { FIND_KEY } from '../../../../device/kit/kek-contract.ts';
import { opensBackup, withoutBackupMark } from '../../../../device/names/backup-mark.ts';
import { KeyferryError } from '../../../../primitives/errors/keyferry-error.ts';
import { formsOfKey, formsOfName } from '../../../../primitives/keys/key-name.ts';
import { inWords, labelHex } from '../../../../primitives/keys/key-record.ts';
import { addTo } from '../../../../primitives/lists-by-key.ts';
import { type IndexMark, type ObjectIndex, type ObjectName, parseName } from '../../objects/object-index.ts';
import { pkcs11Action, type Token } from '../../token.ts';

/**
 * Finds keys by the forms of their labels and ids. A run looks for a key after each one that it has created, so only
 * the additions to the index are read.
 */
class KeysByForm {
  readonly #index: ObjectIndex;
  /** Names stay here after their objects were deleted. The index says how many objects have a name now. */
  readonly #names = new Map<string, string[]>();
  #mark: IndexMark | null = null;

  constructor(index: ObjectIndex) {
    this.#index = index;
  }

  find(forms: readonly string[]): readonly ObjectName[] {
    const { entries, mark } = this.#index.since(this.#mark);
    if (mark.additions !== this.#mark?.additions) this.#names.clear();
    this.#mark = mark;
    for (const [name] of entries) for (const form of formsOf(parseName(name))) addTo(this.#names, form, name);
    const names = new Set(forms.flatMap((form) => this.#names.get(form) ?? []));
    return [...names].flatMap((name) => this.#index.handles(name).map(() => parseName(name)));
  }
}

function formsOf(name: ObjectName): readonly string[] {
  if (name.class === 'public') return [];
  // A restore marks the id of its key pair, and must find the pair again if it is repeated with the same inputs.
  return opensBackup(name) ? [...formsOfKey(name), `id ${withoutBackupMark(name).id}`] : formsOfKey(name);
}

const KEYS = new WeakMap<ObjectIndex, KeysByForm>();

/** Throws `key-not-found` or `key-ambiguous`. */
async function keyNamed(token: Token, text: string): Promise<ObjectName> {
  await token.ensureIndexed();
  const keys = KEYS.get(token.index) ?? new KeysByForm(token.index);
  KEYS.set(token.index, keys);
  const similar = keys.find(formsOfName(text));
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
  spec: FIND_KEY,
  preview: (token, { name }) =>
    token.guard('reading', 'find a key', async () => {
      if (name === undefined) return [];
      try {
        const key = await keyNamed(token, name);
        return [{ level: 'duplicate', reason: `it is the ${inWords(key)}`, outputs: { key: token.ref(key) } }];
      } catch (error) {
        if (error instanceof KeyferryError && error.code === 'key-not-found') return [block(error.message)];
        if (error instanceof KeyferryError && error.code === 'key-ambiguous')
          return [block(`${error.message} Rename one of them, or use a label or id that only one key has.`)];
        throw error;
      }
    }),
  perform: (token, { args: { name } }) =>
    token.guard('reading', 'find a key', async () => done({ key: token.ref(await keyNamed(token, name)) })),
});
