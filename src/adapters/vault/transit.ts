/** One mount of the transit engine, as a KeyStore. */
import { createPublicKey, randomUUID } from 'node:crypto';
import {
  type EcbSample,
  KeyferryError,
  type KeyStore,
  PROBE_MESSAGE,
  type ProbeMethod,
  type SignatureHash,
  type StoredKey,
  type StoredObject,
  type StoreFacts,
} from '../../adapter.ts';
import { type Api, errorText } from './api.ts';
import { chainObjects } from './chains.ts';
import { rotationOf } from './key-settings.ts';
import { createdAt, isComparable, type Policy, type TransitKey, typeOf, versionsOf, WRAPPING_KEY } from './keys.ts';
import type { Reply } from './messages.ts';
import { namesFor } from './names.ts';

export interface TransitOptions extends Pick<StoreFacts, 'trust'> {
  readonly mount: string;
  readonly sessions: number;
}

/** Vault reads and writes only the RSA-AES key wrap. */
const MECHANISMS = ['rsa-aes-kwp-sha256', 'rsa-aes-kwp-sha1'];
/** The number of keys that an inventory asks for at the same time. */
const BATCH = 64;
const NONCE_BYTES = 12;
/** The GCM tag of an empty message is the encryption of its nonce and this counter (NIST SP 800-38D §7.1). */
const COUNTER = Buffer.of(0, 0, 0, 1);

export const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64');
/** Ciphertexts, HMACs and signatures begin with `vault:vN:`. */
const bytesOf = (result: string): Buffer => Buffer.from(result.slice(result.lastIndexOf(':') + 1), 'base64');
export const hashOf = (mechanism: string): string => (mechanism.endsWith('sha1') ? 'SHA1' : 'SHA256');

/** A missing key and an empty mount have no error text. A missing mount has one, and a proxy sends no list at all. */
const isAbsent = ({ status, body: { errors } }: Reply): boolean =>
  status === 404 && Array.isArray(errors) && errors.length === 0;

export class Transit implements KeyStore<TransitKey> {
  readonly api: Api;
  readonly #options: TransitOptions;
  #health: Reply['body'] = {};

  constructor(api: Api, options: TransitOptions) {
    this.api = api;
    this.#options = options;
  }

  async describe(): Promise<StoreFacts> {
    const { api } = this;
    const { mount, trust, sessions } = this.#options;
    const healthCall = { method: 'GET', path: 'sys/health?standbyok=true&perfstandbyok=true' } as const;
    const health = await api.send(healthCall);
    const { cluster_id: cluster, version } = health.body;
    if (health.status !== 200 || typeof cluster !== 'string') throw api.refusal(healthCall, health);
    this.#health = health.body;
    return {
      // The uuid stays when the mount is moved, and changes when it is created again.
      serial: `vault:${cluster}:${await this.#mountId()}`,
      ...{ trust, manufacturer: 'Vault or OpenBao', model: 'transit', label: mount, firmware: String(version) },
      scope: `the mount ${mount}, and not for other mounts or namespaces of this server`,
      capabilities: {
        ...{ wrap: MECHANISMS, unwrap: MECHANISMS, generate: ['aes', 'generic-secret', 'rsa', 'ec'], sessions },
        ...{ fingerprints: ['mac', 'public-key'], needsChallenges: true, hasNoUsageFlags: true },
        hasOwnChallenges: true,
        // An import can still take effect after its connection was cut.
        settle: { reads: 3, intervalMs: trust === 'simulated' ? 0 : 250 },
      },
    };
  }

