/** same-key compares two keys. The engine carries it out, because it can reuse its reads of the source key. */

import { object } from '../../primitives/schema/shape.ts';
import type { ActionSpec } from '../action-spec.ts';
import { key } from '../kit/arguments.ts';

export const SAME_KEY: ActionSpec = {
  name: 'same-key',
  summary: 'Compare two keys. Neither key leaves its device',
  effect: 'read',
  role: { kind: 'compare', source: 'source', target: 'target' },
  input: object({ source: key('the source key'), target: key('the new key') }),
  outputs: {
    method: { type: 'string', lifetime: 'run', description: 'the method of the comparison' },
    strength: {
      type: 'string',
      lifetime: 'run',
      description: 'strong, or weak if only the check values could be compared',
    },
  },
};
