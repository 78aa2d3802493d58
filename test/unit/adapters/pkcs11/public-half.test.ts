/**
 * Tests how the public key of a private key is found: from the key itself, or from the public key object that belongs
 * to it. keyferry never guesses.
 */
import { describe, expect, it } from 'vitest';
import { CKA, CKF_MECHANISM, CKM } from '../../../../src/adapters/pkcs11/module/constants.ts';
import type { KeyDevice } from '../../../../src/device/adapter.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import { spkiSha256 } from '../../../../src/primitives/keys/public-key.ts';
import { GENERIC_MECHANISMS } from '../../../../src/simulators/pkcs11/mechanism-table.ts';
import { listKeys, makeKey, openStubbed, SALT, type StubOptions } from '../../../support/pkcs11/pkcs11-devices.ts';
import { makeSigningPair } from '../../../support/pkcs11/pkcs11-private-keys.ts';

const stubbed = async (options?: StubOptions): Promise<KeyDevice> => (await openStubbed(options)).device;

/** A module that does not show these attributes. */
const hiding = (...types: readonly number[]): StubOptions => ({
  stub: (real) => ({
    C_GetAttributeValue: (session, object, wanted) =>
      real
        .C_GetAttributeValue(session, object, wanted)
        .map((reading) => (types.includes(reading.type) ? { ...reading, value: null } : reading)),
  }),
});

/** A device without ECDSA, whose EC keys cannot sign to show their public key. */
const WITHOUT_ECDSA: StubOptions = { personality: { mechanisms: GENERIC_MECHANISMS } };

const fingerprints = { fingerprint: { salt: SALT, methods: ['public-key'] as const } };

describe('the public key of an EC private key', () => {
  it('is the public key with the same id', async () => {
    const device = await stubbed();
    const [one, other] = [
      await makeSigningPair(device, 'P-256', { label: 'same' }),
      await makeSigningPair(device, 'P-256', { label: 'same' }),
    ];
    const halves = [];
    for (const { publicKey, privateKey } of [one, other]) {
      const half = spkiSha256(await device.publicKey(privateKey));
      expect(half).toBe(spkiSha256(await device.publicKey(publicKey)));
      halves.push(half);
    }
    expect(halves[0]).not.toBe(halves[1]);
  });

  it('is found although a public key on another curve has the same id', async () => {
    const device = await stubbed();
    const { privateKey, publicKey } = await makeSigningPair(device, 'P-256', { id: '01' });
    await makeSigningPair(device, 'P-384', { id: '01', label: 'other curve' });
    expect(await device.publicKey(privateKey)).toEqual(await device.publicKey(publicKey));
  });

  it('is computed from two signatures if there is no public key, or more than one, with its id', async () => {
    const device = await stubbed();
    const { privateKey, publicKey } = await makeSigningPair(device, 'P-384', { id: '11' });
    const expected = await device.publicKey(publicKey);
    const { publicKey: other } = await makeSigningPair(device, 'P-384', { id: '11', label: 'other' });
    expect(await device.publicKey(privateKey)).toEqual(expected);
    for (const key of [publicKey, other]) await device.perform({ action: 'delete-key', args: { key } });
    expect(await device.publicKey(privateKey)).toEqual(expected);
  });

  it('cannot be determined if two public keys on its curve have the same id', async () => {
    const device = await stubbed(WITHOUT_ECDSA);
    const { privateKey } = await makeSigningPair(device, 'P-256', { id: '01' });
    await makeSigningPair(device, 'P-256', { id: '01', label: 'second' });
    await expect(device.publicKey(privateKey)).rejects.toMatchObject({
      code: 'capability-missing',
      message: expect.stringContaining('2 different public keys on P-256 have its id 01'),
    });
  });

  it('cannot be determined after the public key is deleted', async () => {
    const device = await stubbed(WITHOUT_ECDSA);
    const { privateKey, publicKey } = await makeSigningPair(device, 'secp256k1', { id: '02' });
    await device.perform({ action: 'delete-key', args: { key: publicKey } });
    await expect(device.publicKey(privateKey)).rejects.toMatchObject({
      code: 'capability-missing',
      message: expect.stringContaining('no public key on secp256k1 with its id 02'),
    });
    await expect(device.perform({ action: 'export-public-key', args: { key: privateKey } })).rejects.toMatchObject({
      code: 'capability-missing',
    });
  });
});

describe('the proof that a private key belongs to its public key', () => {
  const proof = { salt: SALT, methods: ['public-key'], byUse: true } as const;
  const ecdsa = {
    type: CKM.ECDSA_SHA256,
    operation: 'ecdsa',
    hash: 'sha256',
    minKeySize: 256,
    maxKeySize: 521,
  } as const;
  const signing = {
    personality: { mechanisms: [...GENERIC_MECHANISMS, { ...ecdsa, flags: CKF_MECHANISM.SIGN }] },
  };

  it.each(['P-256', 'P-521', 'rsa'])('succeeds for %s', async (kind) => {
    const device = await stubbed(signing);
    const { privateKey: key } = await makeSigningPair(device, kind, { id: '05' });
    expect(await device.fingerprint({ ...proof, key })).toEqual(
      await device.fingerprint({ ...proof, key, byUse: false }),
    );
  });

  it('fails if another public key has replaced the right one', async () => {
    const device = await stubbed(signing);
    const { privateKey: key, publicKey } = await makeSigningPair(device, 'P-256', { id: '06' });
    const { publicKey: other } = await makeSigningPair(device, 'P-256', { id: '07' });
    const { outputs } = await device.perform({ action: 'export-public-key', args: { key: other } });
    await device.perform({ action: 'delete-key', args: { key: publicKey } });
    const args = { 'public-key': outputs.pem, like: key };
    await device.perform({ action: 'import-public-half', args });
    expect(await device.fingerprint({ ...proof, key, byUse: false })).not.toBeNull();
    await expect(device.fingerprint({ ...proof, key })).rejects.toMatchObject({ code: 'verification-failed' });
  });
});

