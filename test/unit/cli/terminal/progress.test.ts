import { describe, expect, test } from 'vitest';
import { displayWidth } from '../../../../src/cli/terminal/display-width.ts';
import { PlainProgress, progressLine, SpinnerProgress } from '../../../../src/cli/terminal/progress-display.ts';
import type { Progress } from '../../../../src/workflows/engine.ts';

function aProgress(finished: number, overrides: Partial<Progress> = {}): Progress {
  const counts = {
    total: 20_000,
    pending: 20_000 - finished,
    migrated: finished,
    skipped: 0,
    failed: 0,
    needsAttention: 0,
  };
  return { state: 'moving', work: 'Moving keys', counts, rate: 842.4, etaSeconds: 75, ...overrides };
}

describe('progressLine', () => {
  test('shows count, share, rate and time left', () => {
    expect(progressLine(aProgress(12_345), null)).toBe(
      'Moving keys · 12,345 of 20,000 (61 %) · 842/s · 1 min 15 s left',
    );
  });

  test('leaves out rate and time left until they are known', () => {
    expect(progressLine(aProgress(3, { rate: null, etaSeconds: null }), null)).toBe('Moving keys · 3 of 20,000 (0 %)');
  });

  test('says what the run does with the keys', () => {
    expect(progressLine(aProgress(3, { work: 'Replacing keys' }), null)).toMatch(/^Replacing keys · 3 of/);
    expect(progressLine(aProgress(3, { work: 'Replacing keys', state: 'preparing' }), null)).toMatch(/^Preparing · 3/);
  });

  test('names no transfer in the phase of the canary, because a retirement has that phase too', () => {
    const progress = aProgress(0, { work: 'Disabling keys', state: 'proving' });
    expect(progressLine(progress, null)).toBe('Prechecks · 0 of 20,000 (0 %)');
  });

  test('says for whom keys wait, and how long', () => {
    const waiting = { items: 2, device: 'account', seconds: 250 };
    expect(progressLine(aProgress(19_998, { rate: null, etaSeconds: null, waiting }), null)).toBe(
      'Moving keys · 19,998 of 20,000 (99 %) · 2 waiting for account, up to 4 min 10 s',
    );
  });

  test('says how many bytes of large files are done', () => {
    const bytes = { done: 1_234_000_000, total: 2_150_000_000 };
    expect(progressLine(aProgress(0, { work: 'Re-encrypting files', bytes, rate: 38_400_000 }), null)).toBe(
      'Re-encrypting files · 0 of 20,000 · 1.2 of 2.1 GB (57 %) · 38 MB/s · 1 min 15 s left',
    );
  });

  test('keeps failures on a narrow terminal, and cuts the time left', () => {
    const bytes = { done: 950_000_000, total: 8_200_000_000_000 };
    const counts = { total: 99_999, pending: 89_998, migrated: 10_000, skipped: 0, failed: 1, needsAttention: 0 };
    const progress = { work: 'Re-encrypting files', bytes, counts, rate: 138_400_000, etaSeconds: 59_000 };
    expect(progressLine(aProgress(0, progress), 77)).toMatch(/ · 950 MB of 8.2 TB \(0 %\) · 1 failed ·/);
  });

  test('counts keys that failed or need attention', () => {
    const counts = { total: 10, pending: 0, migrated: 6, skipped: 0, failed: 3, needsAttention: 1 };
    expect(progressLine(aProgress(0, { counts, rate: null, etaSeconds: null }), null)).toContain(
      '3 failed · 1 need attention',
    );
  });

  test('never shows 100 % before the last key is finished', () => {
    expect(progressLine(aProgress(19_999), null)).toContain('(99 %)');
  });

  test.each([1, 10, 40])('is never wider than %i cells', (cells) => {
    expect(displayWidth(progressLine(aProgress(5), cells))).toBeLessThanOrEqual(cells);
  });
});

describe('PlainProgress', () => {
  test('writes at most one line per 2 seconds within a phase', () => {
    let now = 0;
    const lines: string[] = [];
    const display = new PlainProgress(
      (line) => lines.push(line),
      () => now,
    );
    for (; now <= 10_000; now += 10) display.show(aProgress(now));
    expect(lines.length).toBe(6);
  });

  test('writes one line for a short run', () => {
    const lines: string[] = [];
    const display = new PlainProgress(
      (line) => lines.push(line),
      () => 0,
    );
    display.show(aProgress(0, { state: 'preparing' }));
    display.show(aProgress(0, { state: 'moving' }));
    display.show(aProgress(1, { state: 'moving' }));
    display.show(aProgress(1, { state: 'finishing' }));
    expect(lines.map((line) => line.split(' · ')[0])).toEqual(['Moving keys']);
  });
});

describe('SpinnerProgress', () => {
  function aSpinner() {
    const texts: string[] = [];
    const calls: string[] = [];
    const spinner = {
      set text(text: string) {
        texts.push(text);
      },
      clear: () => calls.push('clear'),
      render: () => calls.push('render'),
      stop: () => calls.push('stop'),
    };
    return { spinner, texts, calls };
  }

  test('changes its line at most 10 times a second', () => {
    let now = 0;
    const { spinner, texts } = aSpinner();
    const display = new SpinnerProgress({ spinner, write: () => undefined, columns: () => 80, now: () => now });
    for (; now < 1_000; now += 1) display.show(aProgress(now));
    expect(texts.length).toBeLessThanOrEqual(10);
    expect(texts.length).toBeGreaterThan(5);
  });

  test('leaves room for the spinner on a narrow terminal', () => {
    const { spinner, texts } = aSpinner();
    new SpinnerProgress({ spinner, write: () => undefined, columns: () => 20, now: () => 0 }).show(aProgress(1));
    expect(displayWidth(texts[0] ?? '')).toBeLessThanOrEqual(17);
  });

  test('clears its line, writes a notice, and draws the line again', () => {
    const { spinner, calls } = aSpinner();
    const display = new SpinnerProgress({
      spinner,
      write: (line) => calls.push(line),
      columns: () => 80,
      now: () => 0,
    });
    display.say('canary passed');
    expect(calls).toEqual(['clear', 'canary passed', 'render']);
  });
});
