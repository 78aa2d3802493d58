/** Step 3 of a retirement lists the keys while it destroys others. */
import { expect, it } from 'vitest';
import { CKA, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { CryptokiError } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import { makeKey, openStubbed } from '../../../support/pkcs11/pkcs11-devices.ts';

async function listWithFailures(count: number) {
  let failures = 0;
  const { device } = await openStubbed({
    stub: (real) => ({
      C_GetAttributeValue(...args) {
        if (failures === 0 || !args[2].includes(CKA.LABEL)) return real.C_GetAttributeValue(...args);
        failures -= 1;
        throw new CryptokiError('C_GetAttributeValue', CKR.ATTRIBUTE_VALUE_INVALID);
      },
    }),
  });
  await makeKey(device);
  await device.dropCaches();
  failures = count;
  const keys = [];
  for await (const batch of device.inventory({ kcv: false, classes: ['secret'] })) keys.push(...batch);
  return { keys, failures };
}

it('a list reads an object again in which SoftHSM finds no class', async () => {
  expect(await listWithFailures(1)).toMatchObject({ keys: [{ class: 'secret' }], failures: 0 });
});

it('a list fails if that error lasts', async () => {
  await expect(listWithFailures(100)).rejects.toThrow('CKR_ATTRIBUTE_VALUE_INVALID');
});
