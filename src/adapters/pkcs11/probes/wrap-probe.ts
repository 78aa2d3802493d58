/**
 * Finds out what the wrapping mechanisms of a module really do. A mechanism number says nothing about hash or padding:
 * the same number means RFC 5649 in one module and PKCS#5 padding in another. So when a device is opened, it wraps a
 * temporary key under other temporary keys, and this file unwraps and checks the result. A mechanism that does
 * something else is not offered. If the device does not allow temporary keys, keyferry trusts the module's list of
 * mechanisms, except for ambiguous numbers. Each test costs calls to the device. So for a playbook, keyferry tests only
 * the mechanisms that the playbook can use.
 */

import { constants, createCipheriv, createDecipheriv, privateDecrypt } from 'node:crypto';
import { allOf } from '../../../device/in-parallel.ts';
import { PROBE_BLOCKS } from '../../../primitives/keys/fingerprint.ts';
import {
  WRAP_MECHANISMS,
  type WrapMechanism,
  type WrapMechanismName,
} from '../../../primitives/keys/wrap-mechanism.ts';
import type { Abilities, ResolvedWrap } from '../abilities.ts';
import { boolAttribute, boolAttributes, ulongAttribute } from '../module/attribute-codec.ts';
import { CKA, CKF_MECHANISM, CKK, CKM, CKO } from '../module/constants.ts';
import type { Attribute, Handle, Mechanism } from '../module/cryptoki.ts';
import { attempt, discard } from '../module/optional-calls.ts';
import { mechanismOfRule, type WrapRule } from '../profile.ts';
import type { Token } from '../token.ts';
import { type KeyWrapFormat, keyWrapFormat } from './key-wrap-format.ts';
import { MODULUS_BYTES, probePair } from './probe-pair.ts';
import { importProbeKey } from './session-objects.ts';

const MECHANISMS: readonly WrapMechanism[] = Object.values(WRAP_MECHANISMS);
const NAMES = Object.keys(WRAP_MECHANISMS);

/**
 * Returns the mechanisms that work. All temporary objects are destroyed. `named` lists the mechanisms that the
 * playbook can use; undefined stands for all. If the device lacks one of them, all others are tested too, so that the
 * error message can say what the device has instead. `unproven` has listed mechanisms that only a trial can show to
 * work, for example on a device that unwraps keys but wraps none.
 */
export async function resolveWrapMechanisms(
  token: Token,
  named?: readonly string[],
): Promise<Directions & { readonly unproven: Directions; readonly hasFailedToEncrypt: boolean }> {
  const probe = new WrapProbe(token);
  // Fingerprints of keys that can only wrap need aes-kw.
  const isNamed = ({ name }: WrapMechanism): boolean => named?.includes(name) !== false || name === 'aes-kw';
  const isOaep = ({ kind }: WrapMechanism): boolean => kind === 'rsa-oaep';
  const testAll = (mechanisms: readonly WrapMechanism[]) => allOf(mechanisms.map((each) => probe.test(each)));
  try {
    await testAll(MECHANISMS.filter(isOaep).filter(isNamed));
    // Without any RSA-OAEP, the tests of the AES mechanisms take many more calls.
    for (const mechanism of MECHANISMS) if (isOaep(mechanism) && !probe.hasOaep) await probe.test(mechanism);
    await testAll(MECHANISMS.filter(isNamed));
    if (named?.some((name) => !probe.wrap.has(name) || !probe.unwrap.has(name))) await testAll(MECHANISMS);
  } finally {
    await probe.cleanUp();
  }
  const canCombine = token.mechanisms.has(CKM.AES_KEY_GEN);
  const [wrap, unwrap] = [inOrder(withHybrids(probe.wrap, canCombine)), inOrder(withHybrids(probe.unwrap))];
  const unproven = {
    wrap: unprovenBeside(wrap, probe.unproven.wrap, canCombine),
    unwrap: unprovenBeside(unwrap, probe.unproven.unwrap, true),
  };
  return { wrap, unwrap, unproven, hasFailedToEncrypt: await probe.hasFailedToEncrypt() };
}

type Directions = Pick<Abilities, 'wrap' | 'unwrap'>;

/** An unproven mechanism is worth a trial only if the device has no other one of its kind. */
function unprovenBeside(known: Abilities['wrap'], unproven: Abilities['wrap'], canCombine: boolean): Abilities['wrap'] {
  const kinds = new Set([...known.values()].map(({ kind }) => kind));
  const all = withHybrids(new Map([...known, ...[...unproven].filter(([, { kind }]) => !kinds.has(kind))]), canCombine);
  return inOrder(new Map([...all].filter(([name]) => !known.has(name))));
}

