import { execFileSync } from 'node:child_process';
import { sign, verify } from 'node:crypto';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, test } from 'vitest';
import { newKeyPair } from '../../../../src/primitives/keys/new-key-pair.ts';
import { REPOSITORY } from '../../../support/cli/built-cli.ts';

test.each([{ namedCurve: 'secp384r1' }, { modulusLength: 2048 }])('generates two halves that fit: %o', (options) => {
  const { privateKey, publicKey } = newKeyPair(options);
  const message = Buffer.from('message');
  expect(publicKey.asymmetricKeyDetails).toMatchObject(options);
  expect(verify('sha256', message, publicKey, sign('sha256', message, privateKey))).toBe(true);
});

test('does not hang if garbage is collected while a new key is read', () => {
  const script = `
    import { newKeyPair } from '${pathToFileURL(join(REPOSITORY, 'dist/primitives/keys/new-key-pair.js'))}';
    let reads = 0;
    for (let pair = 0; pair < 30; pair += 1) {
      const { privateKey } = newKeyPair({ namedCurve: 'P-256' });
      for (let read = 0; read < 2000; read += 1) if (privateKey.export({ format: 'jwk' }).kty === 'EC') reads += 1;
    }
    process.stdout.write(String(reads));`;
  // A small young generation is collected often. Without NODE_OPTIONS, the process has the real generateKeyPairSync.
  const args = ['--max-semi-space-size=1', '--input-type=module', '--eval', script];
  const options = { env: {}, encoding: 'utf8', timeout: 120_000, killSignal: 'SIGKILL' } as const;
  expect(execFileSync(process.execPath, args, options)).toBe('60000');
});
