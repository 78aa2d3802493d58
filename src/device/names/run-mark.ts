/** The objects that a run creates for itself carry a mark that follows from the id of the run. */
import { createHash } from 'node:crypto';

const MARK_DIGITS = 12;

/** Returns hex digits. */
export const markText = (run: string, purpose: string): string =>
  createHash('sha256').update(`keyferry ${purpose} ${run}`).digest('hex').slice(0, MARK_DIGITS);

/** The mark of the keys that a run creates once and deletes at its end. */
export const markOfRun = (run: string): string => markText(run, 'run');
