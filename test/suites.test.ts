/** The name of a test file decides which command runs it, and no file is left out. */
import { readdirSync } from 'node:fs';
import { join, relative } from 'node:path';
import { expect, test } from 'vitest';
import { createVitest } from 'vitest/node';

const ROOT = join(import.meta.dirname, '..');
const FILES = readdirSync(import.meta.dirname, { recursive: true, encoding: 'utf8' })
  .filter((path) => /\.(test|spec)\.\w+$/.test(path))
  .map((path) => `test/${path}`)
  .sort();

const suffixOf = (path: string): string => /\.(programs|long|soak)\.test\.ts$/.exec(path)?.[1] ?? '';

async function filesOf(config: string): Promise<string[]> {
  const vitest = await createVitest('test', { root: ROOT, config, watch: false });
  try {
    return (await vitest.globTestSpecifications()).map(({ moduleId }) => relative(ROOT, moduleId)).sort();
  } finally {
    await vitest.close();
  }
}

test.each([
  ['vitest.config.ts', ''],
  ['test/config/programs.config.ts', 'programs'],
  ['test/config/long.config.ts', 'long'],
])('%s runs each file with its suffix once, and no other file', async (config, suffix) => {
  expect(await filesOf(config)).toEqual(FILES.filter((path) => suffixOf(path) === suffix));
});

test('the soak tests run each file with their suffix, besides the full sizes of other files', async () => {
  const isSoak = (path: string): boolean => suffixOf(path) === 'soak';
  expect((await filesOf('test/config/soak.config.ts')).filter(isSoak)).toEqual(FILES.filter(isSoak));
});
