/** The commands `user …` of the simulated tool. Their answers follow the user guide, `cloudhsm_cli-user-*`. */
import { readNamedFile } from '../../named-files.ts';
import type { HsmUser, NodeSession } from '../cluster.ts';
import { HsmRefusal } from '../hsm-refusal.ts';
import { changeEveryNode, readApproval } from './approvals.ts';
import {
  type Command,
  commonValue,
  onEveryNode,
  requiredFlag,
  requiredRole,
  type ToolCall,
  upNodes,
  usage,
} from './tool-call.ts';

const roleName = (type: HsmUser['type']): string => {
  if (type === 'CU') return 'crypto-user';
  return type === 'AU' ? 'internal(APPLIANCE_USER)' : 'admin';
};

const factors = (isThere: boolean | 'inconsistent'): unknown[] =>
  isThere === false ? [] : [{ strategy: 'token-sign', status: isThere === true ? 'enabled' : 'inconsistent' }];

export function listUsers({ cluster }: ToolCall): unknown {
  const nodes = upNodes(cluster).map((node) => node.users());
  const names = [...new Set(nodes.flat().map((user) => user.name.toLowerCase()))];
  return {
    users: names.map((name) => {
      const records = nodes.flatMap((users) => users.filter((user) => user.name.toLowerCase() === name));
      const quorum = commonValue(records.map((user) => user.hasQuorumKey));
      return {
        username: name,
        role: commonValue(records.map((user) => roleName(user.type))),
        locked: commonValue(records.map((user) => String(user.isLocked))),
        mfa: factors(commonValue(records.map((user) => user.hasSecondFactor))),
        quorum: factors(quorum),
        'cluster-coverage': records.length === nodes.length ? 'full' : 'inconsistent',
      };
    }),
  };
}

type UserChange = (session: NodeSession, type: 'CO' | 'CU', name: string) => void;

/**
 * `prepare` checks the command line and returns the change to make on each HSM. It throws ToolFailure if the new
 * password is missing.
 */
const changeUser =
  (prepare: (call: ToolCall) => UserChange): Command =>
  (call) => {
    const name = requiredFlag(call, 'username').toLowerCase();
    const type = requiredRole(call);
    const change = prepare(call);
    changeEveryNode(call, (session) => change(session, type, name));
    return { username: name, role: roleName(type) };
  };

function passwordOf({ command, newPassword }: ToolCall): string {
  if (newPassword !== undefined) return newPassword.reveal();
  throw usage(`${command}: no new password was typed at the prompt`);
}

export const createUser = changeUser((call) => {
  const password = passwordOf(call);
  return (session, type, name) => void session.createUser(type, name, password);
});
export const changePassword = changeUser((call) => {
  const password = passwordOf(call);
  return (session, type, name) => session.changePassword(type, name, password);
});
export const deleteUser = changeUser(() => (session, type, name) => session.deleteUser(type, name));

/** Registers the public quorum key of the logged-in user. */
export function registerQuorumKey(call: ToolCall): unknown {
  const token = readApproval(requiredFlag(call, 'signed-token'));
  const [proof] = token?.signatures ?? [];
  if (token === null || proof === undefined) throw new HsmRefusal('token-file', null, 'the token is not signed');
  const pem = readNamedFile(requiredFlag(call, 'public-key')).toString('utf8');
  return onEveryNode(call, (nodes) => {
    for (const { session } of nodes) {
      session.registerQuorumKey(session.user.name, token.approvalData, proof.signature, pem);
    }
    const user = nodes[0]?.session.user;
    return { username: user?.name.toLowerCase() ?? '', role: roleName(user?.type ?? 'CO') };
  });
}
