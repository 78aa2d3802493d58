/** Release 0.5.0 has recorded three keys as migrated, although a condition of mine.yaml has left out app-0002. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { done, openSample } from '../support/repository/stored-sample.ts';

const SAMPLE = '0f64ddba/left-out';

test('no report counts the key without a copy, and the rollback is complete', async () => {
  const sample = await openSample(SAMPLE);
  const status = await sample.json('status');
  expect(status).toMatchObject(done(2, 1));
  await sample.expect(/app-0002,.*,skipped,"an earlier release/, 'report', '--format', 'csv');
  await sample.expect(/2 keys compared again: all match/, 'verify');
  await sample.json('rollback', String(status.run), '--yes');
  expect(await sample.keys('target')).toEqual([]);
});

test('migrate names the condition, and moves the key with the shipped playbook', async () => {
  const sample = await openSample(SAMPLE);
  expect((await sample.run('migrate', '--yes')).stdout).toMatch(/skipped +1 key +app-0002 .*key.label != "app-0002"/);
  const file = join(sample.dir, 'migration.yaml');
  writeFileSync(file, readFileSync(file, 'utf8').replace(/^playbooks:.*/m, ''));
  await sample.expect(/source can go/, 'migrate', '--yes');
  expect(await sample.keyNames('target')).toEqual(await sample.keyNames('source'));
});

test('its saved plan still runs, and skips the key that it has wrongly promised', async () => {
  const sample = await openSample(SAMPLE);
  await sample.json('rollback', String((await sample.json('status')).run), '--yes');
  rmSync(join(sample.dir, '.keyferry'), { recursive: true });
  expect(await sample.json('run', 'saved.plan', '--yes')).toMatchObject(done(2, 1));
});
