/** A worker that cannot read the migration takes nothing from its keys, and it sees plaintext only by consent. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startCli } from '../../support/cli/built-cli.ts';
import { runCli } from '../../support/cli/cli-in-process.ts';
import { STATED } from '../../support/files/listed-data.ts';
import { PostgresServer } from '../../support/hosts/postgres.ts';
import { MigrationFixture } from '../../support/migration/migration-fixture.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';

test('a worker without the file of the migration leaves a retirement to its owner', async () => {
  const server = await PostgresServer.start();
  onTestFinished(() => server.close());
  const database = await server.createDatabase();
  const journal = ['--journal', database.url({ keyferry_lease: 3_600 })];
  const fixture = new MigrationFixture();
  await fixture.fill('archive-', 2, { isExportable: false });
  fixture.describe(STATED);
  await fixture.migrate(0, ...journal);
  const elsewhere = { cwd: folderOfTest() };
  const worker = ['worker', '--once', '--devices', join(fixture.dir, 'devices.yaml'), ...journal];

  for (const command of [
    ['retire', '--step', '1'],
    ['run', 'retire-keys-2-stop-decrypting', '-i', 'prefix=archive-'],
  ]) {
    const signals = [{ signal: 'SIGKILL', kind: 'intent', nth: 1 }] as const;
    const owner = startCli([...command, '--yes', ...journal], { cwd: fixture.dir, signals });
    expect((await owner.result).signal).toBe('SIGKILL');
    await database.query("UPDATE keyferry.holders SET until = now(), lease = '0' WHERE is_owner");
    const { code, stderr } = await runCli(worker, elsewhere);
    expect([code, stderr]).toEqual([0, expect.stringContaining('its file is missing here')]);
    expect(await fixture.labels('source', 'key.decrypt')).toHaveLength(2);
    expect(await fixture.json(0, 'resume', ...journal)).toMatchObject({ state: 'done', summary: { migrated: 2 } });
  }
});

test('a worker continues a run with plaintext only with --allow-plaintext', async () => {
  const server = await PostgresServer.start();
  onTestFinished(() => server.close());
  const database = await server.createDatabase();
  const journal = ['--journal', database.url({ keyferry_lease: 3_600 })];
  const fixture = new MigrationFixture();
  fixture.write('orders.key', Buffer.from('0123456789abcdeffedcba9876543210'.repeat(2), 'hex'));
  const inputs = [`files=${join(fixture.dir, 'orders.key')}`, 'prefix=new-'].flatMap((input) => ['-i', input]);
  const run = ['run', 'import-plaintext-key', '--device', 'cluster=target', ...inputs, '--yes', '--allow-plaintext'];
  const signals = [{ signal: 'SIGKILL', kind: 'intent', nth: 1 }] as const;
  expect((await startCli([...run, ...journal], { cwd: fixture.dir, signals }).result).signal).toBe('SIGKILL');
  await database.query("UPDATE keyferry.holders SET until = now(), lease = '0' WHERE is_owner");

  const worker = ['worker', '--once', '--home', 'worker', ...journal];
  expect((await fixture.keyferry(...worker)).stderr).toContain('--allow-plaintext');
  expect(await fixture.labels('target')).toEqual([]);
  await fixture.keyferry(...worker, '--allow-plaintext');
  expect(await fixture.labels('target')).toHaveLength(1);
});
