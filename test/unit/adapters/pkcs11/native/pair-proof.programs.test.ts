/**
 * Tests private keys on SoftHSM that are not allowed to sign. keyferry must prove in another way that they belong to
 * their public keys.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { NEUTRAL_PROFILE } from '../../../../../src/adapters/pkcs11/adapter.ts';
import { boolAttribute, ulongAttribute } from '../../../../../src/adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKM, CKO, CKU } from '../../../../../src/adapters/pkcs11/module/constants.ts';
import type { Attribute, Cryptoki, Handle } from '../../../../../src/adapters/pkcs11/module/cryptoki.ts';
import { loadNativeModule } from '../../../../../src/adapters/pkcs11/native/native-module.ts';
import { openPkcs11Device } from '../../../../../src/adapters/pkcs11/open-device.ts';
import type { KeyDevice } from '../../../../../src/device/adapter.ts';
import { parametersOf } from '../../../../../src/primitives/keys/curve.ts';
import type { NamedCurve } from '../../../../../src/primitives/keys/key-record.ts';
import { Secret } from '../../../../../src/primitives/keys/secret.ts';
import { makeSoftHsmToken, useSoftHsm } from '../../../../support/modules/softhsm.ts';
import { listKeys, refOf, SALT } from '../../../../support/pkcs11/pkcs11-devices.ts';

let module: Cryptoki;
let device: KeyDevice;
let session: Handle;
const calls: string[] = [];

beforeAll(async () => {
  const soft = makeSoftHsmToken({ label: 'proofs' });
  useSoftHsm(soft);
  module = await loadNativeModule({ path: soft.module });
  const recorded = new Proxy(module, {
    get(target, name) {
      const value = Reflect.get(target, name);
      if (typeof value !== 'function') return value;
      return (...args: unknown[]) => {
        calls.push(String(name));
        return value.apply(target, args);
      };
    },
  });
  device = await openPkcs11Device({
    name: 'proofs',
    adapter: 'pkcs11',
    driver: 'pkcs11',
    module: recorded,
    profile: NEUTRAL_PROFILE,
    selector: { token: 'proofs' },
    pin: async () => new Secret(soft.pin),
    sessions: 2,
    trust: 'probe',
    login: { login: (target, anchor, _token, pin) => target.C_Login(anchor, CKU.USER, pin.reveal()) },
  });
  const [slot = 0n] = await module.C_GetSlotList(true);
  session = await module.C_OpenSession(slot);
});
afterAll(() => device.close());

const USES = [CKA.SIGN, CKA.DECRYPT, CKA.UNWRAP, CKA.DERIVE];

/** `use` is the only thing that the private key may do. */
async function makePair(id: number, kind: NamedCurve | 'rsa', use: number, more: readonly Attribute[] = []) {
  const common = [boolAttribute(CKA.TOKEN, true), { type: CKA.ID, value: Uint8Array.of(id) }];
  const domain: readonly Attribute[] =
    kind === 'rsa'
      ? [ulongAttribute(CKA.MODULUS_BITS, 2048), { type: CKA.PUBLIC_EXPONENT, value: Uint8Array.of(1, 0, 1) }]
      : [{ type: CKA.EC_PARAMS, value: parametersOf(kind) }];
  return await module.C_GenerateKeyPair(
    session,
    {
      type:
        kind === 'rsa'
          ? CKM.RSA_PKCS_KEY_PAIR_GEN
          : kind === 'Ed25519'
            ? CKM.EC_EDWARDS_KEY_PAIR_GEN
            : CKM.EC_KEY_PAIR_GEN,
    },
    [...common, ...domain],
    [...common, boolAttribute(CKA.PRIVATE, true), ...USES.map((each) => boolAttribute(each, each === use)), ...more],
  );
}

async function prove(id: string, withoutHints = false) {
  const [record] = (await listKeys(device, { classes: ['private'] })).filter((each) => each.id === id);
  if (record === undefined) throw new Error(`there is no private key ${id}`);
  calls.length = 0;
  return await device.fingerprint({
    key: refOf(record),
    salt: SALT,
    methods: ['public-key'],
    byUse: true,
    withoutHints,
  });
}

