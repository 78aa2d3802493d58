/** Small buffers share the memory of a pool, so a search of that pool finds each one that was not wiped. */
import { createPrivateKey, randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { readKeystore } from '../../../../src/adapters/keystore/read-keystore.ts';
import { keystoreFolder, PASSWORD, writeCertifiedKeys } from '../../../support/keystore-files.ts';

const files = keystoreFolder();
writeCertifiedKeys(files);
const { d = '' } = createPrivateKey(files.read('ec.pem')).export({ format: 'jwk' });
const k = randomBytes(32).toString('base64url');
files.write('key.p12', files.openssl(`pkcs12 -export -inkey ec.pem -in ec.crt -passout pass:${PASSWORD}`));
files.write(
  'plain.p12',
  files.openssl('pkcs12 -export -inkey ec.pem -in ec.crt -keypbe NONE -certpbe NONE -nomac -passout pass:'),
);
files.write('encrypted.pem', files.openssl(`pkcs8 -topk8 -in ec.pem -passout pass:${PASSWORD}`));
files.write('key.jwk', JSON.stringify({ kty: 'oct', k }));
files.write('wrong-length.jwk', JSON.stringify({ kty: 'oct', alg: 'A128GCM', k }));

test.each([
  ['ec.pem', d, 'read'],
  ['encrypted.pem', d, 'read'],
  ['key.p12', d, 'read'],
  ['plain.p12', d, 'read'],
  ['key.jwk', k, 'read'],
  ['wrong-length.jwk', k, 'refused'],
])('no buffer keeps the key of %s', async (name, secret, outcome) => {
  const needle = Buffer.alloc(32, secret, 'base64url');
  const { poolSize } = Buffer;
  try {
    Buffer.poolSize = 2 ** 22;
    const earlier = Buffer.from('a').buffer;
    // Node.js creates a pool of the new size when the earlier one is full.
    while (Buffer.allocUnsafe(2 ** 16).buffer === earlier);
    const pool = Buffer.from(Buffer.from('a').buffer).fill(0);
    const reading = readKeystore(files.path(name), { store: PASSWORD, keys: [PASSWORD] });
    expect(
      await reading.then(
        () => 'read',
        () => 'refused',
      ),
    ).toBe(outcome);
    expect([Buffer.from('a').buffer === pool.buffer, pool.includes(needle)]).toEqual([true, false]);
  } finally {
    Buffer.poolSize = poolSize;
  }
});
