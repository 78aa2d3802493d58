/**
 * Re-wraps data keys between two different PKCS#11 modules. The test knows the keys of both applications, so it
 * encrypts each data key itself and checks the result without keyferry's code.
 */
import {
  constants,
  createCipheriv,
  createHash,
  generateKeyPairSync,
  privateDecrypt,
  publicEncrypt,
  randomBytes,
} from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Finding, KeyDevice } from '../../../src/device/adapter.ts';
import { type PlaceValues, placeValues } from '../../../src/device/services/place-values.ts';
import { wrapKw, wrapKwp } from '../../../src/primitives/keys/aes-key-wrap.ts';
import type { KeyRef } from '../../../src/primitives/keys/key-record.ts';
import type { WrappedKey } from '../../../src/primitives/keys/wrapped-key.ts';
import { openDevice } from '../../support/engine/adapters.ts';
import { makeNssToken } from '../../support/modules/nss.ts';
import { CK, CLASS, KEY, PlainModule, type Template } from '../../support/modules/plain-module.ts';
import { makeSoftHsmToken, useSoftHsm } from '../../support/modules/softhsm.ts';
import { openContext } from '../../support/pkcs11/pkcs11-devices.ts';
import { temporaryFolder } from '../../support/runner/temporary-folder.ts';

const PIN = 'pin-48151623';
const SALT = randomBytes(16);
const IV = randomBytes(16);
const dir = temporaryFolder();

type Name = 'soft' | 'nss';
interface Side {
  readonly device: KeyDevice;
  /** The key `payments` of this side. */
  readonly value: Buffer;
  readonly pair: ReturnType<typeof generateKeyPairSync>;
  readonly transport: { readonly privateKey: KeyRef; readonly pem: unknown };
}
const sides = new Map<Name, Side>();
const side = (name: Name): Side => sides.get(name) ?? expect.fail(name);

const act = async <T>(device: KeyDevice, action: string, args: Readonly<Record<string, unknown>>): Promise<T> =>
  (await device.perform({ action, args, salt: SALT })).outputs as T;
const find = async (name: Name, label = 'payments'): Promise<KeyRef> =>
  (await act<{ key: KeyRef }>(side(name).device, 'find-key', { name: label })).key;

function objects(value: Buffer, privateKey: Side['pair']['privateKey']): Template[] {
  const jwk = privateKey.export({ format: 'jwk' });
  const number = (text: string | undefined): Buffer => Buffer.from(text ?? '', 'base64url');
  const named = (label: string, usage: readonly number[]): Template => [
    [CK.TOKEN, true],
    [CK.PRIVATE, true],
    [CK.LABEL, label],
    [CK.ID, Buffer.from(label)],
    ...usage.map((type) => [type, true] as const),
  ];
  const aes: Template = [
    [CK.CLASS, CLASS.SECRET_KEY],
    [CK.KEY_TYPE, KEY.AES],
  ];
  return [
    [...aes, ...named('payments', [CK.ENCRYPT, CK.DECRYPT, CK.WRAP, CK.UNWRAP]), [CK.VALUE, value]],
    [...aes, ...named('data-only', [CK.ENCRYPT, CK.DECRYPT]), [CK.WRAP, false], [CK.UNWRAP, false], [CK.VALUE, value]],
    [
      [CK.CLASS, CLASS.PRIVATE_KEY],
      [CK.KEY_TYPE, KEY.RSA],
      ...named('envelopes', [CK.DECRYPT, CK.UNWRAP]),
      [CK.MODULUS, number(jwk.n)],
      [CK.PUBLIC_EXPONENT, number(jwk.e)],
      [CK.PRIVATE_EXPONENT, number(jwk.d)],
      [CK.PRIME_1, number(jwk.p)],
      [CK.PRIME_2, number(jwk.q)],
      [CK.EXPONENT_1, number(jwk.dp)],
      [CK.EXPONENT_2, number(jwk.dq)],
      [CK.COEFFICIENT, number(jwk.qi)],
    ],
  ];
}

