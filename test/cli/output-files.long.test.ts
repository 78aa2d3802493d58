/** The name of an output file chooses its format, and no command overwrites what people have written. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { MigrationFixture, preparedOnce } from '../support/migration/migration-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';

const withKeys = preparedOnce(async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('pay-10-', 2);
  await fixture.fill('pay-9-', 2);
  fixture.describe('inputs: { wrapping_bits: 2048 }');
  return fixture;
});

const read = ({ dir }: MigrationFixture, name: string): string => readFileSync(join(dir, name), 'utf8');
const has = ({ dir }: MigrationFixture, name: string): boolean => existsSync(join(dir, name));

/** Without a destination, a survey makes no plan, and is quick. */
const SURVEY = ['survey', 'source', '--out'];

soakTest('survey and report take HTML and JSON from the extension, unless an option names the format', async () => {
  const fixture = await withKeys();
  await fixture.migrate(0);
  for (const command of [SURVEY, ['report', '--out'], ['report', '--all', '--out']]) {
    const written = async (name: string, ...options: readonly string[]): Promise<string> => {
      const file = `${command.length}-${command[0]}-${name}`;
      expect((await fixture.keyferry(...command, file, ...options)).code).toBe(0);
      return read(fixture, file);
    };
    expect(await written('a.HTML')).toMatch(/^<!doctype html>/);
    expect(await written('b.htm')).toMatch(/^<!doctype html>/);
    expect(JSON.parse(await written('c.Json'))).toBeTypeOf('object');
    expect(await written('d.txt')).toMatch(/^(run,key,)?label,/);
    expect(await written('e.html', '--format', 'csv')).toMatch(/^(run,key,)?label,/);
    expect(JSON.parse(await written('f.pdf', '--json'))).toBeTypeOf('object');
  }
  expect(read(fixture, '3-survey-a.HTML')).toContain('<p class="banner">source is simulated');

  await fixture.keyferry('report', '--out', 'list');
  const csv = read(fixture, 'list');
  expect((await fixture.keyferry('report', '--out', 'list', '--format', 'html')).stderr).toContain('list.earlier');
  expect([read(fixture, 'list').slice(0, 9), read(fixture, 'list.earlier')]).toEqual(['<!doctype', csv]);

  const overview = await fixture.keyferry('overview', '--out', 'all.pdf');
  expect([overview.code, overview.stderr]).toEqual([0, expect.stringContaining('gets the format html, although')]);
  expect((await fixture.keyferry('graph', 'to-hsm', '--out', 'a.svg')).stderr).toContain('gets the format mermaid');
  await fixture.keyferry('graph', 'to-hsm', '--out', 'a.svg', '--format', 'svg');
  expect(read(fixture, 'a.svg')).toMatch(/^<svg/);
});

test.each([
  ['keys.XLSX', 'ends in .csv', []],
  ['keys.pdf', 'print it to PDF', [SURVEY]],
])('%s is refused before a device or a run is read', async (name, wayOn, others) => {
  const fixture = new MigrationFixture();
  fixture.write('devices.yaml', 'this is no devices file');
  for (const command of [...others, ['report', '--out']]) {
    const { code, stderr } = await fixture.keyferry(...command, name);
    expect([code, stderr]).toEqual([2, expect.stringContaining(wayOn)]);
  }
  expect(has(fixture, name)).toBe(false);
});

soakTest('the survey says how to write the list of keys, which is sorted and ready for waves', async () => {
  const fixture = await withKeys();
  expect((await fixture.keyferry('survey')).stdout).toContain('keyferry survey source --to target --out keys.xlsx');
  expect((await fixture.keyferry(...SURVEY, 'keys.csv')).stderr).toContain('under "keys" in migration.yaml');
  const [heading = '', ...rows] = read(fixture, 'keys.csv').trimEnd().split('\r\n');
  expect(heading).toMatch(/,concerns,wave,owner,disposition,decided-by,decision-reason,elsewhere$/);
  expect(rows.map((row) => row.split(',')[0])).toEqual(['pay-9-0001', 'pay-9-0002', 'pay-10-0001', 'pay-10-0002']);

  fixture.describe('keys: keys.csv\ninputs: { wrapping_bits: 2048 }');
  const filledIn = [heading, rows[0]?.replace(/,{5}$/, 'pilot$&'), rows[1]];
  fixture.write('keys.csv', filledIn.join('\n'));
  const { stages } = await fixture.migrate(0, '--dry-run', '--wave', 'pilot');
  expect(stages.map(({ summary }) => summary.move)).toEqual([1]);

  fixture.write('keys.csv', [`${heading},Wave`, `${rows[0]},pilot`, `${rows[1]},`].join('\n'));
  expect(JSON.stringify(await fixture.migrate(2, '--dry-run'))).toContain('the column wave only once');
});

test('a survey replaces its own file of any format, and loses nothing that people have written', async () => {
  const fixture = await withKeys();
  await fixture.keyferry(...SURVEY, 'survey.html', '--format', 'csv');
  const csv = read(fixture, 'survey.html');
  const [heading = '', first = '', ...others] = csv.trimEnd().split('\r\n');
  const ofEarlierRelease = [heading.replace(/,wave.*/, ''), ...[...others, first].map((row) => row.slice(0, -6))];
  for (const untouched of [csv, ofEarlierRelease.join('\r\n')]) {
    fixture.write('survey.html', untouched);
    await fixture.keyferry(...SURVEY, 'survey.html');
    expect(read(fixture, 'survey.html')).toMatch(/^<!doctype html>/);
    expect(has(fixture, 'survey.html.earlier')).toBe(false);
  }

  // Deleted rows look like keys that are new on the device.
  const shortened = `${heading}\n${first}\n`;
  for (const copy of ['keys.csv.earlier', 'keys.csv.earlier-2']) {
    fixture.write('keys.csv', shortened);
    expect((await fixture.keyferry(...SURVEY, 'keys.csv')).stderr).toContain(`is kept as ${copy}`);
    expect([read(fixture, 'keys.csv'), read(fixture, copy)]).toEqual([csv, shortened]);
  }

  const expectRefusal = async (content: string): Promise<void> => {
    fixture.write('keys.csv', content);
    expect((await fixture.keyferry(...SURVEY, 'keys.csv')).stderr).toMatch(/left as it is\. \[file-unreadable\]/);
    expect(read(fixture, 'keys.csv')).toBe(content);
  };
  await expectRefusal(`${heading}\n${first}pilot\n`);
  await expectRefusal(`${heading},owner\n${first},\n`);
  await expectRefusal('my own notes');
  fixture.describe('keys: keys.csv');
  await expectRefusal(csv);
});