  /**
   * Returns the KDF that this server gives to an imported derived key, or null if that is not known. No parameter
   * chooses it. Observed: Vault 1.19.0 takes the counter mode, and Vault 1.21.4 and 2.0.1 take HKDF. The source of
   * OpenBao has the counter mode, and its health report lacks the field `enterprise`.
   */
  get importedKdf(): string | null {
    if (this.#health.enterprise === undefined || this.#since('1.19.0') <= 0) return 'hmac-sha256-counter';
    return this.#since('1.21.4') >= 0 ? 'hkdf_sha256' : null;
  }

  /** Vault 1 lacked the field `enterprise` too, and the releases of OpenBao begin with 2.0. */
  get isOpenBao(): boolean {
    return this.#health.enterprise === undefined && !this.#release.startsWith('1.');
  }

  /**
   * Returns null unless the server is too old for `byok-export` (https://github.com/hashicorp/vault/pull/20736). A
   * server may hide its version. Its refusal of the first export then shows the problem.
   */
  get whyNoExport(): string | null {
    if (!/^\d+\.\d+/.test(this.#release) || this.#since('1.14') >= 0) return null;
    return `Vault ${this.#release} cannot export wrapped keys; upgrade it to 1.14 or later`;
  }

  get #release(): string {
    return String(this.#health.version).split('+')[0] ?? '';
  }

  /** Negative if the server is older than `release`, and positive if it is newer. */
  #since(release: string): number {
    return this.#release.localeCompare(release, 'en', { numeric: true });
  }

  async dropCaches(): Promise<void> {
    // Every call asks the server.
  }

  async #mountId(): Promise<string> {
    const { api } = this;
    const { mount } = this.#options;
    const call = { method: 'GET', path: `sys/internal/ui/mounts/${mount}` } as const;
    const reply = await api.reply(call);
    if (errorText(reply).includes('preflight capability check'))
      throw api.fail('permission-missing', `there is no mount ${mount}, or the token has no right on it.`, {
        hint: 'Check the setting "mount", and the policies of the token.',
      });
    const { type, uuid, path } = api.dataOf<Readonly<Record<'type' | 'uuid' | 'path', string>>>(call, reply);
    if (type !== 'transit' || !`/${path}`.endsWith(`/${mount}/`))
      throw api.fail('devices-invalid', `${mount} is no mount of the transit engine.`, {
        hint: 'Correct the setting "mount".',
      });
    // Vault Community ignores the header, and would import the keys into the root namespace.
    if (api.namespace !== undefined && (await api.reply(call, `keyferry-${randomUUID()}`)).status === 200)
      throw api.fail('devices-invalid', `this server has no namespaces, and would ignore ${api.namespace}.`, {
        hint: 'Remove the setting "namespace" and the variable VAULT_NAMESPACE.',
      });
    return uuid;
  }

  async keys(label?: string, id?: string): Promise<readonly TransitKey[]> {
    if (label === WRAPPING_KEY.label) return [WRAPPING_KEY];
    const names = label === undefined ? await this.#names() : namesFor(label, id);
    const keys: TransitKey[] = [];
    for (let start = 0; start < names.length; start += BATCH)
      for (const policy of await Promise.all(names.slice(start, start + BATCH).map((name) => this.policy(name))))
        keys.push(...(policy === null ? [] : versionsOf(policy)));
    return keys;
  }

  /**
   * OpenBao cuts a list without a warning if a policy has `pagination_limit`, and gives the next page for `after`.
   * Vault ignores that parameter and repeats its list. So the list ends when a page has no new name.
   */
  async #names(): Promise<readonly string[]> {
    const names = new Set<string>();
    for (let after = ''; ; ) {
      const page = (await this.#find<{ keys?: string[] }>(`keys/?${after}list=true`))?.keys ?? [];
      const known = names.size;
      for (const name of page) names.add(name);
      if (names.size === known) return [...new Set([...names, ...this.api.writtenKeys()])];
      after = `after=${encodeURIComponent(page.at(-1) ?? '')}&`;
    }
  }

  /** Besides its keys, a mount holds only their certificate chains. */
  async otherObjects(): Promise<readonly StoredObject[]> {
    return (await this.keys()).flatMap(chainObjects);
  }

  /** Each version has a random HMAC key. If Vault does not use it, the time of creation must do. */
  async identity(key: TransitKey): Promise<Uint8Array | null> {
    try {
      if (canProduce(key) && key.unusableState === undefined) return bytesOf(await this.#authenticate('hmac', key));
    } catch (error) {
      if (!(error instanceof KeyferryError) || !['permission-missing', 'device-refused'].includes(error.code))
        throw error;
    }
    const created = createdAt(key.policy, key.version);
    return created === undefined ? null : Buffer.from(created);
  }

  /** Returns null if there is no such key. */
  policy(name: string): Promise<Policy | null> {
    return this.#find(`keys/${name}`);
  }

  async publicKey(key: TransitKey): Promise<Uint8Array> {
    const entry =
      key === WRAPPING_KEY ? await this.read<{ public_key: string }>('wrapping_key') : key.policy.keys?.[key.version];
    if (typeof entry !== 'object' || entry.public_key === '')
      throw this.api.fail('key-not-permitted', `Vault shows no public key for "${key.label}".`);
    const jwk = { kty: 'OKP', crv: 'Ed25519', x: Buffer.from(entry.public_key, 'base64').toString('base64url') };
    const publicKey = createPublicKey(key.curve === 'Ed25519' ? { key: jwk, format: 'jwk' } : entry.public_key);
    return publicKey.export({ type: 'spki', format: 'der' });
  }

  async hasPrivateKey(key: TransitKey): Promise<boolean> {
    if (!canProduce(key)) return true;
    const body = { input: base64(PROBE_MESSAGE), key_version: key.version };
    return (await this.#use('sign', key, body, 'does not contain a private part')) !== null;
  }

  /** Vault computes the HMAC of any other type with a separate key. */
  async probe(key: TransitKey, method: ProbeMethod): Promise<Uint8Array | null> {
    const isHmac = method === 'mac' && key.policy.type === 'hmac';
    return isHmac && canProduce(key) ? bytesOf(await this.#authenticate('hmac', key)) : null;
  }

  /** Uses a secret on public data. Only a Vault with the same key can check the result, with `recognises`. */
  sample(key: TransitKey): Promise<string> {
    if (key.policy.supports_encryption) return this.#encryptNothing(key);
    // The only other secrets are derived Ed25519 keys, whose signatures are deterministic.
    return this.#authenticate(key.policy.type === 'hmac' ? 'hmac' : 'sign', key);
  }

  /** Goes by the material, whatever version the sample names. */
  async recognises(key: TransitKey, sample: string): Promise<boolean> {
    if (!key.policy.supports_encryption) return bytesOf(await this.sample(key)).equals(bytesOf(sample));
    return await this.#decrypts(key, `vault:v${key.version}:${base64(bytesOf(sample))}`);
  }

  /** Returns the HMAC or the signature of the probe message. */
  async #authenticate(operation: 'hmac' | 'sign', key: TransitKey): Promise<string> {
    const body = { input: base64(PROBE_MESSAGE), key_version: key.version, ...contextOf(key) };
    const result = await this.#use(operation, key, body);
    return String(result?.hmac ?? result?.signature);
  }

  /** Vault chooses each nonce itself, so it cannot encrypt given blocks. */
  async challenge(key: TransitKey): Promise<EcbSample | null> {
    if (!canProduce(key) || !isComparable(key.policy)) return null;
    if (key.type === 'other')
      return { data: Buffer.from(key.algorithm ?? ''), encrypted: Buffer.from(await this.sample(key)) };
    const results = (await Promise.all([this.#encryptNothing(key), this.#encryptNothing(key)])).map(bytesOf);
    return {
      data: Buffer.concat(results.flatMap((result) => [result.subarray(0, NONCE_BYTES), COUNTER])),
      encrypted: Buffer.concat(results.map((result) => result.subarray(NONCE_BYTES))),
    };
  }

  async answer(key: TransitKey, { data, encrypted }: EcbSample): Promise<boolean | null> {
    if (key.type === 'other') {
      if (Buffer.from(data).toString() !== key.algorithm) return false;
      const canAnswer = key.policy.supports_encryption || canProduce(key);
      return canAnswer ? await this.recognises(key, Buffer.from(encrypted).toString()) : null;
    }
    const ciphertexts = [0, 16].flatMap((start) => {
      const [block, tag] = [data.subarray(start, start + 16), encrypted.subarray(start, start + 16)];
      const isUsable = COUNTER.equals(block.subarray(NONCE_BYTES)) && tag.length === 16;
      return isUsable ? `vault:v${key.version}:${base64(Buffer.concat([block.subarray(0, NONCE_BYTES), tag]))}` : [];
    });
    if (ciphertexts.length < 2) return null;
    return (await Promise.all(ciphertexts.map((ciphertext) => this.#decrypts(key, ciphertext)))).every(Boolean);
  }

  /** `encrypt` creates a key that is missing. It uses `type` only then, so an invalid type prevents that. */
  async #encryptNothing(key: TransitKey): Promise<string> {
    const body = { plaintext: '', key_version: key.version, type: 'none', ...contextOf(key) };
    return String((await this.#use('encrypt', key, body))?.ciphertext);
  }

  async #decrypts(key: TransitKey, ciphertext: string): Promise<boolean> {
    const result = await this.#use('decrypt', key, { ciphertext, ...contextOf(key) }, 'message authentication failed');
    return result?.plaintext === '';
  }

  generate(name: string, key: StoredKey): Promise<void> {
    return this.change(`keys/${name}`, {
      type: typeOf(key),
      exportable: key.attributes.extractable === true,
      ...rotationOf(key.declared?.restrictions),
      ...(key.type === 'generic-secret' ? { key_size: key.bits / 8 } : {}),
    });
  }

  /** Vault would sign with PSS by default. It ignores both parameters for the types that do not have them. */
  async sign(key: TransitKey, data: Uint8Array, hash: SignatureHash): Promise<Uint8Array> {
    const algorithm = { hash_algorithm: hash.replace('sha', 'sha2-'), signature_algorithm: 'pkcs1v15' };
    const result = await this.#use('sign', key, { input: base64(data), key_version: key.version, ...algorithm });
    return bytesOf(String(result?.signature));
  }

  async wrap({ policy, version }: TransitKey, wrappingKey: TransitKey, mechanism: string): Promise<Uint8Array> {
    const path = `byok-export/${wrappingKey.policy.name}/${policy.name}/${version}?hash=${hashOf(mechanism)}`;
    const wrapped = (await this.read<{ keys: Record<string, string | undefined> }>(path)).keys[version];
    if (wrapped === undefined)
      throw this.api.fail('key-not-found', `Vault exports no version ${version} of ${policy.name}.`);
    return Buffer.from(wrapped, 'base64');
  }

  /** Vault deletes all versions together, so this refuses a key that has more of them than the caller knows of. */
  async delete({ policy: { name, latest_version: latest } }: TransitKey, versions = 1): Promise<void> {
    if (latest !== versions)
      throw this.api.fail(
        'key-stale',
        `${name} has ${latest} versions instead of ${versions}, and Vault would delete all of them.`,
        { hint: 'Find out who has added a version, and whether data needs it.' },
      );
    await this.change(`keys/${name}/config`, { deletion_allowed: true });
    await this.api.data({ method: 'DELETE', path: this.#path(`keys/${name}`), isChange: true });
  }

  async close(): Promise<void> {
    this.api.close();
  }

  read<Data>(path: string): Promise<Data> {
    return this.api.data({ method: 'GET', path: this.#path(path) });
  }

  change(path: string, body: object): Promise<void> {
    return this.api.data({ method: 'POST', path: this.#path(path), body, isChange: true });
  }

  async #find<Data>(path: string): Promise<Data | null> {
    const call = { method: 'GET', path: this.#path(path) } as const;
    const reply = await this.api.reply(call);
    return isAbsent(reply) ? null : this.api.dataOf<Data>(call, reply);
  }

  /** Returns null if Vault refuses with the text `expected`. */
  async #use(
    operation: string,
    { policy }: TransitKey,
    body: object,
    expected?: string,
  ): Promise<Readonly<Record<string, unknown>> | null> {
    const call = { method: 'POST', path: this.#path(`${operation}/${policy.name}`), body } as const;
    const reply = await this.api.reply(call);
    return expected !== undefined && errorText(reply).includes(expected) ? null : this.api.dataOf(call, reply);
  }

  /** Returns the path of a call below the mount. */
  pathOf(path: string): string {
    return this.#path(path);
  }

  #path(path: string): string {
    return `${this.#options.mount}/${path}`;
  }
}

/** False if the version may only decrypt and verify. */
export const canProduce = ({ version, policy }: TransitKey): boolean => version >= policy.min_encryption_version;

const contextOf = ({ policy }: TransitKey): object => (policy.derived ? { context: base64(PROBE_MESSAGE) } : {});
