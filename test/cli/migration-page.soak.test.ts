import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';

async function pageOf(fixture: MigrationFixture) {
  const { stdout: page } = await fixture.keyferry('overview', '--format', 'html');
  return {
    page,
    headline: /<h1>Migration leave, from source to target: (.*)<\/h1>/.exec(page)?.[1],
    stages: [...page.matchAll(/<\/b> <strong>(\d+)/g)].map(([, many]) => Number(many)),
  };
}

test('the page of the whole migration shows each stage only when it is reached, and who has approved', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('pay-', 3);
  await fixture.fill('data-', 1, { isExportable: false });
  fixture.describe('inputs: { wrapping_bits: 2048 }');
  expect((await fixture.keyferry('overview')).stderr).toContain('keyferry migrate');
  const { runs } = await fixture.migrate(4);
  expect(await pageOf(fixture)).toMatchObject({
    headline: '4 of 4 keys are moved or replaced, but 1 still waits for data or a certificate.',
    stages: [4, 3, 0, 0, 0],
    page: expect.stringMatching(/<header><p class="banner">source and target are simulated/),
  });
  const { stdout: oldReport } = await fixture.keyferry('report', String(runs[0]?.run), '--format', 'html');
  expect(oldReport).toContain('the whole migration has 1 open point');
  expect(oldReport).not.toContain('List this data');

  fixture.describe(
    'decisions: [{ keys: [data-0001], disposition: leave, decided-by: Operations, decision-reason: old }]',
  );
  await fixture.json(0, 'check');
  expect((await pageOf(fixture)).headline).toBe('4 of 4 keys are moved or replaced.');

  fixture.describe('inputs: { wrapping_bits: 2048, elsewhere: "no data of R&D, says Security office" }');
  expect(await pageOf(fixture)).toMatchObject({
    stages: [4, 4, 0, 0, 0],
    page: expect.stringContaining('no data of R&amp;D, says Security office'),
  });
  await fixture.retire(0, 1);
  expect((await pageOf(fixture)).stages).toEqual([4, 4, 4, 0, 0]);
  await fixture.retire(0, 2);
  const waiting = await fixture.keyferry('retire', '--yes', '--step', '3', '--skip-wait');
  expect([waiting.code, waiting.stderr]).toEqual([4, expect.not.stringContaining('Error:')]);
  expect(await pageOf(fixture)).toMatchObject({
    headline: '4 of 4 keys are moved or replaced, but 1 point needs attention.',
    stages: [4, 4, 4, 4, 0],
    page: expect.stringContaining('waiting (0 of 2)'),
  });
  const { requests } = await fixture.json<{ requests: { file: string }[] }>(0, 'approval-request');
  expect(readFileSync(join(fixture.dir, String(requests[0]?.file)), 'utf8')).toMatch(
    /^labels: ("[\w-]+",? ){3}and 1 more \(list: [^)]+\)$/m,
  );

  await fixture.sign();
  await fixture.retire(0, 3, '--skip-wait');
  const { page, ...end } = await pageOf(fixture);
  expect(end).toEqual({
    headline: '4 of 4 keys are moved or replaced, and 4 old keys are destroyed.',
    stages: [4, 4, 4, 4, 4],
  });
  expect(page).toMatch(
    /4 keys to be destroyed.*<b>admin1<\/b> <span class="time">\d{4}-.*<b>admin2<\/b>.*approved \(2 of 2\)/s,
  );
  expect(page).toContain('no data of R&amp;D, says Security office');
  const { stdout: csv } = await fixture.keyferry('report', '--all', '--format', 'csv');
  const [heading = [], ...rows] = csv
    .trimEnd()
    .split('\r\n')
    .map((line) => line.split(','));
  const cellsOf = (label: string): unknown =>
    rows
      .filter((row) => row.includes(label))
      .map((row) => ['result', 'target_device', 'verification_result'].map((name) => row[heading.indexOf(name)]));
  // The destruction hides neither where a key has gone nor its proof.
  expect(cellsOf('pay-0001')).toEqual([
    ['moved', 'target', 'same'],
    ['destroyed', '', ''],
  ]);
  expect(cellsOf('data-0001')).toEqual([
    ['replaced', 'target', ''],
    ['destroyed', '', ''],
  ]);
  await fixture.keyferry('report', '--all', '--format', 'html', '--out', 'all.html');
  expect(readFileSync(join(fixture.dir, 'all.html'), 'utf8')).toBe(page);
});
