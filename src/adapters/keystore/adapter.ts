/**
 * The adapter `keystore`: a PKCS#12, JKS, PEM or JWK file as a source of keys. docs/devices/key-files.md describes it.
 */
import { createPublicKey } from 'node:crypto';
import type { Adapter } from '../../device/adapter.ts';
import { ABSENT, applied, blocks, done } from '../../device/kit/action.ts';
import { DELETE_KEY } from '../../device/kit/contracts.ts';
import { type AdapterDefinition, defineDriver, defineOwnAdapter } from '../../device/store/define-adapter.ts';
import { actionsIn } from '../../device/store/store-actions.ts';
import { oaepCapacity } from '../../primitives/keys/wrap-mechanism.ts';
import { object, optional, path, required } from '../../primitives/schema/shape.ts';
import { readsDataKeys } from './data-keys.ts';
import { generate, mechanismNamed, wrap } from './key-operations.ts';
import { Keystore } from './keystore.ts';
import { readKeystore } from './read-keystore.ts';

export const MORE_KEY_PASSWORDS = [2, 3, 4, 5, 6, 7, 8, 9].map((number) => `key-password-${number}`);

const settings = object({
  path: required(path('The PKCS#12, JKS, PEM, OpenSSH or JWK file')),
  password: optional({ kind: 'opaque', type: 'secret', description: 'The password of the file' }),
  'key-password': optional({
    kind: 'opaque',
    type: 'secret',
    description: 'The password of the keys in the file, if it differs from the password of the file',
  }),
  ...Object.fromEntries(
    MORE_KEY_PASSWORDS.map((name) => [
      name,
      optional({
        kind: 'opaque',
        type: 'secret',
        description: 'Another password, for keys that the other passwords do not open',
      }),
    ]),
  ),
});

const file = defineDriver(settings, async (values, context) => {
  const given = async (name: string): Promise<string[]> =>
    name in values ? [(await context.secret(name)).reveal()] : [];
  const [store = ''] = await given('password');
  const own: string[] = [];
  for (const name of ['key-password', ...MORE_KEY_PASSWORDS]) own.push(...(await given(name)));
  const keys = [...new Set([...own, store])];
  return new Keystore(await readKeystore(values.path, { store, keys }));
});

/** Replaces the common action, so that the plan blocks the keys of the file. */
const deleteKey = actionsIn<Keystore>()({
  spec: { ...DELETE_KEY, summary: 'Delete a temporary key. The keys of the file cannot be deleted' },
  preview: ({ store }, { key }) => blocks(key === undefined ? null : store.deletionRefusal(key.locator)),
  async perform(open, { args: { key } }) {
    const refusal = open.store.deletionRefusal(key.locator);
    if (refusal !== null) throw open.fail('key-not-permitted', `${refusal}.`);
    // The public key of a generated pair is deleted with its private key.
    const held = key.locator.class === 'public' ? await open.stored(key) : await open.locate(key);
    if (held !== null) await open.store.delete(held);
    return done({});
  },
  reconcile: async (open, { args: { key } }) =>
    open.store.deletionRefusal(key.locator) === null && (await open.stored(key)) === null ? applied(done({})) : ABSENT,
});

/** Targets have wrapping keys of at least this size. */
const MIN_WRAPPING_BITS = 2048;

const definition: AdapterDefinition<Keystore> = {
  name: 'keystore',
  summary: 'A PKCS#12, JKS, PEM or JWK file, as a read-only source in plaintext',
  drivers: { file },
  source: {
    isPlaintext: true,
    canGenerate: () => true,
    generate: async (store, key) => store.add(await generate(key)),
    async importPublicKey(store, key, der) {
      const spki = Buffer.from(der);
      store.add({ ...key, spki, material: createPublicKey({ key: spki, type: 'spki', format: 'der' }) });
    },
    wrap: async (_store, key, wrappingKey, mechanism) => wrap(key, wrappingKey, mechanism),
    refusal(_store, { bits, refusal }, mechanism) {
      if (refusal !== undefined) return refusal;
      const { kind, hash = 'sha1' } = mechanismNamed(mechanism) ?? {};
      const isTooLong = kind === 'rsa-oaep' && bits > 8 * oaepCapacity(MIN_WRAPPING_BITS, hash);
      return isTooLong ? 'the secret is too long for RSA-OAEP' : null;
    },
    furtherUses: (_store, { furtherUses = [] }) => furtherUses,
    certificates: async (store, key) => store.chains.of(key),
    leftBehind: async (store) => store.leftBehind(),
  },
  actions: [deleteKey],
};

export const keystore: Adapter = defineOwnAdapter(definition, readsDataKeys);
