/** Tests what a program needs to drive a migration without people: its names, its waiting time and its errors. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { describeMigration, openSession } from '../../src/index.ts';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';

const DAY_MS = 86_400_000;

async function prepared(lines: string) {
  const fixture = new MigrationFixture();
  await fixture.fill('pay-', 2);
  fixture.describe(lines);
  const open = () => openSession({ devices: join(fixture.dir, 'devices.yaml'), home: join(fixture.dir, '.keyferry') });
  return { fixture, open, file: join(fixture.dir, 'migration.yaml') };
}

test('describeMigration returns what check needs, and refuses a file with mistakes', () => {
  const fixture = new MigrationFixture();
  const file = join(fixture.dir, 'migration.yaml');
  fixture.describe('leave: leave.csv');
  const leave = join(fixture.dir, 'leave.csv');
  expect(describeMigration(file)).toEqual({ migration: 'leave', from: 'source', to: 'target', leave });
  fixture.describe('leaf: leave.csv');
  expect(() => describeMigration(file)).toThrow(expect.objectContaining({ code: 'playbook-invalid' }));
});

test('migrate returns its runs if it is aborted after one of them', async () => {
  const { open, file } = await prepared('inputs: { wrapping_bits: 2048 }');
  const session = await open();
  const stop = new AbortController();
  const onProgress = ({ state }: { state: string }) => state === 'done' && stop.abort();
  expect(await session.migrate(file, { signal: stop.signal, onProgress })).toMatchObject({
    state: 'paused',
    exitCode: 130,
    runs: [{ state: 'done', summary: { migrated: 2 } }],
  });
  expect((await session.migrate(file)).state).toBe('done');
});

test('retire says when the waiting time ends, once keys are disabled', async () => {
  const { fixture, open, file } = await prepared('inputs: { wrapping_bits: 2048 }');
  const session = await open();
  const end = async () => (await session.retire(file, 2, { dryRun: true })).waitingTimeEnds;
  await session.migrate(file);
  await session.retire(file, 1);
  expect(await end()).toBeUndefined();
  const before = Date.now();
  await session.retire(file, 2);
  const switchedOff = Date.parse((await end()) ?? '') - 30 * DAY_MS;
  expect(switchedOff).toBeGreaterThanOrEqual(before);
  expect(switchedOff).toBeLessThanOrEqual(Date.now());

  fixture.describe('inputs: { after_days: 7, elsewhere: nothing }');
  expect(await end()).toBe(new Date(switchedOff + 7 * DAY_MS).toISOString());
  const { waitingFor } = await session.retire(file, 3);
  expect(waitingFor[0]?.text).toContain(`may be destroyed after ${(await end())?.slice(0, 16)}Z`);
});

test('migrate names the error that has stopped its run', async () => {
  const { fixture, open, file } = await prepared('inputs: { wrapping_bits: 2048 }');
  const devices = readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8');
  fixture.write('devices.yaml', devices.replace('simulated/target', '$&, faults: [{ call: C_UnwrapKey, kind: full }]'));
  const { state, error } = await (await open()).migrate(file);
  expect([state, error?.code]).toEqual(['paused', 'device-refused']);
});
