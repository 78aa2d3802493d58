/** `keyferry help` explains each column of a list, each word that a screen asks people to write, and the glossary. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { WITHOUT_SWITCH_OFF } from '../../src/device/properties/working-key.ts';
import { SURVEY_CSV_START } from '../../src/operations/migration/survey/survey-csv.ts';
import { GLOSSARY } from '../../src/operations/status/glossary.ts';
import { WORD_HELP, wordHelp } from '../../src/operations/status/word-help.ts';
import { DECISION_FIELDS } from '../../src/playbook/answers/decision-kinds.ts';
import { readMigration } from '../../src/playbook/migration-file.ts';
import { REPOSITORY } from '../support/cli/built-cli.ts';
import { keyferry } from '../support/cli/cli-in-process.ts';
import { folderOfTest } from '../support/runner/test-folders.ts';

/** remedies.ts is the only file that writes the lines of a block. */
function wordsOfBlocks(): readonly string[] {
  const source = readFileSync(join(REPOSITORY, 'src/operations/status/remedies.ts'), 'utf8');
  const uses = /(?:\b(?:name|section)(?::| ===) |choicesOf\(|statementAbout\(|[?:] \[)'([\w-]+)'/g;
  return [...source.matchAll(uses)].map(([, word = '']) => word);
}

test('each word of a block and each column for an answer has an entry', () => {
  expect(wordsOfBlocks()).toEqual(expect.arrayContaining(['escrow', 'deks', 'allow_changed', 'kms-usage', 'unused']));
  const words = [...wordsOfBlocks(), ...DECISION_FIELDS, WITHOUT_SWITCH_OFF, 'decisions', 'wave', 'owner', 'approval'];
  expect(words.filter((word) => wordHelp(word) === undefined)).toEqual([]);
});

test('each column that survey writes, and each column with a new name, has an entry', () => {
  const columns = [...SURVEY_CSV_START.split(','), 'new-label', 'new-id', 'kms-key', 'adopt-successor'];
  expect(columns.filter((column) => wordHelp(column) === undefined)).toEqual([]);
});

test('help knows each word of the glossary, also without quotes, and each has a page of the manual', async () => {
  for (const { words, page } of GLOSSARY) {
    expect([page, existsSync(join(REPOSITORY, 'docs', page))]).toEqual([page, true]);
    for (const word of words) expect([word, (await keyferry(['help', ...word.split(' ')])).code]).toEqual([word, 0]);
  }
  expect((await keyferry(['help', 'can', 'go'])).stdout).toContain('safe to decommission');
  expect((await keyferry(['help', 'sucessor'])).stderr).toContain('Did you mean successor?');
});

test('each entry has an example that migration.yaml accepts, and a page of the manual', () => {
  const file = join(folderOfTest(), 'migration.yaml');
  for (const [word, { example, page }] of Object.entries(WORD_HELP)) {
    writeFileSync(
      file,
      ['keyferry: 1', 'migration: m', 'from: old', 'to: new', 'keys: keys.csv', ...example].join('\n'),
    );
    expect(() => readMigration(file), word).not.toThrow();
    expect([word, existsSync(join(REPOSITORY, 'docs', page))]).toEqual([word, true]);
  }
});

test('no command or error code hides a word, and an input may be written with underscores', async () => {
  for (const word of [...Object.keys(WORD_HELP), 'allow_lost']) {
    const { code, stdout } = await keyferry(['help', word]);
    expect([code, stdout.split(',')[0]]).toEqual([0, word]);
  }
  expect((await keyferry(['help', 'elswhere'])).stderr).toContain('Did you mean elsewhere?');
});
