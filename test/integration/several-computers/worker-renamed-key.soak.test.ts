/**
 * A worker knows a renamed key as well as the computer that has recognised it. In CI, gate/renamed-keys.long.test.ts
 * retires renamed keys on one computer.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startCli } from '../../support/cli/built-cli.ts';
import { runCli } from '../../support/cli/cli-in-process.ts';
import { OLD_KEY } from '../../support/files/listed-data.ts';
import { PostgresServer } from '../../support/hosts/postgres.ts';
import { MigrationFixture } from '../../support/migration/migration-fixture.ts';
import { onToken } from '../../support/pkcs11/application-keys.ts';
import { template } from '../../support/pkcs11/cryptoki-templates.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';

test('a worker finishes the retirement of a renamed key whose successor is renamed too', async () => {
  const server = await PostgresServer.start();
  onTestFinished(() => server.close());
  const database = await server.createDatabase();
  const journal = ['--journal', database.url({ keyferry_lease: 3_600 })];
  const fixture = new MigrationFixture();
  await fixture.fill('archive-', 1, { isExportable: false });
  rmSync(join(fixture.dir, 'migration.yaml'));
  const run = (playbook: string) => ['run', playbook, '-i', 'prefix=', '--yes', ...journal];
  await fixture.json(0, ...run('replace-keys'));
  for (const device of ['source', 'target'])
    await onToken(fixture, device, async ({ module, session }) => {
      for (const handle of await module.findObjects(session, template({ LABEL: OLD_KEY })))
        await module.C_SetAttributeValue(session, handle, template({ LABEL: `on-${device}` }));
    });

  const signals = [{ signal: 'SIGKILL', kind: 'intent', nth: 1 }] as const;
  const owner = startCli(run('retire-keys-1-stop-encrypting'), { cwd: fixture.dir, signals });
  expect(await owner.result).toMatchObject({ signal: 'SIGKILL' });
  await database.query("UPDATE keyferry.holders SET until = now(), lease = '0' WHERE is_owner");
  const worker = ['worker', '--once', '--devices', join(fixture.dir, 'devices.yaml'), ...journal];
  expect(await runCli(worker, { cwd: folderOfTest() })).toMatchObject({ code: 0 });
  expect(await fixture.json(0, 'status', ...journal)).toMatchObject({ state: 'done', summary: { migrated: 1 } });
  expect(await fixture.labels('source', 'key.encrypt')).toEqual([]);
  expect(await fixture.labels('target')).toEqual(['on-target']);
});
