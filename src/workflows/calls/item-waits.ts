/**
 * Items that wait for a device although nothing is left to do for them now. A waiting item holds up no other item. This
 * is needed after a lost reply, because a service may show a new object only minutes after the call that created it.
 */

import type { RunBasis } from './run-basis.ts';
import type { StopSwitch } from './stop-switch.ts';

interface WaitingRun extends Pick<RunBasis, 'clock'> {
  readonly stop: StopSwitch;
}

/** The device is asked again after this time, in case the object has appeared. */
const LOOK_AGAIN_MS = 60_000;

export class ItemWaits {
  readonly #run: WaitingRun;
  /** Maps each waiting item to the device that it waits for, and to the end of its wait. */
  readonly #waits = new Map<object, { readonly device: string; readonly endsAt: number }>();
  /** Called when an item begins to wait. */
  onWait: () => void = () => undefined;

  constructor(run: WaitingRun) {
    this.#run = run;
  }

  get count(): number {
    return this.#waits.size;
  }

  /**
   * Resolves when it is time to ask the device again, at the latest at `endsAt`, or when the run is interrupted. `item`
   * is any object that stands for it.
   */
  async wait(item: object, device: string, endsAt: number): Promise<void> {
    const { clock, stop } = this.#run;
    this.#waits.set(item, { device, endsAt });
    this.onWait();
    try {
      await Promise.race([clock.sleep(Math.min(endsAt - clock.now(), LOOK_AGAIN_MS)), stop.interruption]);
    } finally {
      this.#waits.delete(item);
    }
  }

  /** The longest wait, for the display. Undefined if no item waits. */
  progress(): { readonly items: number; readonly device: string; readonly seconds: number } | undefined {
    const [longest] = [...this.#waits.values()].sort((a, b) => b.endsAt - a.endsAt);
    if (longest === undefined) return undefined;
    const seconds = Math.max(0, Math.ceil((longest.endsAt - this.#run.clock.now()) / 1000));
    return { items: this.#waits.size, device: longest.device, seconds };
  }
}
