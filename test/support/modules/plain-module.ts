/**
 * Calls the C functions of a PKCS#11 module through koffi, one after the other, for tests and benchmarks. It shares no
 * code with the engine, so that both cannot have the same error.
 */
import koffi, { type LibraryHandle, type TypeObject } from 'koffi';

export const CK = {
  CLASS: 0x0,
  TOKEN: 0x1,
  PRIVATE: 0x2,
  LABEL: 0x3,
  VALUE: 0x11,
  KEY_TYPE: 0x100,
  ID: 0x102,
  SENSITIVE: 0x103,
  ENCRYPT: 0x104,
  DECRYPT: 0x105,
  WRAP: 0x106,
  UNWRAP: 0x107,
  SIGN: 0x108,
  VERIFY: 0x10a,
  MODULUS: 0x120,
  MODULUS_BITS: 0x121,
  PUBLIC_EXPONENT: 0x122,
  PRIVATE_EXPONENT: 0x123,
  PRIME_1: 0x124,
  PRIME_2: 0x125,
  EXPONENT_1: 0x126,
  EXPONENT_2: 0x127,
  COEFFICIENT: 0x128,
  VALUE_LEN: 0x161,
  EXTRACTABLE: 0x162,
  MODIFIABLE: 0x170,
  EC_PARAMS: 0x180,
  EC_POINT: 0x181,
  CERTIFICATE_TYPE: 0x80,
  ISSUER: 0x81,
  SERIAL_NUMBER: 0x82,
  SUBJECT: 0x101,
  DERIVE: 0x10c,
  /** NSS stores the public value of a private key here. */
  NSS_DB: 0xd5a0db00,
} as const;
export const CLASS = { CERTIFICATE: 1, PUBLIC_KEY: 2, PRIVATE_KEY: 3, SECRET_KEY: 4 } as const;
export const KEY = { RSA: 0, EC: 3, GENERIC_SECRET: 0x10, DES3: 0x15, AES: 0x1f } as const;
export const MECHANISM = {
  RSA_PKCS_KEY_PAIR_GEN: 0x0,
  RSA_PKCS_OAEP: 0x9,
  SHA256_RSA_PKCS: 0x40,
  SHA256: 0x250,
  ECDSA: 0x1041,
  DES3_KEY_GEN: 0x131,
  DES3_ECB: 0x132,
  EC_KEY_PAIR_GEN: 0x1040,
  AES_KEY_GEN: 0x1080,
  AES_ECB: 0x1081,
  AES_CBC: 0x1082,
  AES_KEY_WRAP: 0x2109,
} as const;

export type Handle = number | bigint;
export type Template = readonly (readonly [type: number, value: boolean | number | string | Uint8Array])[];

const ulong = koffi.types.ulong;
const pointer = koffi.pointer('void');
const attribute = koffi.struct({ type: ulong, value: pointer, length: ulong });
const mechanismStruct = koffi.struct({ mechanism: ulong, parameter: pointer, length: ulong });
const attributes = koffi.pointer(attribute);
const mechanism = koffi.pointer(mechanismStruct);
const CKF_OS_LOCKING_OK = 2;
/** CK_C_INITIALIZE_ARGS with the parameters of NSS, which other modules want to be null. */
const initialization = koffi.pointer(
  koffi.struct({ functions: koffi.array(ulong, 4), flags: ulong, parameters: pointer, reserved: pointer }),
);
const out = koffi.out(koffi.pointer(ulong));
const inout = koffi.inout(koffi.pointer(ulong));

/** CKM_SHA_1, CKG_MGF1_SHA1, CKZ_DATA_SPECIFIED and an empty label. */
const OAEP_SHA1 = Buffer.from(new BigUint64Array([0x220n, 1n, 1n, 0n, 0n]).buffer);

/** The places of the functions in CK_FUNCTION_LIST. NSS exports nothing but the function that returns this list. */
const PLACES: Readonly<Record<string, number>> = {
  C_Initialize: 0,
  C_Finalize: 1,
  C_GetSlotList: 4,
  C_GetTokenInfo: 6,
  C_OpenSession: 12,
  C_CloseSession: 13,
  C_Login: 18,
  C_CreateObject: 20,
  C_DestroyObject: 22,
  C_GetAttributeValue: 24,
  C_FindObjectsInit: 26,
  C_FindObjects: 27,
  C_FindObjectsFinal: 28,
  C_EncryptInit: 29,
  C_Encrypt: 30,
  C_DecryptInit: 33,
  C_Decrypt: 34,
  C_DigestInit: 37,
  C_DigestKey: 40,
  C_DigestFinal: 41,
  C_SignInit: 42,
  C_Sign: 43,
  C_GenerateKey: 58,
  C_GenerateKeyPair: 59,
  C_WrapKey: 60,
  C_UnwrapKey: 61,
};