/** Sorts the mechanisms as in WRAP_MECHANISMS, so that messages do not depend on the order of the tests. */
const inOrder = (resolved: ReadonlyMap<string, ResolvedWrap>): Map<string, ResolvedWrap> =>
  new Map([...resolved].toSorted(([one], [other]) => NAMES.indexOf(one) - NAMES.indexOf(other)));

/** RFC 5649 §3. */
export const KWP_IV = Buffer.from('a65959a6', 'hex');

/** `kind` is `rsa-oaep` or the RSA-AES key wrap. */
export interface RsaFormat {
  readonly kind: ResolvedWrap['kind'];
  readonly hash: NonNullable<WrapMechanism['hash']>;
}

/**
 * Returns the bytes that were wrapped under the probe pair, or null if they have another format. The caller wipes them.
 */
export async function openProbe(wrapped: Uint8Array, { kind, hash }: RsaFormat): Promise<Uint8Array | null> {
  const { privateKey } = await probePair();
  const oaep = (bytes: Uint8Array): Buffer =>
    privateDecrypt({ key: privateKey, padding: constants.RSA_PKCS1_OAEP_PADDING, oaepHash: hash }, bytes);
  try {
    if (kind === 'rsa-oaep') return oaep(wrapped);
    // The ephemeral key must be AES-256, because the name of the RSA-AES key wrap says so and AWS KMS requires it.
    const oneUse = oaep(wrapped.subarray(0, MODULUS_BYTES));
    const cipher = createDecipheriv('id-aes256-wrap-pad', oneUse, KWP_IV);
    oneUse.fill(0);
    return Buffer.concat([cipher.update(wrapped.subarray(MODULUS_BYTES)), cipher.final()]);
  } catch {
    return null;
  }
}

const AMBIGUOUS: ReadonlySet<number> = new Set([CKM.AES_KEY_WRAP_PAD]);

/** refused: the device has not wrapped the key. other: the result has another format. */
type WrapProbeResult = 'proven' | 'refused' | 'other' | 'unknown';

/** Adds each RSA-AES key wrap that the device cannot do in one call, but with two of its other mechanisms. */
function withHybrids(resolved: ReadonlyMap<string, ResolvedWrap>, canCombine = true): Map<string, ResolvedWrap> {
  const all = new Map(resolved);
  const tail = resolved.get('aes-kwp');
  for (const { name, kind, hash } of MECHANISMS) {
    const head = resolved.get(`rsa-oaep-${hash}`);
    if (kind !== 'rsa-aes-kwp' || !canCombine || all.has(name) || head === undefined || tail === undefined) continue;
    const isProven = head.isProven && tail.isProven;
    const { valueLenOnUnwrap } = tail;
    all.set(name, { name, kind, hash, mechanism: head.mechanism, keyWrap: tail.mechanism, valueLenOnUnwrap, isProven });
  }
  return all;
}

/** The temporary key that is wrapped. `ciphertext` shows its value, and is null on a device without AES-ECB. */
interface Payload {
  readonly handle: Handle;
  readonly ciphertext: Promise<Uint8Array | null>;
}

/** Without `bytes`, the key decrypts the blocks of its results itself, which takes 24 calls for each format. */
interface TemporaryKek {
  readonly handle: Handle;
  readonly bytes: Uint8Array | null;
}

class WrapProbe {
  readonly wrap = new Map<string, ResolvedWrap>();
  readonly unwrap = new Map<string, ResolvedWrap>();
  readonly unproven = { wrap: new Map<string, ResolvedWrap>(), unwrap: new Map<string, ResolvedWrap>() };
  readonly #token: Token;
  readonly #tested = new Set<string>();
  readonly #made: Handle[] = [];
  readonly #formats = new Map<number, Promise<KeyWrapFormat | Exclude<WrapProbeResult, 'proven'>>>();
  #payload: Promise<Payload | null> | undefined;
  #kek: Promise<TemporaryKek | null> | undefined;
  #publicKey: Promise<Handle | null> | undefined;
  /** RSA-OAEP, once a test has proven it. */
  #oaep: { readonly mechanism: Mechanism; readonly format: RsaFormat; readonly publicKey: Handle } | undefined;

  constructor(token: Token) {
    this.#token = token;
  }

  /** True if a test has proven RSA-OAEP with some hash. */
  get hasOaep(): boolean {
    return this.#oaep !== undefined;
  }

