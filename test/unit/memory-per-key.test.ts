/** The memory of a command follows from these bytes for each key, see docs/reference/speed.md. */
import { execFileSync } from 'node:child_process';
import { beforeAll, expect, test } from 'vitest';
import { supportProgram } from '../support/runner/support-program.ts';

/**
 * Nothing else may change the heap between two collections. A compiler in the background keeps a value alive until it
 * has finished, which takes long on a busy machine. A shared process also frees the garbage of other tests.
 */
const QUIET_HEAP = ['--expose-gc', '--single-threaded', '--no-opt', '--no-flush-bytecode'];

let bytes: Record<string, number>;

beforeAll(() => {
  const args = [...QUIET_HEAP, supportProgram('engine/bytes-per-key-main')];
  bytes = JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8' }));
});

test.each([
  ['the ledger after a move and two steps of retirement', 'ledger', 900],
  ['a list of keys', 'list', 550],
  ['two lists of the same keys', 'twoLists', 850],
  ['the items of report --all', 'latestItems', 1100],
])('the bytes for each key in %s', (_, structure, limit) => {
  expect(bytes[structure]).toBeGreaterThan(100);
  expect(bytes[structure]).toBeLessThan(limit);
});
