/** LibreOffice opens and saves the lists of `survey`. In CI, cli/questionnaire reads them as they were written. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, test } from 'vitest';
import { readKeyList } from '../../src/plan/selection/read-key-list.ts';
import { AWKWARD_NAMES, withAwkwardNames } from '../support/migration/awkward-names.ts';
import { fillWorkbook } from '../support/migration/questionnaire.ts';
import { installed } from '../support/runner/installed.ts';

/** Commas, double quotes and UTF-8. The further options of the import let it detect dates and other special numbers. */
const CSV = 'Text - txt - csv (StarCalc):44,34,76,1';
const CSV_IMPORT = `--infilter=${CSV},,1033,false,true`;

test('keyferry reads the same keys and answers after LibreOffice has saved its list', async () => {
  const fixture = await withAwkwardNames();
  const { dir } = fixture;
  for (const name of ['keys.xlsx', 'plain.csv']) await fixture.keyferry('survey', '--out', name);
  await fillWorkbook(join(dir, 'keys.xlsx'), () => ({
    owner: 'Büro',
    wave: '01',
    elsewhere: 'none',
    extractable: 'true',
  }));
  const rowsOf = async (name: string) => {
    const { rows, notes } = await readKeyList(join(dir, name), {});
    expect(notes).toEqual([]);
    return rows.map(({ place: _place, ...row }) => row);
  };
  expect((await rowsOf('keys.xlsx')).map(({ wave }) => wave)).toEqual(Array(AWKWARD_NAMES.size).fill('01'));

  const conversions = [
    ['keys.xlsx', 'xlsx', 'saved/keys.xlsx', []],
    ['plain.csv', `csv:${CSV}`, 'saved/plain.csv', [CSV_IMPORT]],
    ['plain.csv', 'xlsx', 'saved/plain.xlsx', [CSV_IMPORT]],
  ] as const;
  const profile = `-env:UserInstallation=${pathToFileURL(join(dir, 'profile'))}`;
  for (const [name, format, saved, options] of conversions) {
    const args = [profile, '--headless', ...options, '--convert-to', format, '--outdir', 'saved', name];
    execFileSync(installed('libreoffice-calc'), args, { cwd: dir, stdio: 'pipe' });
    expect(await rowsOf(saved), saved).toEqual(await rowsOf(name));
  }
}, 300_000);
