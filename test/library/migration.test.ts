/** Tests what a program needs to drive a migration without people: its names, its waiting time and its errors. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { describeMigration, openSession } from '../../src/index.ts';
import { MigrationSite } from '../support/migration-site.ts';

const DAY_MS = 86_400_000;

async function prepared(lines: string) {
  const site = new MigrationSite();
  await site.fill('pay-', 2);
  site.describe(lines);
  const open = () => openSession({ devices: join(site.dir, 'devices.yaml'), home: join(site.dir, '.keyferry') });
  return { site, open, file: join(site.dir, 'migration.yaml') };
}

test('describeMigration returns what check needs, and refuses a file with mistakes', () => {
  const site = new MigrationSite();
  const file = join(site.dir, 'migration.yaml');
  site.describe('leave: leave.csv');
  const leave = join(site.dir, 'leave.csv');
  expect(describeMigration(file)).toEqual({ migration: 'leave', from: 'source', to: 'target', leave });
  site.describe('leaf: leave.csv');
  expect(() => describeMigration(file)).toThrow(expect.objectContaining({ code: 'playbook-invalid' }));
});

test('retire says when the waiting time ends, once keys are switched off', async () => {
  const { site, open, file } = await prepared('inputs: { wrapping_bits: 2048 }');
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

  site.describe('inputs: { after_days: 7, elsewhere: nothing }');
  expect(await end()).toBe(new Date(switchedOff + 7 * DAY_MS).toISOString());
  const { waitingFor } = await session.retire(file, 3);
  expect(waitingFor[0]?.text).toContain(`may be destroyed after ${(await end())?.slice(0, 16)}Z`);
});

test('migrate names the error that has stopped its run', async () => {
  const { site, open, file } = await prepared('inputs: { wrapping_bits: 2048 }');
  const devices = readFileSync(join(site.dir, 'devices.yaml'), 'utf8');
  site.write('devices.yaml', devices.replace('simulated/target', '$&, faults: [{ call: C_UnwrapKey, kind: full }]'));
  const { state, error } = await (await open()).migrate(file);
  expect([state, error?.code]).toEqual(['paused', 'device-refused']);
});
