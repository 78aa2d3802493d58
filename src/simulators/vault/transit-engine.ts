/**
 * Answers the calls of the adapter as the transit engine of Vault 2.0.1 does, with its status codes and error texts.
 * It has the types that other devices have too. It has no tokens, policies, derived keys or minimum versions.
 */

import * as crypto from 'node:crypto';
import { parseChain, pemOf, roleOf } from '../../adapters/vault/chains.ts';
import type { Reply, Request } from '../../adapters/vault/messages.ts';
import { unwrapKwp, wrapKwp } from '../../primitives/keys/aes-key-wrap.ts';
import { newKeyPair } from '../../primitives/keys/new-key-pair.ts';
import { StateFile } from '../state-file.ts';
import { decryptPkcs1 } from '../yubihsm/rsa-keys.ts';

export interface EngineKey {
  readonly type: string;
  readonly exportable: boolean;
  readonly isImported?: boolean;
  readonly isDeletable?: boolean;
  /** In seconds. The engine only stores this setting, and never rotates a key by itself. */
  readonly rotationPeriod?: number;
  readonly minDecryption?: number;
  readonly minEncryption?: number;
  /** In base64: the bytes of a secret, PKCS#8, or the SPKI of a key without its private part. */
  readonly versions: readonly string[];
  readonly isPublic?: boolean;
  /** The certificate chains in PEM, by version. */
  readonly chains?: Readonly<Record<string, string>>;
}

/** The product and release that the engine plays. */
export interface EngineRelease {
  readonly product: 'vault' | 'openbao';
  readonly version: string;
}

export const DEFAULT_RELEASE: EngineRelease = { product: 'vault', version: '2.0.1' };

type Body = Readonly<Record<string, unknown>>;

class Refusal extends Error {
  readonly status: number;

  constructor(status: number, text: string) {
    super(text);
    this.status = status;
  }
}

function refuse(status: number, text: string): never {
  throw new Refusal(status, text);
}

const AES_BYTES: Readonly<Record<string, number>> = { 'aes128-gcm96': 16, 'aes256-gcm96': 32 };
const CURVES: Readonly<Record<string, string>> = {
  'ecdsa-p256': 'prime256v1',
  'ecdsa-p384': 'secp384r1',
  'ecdsa-p521': 'secp521r1',
};
const TYPES = [
  ...Object.keys(AES_BYTES),
  ...Object.keys(CURVES),
  'hmac',
  'rsa-2048',
  'rsa-3072',
  'rsa-4096',
  'ed25519',
];
const NAME = '(\\w(?:[\\w.-]*\\w)?)';
const ROUTE = new RegExp(`^transit/([a-z_-]+)(?:/${NAME}?)?(?:/${NAME})?(?:/(\\d+))?$`);
/** The real key has 4096 bits, which would take seconds to generate for each simulated device. */
const WRAPPING_BITS = 2048;

function rotationIn({ auto_rotate_period: seconds = 0 }: Body): Pick<EngineKey, 'rotationPeriod'> {
  if (seconds !== 0 && !(Number(seconds) >= 3600))
    refuse(400, 'auto rotate period must be 0 to disable or at least an hour');
  return seconds === 0 ? {} : { rotationPeriod: Number(seconds) };
}

/** A setting that the request does not name stays as it is. */
function configured(key: EngineKey, body: Body): EngineKey {
  const minDecryption = Math.max(1, Number(body.min_decryption_version ?? key.minDecryption ?? 1));
  const minEncryption = Number(body.min_encryption_version ?? key.minEncryption ?? 0);
  if (Math.max(minDecryption, minEncryption) > key.versions.length)
    refuse(400, `cannot set a minimum version above the latest key version ${key.versions.length}`);
  if (minEncryption > 0 && minEncryption < minDecryption)
    refuse(400, 'min encryption version must be greater than or equal to min decryption version');
  const { rotationPeriod = 0 } = body.auto_rotate_period === undefined ? key : rotationIn(body);
  const isDeletable = (body.deletion_allowed ?? key.isDeletable) === true;
  // Vault accepts false for an exportable key, and ignores it.
  const exportable = key.exportable || body.exportable === true;
  return { ...key, exportable, isDeletable, minDecryption, minEncryption, rotationPeriod };
}

