/** The parts of a command share their devices and one reading. Another program changes a copy meanwhile. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { withCaller } from '../../src/library/library-caller.ts';
import type { Caller } from '../../src/operations/caller.ts';
import { withDevicePool } from '../../src/operations/caller.ts';
import { deviceOpener, namedDevice, withOpenDevice } from '../../src/operations/devices/open-devices.ts';
import { checkOldDevice } from '../../src/operations/migration/check/check-old-device.ts';
import { migrate } from '../../src/operations/migration/migrate.ts';
import { retire } from '../../src/operations/migration/retire.ts';
import { surveyDevice } from '../../src/operations/migration/survey/survey-device.ts';
import { readDevices } from '../../src/operations/project/read-devices.ts';
import type { Follow } from '../../src/operations/runs/start-run.ts';
import { MigrationFixture, preparedOnce } from '../support/migration/migration-fixture.ts';
import { listKeys, makeKey, refOf } from '../support/pkcs11/pkcs11-devices.ts';

const prepared = preparedOnce(async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('pay-', 2);
  await fixture.fill('fixed-', 1, { isExportable: false });
  fixture.describe('inputs: { wrapping_bits: 2048, elsewhere: "nothing, says Security office" }');
  return fixture;
});

const optionsOf = ({ dir }: MigrationFixture) => ({
  devices: join(dir, 'devices.yaml'),
  home: join(dir, '.keyferry'),
  migration: join(dir, 'migration.yaml'),
  ...{ hasDevices: true, device: {}, input: {}, retryPin: false, dryRun: false },
});

type Change = 'deletes' | 'replaces';

/** Uses a connection of its own, and claims nothing. */
async function changeCopy(caller: Caller, fixture: MigrationFixture, change: Change): Promise<void> {
  const options = optionsOf(fixture);
  const settings = namedDevice(await readDevices(options), 'target');
  await withOpenDevice(caller, settings, await deviceOpener(caller, { options }), async ({ device }) => {
    const copies = (await listKeys(device)).filter(({ label }) => label === 'pay-0001');
    expect(copies).toHaveLength(1);
    for (const copy of copies) {
      await device.perform({ action: 'delete-key', args: { key: refOf(copy) } });
      if (change === 'replaces') await makeKey(device, { label: copy.label, id: copy.id });
    }
  });
}

test.each<[Change, number, string]>([
  ['deletes', 1, 'only-here'],
  ['replaces', 1, 'other-key'],
  ['replaces', 2, 'other-key'],
])('the check of migrate says no if another program %s a copy after stage %i', async (change, stage, finding) => {
  const fixture = await prepared();
  const options = { ...optionsOf(fixture), allowPlaintext: false, cutOver: false };
  let runs = 0;
  const { document } = await withCaller(options, {}, ({ caller, follow }) => {
    const meddling: Follow = async (begin) => {
      const result = await follow(begin);
      runs += 1;
      if (runs === stage) await changeCopy(caller, fixture, change);
      return result;
    };
    return migrate(caller, options, { follow: meddling });
  });
  expect([runs, document.state]).toEqual([2, 'waiting']);
  expect(document.check).toMatchObject({ canGo: false, open: 1, counts: { [finding]: 1 } });
});

test('a check sees a key that has appeared since the survey of the same command', async () => {
  const fixture = await prepared();
  const options = optionsOf(fixture);
  const { objects } = await withCaller(options, {}, ({ caller }) =>
    withDevicePool(caller, {}, async (pooled) => {
      await surveyDevice(pooled, 'source', { ...options, to: [] });
      const settings = namedDevice(await readDevices(options), 'source');
      await withOpenDevice(caller, settings, await deviceOpener(caller, { options }), ({ device }) => makeKey(device));
      return await checkOldDevice(pooled, { old: 'source', others: ['target'] }, options);
    }),
  );
  expect(objects).toHaveLength(4);
});

test('the gate sees a copy that was replaced after the check and the plan of retire', async () => {
  const fixture = await prepared();
  await fixture.migrate(0);
  const options = { ...optionsOf(fixture), step: 1, skipBlocked: false, skipWait: false } as const;
  const { document } = await withCaller(options, {}, ({ caller, follow }) =>
    retire(caller, options, { follow, confirm: () => changeCopy(caller, fixture, 'replaces') }),
  );
  expect(document.state).not.toBe('done');
  expect(await fixture.labels('source', 'key.label.startsWith("pay-") && key.encrypt')).toContain('pay-0001');
});
