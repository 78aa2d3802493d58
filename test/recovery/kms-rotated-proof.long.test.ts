/** The proof of a rotated KMS key, whose source has an earlier material, survives a kill and a resume. */
import { expect, test } from 'vitest';
import { type SignalAtEntry, startCli } from '../support/cli/built-cli.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { everyNth } from '../support/runner/sizes.ts';

const QUICK = ', wrapping-keys: 1, quotas: { GetParametersForImport: 100 }';
const MOVE = ['to-kms', '-i', 'prefix=disk-'];

test.each(everyNth(2, ['import-key-material', 'refuse-other-material']))('a kill before %s', async (action) => {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', 'kms', QUICK));
  await fixture.fill('disk-', 1);
  await fixture.json(0, 'run', ...MOVE, '-i', 'verify=functional', '--yes');
  const roles = ['--device', 'account=target', '--device', 'cluster=source'];
  await fixture.json(0, 'run', 'kms-rotate', ...roles, '-i', 'generation=2027', '-i', 'prefix=disk-', '--yes');

  const signals: SignalAtEntry[] = [{ signal: 'SIGKILL', nth: 1, kind: 'intent', action, isStored: true }];
  const killed = await startCli(['run', ...MOVE, '--yes'], { cwd: fixture.dir, signals }).result;
  expect(killed.signal).toBe('SIGKILL');

  expect(await fixture.json(0, 'resume', 'latest')).toMatchObject({ summary: { migrated: 1 } });
  expect(await fixture.json(0, 'plan', ...MOVE)).toMatchObject({ summary: { move: 0, duplicate: 1 } });
  expect(await fixture.labels('target')).toEqual(['disk-0001']);
});