const bytesOf = (text: unknown): Buffer => Buffer.from(String(text ?? ''), 'base64');
const isSecret = (type: string): boolean => type === 'hmac' || type in AES_BYTES;
const pkcs8Of = ({ privateKey }: { readonly privateKey: crypto.KeyObject }): Buffer =>
  privateKey.export({ type: 'pkcs8', format: 'der' });
const privateKeyOf = (key: Buffer): crypto.KeyObject => crypto.createPrivateKey({ key, type: 'pkcs8', format: 'der' });
const publicKeyOf = ({ isPublic }: EngineKey, version: string): crypto.KeyObject =>
  crypto.createPublicKey(
    isPublic ? { key: bytesOf(version), type: 'spki', format: 'der' } : privateKeyOf(bytesOf(version)),
  );

function generate(type: string, bytes = 32): Buffer {
  if (isSecret(type)) return crypto.randomBytes(AES_BYTES[type] ?? bytes);
  if (type === 'ed25519') return pkcs8Of(crypto.generateKeyPairSync('ed25519'));
  const namedCurve = CURVES[type];
  return pkcs8Of(newKeyPair(namedCurve === undefined ? { modulusLength: Number(type.slice(4)) } : { namedCurve }));
}

/** Returns the material as Vault keeps it, without the zeros that some devices append to PKCS#8. */
function checked(type: string, material: Buffer): Buffer {
  if (isSecret(type)) {
    const fits =
      type === 'hmac' ? material.length >= 32 && material.length <= 512 : material.length === AES_BYTES[type];
    return fits ? material : refuse(500, `invalid key size ${material.length} bytes for key type ${type}`);
  }
  const privateKey = privateKeyOf(material);
  const { modulusLength, namedCurve } = privateKey.asymmetricKeyDetails ?? {};
  const fits =
    type === `rsa-${modulusLength}` ||
    type === privateKey.asymmetricKeyType ||
    (type in CURVES && CURVES[type] === namedCurve);
  return fits ? pkcs8Of({ privateKey }) : refuse(500, `invalid key for key type ${type}`);
}

function withChain(key: EngineKey, body: Body, { product }: EngineRelease): EngineKey {
  const { certificate_chain: pem, version = key.versions.length } = body;
  if (isSecret(key.type)) refuse(400, `key type ${key.type} does not support signing`);
  const chain = parseChain(String(pem));
  const [leaf = refuse(400, 'provided certificate chain did not contain any valid PEM certificate'), ...issuers] =
    chain;
  const fail = (status: number, why: string): never => refuse(status, `failed to persist certificate chain: ${why}`);
  if (roleOf(leaf) === 'authority') fail(400, 'certificate in the first position is not a leaf certificate');
  if (issuers.some((each) => roleOf(each) === 'leaf'))
    fail(400, 'provided certificate chain contains more than one leaf certificate');
  // OpenBao, sdk/helper/keysutil/policy.go, PersistCertificateChain. It has another text for the middle of a chain.
  if (product === 'openbao' && issuers.some((each) => roleOf(each) !== 'authority'))
    fail(400, 'certificate in the last element is not a valid CA certificate');
  const material = key.versions[Number(version) - 1] ?? fail(400, 'no such key version');
  // Vault's text lacks the word "not".
  if (!leaf.publicKey.equals(publicKeyOf(key, material)))
    fail(500, 'leaf certificate public key does match the key version selected');
  return { ...key, chains: { ...key.chains, [Number(version)]: pemOf(chain).trimEnd() } };
}

export class TransitEngine {
  readonly #file: StateFile;
  /** An empty record is a deleted key. */
  readonly #records = new Map<string, string>();
  readonly #release: EngineRelease;

