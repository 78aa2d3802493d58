/** Keeps apart the calls of a module that disturb each other. */

/** Calls of one kind may overlap. Each call waits for all earlier calls of other kinds. */
export class Turns<Kind> {
  #kind: Kind | undefined;
  #start: Promise<unknown> = Promise.resolve();
  #calls = new Set<Promise<unknown>>();

  async take<T>(kind: Kind, call: () => Promise<T>): Promise<T> {
    if (kind !== this.#kind) {
      this.#kind = kind;
      this.#start = Promise.allSettled(this.#calls);
      this.#calls = new Set();
    }
    const calls = this.#calls;
    const result = this.#start.then(call);
    calls.add(result);
    try {
      return await result;
    } finally {
      calls.delete(result);
    }
  }
}
