/** delete-user deletes a user from every HSM. The cluster refuses to delete a crypto user who owns keys. */

import type { Reconciliation } from '../../../../device/adapter.ts';
import { ABSENT, ambiguous, applied, done } from '../../../../device/kit/action.ts';
import { destroys } from '../../../../device/kit/predictions.ts';
import { object } from '../../../../primitives/schema/shape.ts';
import { type Administration, adminAction } from '../administration.ts';
import { activeToken, changeInSession, reconcileInSession } from '../officer-session.ts';
import { approval, missingUser, role, type UserArguments, userChange, username } from './arguments.ts';

async function reconcileChange(admin: Administration, { username, role }: UserArguments): Promise<Reconciliation> {
  const remaining = await admin.user(username.toLowerCase(), role);
  if (remaining === undefined) return applied(done({}));
  if (remaining.disagreements.length === 0) return ABSENT;
  const nodes = remaining.disagreements.join(', ');
  return ambiguous(`some HSMs of ${admin.device} have the ${role} ${username}: ${nodes}`);
}

export const deleteUser = adminAction({
  spec: {
    name: 'delete-user',
    summary: 'Delete a user from the cluster',
    predict: ({ username: name }) => [destroys('user', name)],
    effect: 'destroy',
    input: object({ username: username('Name of the user'), role, approval }),
    outputs: {},
    pointOfNoReturn: true,
  },
  preview: async (admin, { username, role = 'crypto-user' }) =>
    username === undefined ? [] : await missingUser(admin, { username, role }),
  async perform(admin, { args }) {
    const { username, role, approval } = args;
    const name = username.toLowerCase();
    const before = await admin.user(name, role);
    // With an approval, an officer may have deleted the user already. This has used up the token.
    if (before === undefined && (approval === undefined || (await activeToken(admin, 'user')) !== undefined)) {
      throw admin.fail('device-refused', `the cluster has no ${role} ${name}.`);
    }
    const change = userChange('delete', args);
    if (approval !== undefined) return await changeInSession(admin, change, () => reconcileChange(admin, args));
    await admin.change(change.what, { args: change.command, as: 'admin' }, async () => {
      const now = await admin.user(name, role);
      return now === undefined || now.disagreements.join() !== before?.disagreements.join();
    });
    return done({});
  },
  reconcile: (admin, { args }) =>
    reconcileInSession(admin, userChange('delete', args), () => reconcileChange(admin, args)),
});
