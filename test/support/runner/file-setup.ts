/** Runs before each test file, and sets the variables that own-lock-folder.mjs and quick-imports.mjs read. */
import { createLockFolder } from './lock-folder.ts';
import { temporaryFolder } from './temporary-folder.ts';

// In a common folder, the claims of other files would make a run wait for their lock, and read its devices again.
Object.assign(process.env, createLockFolder(temporaryFolder()));
process.env.KEYFERRY_TEST_PID = String(process.pid);
