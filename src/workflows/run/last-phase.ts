/** Where a run was when its last process ended. */
import type { RunEnding } from '../../records/journal/entry.ts';
import type { Journal } from '../../records/journal/journal.ts';

export interface LastPhase {
  readonly state: string;
  readonly generation: number;
  /** Set if the run had begun to end. Its final state is then fixed. */
  readonly ending: RunEnding | null;
  /** True if the run was cancelled, but its owner ended before it could clean up. */
  readonly isCancelled: boolean;
}

/** Reads the last phase from the journal. A run without a phase entry is `planned`, in generation 1. */
export function lastPhase(journal: Journal): LastPhase {
  let last: LastPhase = { state: 'planned', generation: 1, ending: null, isCancelled: false };
  for (const { entry } of journal.entries({ kinds: ['phase', 'reset', 'cancel'] })) {
    if (entry.kind === 'cancel') last = { ...last, isCancelled: true };
    // A retry that was interrupted right after its reset entry starts again as `planned`.
    if (entry.kind === 'reset')
      last = { state: 'planned', generation: entry.generation, ending: null, isCancelled: false };
    if (entry.kind === 'phase')
      last = { ...last, state: entry.to, generation: entry.generation, ending: entry.ending ?? last.ending };
  }
  return last;
}
