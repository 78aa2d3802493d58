/**
 * Calls the C functions of a PKCS#11 module through koffi. Every argument is a number or an address, and a CK_ULONG has
 * 8 bytes, as on all 64-bit Unix systems. Windows has other structures and is not supported.
 */
import type * as Koffi from 'koffi';
import { bulkBytes, discardBytes } from '../../../device/kit/bulk-bytes.ts';
import { configureKoffi } from '../../../primitives/storage/koffi-settings.ts';
import { CKG, CKM, CKR, ckrName } from '../module/constants.ts';
import { type Attribute, CryptokiError, type Mechanism } from '../module/cryptoki.ts';
import { decodeTemplate, NESTED_TEMPLATES } from '../module/nested-template.ts';
import { tracedFunction } from '../module/traced-module.ts';
import { loadWithOwnLibraries } from './own-libraries.ts';

/** For each function: its place in CK_FUNCTION_LIST (pkcs11f.h, v2.40), and the number of its arguments. */
const FUNCTIONS = {
  C_Initialize: [0, 1],
  C_Finalize: [1, 1],
  C_GetSlotList: [4, 3],
  C_GetSlotInfo: [5, 2],
  C_GetTokenInfo: [6, 2],
  C_GetMechanismList: [7, 3],
  C_GetMechanismInfo: [8, 3],
  C_OpenSession: [12, 5],
  C_CloseSession: [13, 1],
  C_GetSessionInfo: [15, 2],
  C_Login: [18, 4],
  C_Logout: [19, 1],
  C_CreateObject: [20, 4],
  C_CopyObject: [21, 5],
  C_DestroyObject: [22, 2],
  C_GetAttributeValue: [24, 4],
  C_SetAttributeValue: [25, 4],
  C_FindObjectsInit: [26, 3],
  C_FindObjects: [27, 4],
  C_FindObjectsFinal: [28, 1],
  C_EncryptInit: [29, 3],
  C_Encrypt: [30, 5],
  C_DecryptInit: [33, 3],
  C_Decrypt: [34, 5],
  C_DigestInit: [37, 2],
  C_DigestKey: [40, 2],
  C_DigestFinal: [41, 3],
  C_SignInit: [42, 3],
  C_Sign: [43, 5],
  C_GenerateKey: [58, 5],
  C_GenerateKeyPair: [59, 8],
  C_WrapKey: [60, 6],
  C_UnwrapKey: [61, 8],
  C_DeriveKey: [62, 6],
} as const;

export type FunctionName = keyof typeof FUNCTIONS;
type Argument = bigint | number;

/** koffi unloads a library when its object is garbage-collected, even if its functions are still in use. */
const loadedLibraries: Koffi.LibraryHandle[] = [];

/** Keeps track of the module functions that are running, and can prevent new ones from starting. */
export class RunningCalls {
  readonly #running = new Set<Promise<unknown>>();
  #mayStart: () => boolean;

  constructor(mayStart: () => boolean = () => true) {
    this.#mayStart = mayStart;
  }

