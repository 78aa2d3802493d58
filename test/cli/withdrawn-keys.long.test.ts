/** A signed run of `retire` skips the keys that the migration no longer lets go, and destroys the others. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { STATED } from '../support/listed-data.ts';
import { MigrationFixture, preparedOnce, waits } from '../support/migration-fixture.ts';

const [FIRST, SECOND] = ['archive-0001', 'archive-0002'];
const LISTS = 'keys: keys.csv\nleave: leave.csv';
const LEAVE = 'label,by,reason\n';
const TYPED = ['-i', 'elsewhere=nothing else, says Bert'];

const switchedOff = preparedOnce(async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('archive-', 2, { isExportable: false });
  fixture.write('keys.csv', `label,wave\n${FIRST},1\n${SECOND},1\n`);
  fixture.write('leave.csv', LEAVE);
  fixture.describe(`${LISTS}\n${STATED}`);
  await fixture.migrate(0);
  for (const step of [1, 2]) await fixture.retire(0, step);
  return fixture;
});

async function sign(fixture: MigrationFixture, ...args: readonly string[]): Promise<MigrationFixture> {
  expect(waits(await fixture.retire(4, 3, '--skip-wait', ...args))).toEqual(['signatures']);
  await fixture.sign();
  return fixture;
}

const signed = preparedOnce(async () => await sign(await switchedOff()));

type Change = (fixture: MigrationFixture) => void;

const CHANGES: readonly (readonly [name: string, reason: string, staying: readonly string[], change: Change])[] = [
  [
    'leaves the list',
    'it is no longer in keys.csv',
    [FIRST],
    (fixture) => fixture.write('keys.csv', `label,wave\n${SECOND},1\n`),
  ],
  [
    'gets another wave',
    'in another wave',
    [FIRST],
    (fixture) => fixture.write('keys.csv', `label,wave\n${FIRST},2\n${SECOND},1\n`),
  ],
  [
    'enters leave',
    'left behind by Anna Berg: old tapes need it',
    [FIRST],
    (fixture) => fixture.write('leave.csv', `${LEAVE}${FIRST},Anna Berg,old tapes need it\n`),
  ],
  [
    'loses its statement',
    'the statement elsewhere is no longer in migration.yaml',
    [FIRST, SECOND],
    (fixture) => fixture.describe(LISTS),
  ],
  [
    'gets another statement',
    'has changed since this run was planned',
    [FIRST, SECOND],
    (fixture) => fixture.describe(`${LISTS}\ninputs: { elsewhere: "old tapes still need it, says Bert" }`),
  ],
  [
    'may be in a list under leave that cannot be read',
    'the list under leave cannot be read',
    [FIRST, SECOND],
    (fixture) => fixture.write('leave.csv', `${FIRST}\n`),
  ],
];

describe.each([
  ['retire', () => ['retire', '--yes', '--step', '3', '--skip-wait']],
  ['resume RUN', (run: string) => ['resume', run]],
])('%s', (_, command) => {
  test.each(CHANGES)('skips a key that %s', async (_, reason, staying, change) => {
    const fixture = await signed();
    const [{ run }] = (await fixture.json<{ runs: [{ run: string }] }>(0, 'runs')).runs;
    change(fixture);
    const { stdout, stderr } = await fixture.keyferry(...command(run));
    expect(stdout).toContain(`${2 - staying.length} destroyed, ${staying.length} skipped`);
    for (const label of staying) expect(stderr).toMatch(new RegExp(`${label} stays: .*${reason}`));
    expect(await fixture.labels('source')).toEqual(staying);
  });
});

test('a list of keys that is missing keeps every key of a signed run', async () => {
  const fixture = await signed();
  rmSync(join(fixture.dir, 'keys.csv'));
  await fixture.retire(2, 3, '--skip-wait');
  expect((await fixture.keyferry('resume')).stdout).toContain('2 skipped');
  expect(await fixture.labels('source')).toEqual([FIRST, SECOND]);
});

test('a statement that is given with -i counts, although the file has lost its own', async () => {
  const fixture = await switchedOff();
  fixture.describe(LISTS);
  await fixture.json(5, 'check');
  await fixture.json(0, 'check', ...TYPED);
  expect(await fixture.retire(4, 3, '--skip-wait')).toMatchObject({ runs: [], standing: { stillNeeded: 2 } });
  await sign(fixture, ...TYPED);
  await fixture.json(0, 'resume');
  expect(await fixture.labels('source')).toEqual([]);
});

test('a key that was skipped needs new signatures when the migration lets it go again', async () => {
  const fixture = await signed();
  fixture.describe(LISTS);
  await fixture.keyferry('resume');
  fixture.describe(`${LISTS}\n${STATED}`);
  await fixture.keyferry('retry', '--yes');
  expect(await fixture.labels('source')).toEqual([FIRST, SECOND]);
  await sign(fixture);
  await fixture.retire(0, 3, '--skip-wait');
  expect(await fixture.labels('source')).toEqual([]);
});
