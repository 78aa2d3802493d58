/**
 * Loaded into the built command by `startCli` (built-cli.ts). The command then finds no folder that all accounts share,
 * as in a container. Runs in other state directories do not see it.
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';

const SHARED = new Set(['/run/lock', '/dev/shm', '/tmp']);
const { statSync } = fs;
fs.statSync = (path, options) =>
  SHARED.has(path) && options?.throwIfNoEntry === false ? undefined : statSync(path, options);
syncBuiltinESMExports();
