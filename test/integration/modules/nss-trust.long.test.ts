/** NSS keeps the trust flags of a certificate in an object of their own, which keyferry does not copy. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { MigrationFixture, simulated } from '../../support/migration/migration-fixture.ts';
import { makeNssToken } from '../../support/modules/nss.ts';

test('plans name the trust flags, and check counts them', async () => {
  const fixture = new MigrationFixture(undefined, { PIN: '1234' });
  const entry = (name: string): string => {
    const { module, parameters, token } = makeNssToken(join(fixture.dir, name), '1234');
    const settings = { module, token, pin: { env: 'PIN' }, 'library-parameters': parameters };
    return `  ${name}: ${JSON.stringify({ adapter: 'pkcs11', driver: 'pkcs11', ...settings })}\n`;
  };
  fixture.write(
    'devices.yaml',
    `devices:\n${entry('source')}${simulated('target', 'pkcs11', ', accepts-real-keys: true')}`,
  );
  fixture.write('noise', randomBytes(64));
  const certutil = (...args: readonly string[]): Buffer =>
    execFileSync('certutil', [...args, '-d', 'sql:source', '-f', 'source/pin'], { cwd: fixture.dir, stdio: 'pipe' });
  const PAIR = ['-S', '-z', 'noise', '-k', 'ec', '-q', 'nistp256'];
  certutil(...PAIR, '-n', 'signing', '-s', 'CN=Issuer', '-x', '-t', 'CT,C,c', '-m', '1');
  certutil(...PAIR, '-n', 'server', '-s', 'CN=web', '-c', 'signing', '-t', ',,', '-m', '2');
  const flagsIn = async (...args: readonly string[]): Promise<readonly string[]> => {
    const { stdout } = await fixture.keyferry(...args, '--json');
    return [...new Set(stdout.match(/trust flags \S+ of CN=\w+/g))];
  };
  const ISSUER = 'trust flags CT,C,c of CN=Issuer';
  expect(await flagsIn('migrate', '--dry-run')).toEqual([ISSUER]);
  expect(await flagsIn('check', 'source', 'target', '--items')).toEqual([ISSUER]);

  certutil('-M', '-n', 'server', '-t', 'P,p,');
  certutil('-F', '-n', 'signing');
  expect(await flagsIn('plan', 'to-hsm')).toEqual(['trust flags P,p, of CN=web']);
}, 120_000);
