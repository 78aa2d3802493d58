import { randomInt } from 'node:crypto';
import { defineConfig } from 'vitest/config';
import { once } from '../../vitest.config.ts';
import { atFullSize, SOAK_WORKERS } from './full-size.ts';

const SEED = process.env.KEYFERRY_SEARCH_SEED ?? String(randomInt(2 ** 31));
const FILES = ['test/**/*.night.test.ts', 'test/property/*.test.ts'];

// Each result begins with the name of its project, and so with its seed.
const search = atFullSize(`seed ${SEED}`, FILES, { KEYFERRY_SEARCH_SEED: SEED });

/** `npm run test:night` searches with a new seed. It runs the files named `*.night.test.ts`, and the property tests. */
export default defineConfig({ test: { ...once, maxWorkers: SOAK_WORKERS, projects: [search] } });
