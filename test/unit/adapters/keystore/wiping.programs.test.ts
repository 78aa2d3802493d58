/** Keeps every buffer that is created while a keystore is read, and searches them for the key afterwards. */
import { createPrivateKey, randomBytes } from 'node:crypto';
import { expect, test, vi } from 'vitest';
import { readKeystore } from '../../../../src/adapters/keystore/read-keystore.ts';
import { keystoreFolder, PASSWORD, writeCertifiedKeys } from '../../../support/files/keystore-files.ts';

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

async function readAndSearch(name: string, secret: string): Promise<{ outcome: string; isKeyLeft: boolean }> {
  const key = Buffer.from(secret, 'base64url');
  const spies = (['from', 'alloc', 'allocUnsafe', 'concat'] as const).map((method) => vi.spyOn(Buffer, method));
  try {
    const outcome = await readKeystore(files.path(name), { store: PASSWORD, keys: [PASSWORD] }).then(
      () => 'read',
      () => 'refused',
    );
    const buffers = spies.flatMap(({ mock }) => mock.results.map(({ value }) => value));
    return { outcome, isKeyLeft: buffers.some((buffer) => Buffer.isBuffer(buffer) && buffer.includes(key)) };
  } finally {
    vi.restoreAllMocks();
  }
}

test.each([
  ['ec.pem', d, 'read'],
  ['encrypted.pem', d, 'read'],
  ['key.p12', d, 'read'],
  ['plain.p12', d, 'read'],
  ['key.jwk', k, 'read'],
  ['wrong-length.jwk', k, 'refused'],
])('no buffer keeps the key of %s', async (name, secret, outcome) => {
  expect(await readAndSearch(name, secret)).toEqual({ outcome, isKeyLeft: false });
});

test.each([
  ['plain.p12', d],
  ['key.jwk', k],
])('the search finds the key of %s if wiping has no effect', async (name, secret) => {
  vi.spyOn(Buffer.prototype, 'fill').mockReturnThis();
  expect(await readAndSearch(name, secret)).toEqual({ outcome: 'read', isKeyLeft: true });
});
