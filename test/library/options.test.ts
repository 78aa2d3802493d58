import { join } from 'node:path';
import { expect, test } from 'vitest';
import { openSession } from '../../src/index.ts';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';

const refusal = (option: string) => ({ code: 'usage', message: expect.stringContaining(`option ${option};`) });

test('an unknown option is refused, and so is one that would have held the call back', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('payments-', 1);
  const settings = { devices: join(fixture.dir, 'devices.yaml'), home: join(fixture.dir, '.keyferry') };
  const file = join(fixture.dir, 'migration.yaml');
  await expect(openSession({ ...settings, hom: '.' } as never)).rejects.toMatchObject(refusal('hom'));
  await expect(openSession({ ...settings, dryRun: true } as never)).rejects.toMatchObject(refusal('dryRun'));
  const session = await openSession(settings);
  const calls: readonly [string, (options: never) => Promise<unknown>][] = [
    ['dryrun', (options) => session.migrate(file, options)],
    ['keys', (options) => session.migrate(file, options)],
    ['leave', (options) => session.retire(file, 1, options)],
    ['dryRun', (options) => session.run('to-hsm', options)],
    ['dryRun', (options) => session.rollback('latest', options)],
    ['wave', (options) => session.resume('latest', options)],
    ['expectDigest', (options) => session.retry('latest', options)],
    ['confirm', (options) => session.cancel('latest', options)],
    ['leaves', (options) => session.check('source', ['target'], options)],
  ];
  for (const [name, call] of calls) await expect(call({ [name]: true } as never)).rejects.toMatchObject(refusal(name));
  expect(await fixture.labels('target')).toEqual([]);

  const harmless = { dryRun: false, cutOver: true, keys: undefined };
  expect(await session.run('to-hsm', harmless as never)).toMatchObject({ exitCode: 0 });
  expect(await session.check('source', ['target'], { dryRun: true } as never)).toMatchObject({ canGo: true });
});

test('a program gets exit codes, hints with its own options, and each progress once', async () => {
  await expect(openSession(undefined as never)).rejects.toMatchObject({ code: 'usage' });
  const fixture = new MigrationFixture();
  await fixture.fill('payments-', 3);
  const session = await openSession({
    devices: join(fixture.dir, 'devices.yaml'),
    home: join(fixture.dir, '.keyferry'),
  });
  const out = join(fixture.dir, 'first.plan');
  await session.plan('to-hsm', { out });
  await expect(session.plan('to-hsm', { out })).rejects.toMatchObject({
    hint: expect.stringContaining('In the library, --force does not exist'),
  });
  const seen: string[] = [];
  const file = join(fixture.dir, 'migration.yaml');
  const result = await session.migrate(file, { onProgress: (each) => seen.push(JSON.stringify(each)) });
  expect(result).toMatchObject({ state: 'done', exitCode: 0 });
  expect(seen).not.toEqual([]);
  expect(seen.filter((each, index) => each === seen[index - 1])).toEqual([]);
  fixture.describe('approval: { quorum: 2 }');
  await fixture.fill('cards-', 1);
  expect(await session.migrate(file)).toMatchObject({ state: 'waiting', exitCode: 4 });
});
