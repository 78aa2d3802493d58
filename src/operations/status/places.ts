/** The words and colours for the places of objects. */
import type { Place } from '../../gate/assessment/assessed-key.ts';

/** `style` is for the bar on a page. On a terminal, `symbol` makes its parts differ without colours too. */
export const PLACES = {
  moved: { name: 'moved', style: 'moved', symbol: '█', colour: 'green' },
  otherFormat: { name: 'moved, old key may be needed', style: 'to-do', symbol: '▒', colour: 'yellow' },
  openData: { name: 'replaced, old key may be needed', style: 'to-do', symbol: '▒', colour: 'yellow' },
  uncertified: { name: 'replaced, certificate missing', style: 'to-do', symbol: '▒', colour: 'yellow' },
  openTrust: { name: 'replaced, old key may be trusted', style: 'to-do', symbol: '▒', colour: 'yellow' },
  replaced: { name: 'replaced', style: 'replaced', symbol: '▓', colour: 'green' },
  retired: { name: 'disabled', style: 'already-there', symbol: '■', colour: 'cyan' },
  destroyed: { name: 'destroyed', style: 'rolled-back', symbol: '·', colour: 'dim' },
  packed: { name: 'packed, arrival not confirmed', style: 'left-out', symbol: '○', colour: 'cyan' },
  backedUp: { name: 'backed up', style: 'left-out', symbol: '○', colour: 'green' },
  leftBehind: { name: 'left behind by a decision', style: 'already-there', symbol: '·', colour: 'cyan' },
  toDestroy: { name: 'to be destroyed without a copy', style: 'already-there', symbol: '·', colour: 'cyan' },
  cannotLeave: { name: 'non-exportable', style: 'cannot-leave', symbol: '▒', colour: 'red' },
  leftOut: { name: 'left out', style: 'left-out', symbol: '░', colour: 'yellow' },
  toDo: { name: 'only on the old device', style: 'to-do', symbol: '░', colour: 'dim' },
  needsAttention: { name: 'failed, missing or incomplete', style: 'failed', symbol: 'x', colour: 'red' },
} as const satisfies Record<Place, object>;
