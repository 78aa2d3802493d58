import { existsSync } from 'node:fs';
import { defineConfig } from 'vitest/config';

/** A file system in memory. The server and the journals would wait for the disk after each of their writes. */
const IN_MEMORY = '/dev/shm';

export default defineConfig({
  test: {
    include: ['test/*.test.ts'],
    env: existsSync(IN_MEMORY) ? { TMPDIR: IN_MEMORY } : {},
    // keyferry is a link to the repository, whose compiled files Vitest would otherwise transform.
    server: { deps: { external: [/\/dist\//] } },
    // Each file loads SoftHSM into a process of its own.
    pool: 'forks',
    // The three files with a server often wait for it, so they run side by side even on two cores.
    maxWorkers: 3,
    // Each wait of a test has a shorter limit, and then shows the logs.
    testTimeout: 3_600_000,
    hookTimeout: 600_000,
  },
});
