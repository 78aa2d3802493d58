import { expect, test } from 'vitest';
import { passwordLogin } from '../../../../../src/adapters/yubihsm/session/login.ts';
import { Secret } from '../../../../../src/primitives/keys/secret.ts';
import { imitateFipsMode } from '../../../../support/runner/fips-mode.ts';

test('a password that Node.js refuses in FIPS mode leads to the login with a private key', async () => {
  imitateFipsMode();
  await expect(passwordLogin(1, new Secret('password'))).rejects.toMatchObject({
    code: 'platform-unsupported',
    message: expect.stringContaining('FIPS mode'),
    hint: expect.stringContaining('private-key'),
  });
});
