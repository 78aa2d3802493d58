/** list-users lists the users of the cluster. It needs no login. */

import { done } from '../../../../device/kit/action.ts';
import { object } from '../../../../primitives/schema/shape.ts';
import { adminAction } from '../administration.ts';

export const listUsers = adminAction({
  spec: {
    name: 'list-users',
    summary: 'List the users of the cluster',
    effect: 'read',
    input: object({}),
    outputs: {
      admins: { type: 'list', lifetime: 'run', description: 'Names of the admins' },
      crypto_users: { type: 'list', lifetime: 'run', description: 'Names of the crypto users' },
      locked: { type: 'list', lifetime: 'run', description: 'Names of the locked users' },
    },
  },
  async perform(admin) {
    const users = await admin.users();
    const names = (role: string): readonly string[] =>
      users.filter((user) => user.role === role).map((user) => user.name);
    return done({
      admins: names('admin'),
      crypto_users: names('crypto-user'),
      locked: users.filter((user) => user.isLocked === true).map((user) => user.name),
    });
  },
});
