/**
 * Creates the keys of a test on a SoftHSM token, and later reads what is on the token. It shares no code with the
 * engine, and computes check values itself.
 */
import { createHash } from 'node:crypto';
import { CK, CLASS, type Handle, KEY, MECHANISM, PlainModule, type Template } from './plain-module.ts';

export interface WantedKey {
  readonly type: 'aes' | 'des3';
  readonly bytes?: 16 | 24 | 32;
  readonly label: string;
  readonly id?: Buffer;
  readonly extractable?: boolean;
  /** Default: encrypt, decrypt, wrap, unwrap. */
  readonly usage?: readonly ('encrypt' | 'decrypt' | 'wrap' | 'unwrap' | 'sign' | 'verify')[];
  /** The plaintext, so that the same key can be put on two tokens. */
  readonly value?: Buffer;
}

export interface SeenKey {
  readonly label: string;
  readonly id: string;
  readonly class: number;
  readonly type: number;
  readonly extractable: boolean;
  readonly sensitive: boolean;
  readonly usage: string;
  /**
   * Computed here: E(0)[0..2] where the key may encrypt, else a hash of the wrap of a known key, else of a decryption.
   * A key that refuses has its error here.
   */
  readonly check: string;
}

/**
 * SoftHSM creates an object with default attributes, then gives it its name, and writes the key last. An interrupted
 * call can leave the first state.
 */
export const isEmpty = ({ label, id, class: keyClass, check }: SeenKey): boolean =>
  label === '' && id === '' && (keyClass === -1 || check.startsWith('Error'));

const USAGES = {
  encrypt: CK.ENCRYPT,
  decrypt: CK.DECRYPT,
  wrap: CK.WRAP,
  unwrap: CK.UNWRAP,
  sign: CK.SIGN,
  verify: CK.VERIFY,
} as const;

export class TokenOracle {
  readonly #module: PlainModule;
  readonly #session: Handle;

  /**
   * `label`: of the token. SOFTHSM2_CONF must be set already. The module sees what other processes did when it opens a
   * new session.
   */
  constructor(modulePath: string, label: string, pin: string) {
    this.#module = PlainModule.load(modulePath);
    this.#session = this.#module.open(label, pin);
  }

  make(wanted: WantedKey): void {
    const usage: readonly string[] = wanted.usage ?? ['encrypt', 'decrypt', 'wrap', 'unwrap'];
    const isAes = wanted.type === 'aes';
    const template: Template = [
      [CK.CLASS, CLASS.SECRET_KEY],
      [CK.KEY_TYPE, isAes ? KEY.AES : KEY.DES3],
      [CK.TOKEN, true],
      [CK.PRIVATE, true],
      [CK.SENSITIVE, true],
      [CK.EXTRACTABLE, wanted.extractable ?? true],
      [CK.LABEL, wanted.label],
      [CK.ID, wanted.id ?? ''],
      ...Object.entries(USAGES).map(([name, type]) => [type, usage.includes(name)] as const),
    ];
    if (wanted.value !== undefined) {
      this.#module.create(this.#session, [...template, [CK.VALUE, wanted.value]]);
      return;
    }
    const length: Template = isAes ? [[CK.VALUE_LEN, wanted.bytes ?? 32]] : [];
    const mechanism = isAes ? MECHANISM.AES_KEY_GEN : MECHANISM.DES3_KEY_GEN;
    this.#module.generate(this.#session, mechanism, [...template, ...length]);
  }

  /** Every object on the token, keys or not. */
  see(): SeenKey[] {
    return this.#module.objects(this.#session).map((handle) => this.#look(handle));
  }

  /** Every object except the empty ones that SoftHSM leaves if its process is killed while it creates a key. */
  seeFinished(): SeenKey[] {
    return this.see().filter((object) => !isEmpty(object));
  }

  close(): void {
    this.#module.close(this.#session);
  }

  #look(handle: Handle): SeenKey {
    const bytes = (type: number): Buffer => {
      try {
        return this.#module.read(this.#session, handle, type);
      } catch {
        return Buffer.alloc(0);
      }
    };
    const flag = (type: number): boolean => bytes(type)[0] === 1;
    const number = (type: number): number => {
      const value = bytes(type);
      return value.length === 0 ? -1 : Number(value.readBigUInt64LE());
    };
    const usage = Object.entries(USAGES)
      .filter(([, type]) => flag(type))
      .map(([name]) => name);
    const type = number(CK.KEY_TYPE);
    return {
      label: bytes(CK.LABEL).toString('utf8'),
      id: bytes(CK.ID).toString('hex'),
      class: number(CK.CLASS),
      type,
      extractable: flag(CK.EXTRACTABLE),
      sensitive: flag(CK.SENSITIVE),
      usage: usage.join(','),
      // What SoftHSM was writing when it was killed may have a class and no type or value yet: that is no key, and has
      // no check value.
      check: number(CK.CLASS) === CLASS.SECRET_KEY && type >= 0 ? this.#check(handle, type, usage) : '',
    };
  }

  #check(handle: Handle, type: number, usage: readonly string[]): string {
    try {
      return this.#use(handle, type, usage);
    } catch (error) {
      return String(error);
    }
  }

  #use(handle: Handle, type: number, usage: readonly string[]): string {
    const isAes = type === KEY.AES;
    const ecb = isAes ? MECHANISM.AES_ECB : MECHANISM.DES3_ECB;
    const block = Buffer.alloc(isAes ? 16 : 8);
    if (usage.includes('encrypt'))
      return this.#module.encrypt(this.#session, ecb, handle, block).subarray(0, 3).toString('hex');
    if (usage.includes('decrypt')) return digest(this.#module.decrypt(this.#session, ecb, handle, block));
    if (usage.includes('wrap') && isAes) {
      const payload = this.#module.create(this.#session, [
        [CK.CLASS, CLASS.SECRET_KEY],
        [CK.KEY_TYPE, KEY.AES],
        [CK.TOKEN, false],
        [CK.SENSITIVE, false],
        [CK.EXTRACTABLE, true],
        [CK.VALUE, Buffer.alloc(16, 7)],
      ]);
      const wrapped = this.#module.wrap(this.#session, MECHANISM.AES_KEY_WRAP, handle, payload);
      this.#module.destroy(this.#session, payload);
      return digest(wrapped);
    }
    return 'none';
  }
}

const digest = (bytes: Buffer): string => createHash('sha256').update(bytes).digest('hex').slice(0, 12);
