/** A replaced key whose file only another computer of the same database has listed. */
import { onTestFinished } from 'vitest';
import { LISTED, STATED, withListedFiles } from '../support/files/listed-data.ts';
import { PostgresServer } from '../support/hosts/postgres.ts';
import type { MigrationFixture } from '../support/migration/migration-fixture.ts';

export async function objectedElsewhere(): Promise<MigrationFixture> {
  const server = await PostgresServer.start();
  onTestFinished(() => server.close());
  const journal = ['--journal', (await server.createDatabase()).url()];
  const fixture = await withListedFiles();
  fixture.describe(STATED);
  await fixture.migrate(0, ...journal);
  fixture.describe(LISTED);
  await fixture.json(5, 'check', '--home', 'other-computer', ...journal);
  fixture.describe(STATED);
  return fixture;
}
