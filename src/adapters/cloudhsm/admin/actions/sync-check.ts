/**
 * sync-check stops the run if the HSMs of a cluster differ. sync-repair makes them equal again. A cluster does not
 * synchronise users, passwords, sharing, attributes and quorum values by itself. The vendor's tool can only show
 * differences, so sync-repair works only on simulated clusters.
 */

import { ABSENT, applied, blocks, done, note } from '../../../../device/kit/action.ts';
import { changes } from '../../../../device/kit/predictions.ts';
import { object, optional, withDefault } from '../../../../primitives/schema/shape.ts';
import { ToolRefusal } from '../admin-tool.ts';
import { type Administration, adminAction } from '../administration.ts';

/**
 * The lists of users and keys do not show passwords and quorum values, so these are only compared on simulated
 * clusters.
 */
async function differences(admin: Administration): Promise<readonly string[]> {
  if (admin.nodes !== null) return admin.nodes.check();
  const users = await admin.users();
  const keys = await admin.keys([]);
  return [
    ...users.flatMap((user) => user.disagreements.map((line) => `user ${user.name}: ${line}`)),
    ...keys.flatMap((each) => each.disagreements.map((line) => `key ${each.reference}: ${line}`)),
  ];
}

export const syncCheck = adminAction({
  spec: {
    name: 'sync-check',
    summary: 'Check that the HSMs of the cluster have the same users, sharing, attributes and quorum values',
    effect: 'read',
    input: object({
      require: withDefault({ kind: 'boolean', description: 'Stop the run if they differ' }, true),
    }),
    outputs: {
      in_sync: { type: 'bool', lifetime: 'run', description: 'Whether there are no differences' },
      differences: { type: 'list', lifetime: 'run', description: 'One line for each difference' },
    },
  },
  preview: async (admin) => (await differences(admin)).map(note),
  async perform(admin, { args }) {
    const lines = await differences(admin);
    if (lines.length > 0 && args.require) {
      throw admin.fail('out-of-sync', `the HSMs of the cluster do not agree: ${lines.join('; ')}.`);
    }
    return done({ in_sync: lines.length === 0, differences: lines });
  },
});

const NO_REPAIR = 'cloudhsm-cli has no command that brings HSMs into agreement';

export const syncRepair = adminAction({
  spec: {
    name: 'sync-repair',
    summary: 'Make the HSMs of a simulated cluster equal again',
    predict: () => [changes('cluster', undefined, 'Copy the state of one HSM to the others')],
    effect: 'change',
    input: object({
      from: optional({
        kind: 'integer',
        minimum: 0,
        description: 'Id of the HSM whose state is copied to the others. Default: the first HSM',
      }),
    }),
    outputs: {},
  },
  preview: (admin) => blocks(admin.nodes === null ? NO_REPAIR : null),
  async perform(admin, { args }) {
    if (admin.nodes === null) throw admin.fail('capability-missing', `${NO_REPAIR}.`);
    try {
      const remaining = admin.nodes.repair(args.from ?? null);
      if (remaining.length === 0) return done({});
      throw admin.fail('out-of-sync', `some differences could not be repaired: ${remaining.join('; ')}.`, {
        outcome: 'applied',
      });
    } catch (error) {
      if (!(error instanceof ToolRefusal)) throw error;
      throw admin.fail('device-refused', `could not repair: ${error.message}.`, { outcome: 'unknown', cause: error });
    }
  },
  async reconcile(admin) {
    const remaining = admin.nodes?.check() ?? [NO_REPAIR];
    return remaining.length === 0 ? applied(done({})) : ABSENT;
  },
});
