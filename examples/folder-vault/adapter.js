/**
 * A complete adapter for keyferry. Its device is a toy: a folder with one encrypted file for each key. The code of the
 * toy runs inside keyferry and sees the keys in plaintext, so use it only to learn. docs/automate/adapters.md walks through it.
 */
import * as crypto from 'node:crypto';
import { link, mkdir, open, readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { defineAdapter, defineDriver, KeyferryError, object, PROBE_BLOCKS, path, required } from 'keyferry/adapter';

/** @import { KeyStore, ProbeMethod, StoredKey, StoreFacts, WrappedKey } from 'keyferry/adapter' */
/** @typedef {StoredKey & { sealed: string }} VaultKey */

/** @param {string} text */
const digest = (text) => crypto.createHash('sha256').update(text).digest('hex').slice(0, 32);

const UNWRAP = /** @type {const} */ (['rsa-oaep-sha1', 'rsa-aes-kwp-sha1']);
/** The plan blocks all other types, because nothing could compare their copies. */
const BY_TYPE = /** @type {const} */ ({ aes: ['encrypt-ecb'], rsa: ['public-key'], ec: ['public-key'] });

/** The initial value of AES key wrap with padding (RFC 5649). */
const KWP_IV = Buffer.from('a65959a6', 'hex');

/** @param {Uint8Array} kek @param {Uint8Array} data */
function kwp(kek, data, isWrapping = false) {
  const create = isWrapping ? crypto.createCipheriv : crypto.createDecipheriv;
  const cipher = create(`id-aes${kek.length * 8}-wrap-pad`, kek, KWP_IV);
  return Buffer.concat([cipher.update(data), cipher.final()]);
}

/** @implements {KeyStore<VaultKey>} */
class FolderVault {
  /** @param {string} folder @param {Buffer} masterKey */
  constructor(folder, masterKey) {
    this.folder = folder;
    this.masterKey = masterKey;
  }

  // 1. keyferry reads the device with these five methods.

  /** @returns {Promise<StoreFacts>} */
  async describe() {
    return {
      serial: JSON.parse(await readFile(join(this.folder, 'vault'), 'utf8')).serial,
      trust: 'software',
      manufacturer: 'keyferry',
      model: 'folder vault',
      capabilities: { unwrap: UNWRAP, fingerprints: ['encrypt-ecb', 'public-key'], fingerprintsByType: BY_TYPE },
    };
  }

  /** @param {string} [label] @returns {Promise<VaultKey[]>} */
  async keys(label) {
    const start = label === undefined ? '' : digest(label);
    const names = (await readdir(this.folder)).filter((name) => name.startsWith(start) && name.endsWith('.key'));
    const keys = [];
    for (const name of names) keys.push(JSON.parse(await readFile(join(this.folder, name), 'utf8')));
    return keys;
  }

  /** The vault holds nothing but keys. Without this declaration, `check` says that it has seen only the keys. */
  async otherObjects() {
    return [];
  }

  /** @param {VaultKey} key @param {ProbeMethod} method */
  async probe(key, method) {
    if (method !== 'encrypt-ecb') return null;
    return crypto.createCipheriv(`aes-${key.bits}-ecb`, this.material(key), null).update(PROBE_BLOCKS);
  }

  /** @param {VaultKey} key */
  async publicKey(key) {
    return crypto.createPublicKey(this.privateKey(key)).export({ type: 'spki', format: 'der' });
  }

  // 2. These three change it. keyferry has chosen the name of a new key, so it finds the key after a lost reply.

  /** @param {StoredKey} key */
  async generatePair(key) {
    const { privateKey } = crypto.generateKeyPairSync('rsa', { modulusLength: key.bits });
    await this.add(key, privateKey.export({ type: 'pkcs8', format: 'der' }));
  }

  /** @param {StoredKey} key @param {WrappedKey} wrapped @param {VaultKey} pair */
  async unwrap(key, { mechanism, bytes }, pair) {
    let material;
    try {
      material = crypto.privateDecrypt(
        { key: this.privateKey(pair), oaepHash: 'sha1' },
        bytes.subarray(0, pair.bits / 8),
      );
      if (mechanism === 'rsa-aes-kwp-sha1') material = kwp(material, bytes.subarray(pair.bits / 8));
    } catch {
      // Say `not-applied` only where it is certain. Without it, keyferry looks at the device before it tries again.
      throw new KeyferryError('device-refused', 'The wrapped key is damaged.', { outcome: 'not-applied' });
    }
    await this.add(key, material);
  }

  /** @param {VaultKey} key */
  async delete(key) {
    await rm(this.fileOf(key));
  }

  // 3. The rest is the toy itself. A real adapter calls its device here.

  /** @param {StoredKey} key */
  fileOf(key) {
    return join(this.folder, `${digest(key.label)}-${key.class}-${digest(key.id)}.key`);
  }

  /** @param {StoredKey} key @param {Uint8Array} material */
  add(key, material) {
    return create(this.fileOf(key), {
      ...key,
      sealed: kwp(this.masterKey, material, true).toString('hex'),
    });
  }

  /** @param {VaultKey} key */
  material(key) {
    return kwp(this.masterKey, Buffer.from(key.sealed, 'hex'));
  }

  /** @param {VaultKey} key */
  privateKey(key) {
    return crypto.createPrivateKey({ key: this.material(key), type: 'pkcs8', format: 'der' });
  }
}

/** A file appears whole or not at all, and never replaces another. @param {string} file @param {object} content */
async function create(file, content) {
  const draft = `${file}.${crypto.randomUUID()}.draft`;
  const handle = await open(draft, 'wx', 0o600);
  await handle.writeFile(JSON.stringify(content));
  await handle.sync().finally(() => handle.close());
  await link(draft, file).finally(() => rm(draft));
}

// 4. A driver says which settings the devices file has, and opens the device with them.

const settings = object({
  folder: required(path('The folder with the keys')),
  password: required({ kind: 'opaque', type: 'secret', description: 'Encrypts the keys' }),
});

const folder = defineDriver(settings, async ({ folder }, context) => {
  const password = (await context.secret('password')).reveal();
  /** @param {string} serial */
  const masterKey = (serial) => crypto.scryptSync(password, serial, 32);
  await mkdir(folder, { recursive: true, mode: 0o700 });
  if (!(await readdir(folder)).includes('vault')) {
    const serial = crypto.randomUUID();
    await create(join(folder, 'vault'), { serial, check: digest(masterKey(serial).toString('hex')) });
  }
  const { serial, check } = JSON.parse(await readFile(join(folder, 'vault'), 'utf8'));
  const key = masterKey(serial);
  if (digest(key.toString('hex')) !== check) throw new KeyferryError('credentials-refused', 'The password is wrong.');
  return new FolderVault(folder, key);
});

// 5. `target` becomes the actions that `to-hsm` needs, with the detection of keys that have arrived already.

export const adapter = defineAdapter({
  api: 1,
  name: 'folder-vault',
  summary: 'A toy vault in a folder',
  drivers: { folder },
  target: {
    generatePair: (vault, key) => vault.generatePair(key),
    unwrap: (vault, key, wrapped, pair) => vault.unwrap(key, wrapped, pair),
    refusal: (_vault, { type }) => (['aes', 'rsa', 'ec'].includes(type) ? null : 'it keeps only AES, RSA and EC keys'),
  },
});
