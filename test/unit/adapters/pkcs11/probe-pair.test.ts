/** The pair with which a device is tested has four primes, and looks like any other RSA key from outside. */
import { constants, privateDecrypt, publicEncrypt, randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { MODULUS_BYTES, probePair } from '../../../../src/adapters/pkcs11/probes/probe-pair.ts';

test('the pair has 2,048 bits, and opens what its public key has wrapped', async () => {
  const { publicKey, privateKey } = await probePair();
  expect(publicKey.asymmetricKeyDetails).toEqual({ modulusLength: 8 * MODULUS_BYTES, publicExponent: 65_537n });
  const [key, padding] = [randomBytes(32), constants.RSA_PKCS1_OAEP_PADDING];
  const wrapped = publicEncrypt({ key: publicKey, padding }, key);
  expect(privateDecrypt({ key: privateKey, padding }, wrapped)).toEqual(key);
});
