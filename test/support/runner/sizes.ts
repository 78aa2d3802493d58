/** Lets one test run small in CI and at full size in `npm run test:soak`. */
import { describe, test } from 'vitest';

/**
 * Returns `full` in `npm run test:soak`, and `quick` in every other run. Import this only in test files:
 * test/config/soak.config.ts finds the files that have a full size by this import.
 */
export function sized<T>(quick: T, full: T): T {
  return process.env.KEYFERRY_TEST_SIZE === 'full' ? full : quick;
}

/**
 * Returns all rows in `npm run test:soak`, and every nth row in every other run. Callers with different turns get
 * different rows.
 */
export function everyNth<T>(n: number, rows: readonly T[], turn = 0): readonly T[] {
  return rows.filter((_, index) => index % sized(n, 1) === turn % sized(n, 1));
}

const nothing = (): void => undefined;
/** Has the three forms that the tests use: the plain call, `each` and `for`. */
const DEFINES_NOTHING: unknown = Object.assign(() => undefined, { each: () => nothing, for: () => nothing });

/**
 * Defines a test only in `npm run test:soak`. If the test protects a key or a verdict, a comment at the call must name
 * the test that has the same protection in CI.
 */
export const soakTest = sized(DEFINES_NOTHING, test) as typeof test;

/** Like `soakTest`, for a group of tests. Vitest refuses a group without a test. */
export const soakGroup = sized(DEFINES_NOTHING, describe) as typeof describe;
