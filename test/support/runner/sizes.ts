/** Lets one test run small in CI and at full size in `npm run test:soak`. */
import { test } from 'vitest';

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

/** Defines a test only in `npm run test:soak`. A comment at the call must name the test that has its kind in CI. */
export function soakTest(name: string, run: () => Promise<void>, timeoutMs?: number): void {
  if (sized(false, true)) test(name, run, timeoutMs);
}
