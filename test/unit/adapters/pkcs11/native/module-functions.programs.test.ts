/**
 * Garbage collection must not disturb calls to a module. The module must stay loaded, and the memory of each call must
 * stay in place until the call returns.
 */
import { createCipheriv, randomBytes } from 'node:crypto';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { boolAttribute, ulongAttribute } from '../../../../../src/adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKG, CKK, CKM, CKO, CKR, CKU } from '../../../../../src/adapters/pkcs11/module/constants.ts';
import { CallMemory } from '../../../../../src/adapters/pkcs11/native/module-functions.ts';
import { loadNativeModule } from '../../../../../src/adapters/pkcs11/native/native-module.ts';
import { badModule } from '../../../../support/modules/bad-modules/compile.ts';
import { makeSoftHsmToken, useSoftHsm } from '../../../../support/modules/softhsm.ts';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

/** Waits for all calls, and collects garbage until then. */
async function whileCollecting<T>(calls: readonly Promise<T>[]): Promise<T[]> {
  let isDone = false;
  const collecting = (async () => {
    for (; !isDone; await new Promise(setImmediate)) collectGarbage();
  })();
  const results = await Promise.all(calls);
  isDone = true;
  await collecting;
  return results;
}

const CALLS_AT_ONCE = 200;
const ROUNDS = 5;

test('hundreds of calls return the right bytes while garbage is collected', async () => {
  const softHsm = makeSoftHsmToken({ label: 'garbage' });
  useSoftHsm(softHsm);
  const module = await loadNativeModule({ path: softHsm.module });
  const slots = await module.C_GetSlotList(true);
  const tokens = await Promise.all(slots.map((slot) => module.C_GetTokenInfo(slot)));
  const { slot } = tokens.find(({ label }) => label === 'garbage') ?? expect.fail('no token');
  const sessions = await Promise.all(Array.from({ length: CALLS_AT_ONCE }, () => module.C_OpenSession(slot)));
  await module.C_Login(sessions[0] ?? 0n, CKU.USER, softHsm.pin);
  const value = randomBytes(32);
  const key = await module.C_CreateObject(sessions[0] ?? 0n, [
    ulongAttribute(CKA.CLASS, CKO.SECRET_KEY),
    ulongAttribute(CKA.KEY_TYPE, CKK.AES),
    boolAttribute(CKA.ENCRYPT, true),
    { type: CKA.VALUE, value },
  ]);
  const wrong = await whileCollecting(
    sessions.map(async (session) => {
      for (let round = 0; round < ROUNDS; round += 1) {
        const data = randomBytes(2048);
        const encrypted = await module.encrypt(session, { type: CKM.AES_ECB }, key, data);
        const expected = createCipheriv('aes-256-ecb', value, null).setAutoPadding(false).update(data);
        if (!expected.equals(encrypted)) return 1;
      }
      return 0;
    }),
  );
  expect(wrong.filter((count) => count !== 0)).toEqual([]);
});

test('arguments stay in place while hundreds of slow calls wait', async () => {
  const module = await loadNativeModule({ path: badModule('bad-module'), libraryParameters: 'wait:C_GenerateKey' });
  const session = await module.C_OpenSession(7n);
  const refusalOf = (): Promise<number> =>
    module.C_GenerateKey(session, { type: CKM.AES_KEY_GEN }, [{ type: CKA.LABEL, value: Buffer.from('intact') }]).then(
      () => CKR.OK,
      (error) => error.value,
    );
  const refusals = await whileCollecting(Array.from({ length: CALLS_AT_ONCE }, refusalOf));
  expect(new Set(refusals)).toEqual(new Set([CKR.MECHANISM_INVALID]));
});

test('a module may use a large stack', async () => {
  const module = await loadNativeModule({ path: badModule('bad-module'), libraryParameters: 'deep:C_GenerateKey' });
  const session = await module.C_OpenSession(7n);
  await expect(module.C_GenerateKey(session, { type: CKM.AES_KEY_GEN }, [])).rejects.toMatchObject({
    value: CKR.MECHANISM_INVALID,
  });
});

test('the parameter of CKM_RSA_AES_KEY_WRAP points to an OAEP parameter', () => {
  let chunk: Buffer = Buffer.alloc(0);
  const memory = new CallMemory((buffer) => {
    chunk = buffer;
    return 0n;
  });
  const numbersAt = (address: bigint | undefined, count: number): bigint[] =>
    Array.from({ length: count }, (_, index) => chunk.readBigUInt64LE(Number(address) + 8 * index));
  const parameter = { kind: 'oaep', hash: CKM.SHA256, mgf: CKG.MGF1_SHA256 } as const;
  const [type, hybrid, length] = numbersAt(memory.mechanism({ type: CKM.RSA_AES_KEY_WRAP, parameter }), 3);
  expect([type, length]).toEqual([BigInt(CKM.RSA_AES_KEY_WRAP), 16n]);
  const [keyBits, oaep] = numbersAt(hybrid, 2);
  expect(keyBits).toBe(256n);
  expect(numbersAt(oaep, 5)).toEqual([BigInt(CKM.SHA256), BigInt(CKG.MGF1_SHA256), 1n, 0n, 0n]);
});
