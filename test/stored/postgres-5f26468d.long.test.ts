import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { PostgresServer } from '../support/hosts/postgres.ts';
import { done, openSample } from '../support/repository/stored-sample.ts';

test('journals of release 5f26468d in PostgreSQL can be read, and a new machine finishes the paused run', async () => {
  const sample = await openSample('5f26468d/postgres');
  const server = await PostgresServer.start();
  onTestFinished(() => server.close());
  const database = await server.createDatabase();
  await database.load(join(sample.dir, 'journal.sql'));
  const journal = ['--journal', database.url()];

  const { runs } = await sample.json('runs', ...journal);
  expect(runs).toHaveLength(2);
  const run = (state: string, total: number) =>
    expect.objectContaining({ state, summary: expect.objectContaining({ total, migrated: 2 }) });
  expect(runs).toEqual(expect.arrayContaining([run('done', 2), run('paused', 4)]));
  expect(await sample.json('resume', ...journal)).toMatchObject(done(4));
  expect((await sample.json('verify', ...journal)).summary).toMatchObject({ same: 4, different: 0, notCompared: 0 });
  expect(await sample.keyNames('target')).toEqual(await sample.keyNames('source'));
});