async function open(name: Name, module: PlainModule, token: string, values: Readonly<Record<string, unknown>>) {
  const [value, pair] = [randomBytes(32), generateKeyPairSync('rsa', { modulusLength: 2048 })];
  const session = module.open(token, PIN);
  for (const template of objects(value, pair.privateKey)) module.create(session, template);
  const settings = { name, adapter: 'pkcs11', driver: 'pkcs11', values: { ...values, token, pin: {} } };
  const device = await openDevice(settings, openContext(PIN));
  const { public_key, private_key } = await act<Record<'public_key' | 'private_key', KeyRef>>(
    device,
    'generate-rsa-key-pair',
    { purpose: 'wrapping', label: 'transport', 'modulus-bits': 2048 },
  );
  const { pem } = await act<{ pem: unknown }>(device, 'export-public-key', { key: public_key });
  sides.set(name, { device, value, pair, transport: { privateKey: private_key, pem } });
}

beforeAll(async () => {
  const soft = makeSoftHsmToken({ dir: join(dir, 'softhsm'), label: 'soft', pin: PIN });
  const nss = makeNssToken(join(dir, 'nss'), PIN);
  useSoftHsm(soft);
  await open('soft', PlainModule.load(soft.module), soft.token, { module: soft.module });
  const nssModule = PlainModule.load(nss.module, nss.parameters);
  await open('nss', nssModule, nss.token, { module: nss.module, 'library-parameters': nss.parameters });
});
afterAll(async () => {
  for (const { device } of sides.values()) await device.close();
  rmSync(dir, { recursive: true, force: true });
});

function encrypted(cipher: string, key: Buffer, iv: Buffer | null, isPadded: boolean, data: Buffer): Buffer {
  const encryption = createCipheriv(cipher, key, iv).setAutoPadding(isPadded);
  return Buffer.concat([encryption.update(data), encryption.final()]);
}
const SYMMETRIC: Readonly<Record<string, (key: Buffer, data: Buffer) => Buffer>> = {
  'aes-kw': (key, data) => wrapKw(key, data) ?? Buffer.alloc(0),
  'aes-kwp': (key, data) => wrapKwp(key, data) ?? Buffer.alloc(0),
  'aes-ecb': (key, data) => encrypted('aes-256-ecb', key, null, false, data),
  'aes-cbc': (key, data) => encrypted('aes-256-cbc', key, IV, true, data),
  'aes-cbc-nopad': (key, data) => encrypted('aes-256-cbc', key, IV, false, data),
};

const wrappedAs = (mechanism: string, bytes: Uint8Array): WrappedKey => {
  return { kind: 'wrapped-key', mechanism, bytes, payload: null, iv: IV };
};
const sha256 = (data: Buffer): string => createHash('sha256').update(data).digest('hex');

/** The first device unwraps the data key and wraps it for the second one. */
const cross = async (from: Name, to: Name, wrapped: WrappedKey, key: string, more = {}): Promise<WrappedKey> => {
  const keys = { 'unwrapping-key': await find(from, key), 'public-key': side(to).transport.pem };
  const args = { 'wrapped-key': wrapped, ...keys, mechanism: 'rsa-oaep-sha1', ...more };
  return (await act<{ data: WrappedKey }>(side(from).device, 'rewrap-key', args)).data;
};
const arrive = async (to: Name, crossing: WrappedKey, key: string, mechanism: string): Promise<WrappedKey> => {
  const keys = { 'unwrapping-key': side(to).transport.privateKey, 'wrapping-key': await find(to, key) };
  const args = { 'wrapped-key': crossing, ...keys, mechanism, iv: IV.toString('hex') };
  return (await act<{ data: WrappedKey }>(side(to).device, 'rewrap-key', args)).data;
};

