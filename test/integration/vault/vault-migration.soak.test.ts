/**
 * A whole migration between two real Vaults that limit their rates, with kills and a rotation in between.
 *
 * CI has this kind of test in vault.test.ts.
 */
import { expect, onTestFinished, test } from 'vitest';
import { startCli } from '../../support/cli/built-cli.ts';
import { MigrationFixture } from '../../support/migration/migration-fixture.ts';
import { sized } from '../../support/runner/sizes.ts';
import { type Data, VaultServer } from '../../support/vault/vault-server.ts';

const SIZE = sized({ keys: 10, kills: 2, perSecond: 60 }, { keys: 200, kills: 8, perSecond: 200 });
const KINDS = [{}, { type: 'ecdsa-p256' }, { type: 'chacha20-poly1305' }, { derived: true }, { type: 'ed25519' }];
const DATA = { plaintext: 'ZGF0YQ==', input: 'ZGF0YQ==', context: 'dGVuYW50' };

test(`${SIZE.keys} keys arrive with all their versions, and check clears the source`, async () => {
  const [old, next] = [new VaultServer(), new VaultServer()];
  for (const server of [old, next]) onTestFinished(() => server.stop());
  const env: Record<string, string> = {};
  let devices = '';
  for (const [name, server] of [
    ['source', old],
    ['target', next],
  ] as const) {
    await server.start();
    await server.call('POST', 'sys/mounts/transit', { type: 'transit' });
    env[name] = await server.token(await server.printedPolicy(name, 'transit'));
    devices += `  ${name}: { adapter: vault, driver: https, address: "${server.address}", ca-cert: ${server.caFile}, token: { env: ${name} } }\n`;
  }
  await next.call('GET', 'transit/wrapping_key');

  const results: Data[] = [];
  const addVersion = async (index: number, isFirst: boolean): Promise<void> => {
    const [name, kind] = [`key-${index}`, KINDS[index % KINDS.length] as Data];
    await old.call(
      'POST',
      `transit/keys/${name}${isFirst ? '' : '/rotate'}`,
      isFirst ? { ...kind, exportable: true } : {},
    );
    const data = { ...DATA, context: kind.derived ? DATA.context : undefined };
    const operation = /^e/.test(kind.type ?? '') ? 'sign' : 'encrypt';
    results.push({ name, ...data, ...(await old.call('POST', `transit/${operation}/${name}`, data)) });
  };
  for (let index = 0; index < SIZE.keys; index += 1)
    for (let version = 0; version <= index % 4; version += 1) await addVersion(index, version === 0);
  const limit = () => Promise.all([old, next].map((server) => server.limitRate('transit', SIZE.perSecond)));
  let lifts = await limit();

  const fixture = new MigrationFixture(devices, env);
  fixture.describe('inputs: { allow_lost: hmac }');
  const killAt = async (nth: number, action: string): Promise<void> => {
    const signals = [{ signal: 'SIGKILL', nth, action, afterMs: 5 }] as const;
    const { signal, stderr } = await startCli(['migrate', '--yes'], { cwd: fixture.dir, env, signals }).result;
    expect(signal, stderr).toBe('SIGKILL');
  };
  for (let kill = 1; kill < SIZE.kills; kill += 1) await killAt(4 + kill, 'import-versions');
  await fixture.migrate(0);

  for (const lift of lifts) await lift();
  for (let index = 0; index < SIZE.keys; index += 3) await addVersion(index, false);
  lifts = await limit();
  await killAt(3, 'add-versions');
  expect((await fixture.migrate(0)).check).toMatchObject({ canGo: true, total: results.length });

  for (const lift of lifts) await lift();
  for (const { name, plaintext, ...result } of results)
    expect(
      await next.call('POST', `transit/${result.ciphertext ? 'decrypt' : 'verify'}/${name}`, result),
    ).toMatchObject(result.ciphertext ? { plaintext } : { valid: true });
  for (const name of await old.names('transit')) {
    const [was, is] = await Promise.all([old, next].map((server) => server.call('GET', `transit/keys/${name}`)));
    expect([name, is?.latest_version]).toEqual([name, was.latest_version]);
  }
  expect(await next.names('transit', 'keyferry')).toEqual([]);
});
