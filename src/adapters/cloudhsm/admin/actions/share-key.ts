/**
 * share-key lets another crypto user use a key, and unshare-key ends that. Only the owner of the key can do this. The
 * other user can use the key, also for unwrapping, but can never export, delete, share or change it.
 */

import type { Reconciliation } from '../../../../device/adapter.ts';
import { ABSENT, ambiguous, applied, block, done } from '../../../../device/kit/action.ts';
import { key } from '../../../../device/kit/arguments.ts';
import type { KeyRef } from '../../../../keys/key-record.ts';
import { object } from '../../../../schema/shape.ts';
import { inWords } from '../../../pkcs11/objects/locate.ts';
import { sameUser, type ToolKey } from '../admin-tool.ts';
import { type Administration, adminAction } from '../administration.ts';
import { changeInSession, reconcileInSession, type SessionChange } from '../officer-session.ts';
import { approval, username } from './arguments.ts';

interface Sharing {
  readonly key: KeyRef;
  readonly username: string;
  readonly approval?: string;
}

const isSharedWith = (toolKey: ToolKey, name: string): boolean =>
  toolKey.sharedWith.some((user) => sameUser(user, name));

function sharing(verb: 'share' | 'unshare', summary: string, who: string) {
  const shouldBeShared = verb === 'share';
  const changeOf = async (
    admin: Administration,
    { key, username: other, approval }: Sharing,
  ): Promise<SessionChange> => {
    const name = other.toLowerCase();
    const { reference } = await admin.key(key);
    return {
      what: `${verb} the ${inWords(key.locator)} ${shouldBeShared ? 'with' : 'from'} ${name}`,
      service: 'key-management',
      as: 'crypto-user',
      command: ['key', verb, '--filter', `key-reference=${reference}`, '--username', name, '--role', 'crypto-user'],
      approval,
    };
  };
  const reconcileChange = async (admin: Administration, { key, username: name }: Sharing): Promise<Reconciliation> => {
    const toolKey =
      (await admin.lookRepeatedly(async () => {
        const now = await admin.key(key);
        return isSharedWith(now, name) === shouldBeShared ? now : undefined;
      })) ?? (await admin.key(key));
    if (toolKey.disagreements.length > 0) {
      return ambiguous(`the HSMs of ${admin.device} do not agree on the key: ${toolKey.disagreements.join(', ')}`);
    }
    return isSharedWith(toolKey, name) === shouldBeShared ? applied(done({})) : ABSENT;
  };
  return adminAction({
    spec: {
      name: `${verb}-key`,
      summary,
      effect: 'change',
      input: object({ key: key('A key that belongs to the crypto user in pin'), username: username(who), approval }),
      outputs: {},
    },
    async preview(admin, { key, username: name }) {
      if (name !== undefined && (await admin.user(name.toLowerCase(), 'crypto-user')) === undefined) {
        return [block(`${admin.device} has no crypto-user ${name}`)];
      }
      if (key === undefined || !admin.has('crypto-user')) return [];
      const toolKey = await admin.key(key);
      const { owners } = toolKey;
      const me = admin.userName('crypto-user');
      if (owners.length > 0 && !owners.some((owner) => sameUser(owner, me))) {
        return [block(`owned by ${owners.join(', ')}, not by ${me}, and only its owner may ${verb} it`)];
      }
      if (name === undefined || isSharedWith(toolKey, name) === shouldBeShared) return [];
      return [{ level: 'missing', reason: `it is ${shouldBeShared ? 'not' : 'still'} shared with ${name}` }];
    },
    async perform(admin, { args }) {
      const change = await changeOf(admin, args);
      if (args.approval !== undefined) return await changeInSession(admin, change, () => reconcileChange(admin, args));
      const before = await admin.key(args.key);
      await admin.change(change.what, { args: change.command, as: 'crypto-user' }, async () => {
        const now = await admin.key(args.key);
        return isSharedWith(now, args.username) !== isSharedWith(before, args.username) || now.disagreements.length > 0;
      });
      return done({});
    },
    reconcile: async (admin, { args }) =>
      args.approval === undefined
        ? await reconcileChange(admin, args)
        : await reconcileInSession(admin, await changeOf(admin, args), () => reconcileChange(admin, args)),
  });
}

export const shareKey = sharing(
  'share',
  'Allow another crypto user to use a key',
  'The crypto user who may use the key',
);
export const unshareKey = sharing(
  'unshare',
  'No longer allow another crypto user to use a key',
  'The crypto user who may no longer use the key',
);
