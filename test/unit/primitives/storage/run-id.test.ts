import { describe, expect, it } from 'vitest';
import { isRunId, newRunId } from '../../../../src/primitives/storage/run-id.ts';

const at = (iso: string, byte = 0xab) =>
  newRunId({ now: () => new Date(iso), random: (n) => new Uint8Array(n).fill(byte) });

describe('run names', () => {
  it('consist of the time and a random part', () => {
    expect(at('2026-11-22T10:15:30.999Z')).toBe('20261122-101530-3e7aba');
    expect(at('2026-01-02T03:04:05.000Z', 0)).toBe('20260102-030405-000000');
  });

  it('sort by time, to the millisecond', () => {
    const times = [
      '2026-11-22T10:15:30.001Z',
      '2026-11-22T10:15:30.010Z',
      '2026-11-22T10:15:30.999Z',
      '2026-11-22T10:15:31.000Z',
    ];
    const names = times.map((time, index) => at(time, 0xff - index));
    expect([...names].sort()).toEqual(names);
  });

  it.each([
    ['20261122-101530-000fff', '20261122-101530-3e7'],
    ['20271122-101530-3e7fff', '20271122-101531-000'],
    ['99999999-999999-ffffff', '20261122-101530-3e7'],
    ['pilot', '20261122-101530-3e7'],
  ])('after the run %s begin with %s', (run, start) => {
    expect(newRunId({ earlier: [run], now: () => new Date('2026-11-22T10:15:30.999Z') }).slice(0, -3)).toBe(start);
  });

  it('differ, and are valid', () => {
    const names = new Set(Array.from({ length: 20 }, () => newRunId()));
    expect(names.size).toBeGreaterThan(15);
    for (const name of names) expect([name, isRunId(name)]).toEqual([name, true]);
  });

  it.each(['', '-', 'a-', '.', '..', 'a.b', 'a/b', 'A', 'ä', 'a b', 'a\n', 'x'.repeat(65)])(
    'do not include %j',
    (text) => {
      expect(isRunId(text)).toBe(false);
    },
  );
});
