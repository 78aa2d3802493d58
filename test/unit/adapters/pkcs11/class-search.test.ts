/** Tests which answers to a search make a class of objects empty. */
import { expect, it } from 'vitest';
import { ulongOf } from '../../../../src/adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKO, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { CryptokiError } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import { makeKey, openStubbed } from '../../../support/pkcs11/pkcs11-devices.ts';

/**
 * The search for certificates fails with `refusal`. `byClassAlone` is the answer if its template has only the class.
 */
async function unlistedAfter(refusal: number, byClassAlone: readonly bigint[] | number): Promise<readonly unknown[]> {
  const { device } = await openStubbed({
    // Without a session certificate, nothing shows that a search without a class would find certificates.
    personality: { createClasses: [CKO.PUBLIC_KEY] },
    stub: (real) => ({
      findObjects: (session, template, limit) => {
        if (ulongOf(template.find(({ type }) => type === CKA.CLASS)?.value ?? null) !== CKO.CERTIFICATE)
          return real.findObjects(session, template, limit);
        const answer = template.length === 1 ? byClassAlone : refusal;
        if (typeof answer === 'number') throw new CryptokiError('C_FindObjectsInit', answer);
        return [...answer];
      },
    }),
  });
  await makeKey(device);
  return (await device.otherObjects(null)).map(({ unlisted }) => unlisted);
}

it.each([
  ['refuses the class itself', CKR.ATTRIBUTE_VALUE_INVALID, CKR.ATTRIBUTE_VALUE_INVALID],
  ['refuses another attribute, and finds nothing by class', CKR.ATTRIBUTE_TYPE_INVALID, []],
])('a class is empty if the device %s', async (_, refusal, byClassAlone) => {
  expect(await unlistedAfter(refusal, byClassAlone)).toEqual([]);
});

it.each([
  ['refuses the value of another attribute, and has such objects', CKR.ATTRIBUTE_VALUE_INVALID, [77n]],
  ['refuses the template for another reason', CKR.TEMPLATE_INCONSISTENT, CKR.TEMPLATE_INCONSISTENT],
  ['refuses the call', CKR.ARGUMENTS_BAD, CKR.ARGUMENTS_BAD],
])('a class is unlisted if the device %s', async (_, refusal, byClassAlone) => {
  expect(await unlistedAfter(refusal, byClassAlone)).toEqual(['certificate']);
});

it('a lost device is an error', async () => {
  await expect(unlistedAfter(CKR.DEVICE_REMOVED, [])).rejects.toMatchObject({ code: 'device-lost' });
});
