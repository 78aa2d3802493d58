/**
 * With an approval, an officer changes the password and types the new one.
 *
 * change-password gives a user a new password, typed at the tool's own prompt. If the answer is lost, nothing shows
 * which password is valid, and a trial login could lock the user. So a person has to find out.
 */

import { ambiguous, block, done } from '../../../../device/kit/action.ts';
import { object } from '../../../../schema/shape.ts';
import { sameUser } from '../admin-tool.ts';
import { adminAction } from '../administration.ts';
import { changeInSession, reconcileInSession } from '../officer-session.ts';
import { approval, checkPassword, newPassword, role, type UserArguments, userChange, username } from './arguments.ts';

const unknown = async ({ username, role }: UserArguments) =>
  ambiguous(`whether ${role} ${username} has the new password cannot be asked, and a wrong try counts`);

export const changePassword = adminAction({
  spec: {
    name: 'change-password',
    summary: 'Give a user a new password',
    effect: 'change',
    input: object({ username: username('Name of the user'), role, password: newPassword, approval }),
    outputs: {},
  },
  preview(admin, { username, role = 'crypto-user' }) {
    // keyferry would continue to log in with the old password. Each login would count as a wrong attempt, and the
    // cluster would lock the user.
    if (username === undefined || !sameUser(username, admin.userName(role))) return [];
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
    if (args.approval !== undefined) return await changeInSession(admin, change, () => unknown(args));
    const newPassword = checkPassword(args.password);
    await admin.change(change.what, { args: change.command, as: 'admin', newPassword }, async () => true);
    return done({});
  },
  reconcile: (admin, { args }) => reconcileInSession(admin, userChange('change-password', args), () => unknown(args)),
});
