/**
 * Lets Node.js 20 start faster. A test loads hundreds of modules, and the tests start thousands of device hosts.
 * Every Node.js process that a test starts loads this file, through NODE_OPTIONS in vitest.config.ts.
 *
 * Modules are read without the thread pool.
 */
import { promises, readFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { setFlagsFromString } from 'node:v8';
import threads from 'node:worker_threads';

const isHost = process.argv[1]?.endsWith('/host-main.js') === true;

// The processes of the test runner get the setting that keyferry has for itself (`delayOptimisation` in
// src/primitives/v8-settings.ts). A host sets it only when its device is open.
if (process.versions.node.startsWith('20.') && !isHost) setFlagsFromString('--interrupt-budget=1000000');

// The only thread that a host starts waits for the death of its parent (serve-parent.ts). No test kills its own
// process, so the hosts of that process can do without the thread. The hosts of all other processes have it.
if (isHost && process.env.KEYFERRY_TEST_PID === String(process.ppid)) {
  threads.Worker = class {
    unref() {}
  };
  syncBuiltinESMExports();
}

const { readFile } = promises;

// This is how the loader of Node.js asks for a module. All other reads stay as they are.
const isModule = (path, options) => path instanceof URL && options === undefined && path.pathname.endsWith('.js');

promises.readFile = async (path, options) =>
  isModule(path, options) ? readFileSync(path) : await readFile(path, options);
