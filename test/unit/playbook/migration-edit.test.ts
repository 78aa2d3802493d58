/** A block that people paste into migration.yaml fits the file as it is. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { type Addition, editOf } from '../../../src/playbook/migration-edit.ts';
import { readMigration } from '../../../src/playbook/migration-file.ts';
import { pasted } from '../../support/cli/pasted-block.ts';
import { folderOfFile } from '../../support/runner/test-folders.ts';

const folder = folderOfFile();
const file = join(folder, 'migration.yaml');

const HEAD = 'keyferry: 1\nmigration: leave\nfrom: old\nto: new\n';
const OLD_TRUST = { keys: ['web'], 'trust-statement': 'it is unused, says Operations' };
const NAMES = Array.from({ length: 30 }, (_, at) => `mail-${at}`);
const NEW_TRUST = { keys: NAMES, 'trust-statement': 'it is unused, says Treasury' };
const ADDITIONS: readonly Addition[] = [
  { name: 'escrow', value: 'spare', isChoice: true, comment: 'a second HSM' },
  { section: 'inputs', name: 'elsewhere', value: '"nothing, says Operations"' },
  { section: 'inputs', name: 'allow_lost', value: '"wrap"', isChoice: true },
  { section: 'decisions', keys: NAMES, about: 'Mail', name: 'trust-statement', value: '"it is unused, says Treasury"' },
  { section: 'decisions', keys: NAMES, name: 'hmac-hash', value: 'sha256', isChoice: true },
];

function paste(content: string | Uint8Array, additions = ADDITIONS) {
  writeFileSync(file, content, { mode: 0o600 });
  const edit = editOf(file, additions);
  if (edit === undefined) throw new Error('There is no block.');
  const text = typeof content === 'string' ? content : Buffer.from(content).toString('utf16le').slice(1);
  writeFileSync(file, pasted(text, edit));
  return edit;
}

const trustBlock = 'decisions:\n  - keys: [web]\n    trust-statement: it is unused, says Operations\n';
const FILES: Readonly<Record<string, readonly [content: string, inputs: object, trust: readonly object[]]>> = {
  'no sections': [HEAD, {}, []],
  'no line end': [HEAD.trimEnd(), {}, []],
  'comments at its end': [`${HEAD}# inputs:\n#   elsewhere: x\n`, {}, []],
  'inputs at its end': [`${HEAD}inputs:\n  extractable: true\n`, { extractable: true }, []],
  'inputs in its middle': [`inputs:\n    extractable: true # why\n\n${HEAD}`, { extractable: true }, []],
  'inputs in braces': [`${HEAD}inputs: { extractable: true }\nrequests: csr\n`, { extractable: true }, []],
  'braces on several lines': [`inputs: {\n  a: 1,\n  b: "x: y"\n  }\n${HEAD}`, { a: 1, b: 'x: y' }, []],
  'empty braces': [`${HEAD}inputs: {}\ndecisions: []\n`, {}, []],
  'inputs that are all commented out': [`inputs:\n  # a: 1\n${HEAD}`, {}, []],
  'null for its inputs': [`${HEAD}inputs: ~\n`, {}, []],
  'an empty statement': [`${HEAD}inputs:\n  elsewhere: ""\n  a: 1\n`, { a: 1 }, []],
  'a text of several lines': [`inputs:\n  a: |\n    one\n    two\n${HEAD}`, { a: 'one\ntwo\n' }, []],
  'a quoted name': [`${HEAD}"inputs":\n  a: 1\n`, { a: 1 }, []],
  'both sections apart': [`${trustBlock}${HEAD}inputs:\n  a: 1\n`, { a: 1 }, [OLD_TRUST]],
  'a list that is not indented': [`${HEAD}${trustBlock.replaceAll(/^ {2}/gm, '')}requests: csr\n`, {}, [OLD_TRUST]],
  'decisions in brackets': [`${HEAD}decisions: [${JSON.stringify(OLD_TRUST)}]\n`, {}, [OLD_TRUST]],
  'line ends of Windows': [`${HEAD}inputs:\n  a: 1\n`.replaceAll('\n', '\r\n'), { a: 1 }, []],
  'every line indented': [`${HEAD}inputs:\n  a: 1\n`.replaceAll(/^(?=.)/gm, '  '), { a: 1 }, []],
  'markers of a document': [`---\n${HEAD}...\n`, {}, []],
  JSON: ['{"keyferry":1,"migration":"leave","from":"old","to":"new","inputs":{"a":1}}', { a: 1 }, []],
};

test.each(Object.entries(FILES))('the block fits a file with %s', (_name, [content, inputs, trust]) => {
  paste(content);
  const added = { ...inputs, elsewhere: 'nothing, says Operations' };
  const read = readMigration(file);
  expect([read.from, read.escrow, read.inputs, read.decisions]).toEqual([
    'old',
    undefined,
    added,
    [...trust, NEW_TRUST],
  ]);

  writeFileSync(file, readFileSync(file, 'utf8').replaceAll(/# (?=escrow: spare|allow_lost)/g, ''));
  expect(readMigration(file)).toMatchObject({ escrow: 'spare', inputs: { ...added, allow_lost: 'wrap' } });
});

test('the block fits a file in UTF-16', () => {
  expect(paste(Buffer.from(`\ufeff${HEAD}inputs:\n  a: 1\n`, 'utf16le'))).toMatchObject({
    isAtEnd: true,
    afterLine: 6,
  });
  expect(readMigration(file).inputs).toEqual({ a: 1, elsewhere: 'nothing, says Operations' });
});

test('new lines stand together, so that nothing has to be replaced', () => {
  expect(paste(`inputs:\n  a: 1\n${HEAD}`)).toMatchObject({ afterLine: 2, replacedLines: 0, isAtEnd: false });
});

test('a block with nothing but choices changes nothing until somebody chooses', () => {
  paste(
    HEAD,
    ADDITIONS.filter(({ isChoice }) => isChoice),
  );
  const { inputs, escrow } = readMigration(file);
  expect([inputs, escrow]).toEqual([undefined, undefined]);
});

test('a wider consent leaves the present one in force', () => {
  const { lines } = paste(`${HEAD}inputs:\n  allow_lost: unwrap\n`, ADDITIONS.slice(2, 3));
  expect(lines).toEqual(['  # allow_lost: "wrap"   # in place of the allow_lost above']);
  expect(readMigration(file).inputs).toEqual({ allow_lost: 'unwrap' });
});

test('a choice that somebody has pasted is not offered again', () => {
  paste(HEAD);
  expect(editOf(file, ADDITIONS.slice(4))).toBeUndefined();
});

test('a file that is no longer YAML gets no block', () => {
  writeFileSync(file, `${HEAD}inputs: [`);
  expect(editOf(file, ADDITIONS)).toBeUndefined();
});
