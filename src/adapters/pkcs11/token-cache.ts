/**
 * Lets a module keep what it has learnt about a token, so that no other module can change it. The scope of a cache is
 * the token, or `token.login` if the cache contains handles, because handles are valid for one login only.
 */

/** Returns a function that gives each scope its own state, and creates the state at the first call. */
export function scopedState<State>(create: () => State): (scope: object) => State {
  const states = new WeakMap<object, State>();
  return (scope) => {
    const state = states.get(scope) ?? create();
    states.set(scope, state);
    return state;
  };
}

/** Asks the device each question once. A failed call is no answer, so the next caller asks again. */
export class Answers<Answer> {
  readonly #answersOf = scopedState(() => new Map<string, Promise<Answer>>());
  readonly #isLasting: (answer: Answer) => boolean;

  /** An answer that is not lasting serves only the callers that are waiting for it. */
  constructor(isLasting: (answer: Answer) => boolean = () => true) {
    this.#isLasting = isLasting;
  }

  get(scope: object, question: string, ask: () => Promise<Answer>): Promise<Answer> {
    const answers = this.#answersOf(scope);
    const known = answers.get(question);
    if (known !== undefined) return known;
    const asking = ask();
    answers.set(question, asking);
    const forget = (): void => this.forget(scope, question);
    asking.then((answer) => this.#isLasting(answer) || forget(), forget);
    return asking;
  }

  forget(scope: object, question: string): void {
    this.#answersOf(scope).delete(question);
  }
}
