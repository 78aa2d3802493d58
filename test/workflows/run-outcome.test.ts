/** Tests the exit code of a run. If several apply, the first one in the order 130, 8, 7, 4, 5, 1 wins. */
import { describe, expect, it } from 'vitest';
import type { ErrorCode } from '../../src/primitives/errors/codes.ts';
import { KeyferryError } from '../../src/primitives/errors/keyferry-error.ts';
import type { RunState } from '../../src/workflows/run/run.machine.ts';
import type { RunContext } from '../../src/workflows/run/run-context.ts';
import { resultOf } from '../../src/workflows/run/run-result.ts';
import { anItem } from '../support/journal/journal-fixtures.ts';
import { aJournal } from '../support/journal/journal-folder.ts';

interface Ending {
  readonly state: RunState;
  readonly error?: ErrorCode;
  readonly isInterrupted?: boolean;
  /** Error codes of the items that failed. */
  readonly failed?: readonly ErrorCode[];
  readonly needsAttention?: boolean;
  readonly isSomethingLeft?: boolean;
}

async function ended({
  state,
  error,
  isInterrupted = false,
  failed = [],
  needsAttention = false,
  isSomethingLeft = false,
}: Ending) {
  const { journal } = await aJournal();
  for (const [index, code] of failed.entries()) {
    await journal.append(anItem(index, 'failed', { error: new KeyferryError(code, 'it failed').toRecord() }));
  }
  if (needsAttention) await journal.append(anItem(9, 'needs-attention'));
  const run = {
    id: journal.run,
    journal,
    plan: { prepare: [], each: [], finally: [], summary: { block: 0 } },
    playbook: { finally: [] },
    leftovers: { list: () => [] },
    ownObjects: { isSomethingLeft },
    stop: { isInterrupted },
    pauseEnds: [],
  } as unknown as RunContext;
  try {
    return await resultOf(run, {
      state,
      seconds: 1,
      error: error === undefined ? null : new KeyferryError(error, 'it stopped'),
      sharedObjects: [],
    });
  } finally {
    await journal.close();
  }
}

describe('the exit code', () => {
  it.each<[string, Ending, number]>([
    ['of a run without failures', { state: 'done' }, 0],
    ['of a run that left a wrapping key', { state: 'done', isSomethingLeft: true }, 1],
    ['of a cancelled run', { state: 'cancelled' }, 0],
    ['of a run with failed keys', { state: 'done', failed: ['device-refused'] }, 1],
    ['of a run with keys that need attention', { state: 'done', needsAttention: true }, 1],
    [
      'of a run with a key that does not match its source',
      { state: 'done', failed: ['device-refused', 'verification-failed'] },
      5,
    ],
    [
      'of a run with a key that failed with an error of its device',
      { state: 'done', failed: ['capability-missing'] },
      1,
    ],
    [
      'of a run that waits for approval',
      { state: 'waiting', error: 'approval-waiting', failed: ['verification-failed'] },
      4,
    ],
    ['of a run whose device is lost', { state: 'paused', error: 'device-lost', failed: ['verification-failed'] }, 7],
    ['of a run whose disk is full', { state: 'paused', error: 'disk-full', failed: ['verification-failed'] }, 8],
    ['of a refused run', { state: 'failed', error: 'wrapping-key-swapped' }, 1],
    ['of an interrupted run', { state: 'paused', isInterrupted: true, failed: ['verification-failed'] }, 130],
    ['of an interrupted run whose disk is full', { state: 'paused', isInterrupted: true, error: 'disk-full' }, 130],
    ['of a run that was done before the interruption', { state: 'done', isInterrupted: true }, 0],
    [
      'of a run with failed keys that was done before the interruption',
      { state: 'done', isInterrupted: true, failed: ['device-refused'] },
      1,
    ],
  ])('%s', async (_, ending, exitCode) => {
    expect((await ended(ending)).exitCode).toBe(exitCode);
  });

  it('of an interrupted run comes with the error of the interruption, unless there is a worse one', async () => {
    expect((await ended({ state: 'paused', isInterrupted: true })).error).toMatchObject({
      code: 'interrupted',
    });
    const lost = await ended({ state: 'paused', isInterrupted: true, error: 'device-lost' });
    expect(lost.error).toMatchObject({ code: 'device-lost' });
    expect((await ended({ state: 'done', isInterrupted: true })).error).toBeNull();
  });
});
