/** Knows from the entries of a journal which calls have begun and not ended. A resume asks the devices about them. */
import type { CallId, Entry } from '../entry.ts';

/** How an entry changes the list of open calls. Null if it does not change the list. */
export type IntentChange = { readonly kind: 'open' } | { readonly kind: 'close'; readonly intentSeq: number } | null;

/**
 * The calls that have begun and not ended. An intent opens its call. An outcome closes it, unless the outcome is
 * `unknown` and not reconciled.
 */
export class OpenIntents {
  readonly #seqOfCall = new Map<string, number>();

  copy(): OpenIntents {
    const copy = new OpenIntents();
    for (const [key, seq] of this.#seqOfCall) copy.#seqOfCall.set(key, seq);
    return copy;
  }

  /**
   * Updates the open calls with an entry. Throws if an intent repeats a call that is still open, because such a call
   * must be reconciled first.
   */
  apply(seq: number, entry: Entry): IntentChange {
    if (entry.kind === 'intent') {
      const key = callKey(entry.call);
      if (this.#seqOfCall.has(key)) throw new Error(`an intent for the call ${key}, which is still open`);
      this.#seqOfCall.set(key, seq);
      return { kind: 'open' };
    }
    if (entry.kind !== 'outcome' || (entry.result === 'unknown' && !entry.settled)) return null;
    const key = callKey(entry.call);
    const intentSeq = this.#seqOfCall.get(key);
    // Steps that only read write an outcome without an intent.
    if (intentSeq === undefined) return null;
    this.#seqOfCall.delete(key);
    return { kind: 'close', intentSeq };
  }

  /** Sequence numbers of the open intents, ascending. */
  seqs(): number[] {
    return [...this.#seqOfCall.values()].sort((a, b) => a - b);
  }
}

function callKey(call: CallId): string {
  return `${call.generation}/${call.scope}/${call.item ?? '-'}/${call.step}/${call.attempt}`;
}
