import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineConfig } from 'vitest/config';
import { FILE_SHARDS, isInShard } from '../../scripts/soak-shards.ts';
import { once } from '../../vitest.config.ts';
import { atFullSize, SOAK_WORKERS } from './full-size.ts';

const TESTS = join(import.meta.dirname, '..');

const FILES = readdirSync(TESTS, { recursive: true, encoding: 'utf8' })
  .filter((path) => path.endsWith('.test.ts'))
  .filter((path) => path.endsWith('.soak.test.ts') || readFileSync(join(TESTS, path), 'utf8').includes("/sizes.ts'"));

const projects = FILE_SHARDS.map((shard) => {
  const files = FILES.filter((path) => isInShard(path, shard)).map((path) => `test/${path}`);
  return atFullSize(shard.name, files, { KEYFERRY_TEST_PART: String(shard.part ?? 0) });
});

/** `npm run test:soak` runs the files named `*.soak.test.ts`, and at full size all files that use `sized`. */
export default defineConfig({ test: { ...once, maxWorkers: SOAK_WORKERS, projects } });
