/** Lets one test run small in CI and at full size in `npm run test:soak`. */

/**
 * Returns `full` in `npm run test:soak`, and `quick` in every other run. Import this only in test files:
 * vitest.soak.config.ts finds the files that have a full size by this import.
 */
export function sized<T>(quick: T, full: T): T {
  return process.env.KEYFERRY_TEST_SIZE === 'full' ? full : quick;
}
