/** The name of a test file decides which command runs it, and no file is left out. */

import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { expect, test } from 'vitest';
import { createVitest } from 'vitest/node';
import { SHARD_NAMES } from '../scripts/soak-shards.ts';

const ROOT = join(import.meta.dirname, '..');
const FILES = readdirSync(import.meta.dirname, { recursive: true, encoding: 'utf8' })
  .filter((path) => /\.(test|spec)\.\w+$/.test(path))
  .map((path) => `test/${path}`)
  .sort();

const suffixOf = (path: string): string => /\.(programs|long|soak|night)\.test\.ts$/.exec(path)?.[1] ?? '';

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

test.each(['soak', 'night'])('the %s tests run each file with their suffix, besides other files', async (suffix) => {
  const isOwn = (path: string): boolean => suffixOf(path) === suffix;
  const files = new Set(await filesOf(`test/config/${suffix}.config.ts`));
  expect([...files].filter(isOwn)).toEqual(FILES.filter(isOwn));
});

test('the workflow runs each shard of the soak tests', () => {
  const workflow = readFileSync(join(ROOT, '.github/workflows/ci.yml'), 'utf8');
  const inMatrix = /shard:\s+\[([^\]]*)\]/.exec(workflow)?.[1]?.match(/[\w-]+/g) ?? [];
  const asRoot = /--shard (\w+)/.exec(workflow)?.[1];
  expect([...inMatrix, asRoot].sort()).toEqual(SHARD_NAMES.toSorted());
});
