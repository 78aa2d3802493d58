/**
 * Returns the copy of a module that this process runs, so that a test can change it. The command line runs the joined
 * files, and programs that use the library run the single modules.
 */
import { joinedFileOf } from './joined-files.mjs';

const isJoined = process.argv[1]?.endsWith('/dist/main.js');

/** `path` begins with `dist/`. A joined file exports only the names that other joined files use. */
export const runningModule = (path) => import(isJoined ? joinedFileOf(path) : `../../../${path}`);