  /** Throws CryptokiError if no function may start any more. */
  start(call: string): void {
    if (!this.#mayStart()) throw new CryptokiError(call, CKR.FUNCTION_CANCELED);
  }

  async run<T>(call: string, run: () => Promise<T>): Promise<T> {
    this.start(call);
    const running = run();
    this.#running.add(running);
    try {
      return await running;
    } finally {
      this.#running.delete(running);
    }
  }

  /** Prevents new functions from starting. Resolves when the running ones have returned. */
  async end(): Promise<void> {
    this.#mayStart = () => false;
    await Promise.allSettled(this.#running);
  }
}

export class ModuleFunctions {
  readonly #device: string;
  readonly #koffi: typeof Koffi;
  readonly #functions: ReadonlyMap<FunctionName, Koffi.KoffiFunc<(...args: Argument[]) => Argument>>;
  readonly #calls: RunningCalls;

  /**
   * Loads the library. Throws an Error of koffi if that fails, or CryptokiError if the module does not return its
   * functions.
   */
  constructor(koffi: typeof Koffi, path: string, calls: RunningCalls, device = '', hasOwnLibraries = true) {
    this.#device = device;
    this.#koffi = koffi;
    this.#calls = calls;
    configureKoffi(koffi);
    const library = hasOwnLibraries ? loadWithOwnLibraries(koffi, path) : koffi.load(path, { lazy: true });
    loadedLibraries.push(library);
    const getFunctionList = library.func('C_GetFunctionList', 'uint64_t', ['uint64_t']);
    const list = new CallMemory(koffi.address).ulongs(0);
    check('C_GetFunctionList', Number(getFunctionList(list.address)));
    this.#functions = this.#readTable(list.bytes.readBigUInt64LE());
  }

  /** The table begins with the version, which takes 8 bytes. A module may leave out functions. */
  #readTable(list: bigint): ReadonlyMap<FunctionName, Koffi.KoffiFunc<(...args: Argument[]) => Argument>> {
    const koffi = this.#koffi;
    const table = new Map();
    for (const [name, [place, count]] of Object.entries(FUNCTIONS)) {
      const address = BigInt(koffi.decode.uint64(list + BigInt(8 + 8 * place)));
      const type = koffi.proto('uint64_t', Array<string>(count).fill('uint64_t'));
      if (address !== 0n) table.set(name, koffi.decode(address, type));
    }
    return table;
  }

  /**
   * Gives `work` memory for its calls. It is kept until `work` has ended, and then wiped, because it may contain a PIN
   * or a plaintext key.
   */
  async withMemory<T>(work: (memory: CallMemory) => Promise<T>): Promise<T> {
    const memory = new CallMemory(this.#koffi.address);
    try {
      return await work(memory);
    } finally {
      memory.wipe();
    }
  }

  /**
   * Runs the function in a worker thread. Throws CryptokiError. The addresses in `args` must come from `withMemory`.
   */
  call(name: FunctionName, ...args: readonly Argument[]): Promise<void> {
    return tracedFunction(this.#device, name, args[0], () => this.#call(name, args));
  }

  async #call(name: FunctionName, args: readonly Argument[]): Promise<void> {
    const value = await this.#calls.run(name, () => {
      const run = this.#function(name);
      return new Promise<Argument>((resolve, reject) => {
        run.async(...args, (error: unknown, result) => (error ? reject(error) : resolve(result)));
      });
    });
    // wolfPKCS11 returns negative numbers, which a `number` cannot hold exactly as unsigned ones.
    check(name, Number(BigInt.asIntN(64, BigInt(value))));
  }

  #function(name: FunctionName): Koffi.KoffiFunc<(...args: Argument[]) => Argument> {
    const run = this.#functions.get(name);
    if (run === undefined) throw new CryptokiError(name, CKR.FUNCTION_NOT_SUPPORTED);
    return run;
  }
}

function check(name: string, value: number): void {
  if (value !== CKR.OK) throw new CryptokiError(name, value, `${name}: ${ckrName(value)}`);
}

/** A part of the memory of a call. */
export interface MemorySlice {
  readonly address: bigint;
  readonly bytes: Buffer;
}

const CHUNK_BYTES = 1024;
/** The size of CK_ATTRIBUTE: type, address and length. */
export const CK_ATTRIBUTE_BYTES = 24;
/** CKZ_DATA_SPECIFIED (pkcs11-curr §2.1.7). Without data, the OAEP label is empty. */
const SOURCE_DATA_SPECIFIED = 1;
const ONE_USE_KEY_BITS = 256;
/** The first field of CK_ECDH1_DERIVE_PARAMS (pkcs11-curr §2.3.8). */
const CKD_NULL = 1;

