/**
 * record-unused is step 2 of the retirement for a key that cannot be disabled. Neither it nor withdraw-unused calls
 * the device. Their effect is their entry in the journal, from which the ledger learns when the waiting time began.
 */
import { inWords, type KeyRef } from '../../primitives/keys/key-record.ts';
import { object, required } from '../../primitives/schema/shape.ts';
import type { ActionResult } from '../adapter.ts';
import type { ActingConnection } from './acting-device.ts';
import { actionsOver, applied, done } from './action.ts';
import { key, permanent } from './arguments.ts';
import { leavesNothing } from './predictions.ts';

const STATEMENT = required({
  kind: 'string',
  description: 'Who says that no application uses the key any more, and how they know',
});

function recorded({ key: ref, statement }: { readonly key: KeyRef; readonly statement: string }): ActionResult {
  return done({ record: { object: `the statement that nobody uses the ${inWords(ref.locator)}`, statement } });
}

export const unusedActions = <Connection extends ActingConnection>() => [
  actionsOver<Connection>()({
    spec: {
      name: 'record-unused',
      summary: 'Record the statement that no application uses a key which cannot be disabled. The key keeps working',
      predict: leavesNothing,
      effect: 'change',
      input: object({ key: key('The key to retire. The playbook must select it with keys'), statement: STATEMENT }),
      outputs: { record: permanent('map', 'The statement. Pass this output to withdraw-unused to take it back') },
      undo: [{ action: 'withdraw-unused', argument: 'record', output: 'record' }],
      establishes: 'unused',
      takesObjects: true,
      role: { kind: 'retire', key: 'key' },
    },
    perform: async (_connection, { args }) => recorded(args),
    reconcile: async (_connection, { args }) => applied(recorded(args)),
  }),
  actionsOver<Connection>()({
    spec: {
      name: 'withdraw-unused',
      summary: 'Undo record-unused',
      effect: 'change',
      input: object({
        record: required({
          ...object({ object: required({ kind: 'string' }), statement: STATEMENT }),
          description: 'The output record of record-unused',
        }),
      }),
      outputs: {},
    },
    perform: async () => done({}),
    reconcile: async () => applied(done({})),
  }),
];