/** koffi unloads a library that nobody refers to. */
const loaded = new Map<string, PlainModule>();

export class PlainModule {
  readonly #library: LibraryHandle;
  readonly #list: bigint;
  readonly #functions = new Map<string, (...args: readonly unknown[]) => number>();

  private constructor(path: string, parameters?: string) {
    this.#library = koffi.load(path);
    const list = [0n];
    this.#library.func('C_GetFunctionList', ulong, [koffi.out(koffi.pointer('uint64_t'))])(list);
    this.#list = BigInt(list[0] ?? 0);
    const text = parameters === undefined ? null : Buffer.from(`${parameters}\0`);
    const options = { functions: [0, 0, 0, 0], flags: CKF_OS_LOCKING_OK, parameters: text, reserved: null };
    this.#call('C_Initialize', [initialization], options);
  }

  /** A module is initialised once in each process. */
  static load(path: string, parameters?: string): PlainModule {
    const module = loaded.get(path) ?? new PlainModule(path, parameters);
    loaded.set(path, module);
    return module;
  }

  finalize(): void {
    this.#call('C_Finalize', [pointer], null);
    for (const [path, module] of loaded) if (module === this) loaded.delete(path);
  }

  /** Opens a session on the token with this label, and logs in unless another session has done that. */
  open(label: string, pin: string): Handle {
    const count = [0];
    this.#call('C_GetSlotList', [koffi.types.uchar, pointer, inout], 1, null, count);
    const slots = Buffer.alloc(8 * (count[0] ?? 0));
    this.#call('C_GetSlotList', [koffi.types.uchar, pointer, inout], 1, slots, count);
    const slot = Array.from({ length: count[0] ?? 0 }, (_, index) => slots.readBigUInt64LE(8 * index)).find(
      (candidate) => this.#label(candidate) === label,
    );
    if (slot === undefined) throw new Error(`no token ${label}`);
    const session: Handle[] = [0];
    this.#call('C_OpenSession', [ulong, ulong, pointer, pointer, out], slot, 6, null, null, session);
    const text = Buffer.from(pin);
    try {
      this.#call('C_Login', [ulong, ulong, pointer, ulong], session[0], 1, text, text.length);
    } catch (error) {
      if (!/0x100$/.test(String(error))) throw error;
    }
    return session[0] ?? 0;
  }

  close(session: Handle): void {
    this.#call('C_CloseSession', [ulong], session);
  }

  create(session: Handle, template: Template): Handle {
    const object: Handle[] = [0];
    this.#call('C_CreateObject', [ulong, attributes, ulong, out], session, rows(template), template.length, object);
    return object[0] ?? 0;
  }

  destroy(session: Handle, object: Handle): void {
    this.#call('C_DestroyObject', [ulong, ulong], session, object);
  }

  generate(session: Handle, type: number, template: Template): Handle {
    const key: Handle[] = [0];
    const types = [ulong, mechanism, attributes, ulong, out];
    this.#call('C_GenerateKey', types, session, how(type), rows(template), template.length, key);
    return key[0] ?? 0;
  }

  generatePair(session: Handle, type: number, publicKey: Template, privateKey: Template): [Handle, Handle] {
    const [first, second]: [Handle[], Handle[]] = [[0], [0]];
    const types = [ulong, mechanism, attributes, ulong, attributes, ulong, out, out];
    const templates = [rows(publicKey), publicKey.length, rows(privateKey), privateKey.length];
    this.#call('C_GenerateKeyPair', types, session, how(type), ...templates, first, second);
    return [first[0] ?? 0, second[0] ?? 0];
  }

  /**
   * Every object that the session sees and that has these attributes. NSS shows the objects of a token only if some are
   * given.
   */
  objects(session: Handle, template: Template = []): Handle[] {
    this.#call('C_FindObjectsInit', [ulong, attributes, ulong], session, rows(template), template.length);
    const handles: Handle[] = [];
    const [room, count] = [Buffer.alloc(8 * 100), [0]];
    for (;;) {
      this.#call('C_FindObjects', [ulong, pointer, ulong, out], session, room, 100, count);
      if (count[0] === 0) break;
      for (let index = 0; index < (count[0] ?? 0); index += 1) handles.push(room.readBigUInt64LE(8 * index));
    }
    this.#call('C_FindObjectsFinal', [ulong], session);
    return handles;
  }

