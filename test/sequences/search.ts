/** Lets fast-check play generated sequences until one fails, and counts what they have reached. */
import fc from 'fast-check';
import type { CommandLine } from './fixture.ts';
import type { Player } from './player.ts';
import type { Sequence } from './themes.ts';

export interface SearchOptions {
  readonly sequences: fc.Arbitrary<Sequence>;
  readonly seed: number;
  readonly maxSequences: number;
  /** No further sequence begins after this time, if `minSequences` have passed. */
  readonly maxMs?: number;
  readonly minSequences?: number;
  /** True: a sequence that fails is made shorter, which can take minutes. */
  readonly shrinks?: boolean;
  readonly commandLine?: CommandLine;
}

export interface SearchResult {
  /** The number of sequences without a failure. */
  readonly passed: number;
  /** The number of these that have destroyed an old key rightly. */
  readonly destroying: number;
  readonly commands: number;
  readonly failure: { readonly sequence: Sequence; readonly error: unknown } | null;
}

export async function search(player: Player, options: SearchOptions): Promise<SearchResult> {
  const { sequences, seed, maxSequences, maxMs = Number.POSITIVE_INFINITY, shrinks = false, commandLine } = options;
  const { minSequences = 0 } = options;
  const counts = { passed: 0, destroying: 0, commands: 0 };
  const end = performance.now() + maxMs;
  let hasFailed = false;
  const property = fc.asyncProperty(sequences, async (sequence) => {
    // The time limit of fast-check would leave a sequence running, and would also cut the shrinking short.
    if (!hasFailed && counts.passed >= minSequences && performance.now() > end) throw new fc.PreconditionFailure(true);
    const outcome = await player.play(sequence, commandLine).catch((error: unknown) => {
      hasFailed = true;
      throw error;
    });
    if (hasFailed) return;
    counts.passed += 1;
    counts.destroying += Number(outcome.destroyed > 0);
    counts.commands += outcome.commands;
  });
  // With a bias, the first sequences would prefer the first choices of the generator.
  const details = await fc.check(property, { seed, numRuns: maxSequences, endOnFailure: !shrinks, unbiased: true });
  const [sequence] = details.counterexample ?? [];
  return { ...counts, failure: sequence === undefined ? null : { sequence, error: details.errorInstance } };
}

/** Throws the failure of a search, with the sequence in the form that pinned-sequences.ts takes. */
export function requireNoFailure({ failure }: SearchResult, seed: number): void {
  if (failure === null) return;
  const message = `With the seed ${seed}, this sequence fails. Add it to pinned-sequences.ts:\n${JSON.stringify(failure.sequence)}`;
  throw new Error(message, { cause: failure.error });
}
