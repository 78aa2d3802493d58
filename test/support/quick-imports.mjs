/**
 * Lets Node.js 20 read modules without its thread pool. A command loads hundreds of them, and the tests start thousands
 * of commands and device hosts. Every Node.js process that a test starts loads this file, through NODE_OPTIONS in
 * vitest.config.ts.
 */
import { promises, readFileSync } from 'node:fs';

const { readFile } = promises;

// This is how the loader of Node.js asks for a module. All other reads stay as they are.
const isModule = (path, options) => path instanceof URL && options === undefined && path.pathname.endsWith('.js');

promises.readFile = async (path, options) =>
  isModule(path, options) ? readFileSync(path) : await readFile(path, options);
