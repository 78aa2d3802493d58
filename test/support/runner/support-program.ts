/** Finds the compiled form of a file of test/support, for tests that run it in a process of its own. */
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** The folder below the one for temporary files to which global-setup.ts compiles test/support. */
export const PROGRAMS = 'programs';

/** `name` is the path of the file in test/support, without `.ts`. */
export const supportProgram = (name: string): string => join(tmpdir(), PROGRAMS, 'test/support', `${name}.js`);
