/** register-quorum-key registers the public key with which an officer signs quorum tokens. */

import { ABSENT, ambiguous, applied, done } from '../../../../device/kit/action.ts';
import { changes } from '../../../../device/kit/predictions.ts';
import { object, optional, path, required } from '../../../../primitives/schema/shape.ts';
import { type Administration, adminAction } from '../administration.ts';

const hasQuorumKey = async (admin: Administration): Promise<boolean> =>
  (await admin.user(admin.userName('admin'), 'admin'))?.hasQuorumKey === true;

export const registerQuorumKey = adminAction({
  spec: {
    name: 'register-quorum-key',
    summary: 'Register the public quorum key of the admin in admin-pin',
    predict: () => [changes('user', undefined, 'Register a quorum key for the admin')],
    effect: 'create',
    input: object({
      'public-key': required(path('PEM file of the public key, RSA-2048')),
      token: required(path('Registration token from approve-quorum-token, signed with this key')),
      approval: optional(path('Not needed: the cluster requires no approval for a registration')),
    }),
    outputs: { user: { type: 'string', lifetime: 'permanent', description: 'The officer' } },
  },
  async expect(admin) {
    const name = `${admin.userName('admin')}'s quorum key`;
    return { expectation: { kind: 'named', name, count: (await hasQuorumKey(admin)) ? 1 : 0 }, already: null };
  },
  async perform(admin, { args }) {
    const command = ['user', 'change-quorum', 'token-sign', 'register', '--public-key', args['public-key']];
    command.push('--signed-token', args.token);
    const before = await hasQuorumKey(admin);
    await admin.change('register the quorum key', { args: command, as: 'admin' }, async () =>
      before ? true : await hasQuorumKey(admin),
    );
    return done({ user: admin.userName('admin').toLowerCase() });
  },
  async reconcile(admin, { expectation }) {
    const user = admin.userName('admin').toLowerCase();
    if (expectation?.kind !== 'named' || expectation.count > 0) {
      return ambiguous(`${user} had a quorum key before, and the cluster does not report which key is valid now`);
    }
    return (await hasQuorumKey(admin)) ? applied(done({ user })) : ABSENT;
  },
});