  constructor(stateDir: string | null, release = DEFAULT_RELEASE) {
    this.#release = release;
    const apply = (value: unknown, id: string): void =>
      void (value === '' ? this.#records.delete(id) : this.#records.set(id, String(value)));
    this.#file = new StateFile({ stateDir, name: 'vault', apply });
  }

  respond({ method, path, body = {} }: Request): Reply {
    this.#file.refresh();
    const [route = '', query] = path.split('?');
    if (route === 'sys/health') {
      const { product, version } = this.#release;
      const health = { cluster_id: this.#once('cluster', crypto.randomUUID), version };
      return { status: 200, body: product === 'openbao' ? health : { ...health, enterprise: false } };
    }
    try {
      const data = this.#answer(method, route, { ...Object.fromEntries(new URLSearchParams(query)), ...body });
      if (data === null) return { status: 404, body: { errors: [] } };
      return data === undefined ? { status: 204, body: {} } : { status: 200, body: { data } };
    } catch (error) {
      const isCrypto = error instanceof Error && 'library' in error;
      if (!(error instanceof Refusal) && !isCrypto) throw error;
      return { status: error instanceof Refusal ? error.status : 500, body: { errors: [error.message] } };
    }
  }

  /** Changes one key atomically. `change` returns null to delete it. */
  update(name: string, change: (key: EngineKey | undefined) => EngineKey | null): undefined {
    this.#file.change((put) => {
      const key = change(this.key(name));
      put(`key/${name}`, key === null ? '' : JSON.stringify(key));
    });
  }

  key(name: string): EngineKey | undefined {
    const record = this.#records.get(`key/${name}`);
    return record === undefined ? undefined : JSON.parse(record);
  }

  /** Like Vault, this keeps an existing key without an error. */
  create(name: string, body: Body): undefined {
    const { type = 'aes256-gcm96', exportable, key_size: size } = body;
    if (!TYPES.includes(String(type))) refuse(400, `unknown key type ${type}`);
    if (type === 'hmac' && !(Number(size) >= 32 && Number(size) <= 512)) refuse(400, `invalid key_size ${size}`);
    const versions = [generate(String(type), Number(size)).toString('base64')];
    this.update(
      name,
      (key) => key ?? { type: String(type), exportable: exportable === true, versions, ...rotationIn(body) },
    );
  }

  close(): void {
    this.#file.close();
  }