/**
 * The memory of one call: arguments that are passed by address, and room for the results. koffi does not protect it
 * from garbage collection during an asynchronous call, so `withMemory` holds it.
 */
export class CallMemory {
  readonly #addressOf: (buffer: Buffer) => bigint;
  readonly #chunks: Buffer[] = [];
  #address = 0n;
  #used = 0;

  constructor(addressOf: (buffer: Buffer) => bigint) {
    this.#addressOf = addressOf;
  }

  /**
   * The memory is filled with zeros. It never moves, because it belongs to an ArrayBuffer. V8 may move the bytes of a
   * small Uint8Array.
   */
  room(length: number): MemorySlice {
    let chunk = this.#chunks.at(-1);
    if (chunk === undefined || chunk.length - this.#used < length) {
      chunk = bulkBytes(Math.max(length, CHUNK_BYTES));
      this.#chunks.push(chunk);
      this.#address = this.#addressOf(chunk);
      this.#used = 0;
    }
    const start = this.#used;
    this.#used += Math.ceil(length / 8) * 8;
    return { address: this.#address + BigInt(start), bytes: chunk.subarray(start, start + length) };
  }

  /** A structure whose fields all have 8 bytes, or a single CK_ULONG. */
  ulongs(...fields: readonly Argument[]): MemorySlice {
    const place = this.room(8 * fields.length);
    new BigUint64Array(place.bytes.buffer, place.bytes.byteOffset, fields.length).set(fields.map(BigInt));
    return place;
  }

  copy(value: Uint8Array): MemorySlice {
    const place = this.room(value.length);
    place.bytes.set(value);
    return place;
  }

  /** An array of CK_ATTRIBUTE. */
  template(attributes: readonly Attribute[]): bigint {
    return this.ulongs(
      ...attributes.flatMap(({ type, value }) => {
        const nested = NESTED_TEMPLATES.has(type) ? decodeTemplate(value) : null;
        return nested === null
          ? [type, this.copy(value).address, value.length]
          : [type, this.template(nested), CK_ATTRIBUTE_BYTES * nested.length];
      }),
    ).address;
  }

  /** A CK_MECHANISM with its parameter. */
  mechanism({ type, parameter }: Mechanism): bigint {
    if (parameter === undefined) return this.ulongs(type, 0, 0).address;
    const { address, bytes } = this.#parameter(type, parameter);
    return this.ulongs(type, address, bytes.length).address;
  }

  wipe(): void {
    for (const chunk of this.#chunks) discardBytes(chunk);
  }

  #parameter(type: number, parameter: NonNullable<Mechanism['parameter']>): MemorySlice {
    switch (parameter.kind) {
      case 'oaep': {
        const { hash, mgf } = parameter;
        const oaep = this.ulongs(hash, mgf || CKG.MGF1_SHA1, SOURCE_DATA_SPECIFIED, 0, 0);
        return type === CKM.RSA_AES_KEY_WRAP ? this.ulongs(ONE_USE_KEY_BITS, oaep.address) : oaep;
      }
      case 'pss':
        return this.ulongs(parameter.hash, parameter.mgf, parameter.saltBytes);
      case 'bytes':
        return this.copy(parameter.value);
      case 'ulong':
        return this.ulongs(parameter.value);
      case 'ecdh':
        return this.ulongs(CKD_NULL, 0, 0, parameter.point.length, this.copy(parameter.point).address);
      case 'gcm': {
        const { iv = new Uint8Array(0), aad, tagBits } = parameter;
        const [ivAddress, aadAddress] = [iv, aad].map((bytes) => (bytes.length === 0 ? 0 : this.copy(bytes).address));
        // CK_GCM_PARAMS (pkcs11t.h, v2.40). The third field is the length of the IV in bits.
        return this.ulongs(ivAddress ?? 0, iv.length, 8 * iv.length, aadAddress ?? 0, aad.length, tagBits);
      }
    }
  }
}
