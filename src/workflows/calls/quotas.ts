/** Keeps a run within the quotas of its devices. */
import type { ActionSpec } from '../../device/action-spec.ts';
import type { DeviceDescription } from '../../device/adapter.ts';
import type { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { CallClock } from '../clock.ts';

/** A single refusal also happens within the quota, when one call is late or another program makes a call. */
const REFUSALS_IN_A_ROW = 3;
/**
 * The gap between two calls varies on their way to the device. If refusals can lower a quota, its calls keep this much
 * more distance.
 */
const MARGIN_MS = 40;

/**
 * Delays calls so that all items of the run together respect the quotas of a device. A quota limits how often per
 * second an operation of the device may be called. The adapter defines the quotas. Two roles on the same device share
 * them.
 */
export class RateLimiter {
  readonly #clock: CallClock;
  readonly #interruption: Promise<void>;
  readonly #next = new Map<string, number>();
  /** The number of calls that have started under each quota. */
  readonly #started = new Map<string, number>();
  readonly #refusals = new Map<string, Refusals>();
  /** The quotas whose lower rate applies. */
  readonly #lowered = new Set<string>();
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
    const limits = limitsOf(spec, device, this.#lowered);
    if (limits.length === 0) return;
    await this.#waitForTurn(limits);
    // A quota that was lowered meanwhile has a new queue.
    if (limits.some(({ name, isLowered }) => !isLowered && this.#lowered.has(name)))
      return await this.acquire(spec, device);
    for (const { name } of limits) this.#started.set(name, (this.#started.get(name) ?? 0) + 1);
  }

  /**
   * Changes to the lower quota of an operation that the device keeps refusing, for the rest of this process. Returns a
   * sentence for the operator if it has done so, and null otherwise.
   */
  noteFailure({ operation = '', native }: KeyferryError, device: DeviceDescription): string | null {
    const { rates, lowerRates } = device.capabilities;
    const [rate, lowerRate] = [rates[operation], lowerRates?.rates[operation]];
    const name = quotaName(device, operation);
    if (!rate || lowerRate === undefined || this.#lowered.has(name)) return null;
    if (native === undefined || !lowerRates?.refusals.includes(native.name)) return null;

    const call = this.#started.get(name) ?? 0;
    const earlier = this.#refusals.get(name);
    const count = earlier !== undefined && call <= earlier.lastCall + 1 ? earlier.count + 1 : 1;
    this.#refusals.set(name, { count, lastCall: call });
    if (count < REFUSALS_IN_A_ROW) return null;

    this.#lowered.add(name);
    this.#next.set(name, this.#clock.now() + 1000 / rate + MARGIN_MS);
    return `${device.name} throttles ${operation}, so the run slows down from ${rate} to ${lowerRate} calls per second.`;
  }

  async #waitForTurn(limits: readonly Limit[]): Promise<void> {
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

interface Refusals {
  /** How many calls in a row the device has refused. */
  readonly count: number;
  /** The number of the last refused call, counted among all calls under the quota. */
  readonly lastCall: number;
}

interface Limit {
  readonly name: string;
  /** Milliseconds of the quota that one call of the action uses. */
  readonly spanMs: number;
  readonly isLowered: boolean;
}

const quotaName = ({ serial }: DeviceDescription, operation: string): string => `${serial}/${operation}`;

function limitsOf(spec: ActionSpec, device: DeviceDescription, lowered: ReadonlySet<string>): Limit[] {
  const { rates, lowerRates } = device.capabilities;
  const limits: Limit[] = [];
  for (const [operation, calls] of spec.deviceCalls ? Object.entries(spec.deviceCalls) : [[spec.name, 1] as const]) {
    const rate = rates[operation];
    if (rate === undefined || rate <= 0) continue;
    const name = quotaName(device, operation);
    const isLowered = lowered.has(name);
    const lowerRate = lowerRates?.rates[operation];
    if (lowerRate === undefined) limits.push({ name, spanMs: (calls * 1000) / rate, isLowered });
    else limits.push({ name, spanMs: (calls * 1000) / (isLowered ? lowerRate : rate) + MARGIN_MS, isLowered });
  }
  return limits;
}
