/** A concern is one entry under "What needs attention". */

import type { AssessedKey } from '../../gate/assessment/assessed-key.ts';
import { shownName } from '../../primitives/keys/key-record.ts';
import type { TaskKind } from './tasks.ts';

/**
 * now: before everything else. compared: as soon as somebody has compared the copies. last: if nothing else is left,
 * because people may have decided this on purpose. never: only people know when its time has come.
 */
export type Turn = 'now' | 'compared' | 'last' | 'never';

/** Something that people have to do before the migration is complete. */
export interface Concern {
  /** Full sentences. */
  readonly text: string;
  /** The labels of the keys, or the names of other objects. */
  readonly keys: readonly string[];
  /** The arguments of `keyferry` that help, or null. */
  readonly command: string | null;
  /** Says when the command can become the next step of the whole migration. */
  readonly turn: Turn;
  /** The run that is not finished, if this is the concern. */
  readonly run?: string;
  /** Set if the concern is a task of the migration. */
  readonly task?: TaskKind;
}

export const labelsOf = (placed: readonly AssessedKey[]): readonly string[] =>
  placed.map(({ view }) => shownName(view)).sort();

/** Returns the first word for one key, and the second for several. */
export const form = (all: { readonly length: number }, one: string, several: string): string =>
  all.length === 1 ? one : several;
