/** A plan says which keys it has chosen, and why a real device is still needed. */
import { expect, test } from 'vitest';
import { runCli } from '../support/cli/cli-in-process.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';

soakTest('a playbook without a selection names both forms, and each of them works', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('payments-', 1, { isExportable: false });
  await fixture.fill('web-', 2, { isExportable: false });
  const { code, stderr } = await runCli(['run', 'replace-keys', '--yes'], { cwd: fixture.dir, isVerbatim: true });
  expect([code, stderr]).toEqual([2, expect.stringMatching(/--keys FILE.*-i prefix=TEXT.*all keys.*-i prefix=/s)]);
  expect(await fixture.labels('target')).toEqual([]);
  fixture.write('keys.csv', 'label\nweb-0002\n');
  const selected = async (...args: readonly string[]) =>
    (await fixture.json<{ summary: { move: number } }>(0, 'plan', 'replace-keys', ...args)).summary.move;
  expect(await selected('--keys', 'keys.csv')).toBe(1);
  expect(await selected('-i', 'prefix=web-')).toBe(2);
  expect(await selected('-i', 'prefix=')).toBe(3);
});

test('retire --items lists every key that step 3 would destroy, also during the waiting time', async () => {
  const fixture = new MigrationFixture();
  const prefix = 'long-'.repeat(20);
  await fixture.fill(prefix, 4);
  fixture.describe('inputs: { elsewhere: "nothing, says Operations" }');
  await fixture.migrate(0);
  for (const step of [1, 2]) await fixture.retire(0, step);
  const plan = async (...args: readonly string[]): Promise<string> =>
    (await fixture.keyferry('retire', '--step', '3', '--dry-run', ...args)).stdout;
  const listed = (text: string, what: string): readonly string[] =>
    [...text.matchAll(new RegExp(`^(\\S+) +[0-9a-f]+ +aes-256 +${what}`, 'gm'))].map(([, label = '']) => label);
  const labels = await fixture.labels('source');
  expect(labels).toHaveLength(4);
  expect(await plan('--skip-wait')).toContain('add --items');
  expect(listed(await plan('--skip-wait', '--items'), 'will be destroyed')).toEqual(labels);
  expect(listed(await plan('--items'), 'no change: .+')).toEqual(labels);
});

test('migrate says that a simulated target cannot take the place of a real keystore', async () => {
  const fixture = new MigrationFixture(
    `  source: { adapter: keystore, driver: file, path: data.jwk }\n${simulated('target', 'pkcs11', ', accepts-real-keys: true')}`,
  );
  const k = Buffer.alloc(32, 'some key').toString('base64url');
  fixture.write('data.jwk', JSON.stringify({ kty: 'oct', alg: 'A256GCM', kid: 'data', k }));
  const { waitingFor } = await fixture.migrate(4, '--allow-plaintext');
  expect(waitingFor).toEqual([{ what: 'decision', text: expect.stringContaining('because "target" is simulated.') }]);
});
