/**
 * A machine dies inside CreateKey. Another one finds out whether KMS has created the key, and reads only keys that the
 * journal does not know.
 *
 * CI has this kind of test in shared-journal.long.test.ts.
 */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { type CliOptions, lastJson, type RunningCli, startCli, untilStopped } from '../../support/cli/built-cli.ts';
import { PostgresServer } from '../../support/hosts/postgres.ts';
import { FIRST_BATCHES, LONG, SHORT } from '../../support/hosts/worker-fixture.ts';
import { serveAccount } from '../../support/kms/kms-route-files.ts';
import { newKmsFixture } from '../../support/kms/kms-route-fixture.ts';
import { keysInKms } from '../../support/kms/kms-route-oracle.ts';
import { CREDENTIALS } from '../../support/kms/kms-service-served.ts';

const COUNT = 40;

let server: PostgresServer;
beforeAll(async () => {
  server = await PostgresServer.start();
});
afterAll(() => server.close());

test('a machine that takes over a run does not read keys that have already arrived', async () => {
  const fixture = await newKmsFixture('classic-to-kms', { aes: COUNT });
  /** The ids of the keys in the requests that read a key. */
  const reads: string[] = [];
  let dying: RunningCli | null = null;
  let creations = 0;
  const close = await serveAccount(fixture, (respond) => async (request) => {
    const operation = request.headers['x-amz-target']?.split('.')[1];
    if (operation === 'DescribeKey' || operation === 'ListResourceTags')
      reads.push(JSON.parse(Buffer.from(request.body).toString()).KeyId);
    const answer = await respond(request);
    if (operation !== 'CreateKey' || dying === null) return answer;
    creations += 1;
    if (creations === 5) dying.child.kill('SIGKILL');
    return answer;
  });
  const database = await server.createDatabase();
  const start = (home: string, args: readonly string[], lease: number, signals?: CliOptions['signals']): RunningCli => {
    const journal = ['--journal', database.url({ keyferry_lease: lease })];
    const options = { cwd: fixture.dir, env: CREDENTIALS, signals };
    const running = startCli([...args, '--json', '--home', home, ...journal], options);
    onTestFinished(() => void running.child.kill('SIGKILL'));
    return running;
  };
  const signal = { signal: 'SIGSTOP', kind: 'item' } as const;
  const owner = start('owner', ['run', 'playbook.yaml', '--yes'], LONG, [{ ...signal, nth: FIRST_BATCHES + 1 }]);
  await untilStopped(owner);
  dying = start('dying', ['worker'], SHORT);
  expect(await dying.result).toMatchObject({ signal: 'SIGKILL' });
  dying = null;

  const arrived = await database.query(
    `SELECT payload::json #>> '{target,locator,id}' AS id FROM keyferry.entries WHERE payload::json ->> 'kind' = 'item'`,
  );
  expect(arrived.length).toBeGreaterThanOrEqual(FIRST_BATCHES);
  reads.length = 0;
  const next = start('next', ['worker', '--once'], LONG, [{ ...signal, nth: 5 }]);
  await untilStopped(next);
  expect(reads.length).toBeGreaterThan(0);
  expect(arrived.filter(({ id }) => reads.includes(String(id)))).toEqual([]);

  for (const { child } of [owner, next]) child.kill('SIGCONT');
  expect(await next.result).toMatchObject({ code: 0 });
  expect(lastJson(await owner.result)).toMatchObject({ state: 'done', summary: { migrated: COUNT }, leftovers: [] });
  await close();
  expect((await keysInKms(fixture.state('account'))).map(({ state }) => state)).toEqual(Array(COUNT).fill('Enabled'));
});
