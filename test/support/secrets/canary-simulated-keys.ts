/**
 * Reads the plaintext values of a simulated device's keys from its state folder. Simulated devices store keys in
 * plaintext on purpose.
 */
import { createPrivateKey } from 'node:crypto';
import { CKO } from '../../../src/adapters/pkcs11/module/constants.ts';
import { objectsIn } from './canary-device-state.ts';
import type { Canary } from './canary-search.ts';

/** Of each private number: enough to know it by, so that a part of it is found too. */
const PRIVATE_BYTES = 32;

/** Every key that ever was in the folder, also those that were deleted. */
export const simulatedKeys = (stateDir: string): Canary[] =>
  objectsIn(stateDir).flatMap(({ class: objectClass, uid, material }) => {
    if (objectClass === CKO.SECRET_KEY) return [{ name: `secret key ${uid}`, bytes: Buffer.from(material) }];
    return objectClass === CKO.PRIVATE_KEY ? privateNumbers(`private key ${uid}`, Buffer.from(material)) : [];
  });

function privateNumbers(name: string, der: Buffer): Canary[] {
  const {
    d = '',
    p = '',
    q = '',
  } = createPrivateKey({ key: der, format: 'der', type: 'pkcs8' }).export({ format: 'jwk' });
  return Object.entries({ d, p, q }).map(([member, value]) => ({
    name: `${member} of ${name}`,
    bytes: Buffer.from(value, 'base64url').subarray(0, PRIVATE_BYTES),
  }));
}
