/** The guards of the retirement hold for keys that are disabled, and for keys that are only stated to be unused. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { MigrationFixture, preparedOnce, simulated, waits } from '../support/migration/migration-fixture.ts';
import { setClock } from '../support/migration/set-clock.ts';
import { generateSecret } from '../support/pkcs11/application-keys.ts';
import { WITHOUT_SWITCH_OFF } from '../support/yubihsm/working-keys.ts';

describe.each([
  ['is disabled', true],
  ['is stated to be unused', false],
])('a key that %s', (_name, isModifiable) => {
  let move = '';
  const moved = preparedOnce(async () => {
    const fixture = new MigrationFixture();
    await generateSecret(fixture, 'payroll', { attributes: { MODIFIABLE: isModifiable } });
    fixture.describe(WITHOUT_SWITCH_OFF);
    move = (await fixture.migrate(0)).runs[0]?.run ?? '';
    return fixture;
  });
  const retire = async (fixture: MigrationFixture) => [await fixture.retire(0, 1), await fixture.retire(0, 2)];

  test('keeps its copy until the retirement is rolled back', async () => {
    const fixture = await moved();
    const runs = (await retire(fixture)).flatMap((step) => step.runs.map(({ run }) => run)).reverse();
    const { stdout, stderr } = await fixture.keyferry('rollback', move, '--yes');
    expect(stdout + stderr).toContain(`keyferry rollback ${runs[0]}`);
    expect(await fixture.labels('target')).toEqual(['payroll']);
    for (const run of [...runs, move]) await fixture.json(0, 'rollback', run, '--yes');
    expect(await fixture.labels('target')).toEqual([]);
  });

  test('repeats a step 2 that a slow clock has dated, and then waits its time', async () => {
    const fixture = await moved();
    setClock(-365);
    const [, second] = await retire(fixture);
    expect(second?.stages[0]?.notes).toContainEqual(expect.stringContaining('CHECK THE CLOCK'));
    setClock(40);
    const early = await fixture.retire(4, 3);
    expect([waits(early), early.next]).toEqual([['step'], 'keyferry retire --step 2']);
    await fixture.retire(0, 2);
    setClock(69);
    expect(waits(await fixture.retire(4, 3))).toEqual(['step']);
    setClock(71);
    expect(waits(await fixture.retire(4, 3))).toEqual(['signatures']);
  });

  test('repeats a step 2 that lies in the future, and then waits its time', async () => {
    const fixture = await moved();
    setClock(365);
    await retire(fixture);
    setClock(40);
    expect((await fixture.keyferry('retire', '--step', '3', '--yes')).stdout).toContain('is in the future');
    await fixture.retire(0, 2);
    setClock(69);
    expect(waits(await fixture.retire(4, 3))).toEqual(['step']);
    setClock(71);
    expect(waits(await fixture.retire(4, 3))).toEqual(['signatures']);
  });

  test('has its applications tried after step 2', async () => {
    const [first, second] = await retire(await moved());
    const advice = second?.advice?.join(' ') ?? '';
    expect(first?.advice).toBeUndefined();
    expect(advice).toMatch(new RegExp(`^Run each application once.*keyferry rollback ${second?.runs[0]?.run}$`));
    expect(advice.includes('cannot reach source')).toBe(!isModifiable);
  });
});

test('with without-switch-off: false, retire leaves a key that is not modifiable alone, and takes the others', async () => {
  const fixture = new MigrationFixture();
  await generateSecret(fixture, 'fixed', { attributes: { MODIFIABLE: false } });
  await generateSecret(fixture, 'ordinary');
  fixture.describe('without-switch-off: false');
  await fixture.migrate(0);
  const { openWork, next } = await fixture.retire(4, 1);
  expect([openWork, next]).toMatchObject([[{ what: 'working-keys', objects: ['fixed'] }], 'keyferry retire --step 2']);
  expect(await fixture.labels('source', 'key.encrypt')).toEqual(['fixed']);
});

test('a device that refuses to disable keys needs its setting, and then the statement', async () => {
  const source = simulated('source', 'luna-classic', ', defects: [fixed-usage]');
  const fixture = new MigrationFixture(source + simulated('target', 'pkcs11'));
  await fixture.fill('payroll', 1);
  await fixture.migrate(0);
  const { code, stdout } = await fixture.keyferry('retire', '--step', '1', '--yes');
  const [setting] = /capabilities: \{.*?\}/.exec(stdout) ?? [];
  expect([code, setting]).toEqual([3, 'capabilities: { switch-off: false }']);
  expect(stdout).not.toContain('without-switch-off');

  fixture.write(
    'devices.yaml',
    readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8').replace('defects', `${setting}, defects`),
  );
  expect(await fixture.retire(4, 2)).toMatchObject({
    runs: [],
    openWork: [{ what: 'unused' }, { what: 'last-statement' }],
  });
  fixture.describe(WITHOUT_SWITCH_OFF);
  await fixture.retire(0, 2);
  await fixture.retire(4, 3, '--skip-wait');
  await fixture.sign();
  await fixture.retire(0, 3, '--skip-wait');
  expect(await fixture.labels('source')).toEqual([]);
});

test('without a migration, the statement alone lets the playbook of step 2 take such a key', async () => {
  const fixture = new MigrationFixture();
  rmSync(join(fixture.dir, 'migration.yaml'));
  await generateSecret(fixture, 'fixed', { attributes: { MODIFIABLE: false } });
  await fixture.json(0, 'run', 'to-hsm', '-i', 'prefix=', '--yes');
  const step2 = ['run', 'retire-keys-2-stop-decrypting', '-i', 'prefix=', '--yes'];
  await fixture.json(3, ...step2);
  expect(await fixture.json(0, ...step2, '-i', 'unused=confirmed')).toMatchObject({ summary: { migrated: 1 } });
});

test('nobody is asked to sign for a key that cannot be destroyed', async () => {
  const fixture = new MigrationFixture();
  await generateSecret(fixture, 'lasting', { attributes: { DESTROYABLE: false } });
  fixture.describe(`${WITHOUT_SWITCH_OFF}\n  allow_lost: destroyable`);
  await fixture.migrate(0);
  for (const step of [1, 2]) await fixture.retire(0, step);
  const { runs, stages } = await fixture.retire(3, 3, '--skip-wait');
  expect([runs, stages[0]?.blocked[0]?.reason]).toEqual([[], expect.stringContaining('destroyable is false')]);
});