describe('an inventory', () => {
  it('lists a private key without its public key, and other keys with theirs', async () => {
    const device = await stubbed(WITHOUT_ECDSA);
    const lone = await makeSigningPair(device, 'P-256', { label: 'lone', id: '03' });
    await device.perform({ action: 'delete-key', args: { key: lone.publicKey } });
    await makeSigningPair(device, 'P-384', { label: 'whole', id: '04' });
    const records = await listKeys(device, { classes: ['private'], ...fingerprints });
    const methods = Object.fromEntries(
      records.map(({ label, locator }) => [label, locator.fingerprint?.method ?? null]),
    );
    expect(methods).toEqual({ lone: null, whole: 'public-key' });
  });

  it('lists an EC key without curve and length if the device does not report them', async () => {
    const device = await stubbed(hiding(CKA.EC_PARAMS));
    await expect(makeSigningPair(device, 'P-256')).rejects.toMatchObject({ code: 'capability-missing' });
    const [record] = await listKeys(device, { classes: ['private'], ...fingerprints });
    expect(record).toMatchObject({ type: 'ec', bits: 0 });
    expect(record?.curve).toBeUndefined();
    expect(record?.locator.fingerprint).toBeNull();
  });

  it('takes the exponent of an RSA private key from its public key, if that exists', async () => {
    const device = await stubbed({
      stub: (real) => ({
        C_GetAttributeValue: (session, object, wanted) => {
          const readings = real.C_GetAttributeValue(session, object, [...wanted, CKA.CLASS]);
          const isPrivate = readings.at(-1)?.value?.[0] === 3;
          return readings
            .slice(0, -1)
            .map((reading) =>
              isPrivate && reading.type === CKA.PUBLIC_EXPONENT ? { ...reading, value: null } : reading,
            );
        },
      }),
    });
    const { privateKey, publicKey } = await makeSigningPair(device, 'rsa');
    expect(await device.publicKey(privateKey)).toEqual(await device.publicKey(publicKey));
    await device.perform({ action: 'delete-key', args: { key: publicKey } });
    await expect(device.publicKey(privateKey)).rejects.toMatchObject({ code: 'capability-missing' });
    const [record] = await listKeys(device, fingerprints);
    expect(record).toMatchObject({ class: 'private', type: 'rsa', bits: 2048, locator: { fingerprint: null } });
  });

  it('lists all keys even if an EC point is invalid', async () => {
    const device = await stubbed({
      stub: (real) => ({
        C_GetAttributeValue: (session, object, wanted) =>
          real
            .C_GetAttributeValue(session, object, wanted)
            .map((reading) =>
              reading.type === CKA.EC_POINT && reading.value ? { ...reading, value: Uint8Array.of(4) } : reading,
            ),
      }),
    });
    await expect(makeSigningPair(device, 'P-256', { label: 'odd' })).rejects.toMatchObject({ outcome: 'unknown' });
    const records = await listKeys(device, fingerprints);
    expect(records.map(({ locator }) => locator.fingerprint)).toEqual([null, null]);
  });
});

describe('a secret key', () => {
  it('has no public key', async () => {
    const device = await stubbed();
    const key = await makeKey(device);
    await expect(device.publicKey(key)).rejects.toMatchObject({ code: 'capability-missing' });
    await expect(device.perform({ action: 'export-public-key', args: { key } })).rejects.toMatchObject({
      code: 'capability-missing',
    });
  });
});

/** Yubico's module finds no key by these attributes, and reports no error. */
const withoutNumberSearch: StubOptions = {
  stub: (real) => ({
    findObjects: (session, template, limit) =>
      template.some(({ type }) => type === CKA.MODULUS || type === CKA.EC_POINT)
        ? []
        : real.findObjects(session, template, limit),
  }),
};

it.each([
  ['a module that finds keys by their numbers', {}],
  ['a module that does not', withoutNumberSearch],
])('a private key without an exponent gets it from its public key, with %s', async (_, options) => {
  const { device } = await openStubbed({
    stub: (real) => ({
      ...options.stub?.(real),
      C_GetAttributeValue: (session, object, wanted) => {
        const [keyClass] = real.C_GetAttributeValue(session, object, [CKA.CLASS]);
        const isHidden = (type: number): boolean => type === CKA.PUBLIC_EXPONENT && keyClass?.value?.[0] === 3;
        const readings = real.C_GetAttributeValue(session, object, wanted);
        return readings.map((reading) => (isHidden(reading.type) ? { ...reading, value: null } : reading));
      },
    }),
  });
  const pair = await device.perform({
    action: 'generate-rsa-key-pair',
    args: { purpose: 'wrapping', label: 'pair', 'modulus-bits': 2048 },
  });
  const [privateKey, publicKey] = [pair.outputs.private_key as KeyRef, pair.outputs.public_key as KeyRef];
  expect(await device.publicKey(privateKey)).toEqual(await device.publicKey(publicKey));
});