  /**
   * Adds the mechanism to `wrap` and `unwrap` if the device has it. A second test of the same mechanism does nothing.
   */
  async test(mechanism: WrapMechanism): Promise<void> {
    const rule = this.#token.profile.wrap[mechanism.name as WrapMechanismName];
    if (rule === undefined || this.#tested.has(mechanism.name)) return;
    this.#tested.add(mechanism.name);
    const token = this.#token;
    // The flags of the likeliest number are read during the test.
    const likeliest = rule.numbers.find((number) => token.mechanisms.has(number));
    const [resolved] = await allOf([
      this.#resolve(mechanism, rule),
      likeliest !== undefined && token.mechanismInfo(likeliest),
    ]);
    if (resolved === null) return;
    const info = await token.mechanismInfo(resolved.mechanism.type);
    // If the module does not describe the mechanism, the trial and the canary show in which directions it works.
    const flags = info?.flags ?? CKF_MECHANISM.WRAP | CKF_MECHANISM.UNWRAP;
    // Some modules set neither flag for a mechanism that works. Then the result of the test counts.
    const isProvenWithoutFlags = (flags & (CKF_MECHANISM.WRAP | CKF_MECHANISM.UNWRAP)) === 0 && resolved.isProven;
    if (isProvenWithoutFlags || (flags & CKF_MECHANISM.WRAP) !== 0) this.wrap.set(mechanism.name, resolved);
    if (isProvenWithoutFlags || (flags & CKF_MECHANISM.UNWRAP) !== 0) this.unwrap.set(mechanism.name, resolved);
  }

  async #resolve(descriptor: WrapMechanism, rule: WrapRule): Promise<ResolvedWrap | null> {
    for (const number of rule.numbers) {
      if (!this.#token.mechanisms.has(number)) continue;
      const mechanism = mechanismOfRule(rule, number);
      const verdict = this.#token.isProbing ? await this.#judge(descriptor, mechanism) : 'unknown';
      const isVendorsOwn = rule.onlyIfProven?.includes(number) === true;
      const needsProof = AMBIGUOUS.has(number) || isVendorsOwn || descriptor.kind === 'rsa-aes-kwp';
      const { name, kind, hash } = descriptor;
      const { valueLenOnUnwrap } = rule;
      const resolved = { name, kind, hash, mechanism, valueLenOnUnwrap, isProven: verdict === 'proven' };
      if (verdict === 'proven' || (verdict === 'unknown' && !needsProof)) return resolved;
      if (verdict === 'other' || isVendorsOwn) continue;
      const { wrap, unwrap } = this.unproven;
      for (const each of verdict === 'refused' ? [unwrap] : [wrap, unwrap])
        if (!each.has(name)) each.set(name, resolved);
    }
    return null;
  }

  async #judge(descriptor: WrapMechanism, mechanism: Mechanism): Promise<WrapProbeResult> {
    const { kind, hash } = descriptor;
    if (hash !== undefined) return await this.#judgeRsa(mechanism, { kind, hash });
    const formatTest = this.#formats.get(mechanism.type) ?? this.#format(mechanism);
    this.#formats.set(mechanism.type, formatTest);
    const format = await formatTest;
    if (format === 'unknown' || format === 'refused') return format;
    return format === descriptor.kind ? 'proven' : 'other';
  }

  async #judgeRsa(mechanism: Mechanism, format: RsaFormat): Promise<WrapProbeResult> {
    this.#publicKey ??= this.#create(() => importProbeKey(this.#token));
    const [payload, publicKey] = await allOf([this.#payloadKey(), this.#publicKey]);
    if (payload === null || publicKey === null) return 'unknown';
    const { module, pool } = this.#token;
    const wrapped = await attempt(() =>
      pool.use((session) => module.C_WrapKey(session, mechanism, publicKey, payload.handle)),
    );
    if (wrapped === null) return 'refused';
    const keyBytes = await openProbe(wrapped, format);
    if (keyBytes === null || !isKeyOf(keyBytes, await payload.ciphertext)) return 'other';
    if (format.kind === 'rsa-oaep') this.#oaep ??= { mechanism, format, publicKey };
    return 'proven';
  }

  async #format(mechanism: Mechanism): Promise<KeyWrapFormat | Exclude<WrapProbeResult, 'proven'>> {
    this.#kek ??= this.#readableKek();
    const payload = await this.#payloadKey();
    const { handle: kek, bytes: kekBytes = null } = (await this.#kek) ?? {};
    if (kek === undefined || payload === null) return 'unknown';
    const { module, pool } = this.#token;
    const wrapped = await attempt(() =>
      pool.use((session) => module.C_WrapKey(session, mechanism, kek, payload.handle)),
    );
    if (wrapped === null) return 'refused';
    const decryptBlock = async (block: Uint8Array): Promise<Uint8Array> =>
      kekBytes === null
        ? await pool.use((session) => module.decrypt(session, { type: CKM.AES_ECB }, kek, block))
        : createDecipheriv('aes-128-ecb', kekBytes, null).setAutoPadding(false).update(block);
    const read = await attempt(() => keyWrapFormat(wrapped, 16, decryptBlock));
    if (read === null) return 'unknown';
    return read.format !== null && isKeyOf(read.key, await payload.ciphertext) ? read.format : 'other';
  }

  /**
   * Generates a wrapping key whose results this process can read. Hardened devices refuse a key that both wraps and
   * decrypts, so the key decrypts only if the device does not export it under RSA.
   */
  async #readableKek(): Promise<TemporaryKek | null> {
    const onlyWrapping =
      this.#oaep && (await this.#generate(boolAttributes({ WRAP: true, DECRYPT: false, EXTRACTABLE: true })));
    const bytes = onlyWrapping ? await this.#takeOut(onlyWrapping) : null;
    if (onlyWrapping && bytes !== null) return { handle: onlyWrapping, bytes };
    const handle = this.#token.mechanisms.has(CKM.AES_ECB)
      ? await this.#generate(boolAttributes({ WRAP: true, DECRYPT: true }))
      : null;
    return handle === null ? null : { handle, bytes: null };
  }

