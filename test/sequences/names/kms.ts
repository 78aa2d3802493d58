/** Reads and changes the aliases and tags in a simulated AWS KMS. The name of a key is its alias. */
import { generateKeyPairSync, randomBytes, randomUUID } from 'node:crypto';
import type { KeyRecord } from '../../../src/simulators/kms/key-record.ts';
import { type Entry, KeyStore } from '../../../src/simulators/kms/key-store.ts';
import { KMS_PLACE, serviceKey, using } from '../stores.ts';
import type { NamedKey, NamedStore } from './named-key.ts';

export const aliasFor = (label: string): string => (label.startsWith('alias/') ? label : `alias/keyferry/${label}`);

function commit(dir: string, entriesOf: (store: KeyStore) => readonly Entry[]): void {
  using(new KeyStore(dir, KMS_PLACE), (store) => store.change(() => ({ entries: entriesOf(store), result: null })));
}

const pointing = (label: string, keyId: string): Entry => ({
  kind: 'alias',
  alias: { name: aliasFor(label), keyId, createdMs: 0, updatedMs: 0 },
});

export const pointAlias = (dir: string, alias: string, keyId: string): void =>
  commit(dir, () => [pointing(alias, keyId)]);

export function changeTags(dir: string, id: string, tagsOf: (tags: KeyRecord['tags']) => KeyRecord['tags']): void {
  commit(dir, (store) => {
    const key = store.key(id);
    return key === undefined ? [] : [{ kind: 'key', key: { ...key, tags: tagsOf(key.tags) } }];
  });
}

/** Returns a key that AWS KMS has generated for somebody else. */
function foreignKey(isPair: boolean): KeyRecord {
  const bytes = isPair
    ? generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ type: 'pkcs8', format: 'der' })
    : randomBytes(32);
  const lasting = { expirationModel: null, validToMs: null, description: null, rotatedMs: null };
  const owner = { AWS: `arn:aws:iam::${KMS_PLACE.account}:root` };
  const statement = { Effect: 'Allow', Principal: owner, Action: 'kms:*', Resource: '*' };
  return {
    id: randomUUID(),
    spec: isPair ? 'ECC_NIST_P256' : 'SYMMETRIC_DEFAULT',
    usage: isPair ? 'SIGN_VERIFY' : 'ENCRYPT_DECRYPT',
    origin: 'AWS_KMS',
    isMultiRegion: false,
    createdMs: 0,
    description: '',
    isEnabled: true,
    deletion: null,
    policy: JSON.stringify({ Version: '2012-10-17', Statement: [statement] }),
    tags: [],
    materials: [{ id: randomBytes(32).toString('hex'), state: 'CURRENT', bytes: bytes.toString('base64'), ...lasting }],
    token: { newest: null },
    rotation: null,
    onDemandRotations: 0,
  };
}

const withoutAliases = ({ aliases = [] }: NamedKey): readonly Entry[] =>
  aliases.map((name) => ({ kind: 'no-alias', name }));

export const kms: NamedStore = {
  keys: (dir) =>
    using(new KeyStore(dir, KMS_PLACE), (store) =>
      store.keys().flatMap(({ id, spec, isEnabled, deletion, materials }) => {
        const bytes = materials.find(({ state }) => state === 'CURRENT')?.bytes;
        if (!isEnabled || deletion !== null || !bytes) return [];
        const aliases = store.aliasesOf(id).map(({ name }) => name);
        return { ...serviceKey(aliases[0] ?? '', bytes, spec === 'SYMMETRIC_DEFAULT' ? 'aes' : 'ec'), id, aliases };
      }),
    ),
  rename: (dir, key, { label }) => commit(dir, () => [...withoutAliases(key), pointing(label, key.id)]),
  duplicate: (dir, key, { label }) => pointAlias(dir, label, key.id),
  remove: (dir, key) => commit(dir, () => [...withoutAliases(key), { kind: 'no-key', id: key.id }]),
  async generate(fixture, device, label, { type }) {
    const key = foreignKey(type === 'ec');
    commit(fixture.path(device), () => [{ kind: 'key', key }, pointing(label, key.id)]);
  },
};
