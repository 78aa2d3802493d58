/** Servers that differ from the tested Vault: an old release, and OpenBao. */
import { X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { TransitEngine } from '../../../src/simulators/vault/transit-engine.ts';
import { keystoreFolder } from '../../support/files/keystore-files.ts';
import { MigrationFixture, simulated } from '../../support/migration/migration-fixture.ts';

const files = keystoreFolder();

const wordsOf = async (fixture: MigrationFixture, ...args: string[]): Promise<{ code: unknown; text: string }> => {
  const { code, stdout, stderr } = await fixture.keyferry(...args);
  return { code, text: (stdout + stderr).replaceAll(/\s+/g, ' ') };
};

test.each(['pkcs11', 'vault'])('the plan blocks the keys of a Vault older than 1.14 on their way to %s', async (to) => {
  const between = async (version: string): Promise<MigrationFixture> => {
    const fixture = new MigrationFixture(
      simulated('source', 'vault', `, version: "${version}"`) + simulated('target', to),
    );
    await fixture.fill('key-', 1, { type: 'ec-p256' });
    fixture.describe('inputs: { allow_lost: hmac }');
    return fixture;
  };
  const old = await between('1.13.9+ent');
  expect(await wordsOf(old, 'migrate', '--yes')).toEqual({
    code: 3,
    text: expect.stringContaining('Vault 1.13.9 cannot export wrapped keys; upgrade it to 1.14 or later'),
  });
  expect(await old.labels('target')).toEqual([]);
  await (await between('1.14.0')).migrate(0);
});

test('OpenBao gets a chain without its root of version 1, from a file and from Vault', async () => {
  const newKey = '-nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256';
  files.openssl(`req -new ${newKey} -subj /CN=old-root -keyout root.pem -out root.csr`);
  files.openssl('x509 -req -in root.csr -signkey root.pem -out root.crt');
  files.openssl(`req -new ${newKey} -subj /CN=leaf -keyout leaf.pem -out leaf.csr`);
  files.openssl('x509 -req -in leaf.csr -CA root.crt -CAkey root.pem -out leaf.crt');
  const fixture = new MigrationFixture(
    '  source: { adapter: keystore, driver: file, path: signer.pem }\n' +
      simulated('vault', 'vault', ', accepts-real-keys: true') +
      ['bao', 'second'].map((name) => simulated(name, 'vault', ', product: openbao, accepts-real-keys: true')).join(''),
  );
  fixture.write('signer.pem', ['leaf.pem', 'leaf.crt', 'root.crt'].map(files.read).join(''));
  const move = (playbook: string, from: string, to: string) => {
    const devices = ['--device', `source=${from}`, '--device', `target=${to}`];
    return wordsOf(fixture, 'run', playbook, '--yes', '--allow-plaintext', '-i', 'exportable=true', ...devices);
  };
  const chainOn = (device: string): string[] => {
    const engine = new TransitEngine(join(fixture.dir, 'simulated', device));
    const pem = engine.key('signer')?.chains?.[1] ?? '';
    engine.close();
    return (pem.match(/-----BEGIN.*?END CERTIFICATE-----/gs) ?? []).map((block) => new X509Certificate(block).subject);
  };
  const withoutRoot = {
    code: 0,
    text: expect.stringContaining('marked as a CA, so these certificates stay: old-root'),
  };

  expect(await move('to-vault', 'source', 'vault')).toMatchObject({ code: 0 });
  expect(await move('to-vault', 'source', 'bao')).toEqual(withoutRoot);
  expect(await move('vault-to-vault', 'vault', 'second')).toEqual(withoutRoot);
  expect(['vault', 'bao', 'second'].map(chainOn)).toEqual([['CN=leaf', 'CN=old-root'], ['CN=leaf'], ['CN=leaf']]);
});
