import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineConfig, type ViteUserConfig } from 'vitest/config';
import { isInShard, SHARDS } from '../../scripts/soak-shards.ts';
import { once, shared } from '../../vitest.config.ts';

const TESTS = join(import.meta.dirname, '..');
const HOUR_MS = 3_600_000;

/** At full size the tests compute far more than they wait. */
export const SOAK_WORKERS = 2;

const FILES = readdirSync(TESTS, { recursive: true, encoding: 'utf8' })
  .filter((path) => path.endsWith('.test.ts'))
  .filter((path) => path.endsWith('.soak.test.ts') || readFileSync(join(TESTS, path), 'utf8').includes("/sizes.ts'"));

export function atFullSize(name: string, include: string[], variables: Record<string, string>): ViteUserConfig {
  const env = { ...shared.test?.env, ...variables, KEYFERRY_TEST_SIZE: 'full' };
  return { ...shared, test: { ...shared.test, name, include, env, testTimeout: HOUR_MS } };
}

const projects = SHARDS.map((shard) => {
  const files = FILES.filter((path) => isInShard(path, shard)).map((path) => `test/${path}`);
  return atFullSize(shard.name, files, { KEYFERRY_TEST_PART: String(shard.part ?? 0) });
});

/** `npm run test:soak` runs the files named `*.soak.test.ts`, and at full size all files that use `sized`. */
export default defineConfig({ test: { ...once, maxWorkers: SOAK_WORKERS, projects } });