  /** Throws if the object does not show the attribute. NSS wants a buffer of exactly the right length. */
  read(session: Handle, object: Handle, type: number): Buffer {
    const types = [ulong, ulong, koffi.inout(attributes), ulong];
    const size = [{ type, value: null, length: 0 }];
    this.#call('C_GetAttributeValue', types, session, object, size, 1);
    const value = Buffer.alloc(size[0]?.length ?? 0);
    if (value.length > 0) {
      this.#call('C_GetAttributeValue', types, session, object, [{ type, value, length: value.length }], 1);
    }
    return value;
  }

  encrypt(session: Handle, type: number, key: Handle, data: Buffer): Buffer {
    this.#call('C_EncryptInit', [ulong, mechanism, ulong], session, how(type), key);
    return this.#bytes('C_Encrypt', [ulong, pointer, ulong], session, data, data.length);
  }

  decrypt(session: Handle, type: number, key: Handle, data: Buffer): Buffer {
    this.#call('C_DecryptInit', [ulong, mechanism, ulong], session, how(type), key);
    return this.#bytes('C_Decrypt', [ulong, pointer, ulong], session, data, data.length);
  }

  /** AES-CBC without padding. `output` has the length of `data`. */
  cbc(call: 'C_Encrypt' | 'C_Decrypt', session: Handle, key: Handle, iv: Buffer, data: Buffer, output: Buffer): void {
    const cbc = { mechanism: MECHANISM.AES_CBC, parameter: iv, length: iv.length };
    this.#call(`${call}Init`, [ulong, mechanism, ulong], session, cbc, key);
    this.#call(call, [ulong, pointer, ulong, pointer, inout], session, data, data.length, output, [output.length]);
  }

  sign(session: Handle, type: number, key: Handle, data: Buffer): Buffer {
    this.#call('C_SignInit', [ulong, mechanism, ulong], session, how(type), key);
    return this.#bytes('C_Sign', [ulong, pointer, ulong], session, data, data.length);
  }

  /** SHA-256 of a secret key, which also works for sensitive keys. */
  digestKey(session: Handle, key: Handle): Buffer {
    this.#call('C_DigestInit', [ulong, mechanism], session, how(MECHANISM.SHA256));
    this.#call('C_DigestKey', [ulong, ulong], session, key);
    return this.#bytes('C_DigestFinal', [ulong], session);
  }

  wrap(session: Handle, type: number, wrappingKey: Handle, key: Handle): Buffer {
    return this.#bytes('C_WrapKey', [ulong, mechanism, ulong, ulong], session, how(type), wrappingKey, key);
  }

  unwrap(session: Handle, type: number, unwrappingKey: Handle, wrapped: Buffer, template: Template): Handle {
    const key: Handle[] = [0];
    const types = [ulong, mechanism, ulong, pointer, ulong, attributes, ulong, out];
    const parts = [wrapped, wrapped.length, rows(template), template.length];
    this.#call('C_UnwrapKey', types, session, how(type), unwrappingKey, ...parts, key);
    return key[0] ?? 0;
  }

  #label(slot: bigint): string {
    const info = Buffer.alloc(208);
    this.#call('C_GetTokenInfo', [ulong, pointer], slot, info);
    return info.toString('utf8', 0, 32).trim();
  }

  #bytes(name: string, types: TypeObject[], ...args: readonly unknown[]): Buffer {
    const [output, length] = [Buffer.alloc(4096), [4096]];
    this.#call(name, [...types, pointer, inout], ...args, output, length);
    return output.subarray(0, length[0]);
  }

  #function(name: string, types: TypeObject[]): (...args: readonly unknown[]) => number {
    const address = BigInt(koffi.decode.uint64(this.#list + BigInt(8 + 8 * (PLACES[name] ?? Number.NaN))));
    return koffi.decode(address, koffi.proto(ulong, types));
  }

  #call(name: string, types: readonly unknown[], ...args: readonly unknown[]): void {
    const call = this.#functions.get(name) ?? this.#function(name, types as TypeObject[]);
    this.#functions.set(name, call);
    const value = call(...args);
    if (value !== 0) throw new Error(`${name}: 0x${value.toString(16)}`);
  }
}

const how = (type: number) =>
  type === MECHANISM.RSA_PKCS_OAEP
    ? { mechanism: type, parameter: OAEP_SHA1, length: OAEP_SHA1.length }
    : { mechanism: type, parameter: null, length: 0 };

const rows = (template: Template) =>
  template.map(([type, value]) => {
    const bytes = bytesOf(value);
    return { type, value: bytes, length: bytes.length };
  });

function bytesOf(value: Template[number][1]): Uint8Array {
  if (typeof value === 'boolean') return Buffer.from([value ? 1 : 0]);
  if (typeof value === 'number') return Buffer.from(new BigUint64Array([BigInt(value)]).buffer);
  return typeof value === 'string' ? Buffer.from(value) : value;
}
