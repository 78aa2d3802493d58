/** Official builds of Node.js have no FIPS provider, so tests imitate its refusals. */
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import { onTestFinished } from 'vitest';

/** Until the test ends, there is no scrypt, and PBKDF2 has the lower limits of NIST SP 800-132 §5. */
export function imitateFipsMode(): void {
  const { getFips, pbkdf2, scrypt } = crypto;
  const limitedPbkdf2: typeof pbkdf2 = (password, salt, iterations, bytes, digest, done) => {
    const isAllowed = Buffer.byteLength(salt) >= 16 && iterations >= 1000 && bytes >= 14;
    if (isAllowed) pbkdf2(password, salt, iterations, bytes, digest, done);
    else done(new Error('Deriving bits failed'), Buffer.alloc(0));
  };
  const missingScrypt = (): never => {
    throw new RangeError('Invalid scrypt params: error:0308010C:digital envelope routines::unsupported');
  };
  const install = (functions: object): void => {
    Object.assign(crypto, functions);
    syncBuiltinESMExports();
  };
  install({ getFips: () => 1, pbkdf2: limitedPbkdf2, scrypt: missingScrypt });
  onTestFinished(() => install({ getFips, pbkdf2, scrypt }));
}
