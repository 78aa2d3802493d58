/** Remembers whether a run has to stop, and how: at once, or after the items in flight. */

export class StopSwitch {
  /**
   * interrupt: nothing new starts, and items stay where they are. drain: items in flight are finished, and no others
   * start.
   */
  #wish: 'none' | 'drain' | 'interrupt' = 'none';
  #wake: () => void = () => undefined;
  /** Resolves when the run is interrupted. All waits then end at once. */
  readonly interruption: Promise<void> = new Promise((resolve) => {
    this.#wake = resolve;
  });

  get isInterrupted(): boolean {
    return this.#wish === 'interrupt';
  }

  get isDraining(): boolean {
    return this.#wish !== 'none';
  }

  drain(): void {
    if (this.#wish === 'none') this.#wish = 'drain';
  }

  interrupt(): void {
    this.#wish = 'interrupt';
    this.#wake();
  }

  /** Ends a drain, so that the `finally` block can run. An interruption stays in force. */
  clearDrain(): void {
    if (this.#wish === 'drain') this.#wish = 'none';
  }
}
