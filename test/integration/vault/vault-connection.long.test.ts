/** Quotas and logins of a real Vault. */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { startCli } from '../../support/cli/built-cli.ts';
import { FrontFixture } from '../../support/vault/vault-front.ts';
import { VaultServer } from '../../support/vault/vault-server.ts';

const KEYS = 12;
const server = new VaultServer();
const env: Record<string, string> = {};

beforeAll(async () => {
  await server.start();
  await server.call('POST', 'sys/mounts/transit', { type: 'transit' });
  for (let number = 0; number < KEYS; number += 1) await server.call('POST', `transit/keys/tenant-${number}`);
  Object.assign(env, { VAULT_ADDR: server.address, VAULT_CACERT: server.caFile });
}, 120_000);
afterAll(() => server.stop());

const countIn = ({ stdout }: { readonly stdout: string }): number | undefined => stdout.match(/^tenant-/gm)?.length;

test('an AppRole without a secret id lists more keys than the quota allows at once', async () => {
  const policy = await server.printedPolicy('source', 'transit');
  await server.call('POST', 'sys/auth/approle', { type: 'approle' });
  const role = { bind_secret_id: false, secret_id_bound_cidrs: '127.0.0.1/32', token_policies: [policy] };
  await server.call('POST', 'auth/approle/role/ferry', role);
  const { role_id: roleId } = await server.call('GET', 'auth/approle/role/ferry/role-id');
  onTestFinished(await server.limitRate('transit', 8));
  expect(countIn(await new FrontFixture().keys(`role-id: "${roleId}"`, env))).toBe(KEYS);
});

test('Ctrl-C ends the wait for a quota', async () => {
  onTestFinished(await server.limitRate('transit', 1, { interval: '280s', retryAfter: true }));
  const fixture = new FrontFixture();
  const address = await server.proxy(async (_call, forward) => {
    const answer = await forward();
    if (answer.status === 429 && !child.killed) child.kill('SIGINT');
    return answer;
  });
  fixture.write('devices.yaml', 'devices:\n  vault: { adapter: vault, driver: https }\n');
  const variables = { VAULT_ADDR: address, VAULT_TOKEN: server.root };
  const { child, result } = startCli(['keys', 'vault'], { cwd: fixture.dir, env: variables });
  const { code, signal } = await result;
  expect(signal ?? code).toBeOneOf(['SIGINT', 130]);
}, 120_000);
