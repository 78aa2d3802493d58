/**
 * change-password gives a user a new password, typed at the tool's own prompt. With an approval, an officer makes the
 * change and types the password. Only a login shows which password is valid, and wrong logins lock the user. So if the
 * tool has not answered, a person has to find out, unless `confirm` allows one login.
 */

import type { Reconciliation } from '../../../../device/adapter.ts';
import { ambiguous, applied, block, done } from '../../../../device/kit/action.ts';
import { changes } from '../../../../device/kit/predictions.ts';
import { Secret } from '../../../../primitives/keys/secret.ts';
import { object, optional } from '../../../../primitives/schema/shape.ts';
import { sameUser } from '../admin-tool.ts';
import { type Administration, adminAction } from '../administration.ts';
import { activeToken, changeInSession, reconcileInSession } from '../officer-session.ts';
import { readTokenFile, shortName } from '../quorum-tokens.ts';
import {
  approval,
  checkPassword,
  missingUser,
  newPassword,
  role,
  type UserArguments,
  userChange,
  username,
} from './arguments.ts';

const unknown = ({ username, role }: UserArguments) =>
  ambiguous(`whether ${role} ${username} has the new password cannot be asked, and a wrong try counts`);

type Change = UserArguments & { readonly password?: Secret; readonly confirm?: boolean };

/** Tries the new password once for each quorum token, when that token has been used or has ended. */
async function outcomeOf(admin: Administration, args: Change): Promise<Reconciliation> {
  const { username, role, password, approval: file, confirm } = args;
  const token = confirm === true && file !== undefined ? readTokenFile(file) : null;
  if (token === null || (await activeToken(admin, 'user')) !== undefined) return unknown(args);
  if (password === undefined) {
    throw admin.fail('approval-waiting', `one login must show that ${username} has the new password.`, {
      hint: 'Resume the run with the new password, for example with -i password=prompt.',
      outcome: 'unknown',
    });
  }
  const pin = new Secret(`${username.toLowerCase()}:${password.reveal()}`);
  if (await admin.accepts(role, pin, shortName(token))) return applied(done({}));
  return ambiguous(
    `${username} cannot log in with the new password, so the token has ended before the change, or the officer has typed another password. A retry cannot change that: end this run with keyferry cancel, and start a new one`,
  );
}

export const changePassword = adminAction({
  spec: {
    name: 'change-password',
    summary: 'Give a user a new password',
    predict: ({ username: name }) => [changes('user', name, 'Change the password')],
    effect: 'change',
    input: object({
      username: username('Name of the user'),
      role,
      password: newPassword,
      approval,
      confirm: optional({
        kind: 'boolean',
        description: 'With an approval: log in once with the new password, to see that the officer has set it',
      }),
    }),
    outputs: {},
  },
  async preview(admin, { username, role = 'crypto-user' }) {
    // keyferry would continue to log in with the old password. Each login would count as a wrong attempt, and the
    // cluster would lock the user.
    if (username === undefined) return [];
    if (!sameUser(username, admin.userName(role))) return await missingUser(admin, { username, role });
    return [block(`${username} is the user that keyferry logs in as; change that password with the vendor's own tool`)];
  },
  async perform(admin, { args }) {
    const { role } = args;
    const name = args.username.toLowerCase();
    if (sameUser(name, admin.userName(role))) {
      throw admin.fail('argument-invalid', `${name} is the user that keyferry logs in as.`);
    }
    if ((await admin.user(name, role)) === undefined)
      throw admin.fail('device-refused', `the cluster has no ${role} ${name}.`);
    const change = userChange('change-password', args);
    if (args.approval !== undefined) return await changeInSession(admin, change, () => outcomeOf(admin, args));
    const newPassword = checkPassword(args.password);
    await admin.change(change.what, { args: change.command, as: 'admin', newPassword }, async () => true);
    return done({});
  },
  reconcile: (admin, { args }) =>
    reconcileInSession(admin, userChange('change-password', args), () => outcomeOf(admin, args)),
});
