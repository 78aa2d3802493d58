/** The rollback of a retirement changes only the old device, so it needs no other one. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { MigrationFixture, simulated, work } from '../support/migration/migration-fixture.ts';
import { everyNth } from '../support/runner/sizes.ts';

const [SOURCE, TARGET] = [simulated('source', 'pkcs11'), simulated('target', 'pkcs11')];

test.each(
  everyNth(3, [
    ['is replaced by an empty one', TARGET],
    ['cannot be opened', '  target: { adapter: pkcs11, driver: pkcs11, module: missing.so, token: new }\n'],
    ['has left the devices file', ''],
  ]),
)('both steps are taken back if the target %s', async (_, target) => {
  const fixture = new MigrationFixture();
  await fixture.fill('payments-', 1);
  await fixture.migrate(0);
  const runs = [await fixture.retire(0, 1), await fixture.retire(0, 2)].map((step) => String(step.runs[0]?.run));
  rmSync(join(fixture.dir, 'simulated/target'), { recursive: true });
  fixture.write('devices.yaml', `devices:\n${SOURCE}${target}`);
  for (const run of runs.toReversed()) {
    await fixture.json(0, 'rollback', run, '--dry-run');
    await fixture.json(0, 'rollback', run, '--yes');
  }
  expect(await fixture.labels('source', 'key.encrypt && key.decrypt')).toHaveLength(1);

  fixture.write('devices.yaml', `devices:\n${SOURCE}${TARGET}`);
  expect(work(await fixture.migrate(0))).toEqual({ move: 1 });
  expect(await fixture.json(0, 'check')).toMatchObject({ canGo: true });
});
