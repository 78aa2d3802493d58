/**
 * create-user creates a user on every HSM of the cluster. The password is typed at the tool's own prompt. With an
 * approval, an officer creates the user and types the password.
 */

import type { Expectation, Reconciliation } from '../../../../device/adapter.ts';
import { ABSENT, ambiguous, applied, block, done } from '../../../../device/kit/action.ts';
import { creates } from '../../../../device/kit/predictions.ts';
import { object } from '../../../../primitives/schema/shape.ts';
import { type Administration, adminAction } from '../administration.ts';
import { changeInSession, reconcileInSession } from '../officer-session.ts';
import { approval, checkPassword, newPassword, role, type UserArguments, userChange, username } from './arguments.ts';

/**
 * Returns the users with this name in every role. The cluster may allow the same name in two roles, but people expect a
 * name to belong to one user.
 */
const usersNamed = async (admin: Administration, name: string) =>
  (await admin.users()).filter((user) => user.name === name.toLowerCase());

/** Says whether the cluster has the user, who did not exist when the intent was written. */
async function reconcileChange(
  admin: Administration,
  { username, role }: UserArguments,
  expectation: Expectation | undefined,
): Promise<Reconciliation> {
  const name = username.toLowerCase();
  if (expectation?.kind !== 'named') return ambiguous('the journal does not say whether the user existed before');
  if (expectation.count > 0) return ambiguous(`a user ${name} was on ${admin.device} before`);
  const namesakes = await admin.lookRepeatedly(async () => {
    const users = await usersNamed(admin, name);
    return users.length === 0 ? undefined : users;
  });
  const [user, ...others] = namesakes ?? [];
  if (user === undefined) return ABSENT;
  if (others.length > 0 || user.role !== role) {
    return ambiguous(`${admin.device} has a user ${name} that is ${user.role}, which this step did not ask for`);
  }
  if (user.disagreements.length > 0) {
    return ambiguous(`not every HSM of ${admin.device} has the user ${name}: ${user.disagreements.join(', ')}`);
  }
  return applied(done({ user: name }));
}

export const createUser = adminAction({
  spec: {
    name: 'create-user',
    summary: 'Create a user on the cluster',
    predict: ({ username: name }) => [creates('user', name)],
    effect: 'create',
    input: object({ username: username('Name of the new user'), role, password: newPassword, approval }),
    outputs: { user: { type: 'string', lifetime: 'permanent', description: 'The name, in lower case' } },
  },
  async preview(admin, { username: name }) {
    if (name === undefined || (await usersNamed(admin, name)).length === 0) return [];
    return [block(`${admin.device} has a user ${name} already`)];
  },
  async expect(admin, { args }) {
    const name = args.username.toLowerCase();
    const { length } = await usersNamed(admin, name);
    return { expectation: { kind: 'named', name, count: length }, already: null };
  },
  async perform(admin, { args, expectation }) {
    const name = args.username.toLowerCase();
    if (expectation?.kind === 'named' && expectation.count > 0) {
      throw admin.fail(
        'device-refused',
        `the user ${name} already exists, created by somebody else, and was not changed.`,
      );
    }
    const change = userChange('create', args);
    if (args.approval !== undefined)
      return await changeInSession(admin, change, () => reconcileChange(admin, args, expectation));
    const newPassword = checkPassword(args.password);
    await admin.change(
      change.what,
      { args: change.command, as: 'admin', newPassword },
      async () => (await usersNamed(admin, name)).length > 0,
    );
    return done({ user: name });
  },
  reconcile: (admin, { args, expectation }) =>
    reconcileInSession(admin, userChange('create', args), () => reconcileChange(admin, args, expectation)),
});
