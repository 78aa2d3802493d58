/**
 * NSS opens a database read-only if its parameters say so. The token does not call itself write-protected then, but its
 * sessions can only read.
 */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CKU } from '../../../../../src/adapters/pkcs11/module/constants.ts';
import { loadNativeModule } from '../../../../../src/adapters/pkcs11/native/native-module.ts';
import { makeNssToken } from '../../../../support/modules/nss.ts';
import { temporaryFolder } from '../../../../support/runner/temporary-folder.ts';

test.each([
  ['', false],
  ['readOnly', true],
])('the session of an NSS database with the flags "%s" can only read: %s', async (flags, isReadOnly) => {
  const nss = makeNssToken(join(temporaryFolder(), 'db'), '12345678');
  const module = await loadNativeModule({ path: nss.module, libraryParameters: `${nss.parameters}${flags}` });
  const slots = await module.C_GetSlotList(true);
  const tokens = await Promise.all(slots.map((slot) => module.C_GetTokenInfo(slot)));
  const { slot } = tokens.find(({ label }) => label === nss.token) ?? expect.fail('no token');
  const session = await module.C_OpenSession(slot);
  await module.C_Login(session, CKU.USER, nss.pin);
  expect(await module.isReadOnly(session)).toBe(isReadOnly);
  await module.C_Finalize();
});
