/** The shortest story of a kill. test/recovery/crashes.long.test.ts kills every playbook at many more moments. */
import { expect, test } from 'vitest';
import { startCli } from '../support/cli/built-cli.ts';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';

const LABELS = ['pay-0001', 'pay-0002', 'pay-0003'];

test('after a kill, the gate keeps the old device until the resumed run has moved each key once', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('pay-', LABELS.length);
  // The first call is for the canary.
  const atFirstKey = { signal: 'SIGKILL', nth: 2, kind: 'intent', action: 'unwrap-key' } as const;
  const killed = await startCli(['migrate', '--yes'], { cwd: fixture.dir, signals: [atFirstKey] }).result;
  expect(killed.signal, killed.stdout + killed.stderr).toBe('SIGKILL');

  expect(await fixture.keyferry('check')).toMatchObject({ code: 5, stdout: expect.stringContaining('cannot go yet') });
  const refused = await fixture.keyferry('retire', '--yes', '--step', '1');
  expect(refused).toMatchObject({ code: 4, stdout: expect.stringContaining('still needed for 3 keys') });

  const [, run] = /Continue it with: keyferry resume (\S+)/.exec(refused.stderr) ?? [];
  await fixture.json(0, 'resume', String(run));
  expect(await fixture.labels('target')).toEqual(LABELS);
  expect(await fixture.labels('source')).toEqual(LABELS);
  expect((await fixture.keyferry('check')).stdout).toContain('source can go');
});
