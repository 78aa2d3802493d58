/** Shifts the clock of the test process, and lets it run on. */
import { onTestFinished, vi } from 'vitest';

/** Until the end of the test, the clock of this process is ahead by this many days. */
export function setClock(days: number): void {
  vi.useRealTimers();
  const now = Date.now() + days * 86_400_000;
  vi.useFakeTimers({ toFake: ['Date'], now, shouldAdvanceTime: true, advanceTimeDelta: 1 });
  onTestFinished(() => void vi.useRealTimers());
}
