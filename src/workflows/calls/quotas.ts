/** Keeps a run within the quotas of its devices. */
import type { ActionSpec } from '../../device/action-spec.ts';
import type { DeviceDescription } from '../../device/adapter.ts';
import type { CallClock } from '../clock.ts';

/**
 * Delays calls so that all items of the run together respect the quotas of a device. A quota limits how often per
 * second an operation of the device may be called. The adapter defines the quotas. Two roles on the same device share
 * them.
 */
export class RateLimiter {
  readonly #clock: CallClock;
  readonly #interruption: Promise<void>;
  readonly #next = new Map<string, number>();
  #lastNow = 0;
  /** The quotas are divided by the number of machines that work on the run. */
  machines = 1;

  /** When `interruption` resolves, all waits end at once. */
  constructor(clock: CallClock, interruption: Promise<void>) {
    this.#clock = clock;
    this.#interruption = interruption;
  }

  /**
   * Waits until the call may start. Calls are spaced evenly, in the order in which they arrive. After an interruption
   * this resolves early, so the caller must check whether the run is stopping.
   */
  async acquire(spec: ActionSpec, device: DeviceDescription): Promise<void> {
    const limits = limitsOf(spec, device);
    if (limits.length === 0) return;
    const now = this.#clock.now();
    // Somebody has set the clock of this computer back. Without this, the next call would wait until the clock shows
    // the old time again.
    if (now < this.#lastNow) this.#next.clear();
    this.#lastNow = now;
    const at = Math.max(now, ...limits.map(({ name }) => this.#next.get(name) ?? 0));
    // Each quota has its own queue, so that a call that waits long for one quota does not block calls that use other
    // quotas.
    for (const { name, spanMs } of limits)
      this.#next.set(name, Math.max(now, this.#next.get(name) ?? 0) + this.machines * spanMs);
    if (at > now) await Promise.race([this.#clock.sleep(at - now), this.#interruption]);
  }
}

interface Limit {
  readonly name: string;
  /** Milliseconds of the quota that one call of the action uses. */
  readonly spanMs: number;
}

function limitsOf(spec: ActionSpec, { serial, capabilities }: DeviceDescription): Limit[] {
  const limits: Limit[] = [];
  for (const [operation, calls] of spec.deviceCalls ? Object.entries(spec.deviceCalls) : [[spec.name, 1] as const]) {
    const rate = capabilities.rates[operation];
    if (rate !== undefined && rate > 0) limits.push({ name: `${serial}/${operation}`, spanMs: (calls * 1000) / rate });
  }
  return limits;
}
