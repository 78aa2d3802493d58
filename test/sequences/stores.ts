/** The kinds of stores in the search. Each is read and changed in its folder, without keyferry's adapter. */
import { createPrivateKey, createPublicKey, generateKeyPairSync, randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pemBlock } from '../../src/primitives/encoding/pem.ts';
import { KeyStore } from '../../src/simulators/kms/key-store.ts';
import { StateFile } from '../../src/simulators/state-file.ts';
import { type EngineKey, TransitEngine } from '../../src/simulators/vault/transit-engine.ts';
import { NO_QUOTAS, SETTLED_AT_ONCE } from '../support/kms/kms-route-files.ts';
import { certificateFor } from './certificates.ts';
import {
  type DeviceContents,
  type DeviceKey,
  deleteFromHsm,
  hex,
  materialOf,
  privateKeyOf,
  readHsm,
  storeInHsm,
} from './device-keys.ts';
import { type KeySpec, labelOf, PREFIX } from './themes.ts';
import { deleteFromYubiHsm, generateInYubiHsm, readYubiHsm } from './yubihsm-keys.ts';

export type StoreKind = 'pkcs11' | 'cloudhsm' | 'vault' | 'kms' | 'yubihsm' | 'keystore';

/** True for the stores with PKCS#11. keyferry retires keys and re-encrypts whole files only on these. */
export const isToken = (kind: StoreKind): boolean => kind === 'pkcs11' || kind === 'cloudhsm';
export const isService = (kind: StoreKind): boolean => kind === 'kms' || kind === 'vault';
export const holdsCertificates = (kind: StoreKind): boolean => kind !== 'kms' && kind !== 'cloudhsm';

interface Store {
  /** Returns the entry of the devices file. `dir` is the folder of the store, relative to that file. */
  readonly settings: (dir: string) => Readonly<Record<string, unknown>>;
  readonly read: (dir: string) => Partial<DeviceContents>;
  readonly delete?: (dir: string, label: string) => void;
  /** Absent for a token, whose keys the fixture generates with a playbook. */
  readonly generate?: (dir: string, label: string, spec: KeySpec) => Promise<void> | void;
  /** Gives an object new content, or creates it. */
  readonly change?: (dir: string, label: string) => Promise<void> | void;
}

const PLAIN_KEY = { ciphers: [], isExportable: false, publicKey: null, isCertified: false } as const;

export function using<Opened extends { close(): void }, Result>(
  opened: Opened,
  use: (opened: Opened) => Result,
): Result {
  try {
    return use(opened);
  } finally {
    opened.close();
  }
}

const simulated =
  (adapter: string, more = {}) =>
  (state: string) => ({ adapter, driver: 'simulated', 'accepts-real-keys': true, state, ...more });

/** Vault and AWS KMS keep a key in base64, and its type decides its uses. They read only their own ciphertexts. */
export function serviceKey(label: string, base64: string, type: KeySpec['type']): DeviceKey {
  const bytes = Buffer.from(base64, 'base64');
  if (type !== 'ec')
    return { ...PLAIN_KEY, label, material: hex(bytes), uses: type === 'aes' ? ['encrypt', 'decrypt'] : ['sign'] };
  const key = privateKeyOf(bytes);
  return { ...PLAIN_KEY, label, material: materialOf(key), uses: ['sign'], publicKey: createPublicKey(key) };
}

const VAULT_TYPES = { aes: 'aes256-gcm96', 'generic-secret': 'hmac', ec: 'ecdsa-p256', rsa: 'rsa-2048' } as const;

const vault: Store = {
  settings: simulated('vault'),
  read(stateDir) {
    const keys: DeviceKey[] = [];
    const apply = (value: unknown, id: string): void => {
      if (!id.startsWith(`key/${PREFIX}`) || value === '') return;
      const { type, versions, exportable, chains = {} } = JSON.parse(String(value)) as EngineKey;
      const kind = type === VAULT_TYPES.ec ? 'ec' : type === VAULT_TYPES.aes ? 'aes' : 'generic-secret';
      for (const [index, version] of versions.entries())
        keys.push({
          ...serviceKey(id.slice('key/'.length), version, kind),
          ciphers: ['vault-transit'],
          isExportable: exportable,
          isCertified: index + 1 in chains,
        });
    };
    new StateFile({ stateDir, name: 'vault', apply }).close();
    return { keys };
  },
  delete: (dir, label) => using(new TransitEngine(dir), (engine) => engine.update(label, () => null)),
  generate: (dir, label, { type, isExportable }) =>
    void using(new TransitEngine(dir), (engine) =>
      engine.create(label, { type: VAULT_TYPES[type], exportable: isExportable, key_size: 32 }),
    ),
  change: (dir, label) =>
    void using(new TransitEngine(dir), (engine) =>
      engine.respond({ method: 'POST', path: `transit/keys/${label}/rotate` }),
    ),
};

