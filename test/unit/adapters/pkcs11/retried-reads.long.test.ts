import { describe, expect, it } from 'vitest';
import { CKA, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { CryptokiError, type Handle } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import { listKeys, makeKey, makeRoute, openStubbed, SALT, wrapCall } from '../../../support/pkcs11/pkcs11-devices.ts';

/** A device whose reads of one attribute, or whose encryptions and decryptions, fail as often as `fault` says. */
async function failingDevice() {
  const fault = { attribute: -1, times: 0, code: CKR.FUNCTION_FAILED as number, usesFail: false };
  const requests: (readonly number[])[] = [];
  const failUse = (call: string) => {
    if (fault.usesFail) throw new CryptokiError(call, fault.code);
  };
  const { device } = await openStubbed({
    stub: (real) => ({
      C_GetAttributeValue: (session, object, types) => {
        requests.push(types);
        if (types.includes(fault.attribute) && fault.times-- > 0)
          throw new CryptokiError('C_GetAttributeValue', fault.code);
        return real.C_GetAttributeValue(session, object, types);
      },
      encrypt: (...args) => {
        failUse('C_Encrypt');
        return real.encrypt(...args);
      },
      decrypt: (...args) => {
        failUse('C_Decrypt');
        return real.decrypt(...args);
      },
    }),
  });
  return { device, fault, requests, key: await makeKey(device) };
}

describe('a read that fails', () => {
  it.each(['FUNCTION_FAILED', 'DEVICE_ERROR', 'ARGUMENTS_BAD', 'DEVICE_MEMORY'] as const)(
    'with CKR_%s is repeated as a whole, and not split into one call for each attribute',
    async (name) => {
      const { device, fault, requests, key } = await failingDevice();
      const calm = await device.read(key);
      Object.assign(fault, { attribute: CKA.DECRYPT, times: 2, code: CKR[name] });
      requests.length = 0;
      expect(await device.read(key)).toEqual(calm);
      expect(requests.filter((types) => types.includes(CKA.DECRYPT)).map(({ length }) => length > 1)).toEqual([
        true,
        true,
        true,
      ]);
    },
  );

  it.each([
    ['decrypt', CKA.DECRYPT],
    ['extractable', CKA.EXTRACTABLE],
    ['length', CKA.VALUE_LEN],
  ])('for ever leaves %s unknown: the key is listed as unclear, and is never wrapped', async (name, attribute) => {
    const { device, fault, key } = await failingDevice();
    const route = await makeRoute(device, device);
    const odd = await makeKey(device, { label: 'odd' });
    await device.perform({ action: 'set-attribute', args: { key: odd, name: 'derive', value: false } });
    Object.assign(fault, { attribute, times: Number.POSITIVE_INFINITY });
    const listed = await listKeys(device, { classes: ['secret'] });
    expect(listed.map(({ isUnclear, exportable, reason }) => [isUnclear, exportable, reason])).toEqual(
      Array(2).fill([
        true,
        false,
        expect.stringContaining(`keeps failing to read: ${name} (C_GetAttributeValue: CKR_FUNCTION_FAILED)`),
      ]),
    );
    await expect(device.read(key)).rejects.toMatchObject({ code: 'device-busy' });
    await expect(device.perform(wrapCall(odd, route))).rejects.toMatchObject({ code: 'device-busy' });
  });

  it('for a throw-away key too makes a restriction hidden, and is not repeated for later keys', async () => {
    const { device, fault, requests, key } = await failingDevice();
    Object.assign(fault, { attribute: CKA.UNWRAP_TEMPLATE, times: Number.POSITIVE_INFINITY, code: CKR.DEVICE_ERROR });
    expect(await device.read(key)).toMatchObject({
      restrictions: { 'unwrap-template': 'not shown' },
      exportable: true,
    });
    requests.length = 0;
    expect(await device.read(key)).toMatchObject({ attributes: { decrypt: true }, bits: 256 });
    expect(requests.filter((types) => types.includes(CKA.UNWRAP_TEMPLATE))).toEqual([]);
    expect(await listKeys(device)).toHaveLength(1);
  });

  it('for one key only is still sent for the other keys', async () => {
    let odd: Handle | undefined;
    const { device } = await openStubbed({
      stub: (real) => ({
        C_GetAttributeValue: (session, object, types) => {
          const [label] = real.C_GetAttributeValue(session, object, [CKA.LABEL]);
          if (Buffer.from(label?.value ?? []).toString() === 'odd') odd = object;
          if (object === odd && types.includes(CKA.END_DATE))
            throw new CryptokiError('C_GetAttributeValue', CKR.GENERAL_ERROR);
          return real.C_GetAttributeValue(session, object, types);
        },
      }),
    });
    const [hidden, plain] = [await makeKey(device, { label: 'odd' }), await makeKey(device, { label: 'plain' })];
    expect((await device.read(hidden)).restrictions).toEqual({ 'end-date': 'not shown' });
    expect((await device.read(plain)).restrictions).toBeUndefined();
  });
});

describe('a device that fails every use of a key', () => {
  it('is busy, and its keys are not listed without fingerprints', async () => {
    const { device, fault } = await failingDevice();
    fault.usesFail = true;
    await expect(listKeys(device, { fingerprint: { salt: SALT, methods: ['encrypt-ecb'] } })).rejects.toMatchObject({
      code: 'device-busy',
    });
  });

  it('is busy, and does not call the data damaged', async () => {
    const { device, fault, key } = await failingDevice();
    const request = { key, algorithm: 'aes-gcm', iv: new Uint8Array(12), aad: new Uint8Array(0) } as const;
    const { data } = await device.crypt({ ...request, direction: 'encrypt', data: new Uint8Array(16) });
    fault.usesFail = true;
    await expect(device.crypt({ ...request, direction: 'decrypt', data })).rejects.toMatchObject({
      code: 'device-busy',
    });
  });
});
