/** Plays generated sequences until one fails, shortens that one, and counts what the others have reached. */
import fc from 'fast-check';
import type { Outcome, Player, PlayOptions } from './player.ts';
import type { Sequence } from './themes.ts';

export interface Failure {
  readonly sequence: Sequence;
  readonly error: unknown;
}

export interface Passed extends Outcome {
  readonly sequence: Sequence;
}

export interface SearchOptions extends PlayOptions {
  readonly sequences: fc.Arbitrary<Sequence>;
  readonly seed: number;
  /** Is asked before each sequence. */
  readonly isEnough: (passed: readonly Passed[]) => boolean;
}

export interface SearchResult {
  readonly passed: readonly Passed[];
  readonly failure: Failure | null;
}

/** The number of sequences that are generated at once. */
const BATCH = 100;

export async function search(player: Player, options: SearchOptions): Promise<SearchResult> {
  const passed: Passed[] = [];
  for (let seed = options.seed; ; seed += 1) {
    // With a bias, the first sequences would prefer the first choices of the generator.
    for (const sequence of fc.sample(options.sequences, { seed, numRuns: BATCH, unbiased: true })) {
      if (options.isEnough(passed)) return { passed, failure: null };
      try {
        passed.push({ ...(await player.play(sequence, options)), sequence });
      } catch (error) {
        return { passed, failure: await shorten(player, { sequence, error }, options) };
      }
    }
  }
}

const kindOf = (error: unknown): string => (error instanceof Error ? error.message : '').split(':')[0] ?? '';

/** Leaves out each step without which the sequence still fails with the same kind of violation. */
async function shorten(player: Player, failure: Failure, options: PlayOptions): Promise<Failure> {
  let shortest = failure;
  for (let at = failure.sequence.steps.length - 1; at >= 0; at -= 1) {
    const sequence = { ...shortest.sequence, steps: shortest.sequence.steps.filter((_step, index) => index !== at) };
    try {
      await player.play(sequence, options);
    } catch (error) {
      if (kindOf(error) === kindOf(failure.error)) shortest = { sequence, error };
    }
  }
  return shortest;
}

/** Returns the number of the sequences that have destroyed an old key rightly. */
export const destroying = (passed: readonly Passed[]): number => passed.filter(({ destroyed }) => destroyed > 0).length;

/** Throws the failure of a search, with the sequence in the form that pinned-sequences.ts takes. */
export function requireNoFailure({ failure }: SearchResult, seed: number): void {
  if (failure === null) return;
  const message = `With the seed ${seed}, this sequence fails. Add it to pinned-sequences.ts:\n${JSON.stringify(failure.sequence)}`;
  throw new Error(message, { cause: failure.error });
}
