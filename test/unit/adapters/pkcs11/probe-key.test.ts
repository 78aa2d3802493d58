import { describe, expect, it } from 'vitest';
import { CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { CryptokiError } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import { attempt } from '../../../../src/adapters/pkcs11/module/optional-calls.ts';
import { openStubbed } from '../../../support/pkcs11/pkcs11-devices.ts';

/** A device that refuses the first `refusals` calls with the error `value`, and then answers. */
function aDevice(refusals: number, value: number) {
  let calls = 0;
  return {
    call: async () => {
      calls += 1;
      if (calls <= refusals) throw new CryptokiError('C_WrapKey', value);
      return 'made';
    },
    calls: () => calls,
  };
}

describe('a probe', () => {
  it.each(['DEVICE_ERROR', 'GENERAL_ERROR', 'SESSION_COUNT', 'FUNCTION_FAILED'] as const)(
    'tries again after %s, which can be temporary',
    async (name) => {
      const device = aDevice(2, CKR[name]);
      expect(await attempt(device.call)).toBe('made');
    },
  );

  it('counts an error that persists as a refusal', async () => {
    const device = aDevice(100, CKR.DEVICE_ERROR);
    expect(await attempt(device.call)).toBeNull();
    expect(device.calls()).toBe(5);
  });

  it('does not try again after a permanent error', async () => {
    const device = aDevice(1, CKR.MECHANISM_INVALID);
    expect(await attempt(device.call)).toBeNull();
    expect(device.calls()).toBe(1);
  });

  it.each([
    ['generates keys', true],
    ['cannot generate keys', false],
  ])('destroys each object that it creates on a device that %s', async (_title, canGenerate) => {
    const objects = new Set<bigint>();
    const kept = (handle: bigint): bigint => {
      objects.add(handle);
      return handle;
    };
    const { device } = await openStubbed({
      stub: (real) => ({
        C_CreateObject: (session, template) => kept(real.C_CreateObject(session, template)),
        C_GenerateKey: async (session, mechanism, template) => {
          if (!canGenerate) throw new CryptokiError('C_GenerateKey', CKR.FUNCTION_NOT_SUPPORTED);
          return kept(await real.C_GenerateKey(session, mechanism, template));
        },
        C_DestroyObject: (session, handle) => {
          objects.delete(handle);
          real.C_DestroyObject(session, handle);
        },
      }),
    });
    expect([...objects]).toEqual([]);
    await device.close();
  });

  it('does not hide bugs in its own code', async () => {
    await expect(attempt(() => Promise.reject(new TypeError('a bug')))).rejects.toThrow('a bug');
  });
});
