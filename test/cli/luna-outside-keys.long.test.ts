/** Applications can keep keys outside a Luna that only its partition can open. */
import { expect, test } from 'vitest';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';

const WARNING = 'cannot see keys that applications keep outside the partition of source';

test('the check and the last step of the retirement say that such keys cannot be seen', async () => {
  const fixture = new MigrationFixture(simulated('source', 'luna-classic') + simulated('target', 'pkcs11'));
  await fixture.fill('key-', 1);
  fixture.describe('inputs: { elsewhere: "nothing else is encrypted under these keys, says the owner" }');
  await fixture.migrate(0);
  expect(await fixture.keyferry('check')).toMatchObject({ code: 0, stdout: expect.stringContaining(WARNING) });
  for (const step of [1, 2]) await fixture.retire(0, step);
  for (const option of ['--dry-run', '--yes'])
    expect((await fixture.keyferry('retire', '--step', '3', '--skip-wait', option)).stdout).toContain(WARNING);
});