describe('a private key', () => {
  test.each([
    ['sign', 1, 'P-256', CKA.SIGN, 'sign'],
    ['derive keys on P-256', 2, 'P-256', CKA.DERIVE, 'C_DeriveKey'],
    ['derive keys on P-384', 3, 'P-384', CKA.DERIVE, 'C_DeriveKey'],
    ['derive keys on P-521', 4, 'P-521', CKA.DERIVE, 'C_DeriveKey'],
    ['decrypt', 5, 'rsa', CKA.DECRYPT, 'decrypt'],
    ['unwrap', 6, 'rsa', CKA.UNWRAP, 'C_UnwrapKey'],
  ] as const)('that may only %s proves its public key that way', async (_what, id, kind, use, call) => {
    await makePair(id, kind, use);
    expect(await prove(Buffer.of(id).toString('hex'))).toMatchObject({ method: 'public-key' });
    expect(calls).toContain(call);
  });

  test('that may only derive keys is refused if its public key belongs to another pair', async () => {
    const [one, other] = [await makePair(0x81, 'P-384', CKA.DERIVE), await makePair(0x82, 'P-384', CKA.DERIVE)];
    await module.C_DestroyObject(session, one.publicKey);
    await module.C_SetAttributeValue(session, other.publicKey, [{ type: CKA.ID, value: Uint8Array.of(0x81) }]);
    await expect(prove('81')).rejects.toMatchObject({ code: 'verification-failed' });
  });
});

describe('a private key without a use', () => {
  const NO_USE = -1;
  const privateKeys = () => module.findObjects(session, [ulongAttribute(CKA.CLASS, CKO.PRIVATE_KEY)]);

  test('proves its public key through a session copy, which does not stay', async () => {
    const { privateKey } = await makePair(0x91, 'P-256', NO_USE);
    const before = await privateKeys();
    expect(await prove('91', true)).toMatchObject({ method: 'public-key' });
    expect(calls.filter((call) => !call.startsWith('C_Get'))).toEqual(['C_CopyObject', 'sign', 'C_DestroyObject']);
    expect(await privateKeys()).toEqual(before);
    expect(await module.C_GetAttributeValue(session, privateKey, [CKA.SIGN])).toMatchObject([{ value: { 0: 0 } }]);
  });

  test('is not copied unless the caller refuses hints', async () => {
    await makePair(0x92, 'P-256', NO_USE);
    expect(await prove('92')).toMatchObject({ method: 'public-key' });
    expect(calls).not.toContain('C_CopyObject');
  });

  test.each([
    ['P-521', 0x93],
    ['Ed25519', 0x97],
  ] as const)('on %s is refused if its public key belongs to another pair', async (curve, id) => {
    const [one, other] = [await makePair(id, curve, NO_USE), await makePair(id + 1, curve, NO_USE)];
    expect(await prove((id + 1).toString(16), true)).toMatchObject({ method: 'public-key' });
    await module.C_DestroyObject(session, one.publicKey);
    await module.C_SetAttributeValue(session, other.publicKey, [{ type: CKA.ID, value: Uint8Array.of(id) }]);
    await expect(prove(id.toString(16), true)).rejects.toMatchObject({ code: 'verification-failed' });
  });

  test('shows its public key through a session copy if no object has it', async () => {
    const { publicKey } = await makePair(0x95, 'P-384', NO_USE);
    const expected = await prove('95');
    await module.C_DestroyObject(session, publicKey);
    expect(await prove('95', true)).toEqual(expected);
  });

  test('has no fingerprint without hints if it may not be copied', async () => {
    await makePair(0x96, 'P-256', NO_USE, [boolAttribute(CKA.COPYABLE, false)]);
    expect(await prove('96', true)).toBeNull();
    expect(calls).not.toContain('C_CopyObject');
  });
});
