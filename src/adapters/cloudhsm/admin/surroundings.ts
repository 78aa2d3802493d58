/** Reads the users of a cluster, its quorum values, and the owners of its keys, for rehearsals. Changes nothing. */

import type { ClusterKeySurroundings, Surroundings } from '../../../device/twin.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { KEY_CLASSES, labelHex } from '../../../primitives/keys/key-record.ts';
import { quorumValue } from './actions/set-quorum-value.ts';
import type { ToolKey } from './admin-tool.ts';
import { type Administration, idOf } from './administration.ts';

/** A cluster whose tool does not answer has no `cluster`, and a sentence says why. */
export async function clusterSurroundings(admin: Administration): Promise<Surroundings> {
  try {
    const users = (await admin.users()).filter(({ role }) => role === 'admin' || role === 'crypto-user');
    const keys = (await admin.keys([])).flatMap(keyIn);
    const hasAdmin = admin.has('admin');
    const [user, quorum] = hasAdmin ? [await quorumValue(admin, 'user'), await quorumValue(admin, 'quorum')] : [];
    return {
      cluster: {
        hsms: admin.nodes?.count ?? null,
        logins: { user: admin.userName('crypto-user').toLowerCase(), admin: admin.userName('admin').toLowerCase() },
        users: users.map(({ name, role, isLocked, hasQuorumKey }) => ({
          name,
          isAdmin: role === 'admin',
          isLocked: isLocked === true,
          hasQuorumKey,
        })),
        quorum: typeof user === 'number' && typeof quorum === 'number' ? { user, quorum } : null,
        keys,
      },
      ...(hasAdmin
        ? {}
        : {
            unread: [
              'The devices file has no admin-pin, so the quorum values are unknown. Steps that need an admin work only in the rehearsal.',
            ],
          }),
    };
  } catch (error) {
    if (!(error instanceof KeyferryError)) throw error;
    return { unread: [`Users, sharing and quorum values are missing. ${error.message}`] };
  }
}

function keyIn({ attributes, owners, sharedWith, manageQuorum, useQuorum }: ToolKey): ClusterKeySurroundings[] {
  const keyClass = KEY_CLASSES.find((name) => String(attributes.class).startsWith(name));
  const [owner] = owners;
  if (keyClass === undefined || owner === undefined) return [];
  const label = labelHex(String(attributes.label));
  return [{ class: keyClass, id: idOf(attributes.id), label, owner, sharedWith, manageQuorum, useQuorum }];
}
