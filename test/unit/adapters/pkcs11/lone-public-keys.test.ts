/** A retirement leaves the public keys of all destroyed pairs behind. */
import { expect, it } from 'vitest';
import { CKM } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { labelHex } from '../../../../src/primitives/keys/key-record.ts';
import { template } from '../../../support/pkcs11/cryptoki-templates.ts';
import { openStubbed } from '../../../support/pkcs11/pkcs11-devices.ts';

const LONE = 150;
const P256 = Buffer.from('06082a8648ce3d030107', 'hex');

/** The token has `lone` public keys, and EC and RSA pairs whose halves have different ids. */
async function listWith(lone: number) {
  let searches = 0;
  const { device, module } = await openStubbed({
    stub: (real) => ({
      findObjects(...args) {
        searches += 1;
        return real.findObjects(...args);
      },
    }),
  });
  const session = module.C_OpenSession(module.C_GetSlotList(true)[0] ?? 0n);
  const generate = (label: string, isRsa: boolean) =>
    module.C_GenerateKeyPair(
      session,
      { type: isRsa ? CKM.RSA_PKCS_KEY_PAIR_GEN : CKM.EC_KEY_PAIR_GEN },
      template({
        TOKEN: true,
        LABEL: label,
        ID: Buffer.from(`public ${label}`),
        ...(isRsa ? { MODULUS_BITS: 2048 } : { EC_PARAMS: P256 }),
      }),
      template({ TOKEN: true, PRIVATE: true, SIGN: true, LABEL: label, ID: Buffer.from(label) }),
    );
  for (let index = 0; index < lone; index += 1)
    module.C_DestroyObject(session, (await generate(`lone-${index}`, false)).privateKey);
  for (let index = 0; index < 6; index += 1) await generate(`whole-${index}`, index < 2);
  await device.dropCaches?.();
  searches = 0;
  const labels = (await device.otherObjects(null)).map(({ label }) => label);
  return { labels, searches };
}

it('lists them without a search for each, and still finds the private keys of the others', async () => {
  const { labels, searches } = await listWith(LONE);
  expect(labels.sort()).toEqual(Array.from({ length: LONE }, (_, index) => labelHex(`lone-${index}`)).sort());
  expect(searches).toBeLessThan(LONE);
});
