/**
 * share-key lets another crypto user use a key, and unshare-key ends that. Only the owner of the key can do this. The
 * other user can use the key, also for unwrapping, but can never export, delete, share or change it.
 */

import type { Reconciliation } from '../../../../device/adapter.ts';
import { ABSENT, ambiguous, applied, block, done } from '../../../../device/kit/action.ts';
import { key } from '../../../../device/kit/arguments.ts';
import { afterChange } from '../../../../primitives/errors/keyferry-error.ts';
import type { KeyRef } from '../../../../primitives/keys/key-record.ts';
import { inWords } from '../../../../primitives/keys/key-record.ts';
import { object } from '../../../../primitives/schema/shape.ts';
import { sameUser, type ToolKey } from '../admin-tool.ts';
import { type Administration, adminAction } from '../administration.ts';
import { changeInSession, reconcileInSession, type SessionChange } from '../officer-session.ts';
import { approval, usernames } from './arguments.ts';

interface Sharing {
  readonly key: KeyRef;
  readonly username: string;
  readonly approval?: string;
}

const usersIn = (names: string): readonly string[] => [...new Set(names.toLowerCase().split(/, */))];

const ONE_APPROVAL = 'an approval is valid for one user only';

function sharing(verb: 'share' | 'unshare', summary: string, who: string) {
  const shouldBeShared = verb === 'share';
  /** Returns the users for whom the change has not been made yet. */
  const remaining = ({ sharedWith }: ToolKey, names: string): readonly string[] =>
    usersIn(names).filter((name) => sharedWith.some((user) => sameUser(user, name)) !== shouldBeShared);
  const changeOf = ({ reference }: ToolKey, { key, approval }: Sharing, name: string): SessionChange => ({
    what: `${verb} the ${inWords(key.locator)} ${shouldBeShared ? 'with' : 'from'} ${name}`,
    service: 'key-management',
    as: 'crypto-user',
    command: ['key', verb, '--filter', `key-reference=${reference}`, '--username', name, '--role', 'crypto-user'],
    approval,
  });
  const approvedChange = async (admin: Administration, args: Sharing): Promise<SessionChange> => {
    if (usersIn(args.username).length > 1) throw admin.fail('argument-invalid', `${ONE_APPROVAL}.`);
    return changeOf(await admin.key(args.key), args, args.username.toLowerCase());
  };
  const reconcileChange = async (admin: Administration, { key, username: names }: Sharing): Promise<Reconciliation> => {
    const toolKey =
      (await admin.lookRepeatedly(async () => {
        const now = await admin.key(key);
        return remaining(now, names).length === 0 ? now : undefined;
      })) ?? (await admin.key(key));
    if (toolKey.disagreements.length > 0) {
      return ambiguous(`the HSMs of ${admin.device} do not agree on the key: ${toolKey.disagreements.join(', ')}`);
    }
    return remaining(toolKey, names).length === 0 ? applied(done({})) : ABSENT;
  };
  return adminAction({
    spec: {
      name: `${verb}-key`,
      summary,
      effect: 'change',
      input: object({
        key: key('A key that belongs to the crypto user in pin'),
        username: usernames(`${who}, or several with commas between them`),
        approval,
      }),
      outputs: {},
    },
    async preview(admin, args) {
      const { key, username: names } = args;
      const users = names === undefined ? [] : usersIn(names);
      if (users.length > 1 && Object.hasOwn(args, 'approval')) return [block(ONE_APPROVAL)];
      for (const name of users)
        if ((await admin.user(name, 'crypto-user')) === undefined)
          return [block(`${admin.device} has no crypto-user ${name}`)];
      if (key === undefined || !admin.has('crypto-user')) return [];
      const toolKey = await admin.key(key);
      const { owners } = toolKey;
      const me = admin.userName('crypto-user');
      if (owners.length > 0 && !owners.some((owner) => sameUser(owner, me))) {
        return [block(`owned by ${owners.join(', ')}, not by ${me}, and only its owner may ${verb} it`)];
      }
      const open = names === undefined ? [] : remaining(toolKey, names);
      if (open.length === 0) return [];
      return [{ level: 'missing', reason: `it is ${shouldBeShared ? 'not' : 'still'} shared with ${open.join(', ')}` }];
    },
    async perform(admin, { args }) {
      if (args.approval !== undefined)
        return await changeInSession(admin, await approvedChange(admin, args), () => reconcileChange(admin, args));
      const before = await admin.key(args.key);
      const users = usersIn(args.username);
      // With one user, the tool itself says whether there is something to do.
      for (const [index, name] of (users.length === 1 ? users : remaining(before, args.username)).entries()) {
        const { what, command } = changeOf(before, args, name);
        const hasChanged = async (): Promise<boolean> => {
          const now = await admin.key(args.key);
          return remaining(now, name).length !== remaining(before, name).length || now.disagreements.length > 0;
        };
        await admin.change(what, { args: command, as: 'crypto-user' }, hasChanged).catch((error: unknown) => {
          throw index === 0 ? error : afterChange(error);
        });
      }
      return done({});
    },
    reconcile: async (admin, { args }) =>
      args.approval === undefined
        ? await reconcileChange(admin, args)
        : await reconcileInSession(admin, await approvedChange(admin, args), () => reconcileChange(admin, args)),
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
