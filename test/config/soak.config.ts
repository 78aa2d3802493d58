import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineConfig } from 'vitest/config';
import { once, shared } from '../../vitest.config.ts';

const TESTS = join(import.meta.dirname, '..');
const HOUR_MS = 3_600_000;

const filesWithFullSize = readdirSync(TESTS, { recursive: true, encoding: 'utf8' })
  .filter((path) => path.endsWith('.test.ts') && readFileSync(join(TESTS, path), 'utf8').includes("/sizes.ts'"))
  .map((path) => `test/${path}`);

/** `npm run test:soak` runs the files named `*.soak.test.ts`, and at full size all files that use `sized`. */
export default defineConfig({
  ...shared,
  test: {
    ...shared.test,
    ...once,
    // At full size the tests compute far more than they wait.
    maxWorkers: 2,
    include: ['test/**/*.soak.test.ts', ...filesWithFullSize],
    env: { ...shared.test?.env, KEYFERRY_TEST_SIZE: 'full' },
    testTimeout: HOUR_MS,
  },
});
