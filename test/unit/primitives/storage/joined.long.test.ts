/** The joined files and the single modules can work in one process. */
import { expect, test } from 'vitest';
import { endTrace, startTrace } from '../../../../src/primitives/storage/trace.ts';
import { joinedFileOf } from '../../../support/cli/joined-files.mjs';

test('an adapter that loads the single modules writes to the trace of the command', async () => {
  const joined: { trace(fields: object): void } = await import(joinedFileOf('dist/primitives/storage/trace.js').href);
  const lines: string[] = [];
  startTrace((line) => lines.push(line));
  joined.trace({ device: 'vault' });
  endTrace();
  expect(lines).toEqual([expect.stringContaining('"device":"vault"')]);
});