  #answer(method: string, route: string, body: Body): Body | null | undefined {
    if (route === 'sys/internal/ui/mounts/transit')
      return { type: 'transit', path: 'transit/', uuid: this.#once('mount', crypto.randomUUID) };
    const [, area, name = '', more, version] = ROUTE.exec(route) ?? refuse(404, 'unsupported path');
    switch (`${method} ${area}${area === 'keys' && more !== undefined ? `/${more}` : ''}`) {
      case 'GET wrapping_key':
        this.#once('wrapping', () => generate(`rsa-${WRAPPING_BITS}`).toString('base64'));
        return { public_key: crypto.createPublicKey(this.#wrappingKey()).export({ type: 'spki', format: 'pem' }) };
      case 'GET keys':
        return name === '' ? this.#list() : this.#read(name);
      case 'POST keys':
        return this.create(name, body);
      case 'DELETE keys':
        return this.update(name, (key) =>
          key?.isDeletable
            ? null
            : refuse(400, key ? 'deletion is not allowed for this key' : 'could not delete key; not found'),
        );
      case 'POST keys/config':
        return this.update(name, (key) =>
          configured(key ?? refuse(400, `no existing key named ${name} could be found`), body),
        );
      case 'POST keys/import':
        return this.update(name, (key) =>
          key ? refuse(500, 'the import path cannot be used with an existing key') : this.#imported(body),
        );
      case 'POST keys/import_version':
        return this.update(name, (key) =>
          key?.isImported
            ? { ...key, versions: [...key.versions, this.#unwrap(key.type, body)] }
            : refuse(500, 'the import_version endpoint can only be used with an imported key'),
        );
      case 'POST keys/set-certificate':
        return this.update(name, (key) =>
          withChain(key ?? refuse(400, `key with provided name '${name}' not found`), body, this.#release),
        );
      case 'POST keys/rotate':
        return this.update(name, (old) => {
          const key = old ?? refuse(400, 'key not found');
          const next = generate(key.type, bytesOf(key.versions[0]).length).toString('base64');
          return { ...key, isImported: false, versions: [...key.versions, next] };
        });
      case 'GET byok-export':
        // This path came with Vault 1.14: https://github.com/hashicorp/vault/pull/20736
        if (this.#release.version.localeCompare('1.14', 'en', { numeric: true }) < 0) refuse(404, 'unsupported path');
        return { keys: { [Number(version)]: this.#export(name, more ?? '', Number(version), body) } };
      default:
        return method === 'POST' ? this.#use(area ?? '', name, body) : refuse(404, 'unsupported path');
    }
  }

  #list(): Body | null {
    const keys = [...this.#records.keys()].flatMap((id) => (id.startsWith('key/') ? id.slice(4) : []));
    return keys.length === 0 ? null : { keys: keys.sort() };
  }

  #read(name: string): Body | null {
    const key = this.key(name);
    if (key === undefined) return null;
    const { type, exportable, versions, minDecryption = 1, minEncryption = 0 } = key;
    const shown = (version: string, index: number): unknown => {
      // The time of creation is not stored, so each material stands for a second of its own.
      if (isSecret(type)) return crypto.createHash('sha256').update(version).digest().readUInt32BE() >>> 1;
      const publicKey = publicKeyOf(key, version);
      const raw = (): string => publicKey.export({ type: 'spki', format: 'der' }).subarray(-32).toString('base64');
      return {
        certificate_chain: key.chains?.[index + 1] ?? '',
        public_key: type === 'ed25519' ? raw() : publicKey.export({ type: 'spki', format: 'pem' }),
      };
    };
    return {
      ...{ name, type, exportable, derived: false, supports_encryption: type in AES_BYTES || type.startsWith('rsa') },
      ...{
        auto_rotate_period: key.rotationPeriod ?? 0,
        imported_key: key.isImported === true,
        latest_version: versions.length,
        min_available_version: 0,
        min_decryption_version: minDecryption,
        min_encryption_version: minEncryption,
      },
      ...(type === 'hmac'
        ? { key_size: bytesOf(versions[0]).length }
        : {
            keys: Object.fromEntries(
              versions.map((each, index) => [index + 1, shown(each, index)]).slice(minDecryption - 1),
            ),
          }),
    };
  }

  #imported(body: Body): EngineKey {
    const type = String(body.type);
    if (!TYPES.includes(type)) refuse(400, `unknown key type: ${type}`);
    const key = { type, exportable: body.exportable === true, isImported: true, ...rotationIn(body) };
    if (typeof body.public_key !== 'string') return { ...key, versions: [this.#unwrap(type, body)] };
    const spki = crypto.createPublicKey(body.public_key).export({ type: 'spki', format: 'der' });
    return { ...key, isPublic: true, versions: [spki.toString('base64')] };
  }

  #unwrap(type: string, { ciphertext, hash_function: hash = 'SHA256' }: Body): string {
    const blob = bytesOf(ciphertext);
    const ephemeral = crypto.privateDecrypt(
      { key: this.#wrappingKey(), oaepHash: String(hash) },
      blob.subarray(0, WRAPPING_BITS / 8),
    );
    const material = unwrapKwp(ephemeral, blob.subarray(WRAPPING_BITS / 8)) ?? refuse(500, 'kwp: unwrap failed');
    return checked(type, material).toString('base64');
  }

  #export(receiver: string, name: string, version: number, { hash = 'SHA256' }: Body): string {
    const wrapping = this.key(receiver) ?? refuse(500, 'no such destination key to export to');
    const key = this.key(name) ?? refuse(500, 'no such source key for export');
    if (!key.exportable) refuse(400, 'key is not exportable');
    if (!wrapping.type.startsWith('rsa')) refuse(500, `message signing not supported for key type ${wrapping.type}`);
    if (version < (key.minDecryption ?? 1)) refuse(400, 'version for export is below minimum decryption version');
    const material = bytesOf(key.versions[version - 1] ?? refuse(400, 'version does not exist or cannot be found'));
    const ephemeral = crypto.randomBytes(32);
    const head = crypto.publicEncrypt(
      { key: publicKeyOf(wrapping, wrapping.versions.at(-1) ?? ''), oaepHash: String(hash) },
      ephemeral,
    );
    return Buffer.concat([head, wrapKwp(ephemeral, material) ?? Buffer.of()]).toString('base64');
  }

  #use(operation: string, name: string, body: Body): Body {
    if (operation === 'rewrap') return this.#use('encrypt', name, this.#use('decrypt', name, body));
    if (operation === 'encrypt' && this.key(name) === undefined) this.create(name, { type: body.type });
    const key = this.key(name) ?? refuse(400, 'encryption key not found');
    const [, named, sealed] = /^vault:v(\d+):(.*)$/.exec(String(body.ciphertext)) ?? [];
    const version = Number(named ?? body.key_version ?? key.versions.length);
    const material = bytesOf(key.versions[version - 1] ?? refuse(400, 'invalid key version'));
    if (version < (key.minDecryption ?? 1)) refuse(400, 'the version is disallowed by policy (too old)');
    if (operation !== 'decrypt' && version < (key.minEncryption ?? 0))
      refuse(400, 'requested version is less than the minimum encryption key version');
    const result = (...parts: readonly Buffer[]): string =>
      `vault:v${version}:${Buffer.concat(parts).toString('base64')}`;
    if (operation === 'hmac') {
      // Any other type has a separate HMAC key, which differs from that of a copy in another mount.
      const mount = Buffer.from(this.#once('mount', crypto.randomUUID));
      const secret = key.type === 'hmac' ? material : Buffer.concat([mount, material]);
      return { hmac: result(crypto.createHmac('sha256', secret).update(bytesOf(body.input)).digest()) };
    }
    if (operation === 'sign' && !isSecret(key.type)) {
      if (key.isPublic) refuse(500, 'requested version for signing does not contain a private part');
      const { RSA_PKCS1_PADDING, RSA_PKCS1_PSS_PADDING } = crypto.constants;
      const padding = body.signature_algorithm === 'pkcs1v15' ? RSA_PKCS1_PADDING : RSA_PKCS1_PSS_PADDING;
      const signer = { key: privateKeyOf(material), padding };
      return {
        signature: result(
          crypto.sign(
            key.type === 'ed25519' ? null : String(body.hash_algorithm ?? 'sha2-256').replace('2-', ''),
            bytesOf(body.input),
            key.type.startsWith('rsa') ? signer : signer.key,
          ),
        ),
      };
    }
    if (key.type.startsWith('rsa') && operation.endsWith('crypt')) {
      const oaep = { key: privateKeyOf(material), oaepHash: 'sha256' };
      if (operation === 'encrypt') return { ciphertext: result(crypto.publicEncrypt(oaep, bytesOf(body.plaintext))) };
      try {
        const isPkcs1 = body.padding_scheme === 'pkcs1v15';
        const plaintext = isPkcs1
          ? decryptPkcs1(oaep.key, bytesOf(sealed))
          : crypto.privateDecrypt(oaep, bytesOf(sealed));
        if (plaintext === null) throw new Error('the padding is wrong');
        return { plaintext: Buffer.from(plaintext).toString('base64') };
      } catch {
        return refuse(500, 'failed to RSA decrypt the ciphertext: crypto/rsa: decryption error');
      }
    }
    if (!(key.type in AES_BYTES) || !operation.endsWith('crypt'))
      refuse(400, `${operation} is not simulated for key type ${key.type}`);
    const algorithm = material.length === 16 ? 'aes-128-gcm' : 'aes-256-gcm';
    if (operation === 'encrypt') {
      const nonce = crypto.randomBytes(12);
      const cipher = crypto.createCipheriv(algorithm, material, nonce).setAAD(bytesOf(body.associated_data));
      return { ciphertext: result(nonce, cipher.update(bytesOf(body.plaintext)), cipher.final(), cipher.getAuthTag()) };
    }
    const bytes = bytesOf(sealed);
    try {
      const cipher = crypto
        .createDecipheriv(algorithm, material, bytes.subarray(0, 12))
        .setAAD(bytesOf(body.associated_data))
        .setAuthTag(bytes.subarray(-16));
      return { plaintext: Buffer.concat([cipher.update(bytes.subarray(12, -16)), cipher.final()]).toString('base64') };
    } catch {
      return refuse(400, 'cipher: message authentication failed');
    }
  }

  #wrappingKey(): crypto.KeyObject {
    return privateKeyOf(
      bytesOf(this.#records.get('wrapping') ?? refuse(500, 'no import key found; please first generate one')),
    );
  }

  /** Returns a value that is created when it is first needed. */
  #once(id: string, create: () => string): string {
    if (!this.#records.has(id)) this.#file.change((put) => void (this.#records.has(id) || put(id, create())));
    return this.#records.get(id) ?? '';
  }
}
