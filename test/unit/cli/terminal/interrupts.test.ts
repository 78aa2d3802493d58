import { describe, expect, test } from 'vitest';
import { createInterrupts } from '../../../../src/cli/terminal/interrupts.ts';
import { Interruption } from '../../../../src/primitives/errors/interruption.ts';

function aRun() {
  const calls: string[] = [];
  return { run: 'run-1', calls, interrupt: () => calls.push('interrupt'), abort: () => calls.push('abort') };
}

describe('a signal', () => {
  test('lets the run finish; the second one stops the run, and the third one ends the process', () => {
    let ended = 0;
    const said: string[] = [];
    const interrupts = createInterrupts(() => {
      ended += 1;
    });
    const run = aRun();
    interrupts.hold(run, (text) => said.push(text));
    interrupts.signal();
    expect(run.calls).toEqual(['interrupt']);
    expect(said[0]).toContain('keyferry resume run-1');
    interrupts.signal();
    expect(run.calls).toEqual(['interrupt', 'abort']);
    expect(ended).toBe(0);
    interrupts.signal();
    expect(ended).toBe(1);
  });

  test('without a run closes open resources, then rejects', async () => {
    const interrupts = createInterrupts(() => undefined);
    let isClosed = false;
    interrupts.onInterrupt(async () => {
      isClosed = true;
    });
    interrupts.signal();
    await expect(interrupts.interrupted).rejects.toBeInstanceOf(Interruption);
    expect(isClosed).toBe(true);
  });

  test('does not close a resource that was released before', async () => {
    const interrupts = createInterrupts(() => undefined);
    let closed = 0;
    const release = interrupts.onInterrupt(async () => {
      closed += 1;
    });
    release();
    interrupts.signal();
    await expect(interrupts.interrupted).rejects.toBeInstanceOf(Interruption);
    expect(closed).toBe(0);
  });

  test('ends the process the second time, even if a device does not close', () => {
    let ended = 0;
    const interrupts = createInterrupts(() => {
      ended += 1;
    });
    interrupts.onInterrupt(() => new Promise(() => undefined));
    interrupts.signal();
    interrupts.signal();
    expect(ended).toBe(1);
  });

  test('does not interrupt a run that was released before', async () => {
    const interrupts = createInterrupts(() => undefined);
    const run = aRun();
    interrupts.hold(run, () => undefined)();
    interrupts.signal();
    expect(run.calls).toEqual([]);
    await expect(interrupts.interrupted).rejects.toBeInstanceOf(Interruption);
  });
});

test('a signal that arrives while a run begins reaches that run, and closes no device', () => {
  const interrupts = createInterrupts(() => undefined);
  const calls: string[] = [];
  interrupts.onInterrupt(async () => void calls.push('close'));
  const deliver = interrupts.defer();
  interrupts.signal();
  interrupts.hold({ run: 'r', interrupt: () => calls.push('interrupt'), abort: () => calls.push('abort') }, () => {});
  deliver();
  expect([calls, interrupts.isEnding()]).toEqual([['interrupt'], false]);
});

test('no run begins after a signal has closed the devices', () => {
  const interrupts = createInterrupts(() => undefined);
  interrupts.signal();
  expect(() => interrupts.defer()).toThrow('interrupted');
});