  /** Returns the bytes of a temporary key, or null if the device does not wrap it under RSA. */
  async #takeOut(key: Handle): Promise<Uint8Array | null> {
    if (this.#oaep === undefined) return null;
    const { mechanism, format, publicKey } = this.#oaep;
    const { module, pool } = this.#token;
    const wrapped = await attempt(() => pool.use((session) => module.C_WrapKey(session, mechanism, publicKey, key)));
    return wrapped === null ? null : await openProbe(wrapped, format);
  }

  #payloadKey(): Promise<Payload | null> {
    this.#payload ??= (async () => {
      const handle = await this.#generate([boolAttribute(CKA.ENCRYPT, true), boolAttribute(CKA.EXTRACTABLE, true)]);
      if (handle === null) return null;
      const { module, pool, mechanisms } = this.#token;
      const encrypt = () => pool.use((session) => module.encrypt(session, { type: CKM.AES_ECB }, handle, PROBE_BLOCKS));
      const ciphertext = mechanisms.has(CKM.AES_ECB) ? attempt(encrypt) : Promise.resolve(null);
      // The key is wrapped meanwhile. A failure shows when the ciphertext is needed.
      ciphertext.catch(() => undefined);
      return { handle, ciphertext };
    })();
    return this.#payload;
  }

  async #generate(usage: readonly Attribute[]): Promise<Handle | null> {
    const { module, pool, mechanisms } = this.#token;
    if (!mechanisms.has(CKM.AES_KEY_GEN)) return null;
    const template = [
      ulongAttribute(CKA.CLASS, CKO.SECRET_KEY),
      ulongAttribute(CKA.KEY_TYPE, CKK.AES),
      ulongAttribute(CKA.VALUE_LEN, 16),
      ...boolAttributes({ TOKEN: false, PRIVATE: true, SENSITIVE: true }),
      ...usage,
    ];
    return await this.#create(() =>
      pool.use((session) => module.C_GenerateKey(session, { type: CKM.AES_KEY_GEN }, template)),
    );
  }

  /** Some modules keep objects that were created with CKA_TOKEN=false, so every object is destroyed. */
  async #create(call: () => Promise<Handle>): Promise<Handle | null> {
    const handle = await attempt(call);
    if (handle !== null) this.#made.push(handle);
    return handle;
  }

  async hasFailedToEncrypt(): Promise<boolean> {
    const payload = await this.#payload;
    return this.#token.mechanisms.has(CKM.AES_ECB) && (await payload?.ciphertext) === null;
  }

  async cleanUp(): Promise<void> {
    (await this.#kek)?.bytes?.fill(0);
    await (await this.#payload)?.ciphertext;
    await allOf(this.#made.map((handle) => discard(this.#token, handle)));
  }
}

/**
 * True if `key` is the AES-128 key that encrypted the probe blocks to `ciphertext`. Without a ciphertext, the integrity
 * check of the format and the length must do. Wipes `key`.
 */
function isKeyOf(key: Uint8Array, ciphertext: Uint8Array | null): boolean {
  if (key.length !== 16) return false;
  const actual = createCipheriv('aes-128-ecb', key, null).setAutoPadding(false).update(PROBE_BLOCKS);
  key.fill(0);
  return ciphertext === null || actual.equals(ciphertext);
}
