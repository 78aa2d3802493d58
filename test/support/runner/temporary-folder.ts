/** Creates the temporary folders of all tests. Programs that run without vitest can use it too. */
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** In a run of the tests, the folder lies in that of global-setup.ts, which is deleted at the end. */
export const temporaryFolder = (): string => mkdtempSync(join(tmpdir(), 'keyferry-'));