describe('a data key goes from one application key to the other', () => {
  test.each([
    ['soft', 'nss', 'aes-kw', 32],
    ['soft', 'nss', 'aes-kw', 16],
    ['soft', 'nss', 'aes-kwp', 32],
    ['nss', 'soft', 'aes-kw', 24],
    ['nss', 'soft', 'aes-kw', 40],
    ['nss', 'soft', 'aes-cbc-nopad', 32],
    ['nss', 'nss', 'aes-cbc', 32],
    ['nss', 'nss', 'aes-ecb', 16],
  ] as const)('%s → %s: %s, %i bytes', async (from, to, algorithm, bytes) => {
    const dataKey = randomBytes(bytes);
    const form = SYMMETRIC[algorithm] ?? expect.fail(algorithm);
    const wrapped = wrappedAs(algorithm, form(side(from).value, dataKey));
    const crossing = await cross(from, to, wrapped, 'payments', { sha256: sha256(dataKey) });
    const result = await arrive(to, crossing, 'payments', algorithm);
    expect(Buffer.from(result.bytes).equals(form(side(to).value, dataKey))).toBe(true);
  });

  test.each([
    ['soft', 'nss', 'rsa-pkcs1'],
    ['nss', 'soft', 'rsa-oaep-sha1'],
  ] as const)('%s → %s: %s', async (from, to, algorithm) => {
    const dataKey = randomBytes(32);
    const padding = algorithm === 'rsa-pkcs1' ? constants.RSA_PKCS1_PADDING : constants.RSA_PKCS1_OAEP_PADDING;
    const wrapped = wrappedAs(algorithm, publicEncrypt({ key: side(from).pair.publicKey, padding }, dataKey));
    const result = await arrive(to, await cross(from, to, wrapped, 'envelopes'), 'envelopes', algorithm);
    const opened = privateDecrypt({ key: side(to).pair.privateKey, padding: constants.RSA_NO_PADDING }, result.bytes);
    // Node.js may refuse PKCS#1 v1.5, whose data is at the end.
    if (algorithm === 'rsa-pkcs1') expect(opened.subarray(-32).equals(dataKey)).toBe(true);
    else expect(privateDecrypt({ key: side(to).pair.privateKey, padding }, result.bytes).equals(dataKey)).toBe(true);
  });
});

describe('keyferry refuses', () => {
  const dataKey = randomBytes(32);
  const good = () => SYMMETRIC['aes-kw']?.(side('soft').value, dataKey) ?? expect.fail();

  test.each([
    ['a key that is cut off', () => good().subarray(0, 32)],
    ['a damaged key', () => Buffer.from(good()).fill(0, 8, 12)],
    ['a key that another wrapping key has wrapped', () => wrapKw(randomBytes(32), dataKey) ?? expect.fail()],
  ])('%s', async (_what, bytes) => {
    for (const name of ['soft', 'nss'] as const)
      await expect(cross(name, 'nss', wrappedAs('aes-kw', bytes()), 'payments')).rejects.toMatchObject({
        code: 'data-invalid',
        message: expect.stringContaining('the data key cannot be decrypted with the secret key "payments"'),
      });
  });

  // NSS returns random bytes for a wrong key. Their length is that of the data key once in 200 times.
  test('a data key that is encrypted with RSA PKCS#1 for another key', async () => {
    const other = generateKeyPairSync('rsa', { modulusLength: 2048 }).publicKey;
    const payload = { class: 'secret', type: 'aes', bits: 256 } as const;
    const codes: unknown[] = [];
    for (let at = 0; at < 6; at += 1) {
      const bytes = publicEncrypt({ key: other, padding: constants.RSA_PKCS1_PADDING }, dataKey);
      const crossing = cross('nss', 'nss', { ...wrappedAs('rsa-pkcs1', bytes), payload }, 'envelopes');
      codes.push(
        await crossing.then(
          () => 'accepted',
          ({ code }) => code,
        ),
      );
    }
    expect(codes.filter((code) => code === 'data-invalid').length, codes.join()).toBeGreaterThan(3);
  });

  test('a device that changes the length of a key', async () => {
    // SoftHSM fills keys with zero bytes to a multiple of 8 before it wraps them.
    const wrapped = wrappedAs('aes-kwp', wrapKwp(side('nss').value, randomBytes(20)) ?? expect.fail());
    const crossing = await cross('nss', 'soft', wrapped, 'payments');
    await expect(arrive('soft', crossing, 'payments', 'aes-kwp')).rejects.toMatchObject({
      code: 'mechanism-invalid',
      message: expect.stringContaining('pads secrets with zero bytes'),
    });
  });

  test('a data key with the wrong SHA-256', async () => {
    await expect(
      cross('soft', 'nss', wrappedAs('aes-kw', good()), 'payments', { sha256: sha256(randomBytes(3)) }),
    ).rejects.toMatchObject({ code: 'data-invalid' });
  });

  test('a data key that differs on the second device', async () => {
    const crossing = await cross('soft', 'nss', wrappedAs('aes-kw', good()), 'payments');
    const other = await cross(
      'nss',
      'nss',
      wrappedAs('aes-kw', wrapKw(side('nss').value, randomBytes(32)) ?? expect.fail()),
      'payments',
    );
    await expect(arrive('nss', { ...crossing, bytes: other.bytes }, 'payments', 'aes-kw')).rejects.toMatchObject({
      code: 'verification-failed',
    });
  });
});

