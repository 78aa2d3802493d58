/** A later command outranks an earlier one, whatever their dates. */
import { cpSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { startCli } from '../support/cli/built-cli.ts';
import { MigrationFixture, preparedOnce, waits, work } from '../support/migration/migration-fixture.ts';
import { setClock } from '../support/migration/set-clock.ts';
import { generateSecret } from '../support/pkcs11/application-keys.ts';
import { remove, rename } from '../support/pkcs11/name-accidents.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const LINES = 'inputs: { elsewhere: "no other data needs it, says Ada" }';

const fresh = preparedOnce(async () => {
  const fixture = new MigrationFixture();
  await generateSecret(fixture, 'orders');
  fixture.describe(LINES);
  return fixture;
});

const overview = async (fixture: MigrationFixture): Promise<string> => (await fixture.keyferry('overview')).stdout;
const runOf = ({ runs }: { runs: readonly { run: string }[] }): string => runs[0]?.run ?? '';

async function expectDestruction(fixture: MigrationFixture, today: number): Promise<void> {
  setClock(today + 29);
  expect(waits(await fixture.retire(4, 3))).toEqual(['step']);
  setClock(today + 31);
  await fixture.retire(4, 3);
  await fixture.sign();
  await fixture.retire(0, 3);
  expect(await fixture.labels('source')).toEqual([]);
}

test.each(everyNth(2, [365, -365]))(
  'a move counts after the rollback of an earlier one on a clock %i days ahead',
  async (days) => {
    const fixture = await fresh();
    const move = runOf(await fixture.migrate(0));
    setClock(days);
    await fixture.json(0, 'rollback', move, '--yes');
    setClock(0);
    expect(await overview(fixture)).toContain('0 of 1');
    expect(work(await fixture.migrate(0))).toEqual({ move: 1 });
    expect(await fixture.migrate(0)).toMatchObject({ stages: [], next: 'keyferry retire --step 1' });
  },
);

// CI has this protection in "a move counts after the rollback of an earlier one on a clock … days ahead".
soakTest.each([365, -365])(
  'step 2 counts after the rollback of an earlier one on a clock %i days ahead',
  async (days) => {
    const fixture = await fresh();
    await fixture.migrate(0);
    await fixture.retire(0, 1);
    const second = runOf(await fixture.retire(0, 2));
    setClock(days);
    await fixture.json(0, 'rollback', second, '--yes');
    setClock(0);
    await fixture.retire(0, 2);
    await expectDestruction(fixture, 0);
  },
);

soakTest('the steps count after a fast clock and a rename', async () => {
  const fixture = await fresh();
  setClock(365);
  await fixture.migrate(0);
  setClock(0);
  await rename(fixture, 'source', { orders: { LABEL: 'old-orders' } });
  for (const step of [1, 2]) await fixture.retire(0, step);
  await expectDestruction(fixture, 0);
});

test('a step 2 that is dated after step 1, but before a check, is due again', async () => {
  const fixture = await fresh();
  await fixture.migrate(0);
  await fixture.retire(0, 1);
  setClock(39);
  await fixture.json(0, 'check');
  setClock(5);
  await fixture.retire(0, 2);
  setClock(40);
  expect(await fixture.retire(4, 3)).toMatchObject({ next: 'keyferry retire --step 2' });
  await fixture.retire(0, 2);
  await expectDestruction(fixture, 40);
});

test.each(everyNth(2, ['check', 'verify']))(
  'a lost copy that %s finds on a slow clock outranks the move',
  async (command) => {
    const fixture = await fresh();
    await fixture.migrate(0);
    await remove(fixture, 'target', 'orders');
    setClock(-365);
    expect((await fixture.keyferry(command)).code).toBe(5);
    setClock(0);
    expect(await overview(fixture)).toContain('0 of 1');
  },
);

test('a single playbook outranks the check of a fast clock, although it reads no facts', async () => {
  const fixture = await fresh();
  setClock(365);
  await fixture.json(5, 'check');
  setClock(0);
  await fixture.json(0, 'run', 'hsm-to-hsm', '--yes', '-i', 'prefix=orders');
  expect(await overview(fixture)).toContain('1 of 1');
});

test('of two folders that have not read each other, the lost copy counts until a check has read both', async () => {
  const fixture = await fresh();
  await fixture.json(5, 'check');
  const [home, other] = [join(fixture.dir, '.keyferry'), join(fixture.dir, 'other')];
  cpSync(home, other, { recursive: true });
  await fixture.json(0, 'run', 'hsm-to-hsm', '--yes', '-i', 'prefix=orders');
  await remove(fixture, 'target', 'orders');
  setClock(-1);
  await fixture.json(5, 'check', '--home', other);
  setClock(0);
  rmSync(join(home, 'ledger'), { recursive: true });
  renameSync(join(other, 'ledger'), join(home, 'ledger'));
  expect(await overview(fixture)).toContain('0 of 1');
  await fixture.migrate(0);
  expect(await overview(fixture)).toContain('1 of 1');
});

test('a run that waits for its signatures keeps a key that was seen working meanwhile', async () => {
  const fixture = await fresh();
  setClock(-31);
  await fixture.migrate(0);
  for (const step of [1, 2]) await fixture.retire(0, step);
  vi.useRealTimers();
  const inputs = ['-i', 'prefix=orders', '-i', 'elsewhere=no other data needs it, says Ada'];
  const { result } = startCli(['run', 'retire-keys-3-destroy', '--yes', '--wait', ...inputs], { cwd: fixture.dir });
  const isWaiting = async () => expect((await fixture.keyferry('runs')).stdout).toContain('waiting');
  await vi.waitFor(isWaiting, { timeout: 20_000, interval: 200 });
  await rename(fixture, 'source', { orders: { DECRYPT: true } });
  await fixture.keyferry('check');
  await rename(fixture, 'source', { orders: { DECRYPT: false } });
  await fixture.sign();
  await result;
  expect((await fixture.keyferry('status', 'latest', '--items')).stdout).toContain('it was seen working');
  expect(await fixture.labels('source')).toEqual(['orders']);
});
