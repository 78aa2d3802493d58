/**
 * Generates an EC or RSA key pair in memory. Use it instead of `generateKeyPairSync`.
 *
 * Node.js 20 can hang for ever if a key from `generateKeyPairSync` is exported as JWK or is asked for its
 * `asymmetricKeyDetails`. It locks the key meanwhile, and a garbage collection that frees the job of the generation
 * waits for the same lock. A key that is read from DER has a lock of its own. `generateKeyPair` is not affected.
 */
// biome-ignore lint/style/noRestrictedImports: The generated keys do not leave this file, only copies do.
import { createPrivateKey, createPublicKey, generateKeyPairSync, type KeyPairKeyObjectResult } from 'node:crypto';

type KeyPairOptions =
  { readonly namedCurve: string; readonly paramEncoding?: 'explicit' } | { readonly modulusLength: number };

export function newKeyPair(options: KeyPairOptions): KeyPairKeyObjectResult {
  const pair = 'namedCurve' in options ? generateKeyPairSync('ec', options) : generateKeyPairSync('rsa', options);
  const der = pair.privateKey.export({ format: 'der', type: 'pkcs8' });
  const privateKey = createPrivateKey({ key: der, format: 'der', type: 'pkcs8' });
  der.fill(0);
  return { privateKey, publicKey: createPublicKey(privateKey) };
}
