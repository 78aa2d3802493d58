import { beforeEach, describe, expect, test } from 'vitest';
import { CKA, CKR } from '../../../../../src/adapters/pkcs11/module/constants.ts';
import { CryptokiError } from '../../../../../src/adapters/pkcs11/module/cryptoki.ts';
import { readAttributes } from '../../../../../src/adapters/pkcs11/native/attribute-reader.ts';
import { CallMemory } from '../../../../../src/adapters/pkcs11/native/module-functions.ts';

const UNAVAILABLE = 0xffff_ffff_ffff_ffffn;
const ulong = (value: number): Buffer => Buffer.from(new BigUint64Array([BigInt(value)]).buffer);

/** How a module deviates from the standard. */
interface Habits {
  /** Fails without a reason whenever one of these attributes is requested. */
  readonly failsAt?: readonly number[];
  /** Returns nothing after the first attribute that it cannot return. */
  readonly stopsEarly?: boolean;
  /** Writes every value without looking at the length of the buffer. */
  readonly ignoresLengths?: boolean;
}

/** C_GetAttributeValue of a module with one object. A value can be missing or `sensitive`. */
class FakeModule {
  readonly #values: ReadonlyMap<number, Buffer | 'sensitive'>;
  readonly #habits: Habits;
  readonly #buffers: Buffer[] = [];
  calls = 0;

  constructor(values: readonly (readonly [number, Buffer | 'sensitive'])[], habits: Habits = {}) {
    this.#values = new Map(values);
    this.#habits = habits;
  }

  withMemory = async <T>(work: (memory: CallMemory) => Promise<T>): Promise<T> =>
    await work(new CallMemory((buffer) => BigInt(this.#buffers.push(buffer)) << 32n));

  call = async (name: string, ...args: readonly (bigint | number)[]): Promise<void> => {
    this.calls += 1;
    const [template, count] = [this.#at(BigInt(args[2] ?? 0)), Number(args[3])];
    let refusal: number = CKR.OK;
    for (let row = 0; row < count; row += 1) {
      const type = Number(template.readBigUInt64LE(24 * row));
      if (this.#habits.failsAt?.includes(type) === true) throw new CryptokiError(name, CKR.FUNCTION_FAILED);
      const answer = this.#answer(template, 24 * row, type);
      if (answer !== CKR.OK) refusal = answer;
      if (refusal !== CKR.OK && this.#habits.stopsEarly === true) break;
    }
    if (refusal !== CKR.OK) throw new CryptokiError(name, refusal);
  };

  #answer(template: Buffer, row: number, type: number): number {
    const value = this.#values.get(type);
    const [address, room] = [template.readBigUInt64LE(row + 8), Number(template.readBigUInt64LE(row + 16))];
    const isTooLong = value instanceof Buffer && address !== 0n && value.length > room;
    if (isTooLong && this.#habits.ignoresLengths === true) expect.fail(`attribute ${type} is written past its buffer`);
    const length = value instanceof Buffer && !isTooLong ? BigInt(value.length) : UNAVAILABLE;
    template.writeBigUInt64LE(length, row + 16);
    if (isTooLong) return CKR.BUFFER_TOO_SMALL;
    if (!(value instanceof Buffer)) return value === 'sensitive' ? CKR.ATTRIBUTE_SENSITIVE : CKR.ATTRIBUTE_TYPE_INVALID;
    if (address !== 0n) this.#at(address).set(value);
    return CKR.OK;
  }

  #at(address: bigint): Buffer {
    return this.#buffers[Number(address >> 32n) - 1]?.subarray(Number(address & 0xffff_ffffn)) ?? expect.fail();
  }
}

const KEY = [
  [CKA.CLASS, ulong(4)],
  [CKA.LABEL, Buffer.from('payments')],
  [CKA.PRIME_1, 'sensitive'],
  [CKA.EXTRACTABLE, Buffer.from([1])],
] as const;
const TYPES = [CKA.MODULUS, CKA.LABEL, CKA.PRIME_1, CKA.EXTRACTABLE];
const VALUES = [null, Buffer.from('payments'), null, Buffer.from([1])];

let module: FakeModule;
const read = async (types: readonly number[], isSessionObject = false): Promise<(Uint8Array | null)[]> => {
  const readings = await readAttributes({ functions: module, session: 1n, object: 2n, isSessionObject }, types);
  expect(readings.map(({ type }) => type)).toEqual(types);
  return readings.map(({ value }) => (value === null ? null : Buffer.from(value)));
};

beforeEach(() => {
  module = new FakeModule(KEY);
});

describe('a module that follows the standard', () => {
  test('one call returns present attributes beside missing and sensitive ones', async () => {
    expect(await read(TYPES)).toEqual(VALUES);
    expect(module.calls).toBe(1);
  });

  test('the mechanism of an unwrapped key, whose bits are all set, takes no extra call', async () => {
    const unavailable = Buffer.alloc(8, 0xff);
    module = new FakeModule([...KEY, [CKA.KEY_GEN_MECHANISM, unavailable]]);
    expect(await read([...TYPES, CKA.KEY_GEN_MECHANISM])).toEqual([...VALUES, unavailable]);
    expect(module.calls).toBe(1);
  });

  test('an unusually long value takes an extra call that asks for its length', async () => {
    const modulus = Buffer.alloc(5000, 7);
    module = new FakeModule([...KEY, [CKA.MODULUS, modulus]]);
    expect(await read([CKA.LABEL, CKA.MODULUS])).toEqual([Buffer.from('payments'), modulus]);
    expect(module.calls).toBe(3);
  });

  test('an empty value is returned as empty, not as missing', async () => {
    module = new FakeModule([[CKA.ID, Buffer.alloc(0)]]);
    expect(await read([CKA.ID, CKA.LABEL])).toEqual([Buffer.alloc(0), null]);
  });
});

describe('a module that deviates from the standard', () => {
  test('for session objects, a module that ignores lengths never writes past a buffer', async () => {
    const label = Buffer.alloc(3000, 'long');
    module = new FakeModule([...KEY, [CKA.LABEL, label]], { ignoresLengths: true });
    expect(await read(TYPES, true)).toEqual([null, label, null, Buffer.from([1])]);
    expect(module.calls).toBe(2);
  });

  test('attributes that the module skips are requested again', async () => {
    module = new FakeModule(KEY, { stopsEarly: true });
    expect(await read(TYPES)).toEqual(VALUES);
    expect(await read([CKA.PRIME_1, CKA.CLASS])).toEqual([null, ulong(4)]);
  });

  test('a long value is found although the module reports only that another attribute is missing', async () => {
    const label = Buffer.alloc(3000, 'long');
    module = new FakeModule([...KEY, [CKA.LABEL, label]]);
    expect(await read([CKA.LABEL, CKA.MODULUS, CKA.ID])).toEqual([label, null, null]);
  });

  test('a restriction that the module calls sensitive is not returned as missing', async () => {
    expect(await read([CKA.END_DATE, CKA.PRIME_1])).toEqual([null, null]);
    module = new FakeModule([...KEY, [CKA.END_DATE, 'sensitive']]);
    await expect(read([CKA.LABEL, CKA.END_DATE])).rejects.toMatchObject({ value: CKR.ATTRIBUTE_SENSITIVE });
  });

  test('a failure is thrown, and never returned as a missing attribute', async () => {
    module = new FakeModule(KEY, { failsAt: [CKA.KEY_TYPE] });
    await expect(read([CKA.KEY_TYPE, CKA.LABEL])).rejects.toMatchObject({ value: CKR.FUNCTION_FAILED });
    expect(module.calls).toBe(1);
  });
});
