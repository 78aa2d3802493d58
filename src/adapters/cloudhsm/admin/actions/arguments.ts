/**
 * Arguments of the administration: quorum tokens and users. Limits from the user guide, `cloudhsm_cli-user-create`: a
 * user name has at most 31 characters; `_` is the only special character.
 */
import type { Finding } from '../../../../device/adapter.ts';
import { note } from '../../../../device/kit/action.ts';
import { KeyferryError } from '../../../../primitives/errors/keyferry-error.ts';
import type { Secret } from '../../../../primitives/keys/secret.ts';
import { optional, path, required, withDefault } from '../../../../primitives/schema/shape.ts';
import type { ToolRole } from '../admin-tool.ts';
import type { Administration } from '../administration.ts';
import type { SessionChange } from '../officer-session.ts';

export const service = <const Name extends string>(values: readonly Name[]) =>
  required({ kind: 'enum', values, description: 'user: changes of users. quorum: changes of quorum values' });

export const tokenPath = required(
  path('The token file. The bytes to sign (.to-sign) and the signatures are in the same folder'),
);

export const USER_PATTERN = '^[A-Za-z0-9_]{1,31}$';

/** The cluster stores names in lower case. */
export const username = (description: string) => required({ kind: 'string', pattern: USER_PATTERN, description });
export const usernames = (description: string) =>
  required({ kind: 'string', pattern: '^[A-Za-z0-9_]{1,31}(, *[A-Za-z0-9_]{1,31})*$', description });
export const role = withDefault(
  { kind: 'enum', values: ['crypto-user', 'admin'], description: 'crypto-user: owns keys. admin: manages users' },
  'crypto-user',
);
export const newPassword = required({
  kind: 'opaque',
  type: 'secret',
  description: 'The new password, 8 to 32 characters. Use an input of type secret',
});
export const approval = optional(
  path(
    'Signed quorum token from approve-quorum-token, if the cluster requires one. A person then makes the change, and the run waits for it',
  ),
);

/** Throws `argument-invalid` if the cluster would refuse the password. Typing it would count as a wrong attempt. */
export function checkPassword(password: Secret): Secret {
  const text = password.reveal();
  if (text.length >= 8 && text.length <= 32 && !/[\r\n]/.test(text)) return password;
  throw new KeyferryError('argument-invalid', 'The new password must be one line of 8 to 32 characters.');
}

export interface UserArguments {
  readonly username: string;
  readonly role: ToolRole;
  readonly approval?: string;
}

/** Only a note, because an earlier step may create the user. */
export const missingUser = async (admin: Administration, { username, role }: UserArguments): Promise<Finding[]> =>
  (await admin.user(username.toLowerCase(), role)) === undefined
    ? [note(`${admin.device} has no ${role} ${username} yet`)]
    : [];

const USER_VERBS = { create: 'create', delete: 'delete', 'change-password': 'change the password of' } as const;

export const userChange = (
  verb: keyof typeof USER_VERBS,
  { username, role, approval }: UserArguments,
): SessionChange => ({
  what: `${USER_VERBS[verb]} the ${role} ${username.toLowerCase()}`,
  service: 'user',
  as: 'admin',
  command: ['user', verb, '--username', username.toLowerCase(), '--role', role],
  approval,
});
