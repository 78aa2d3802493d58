import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { isPlanFile } from '../../../src/plan/saved/plan-file.ts';
import { temporaryFolder } from '../../support/runner/temporary-folder.ts';

const folder = temporaryFolder();
function aFile(text: string): string {
  const path = join(folder, 'file.yaml');
  writeFileSync(path, text);
  return path;
}

test.each([
  ['a plan', '{"format":1,"playbook":"x","digest":"ab"}\n{"index":0}\n', true],
  ['a plan that was cut off', '{"format":1,"playbook":"x","digest":"ab', true],
  ['a playbook', 'keyferry: 1\nplaybook: x\n', false],
  ['a playbook written as JSON', '{"keyferry":1,"playbook":"x"}', false],
  ['a playbook with the word "digest" in a comment', '# the "digest": of it all\nkeyferry: 1\n', false],
  ['an empty file', '', false],
])('isPlanFile recognises a plan by its content: %s', async (_name, text, expected) => {
  expect(await isPlanFile(aFile(text))).toBe(expected);
});

test.each([
  ['a missing file', join(folder, 'nowhere')],
  ['a folder', folder],
])('isPlanFile fails for %s', async (_name, path) => {
  await expect(isPlanFile(path)).rejects.toMatchObject({ code: 'file-unreadable' });
});