test('check-rewrap tests a device with a temporary key, and gives a reason for each missing ability', async () => {
  const ask = async (name: Name, key: string, mechanism: string, direction: string): Promise<string> => {
    const call = { key: await find(name, key), mechanism, direction };
    const [[finding] = []] = (await side(name).device.preview('check-rewrap', [call], SALT)) as Finding[][];
    const outputs = await act<{ possible: boolean; reason: string }>(side(name).device, 'check-rewrap', call);
    expect(finding?.outputs).toEqual(outputs);
    return outputs.possible ? 'yes' : outputs.reason;
  };
  expect(await ask('soft', 'payments', 'aes-kw', 'unwrap')).toBe('yes');
  expect(await ask('soft', 'payments', 'aes-cbc-nopad', 'wrap')).toBe('yes');
  expect(await ask('soft', 'payments', 'aes-cbc-nopad', 'unwrap')).toBe('soft cannot unwrap keys with aes-cbc-nopad');
  expect(await ask('nss', 'payments', 'aes-cbc', 'unwrap')).toBe('yes');
  expect(await ask('nss', 'payments', 'aes-gcm', 'unwrap')).toBe('nss cannot unwrap keys with aes-gcm');
  expect(await ask('nss', 'data-only', 'aes-cbc', 'unwrap')).toMatch(
    /"data-only" .*may not unwrap keys, although it may decrypt data/,
  );
  expect(await ask('nss', 'envelopes', 'aes-kw', 'wrap')).toMatch(/^aes-kw cannot use the private key "envelopes"/);
});

test('re-wrapping leaves no data key on the devices', async () => {
  for (const [name, { device }] of sides) {
    const labels: string[] = [];
    for await (const keys of device.inventory({ kcv: false })) labels.push(...keys.map(({ label }) => label));
    expect([name, labels.sort()]).toEqual([name, ['data-only', 'envelopes', 'payments', 'transport', 'transport']]);
  }
});

test.each<Name>(['soft', 'nss'])('%s wraps one key under several public keys, and keeps none of them', async (name) => {
  const { device } = side(name);
  const count = async (): Promise<number> => {
    let objects = 0;
    for await (const page of device.inventory({})) objects += page.length;
    return objects;
  };
  const args = { type: 'aes', bits: 256, label: 'copied', extractable: true };
  const { expectation } = await device.expect({ action: 'generate-key', args }, null);
  const { key } = (await device.perform({ action: 'generate-key', args, salt: SALT, expectation })).outputs;
  const before = await count();
  const pairs = ['eu-west-1', 'eu-north-1'].map(
    (place) => [place, generateKeyPairSync('rsa', { modulusLength: 2048 })] as const,
  );
  const publicKeys = placeValues(
    pairs.map(([place, { publicKey }]) => {
      const pem = publicKey.export({ type: 'spki', format: 'pem' }).toString();
      return [place, { kind: 'public-key', pem }] as const;
    }),
  );
  const { data } = await act<{ data: PlaceValues<WrappedKey> }>(device, 'wrap-copies', {
    ...{ key, 'public-keys': publicKeys, mechanism: 'rsa-oaep-sha1' },
  });
  const values = pairs.map(([place, { privateKey }]) =>
    privateDecrypt(
      { key: privateKey, padding: constants.RSA_PKCS1_OAEP_PADDING, oaepHash: 'sha1' },
      data.values[place]?.bytes ?? Buffer.alloc(0),
    ).toString('hex'),
  );
  expect(values[0]).toMatch(/^[0-9a-f]{64}$/);
  expect([values[1], await count()]).toEqual([values[0], before]);
});
