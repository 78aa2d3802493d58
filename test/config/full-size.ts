/** The settings that the soak tests and the night's search share. */
import type { ViteUserConfig } from 'vitest/config';
import { shared } from '../../vitest.config.ts';

const HOUR_MS = 3_600_000;

/** At full size the tests compute far more than they wait. */
export const SOAK_WORKERS = 2;

export function atFullSize(name: string, include: string[], variables: Record<string, string>): ViteUserConfig {
  const env = { ...shared.test?.env, ...variables, KEYFERRY_TEST_SIZE: 'full' };
  return { ...shared, test: { ...shared.test, name, include, env, testTimeout: HOUR_MS } };
}