export const KMS_PLACE = { account: '123456789012', region: 'eu-west-1' };

function kmsLabel(store: KeyStore, id: string): string {
  return store.aliasesOf(id)[0]?.name.split('/').at(-1) ?? id;
}

const kms: Store = {
  settings: simulated('kms', { ...KMS_PLACE, quotas: NO_QUOTAS, ...SETTLED_AT_ONCE }),
  read: (dir) =>
    using(new KeyStore(dir, KMS_PLACE), (store) => ({
      keys: store
        .keys()
        .filter(({ isEnabled, deletion }) => isEnabled && deletion === null)
        .flatMap(({ id, spec, materials }) => {
          const type = spec === 'SYMMETRIC_DEFAULT' ? 'aes' : spec.startsWith('ECC') ? 'ec' : 'generic-secret';
          return materials.flatMap(({ bytes, validToMs }): DeviceKey[] => {
            if (bytes === null) return [];
            const expiry = validToMs === null ? {} : { expiresAt: validToMs };
            return [{ ...serviceKey(kmsLabel(store, id), bytes, type), ciphers: ['aws-kms'], ...expiry }];
          });
        }),
    })),
  // The key stays and loses its imported material, as it does when the material expires.
  delete: (dir, label) =>
    using(new KeyStore(dir, KMS_PLACE), (store) => {
      const entries = store
        .keys()
        .filter(({ id }) => kmsLabel(store, id) === label)
        .map((key) => ({ ...key, materials: key.materials.map((material) => ({ ...material, bytes: null })) }))
        .map((key) => ({ kind: 'key', key }) as const);
      store.change(() => ({ entries, result: undefined }));
    }),
};

const KEY_FILE = 'keys.pem';

/** Maps the `friendlyName` of each block of the key file to the block. */
function blocksIn(dir: string): Map<string, string> {
  const text = existsSync(join(dir, KEY_FILE)) ? readFileSync(join(dir, KEY_FILE), 'utf8') : '';
  const blocks = text.matchAll(/friendlyName: (\S+)\n(-----BEGIN.*?-----END[^\n]*\n)/gs);
  return new Map([...blocks].map(([, label = '', block = '']) => [label, block]));
}

function putBlock(dir: string, label: string, block: string): void {
  const blocks = [...blocksIn(dir).set(label, block)].map(
    ([name, each]) => `Bag Attributes\n    friendlyName: ${name}\n${each}`,
  );
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  writeFileSync(join(dir, KEY_FILE), blocks.join(''), { mode: 0o600 });
}

const newEcPair = () => generateKeyPairSync('ec', { namedCurve: 'P-256' });

/** A PEM file with EC keys, the certificate of a partner, and secrets in blocks that keyferry cannot move. */
const keystore: Store = {
  settings: (dir) => ({ adapter: 'keystore', driver: 'file', path: `${dir}/${KEY_FILE}` }),
  read(dir) {
    const blocks = [...blocksIn(dir)];
    const isKey = ([, block]: readonly [string, string]): boolean => block.includes('PRIVATE KEY');
    return {
      keys: blocks.filter(isKey).map(([label, block]) => {
        const material = materialOf(createPrivateKey(block));
        return { ...PLAIN_KEY, label, material, uses: ['sign'], isExportable: true };
      }),
      objects: blocks
        .filter((each) => !isKey(each))
        .map(([label, block]) => ({ label, content: hex(Buffer.from(block)) })),
    };
  },
  generate: (dir, label) =>
    putBlock(dir, label, String(newEcPair().privateKey.export({ type: 'pkcs8', format: 'pem' }))),
  change(dir, label) {
    const isCertificate = label === labelOf('partner');
    const block = isCertificate ? certificateFor(label, newEcPair().publicKey) : pemBlock('AES KEY', randomBytes(32));
    putBlock(dir, label, block);
  },
};

export const STORES: Readonly<Record<StoreKind, Store>> = {
  pkcs11: {
    settings: simulated('pkcs11', { 'crypto-workers': 0 }),
    read: readHsm,
    delete: deleteFromHsm,
    change: (dir, label) => storeInHsm(dir, label, randomBytes(16)),
  },
  cloudhsm: { settings: simulated('cloudhsm', { nodes: 2, 'crypto-workers': 0 }), read: readHsm },
  vault,
  kms,
  yubihsm: {
    settings: simulated('yubihsm'),
    read: readYubiHsm,
    delete: deleteFromYubiHsm,
    generate: generateInYubiHsm,
  },
  keystore,
};

export function readStore(kind: StoreKind, dir: string): DeviceContents {
  return { keys: [], objects: [], openers: [], ...(existsSync(dir) ? STORES[kind].read(dir) : {}) };
}
