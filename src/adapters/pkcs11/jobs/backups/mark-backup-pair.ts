/**
 * mark-backup-pair adds the mark of a backup to the id of a key pair that handover-1-open has generated without it.
 * Other keys keep their ids, because applications may look for them, and custodians have a copy of an imported key. A
 * device that refuses the change is no reason to fail a trial or a restore.
 */

import { ABSENT, done } from '../../../../device/kit/action.ts';
import { key } from '../../../../device/kit/arguments.ts';
import { BACKUP_MARK, opensBackup, withoutBackupMark } from '../../../../device/names/backup-mark.ts';
import { inWords, type Locator, USAGE_ATTRIBUTES } from '../../../../primitives/keys/key-record.ts';
import { object } from '../../../../primitives/schema/shape.ts';
import { bytesOf } from '../../module/attribute-codec.ts';
import { hadNoEffect, isUnexplained } from '../../module/ckr-errors.ts';
import { CKA } from '../../module/constants.ts';
import { CryptokiError, type Handle } from '../../module/cryptoki.ts';
import { findByName } from '../../objects/locate.ts';
import type { ObjectName } from '../../objects/object-index.ts';
import { pkcs11Action, type Token } from '../../token.ts';

/** keyferry chooses ids of 16 bytes. */
const GENERATED_ID = /^[0-9a-f]{32}$/;

const marked = (name: ObjectName): ObjectName => ({ ...name, id: name.id + BACKUP_MARK });

/** Returns false if the device refuses. */
async function addMark(token: Token, name: ObjectName, handle: Handle): Promise<boolean> {
  const id = { type: CKA.ID, value: bytesOf(marked(name).id) };
  try {
    await token.pool.use((session) => token.module.C_SetAttributeValue(session, handle, [id]));
  } catch (error) {
    if (!(error instanceof CryptokiError) || !(hadNoEffect(error) || isUnexplained(error))) throw error;
  }
  token.cache.forget(handle);
  // Some devices accept a change and ignore it.
  if ((await token.nameIfThere(handle, name.class))?.id !== marked(name).id) return false;
  token.index.remove(name, handle);
  token.index.add(marked(name), handle);
  return true;
}

/** The private key comes first, because it is the one that matters. A repeated call finishes an interrupted one. */
async function markPair(token: Token, locator: Locator): Promise<boolean> {
  const name = withoutBackupMark(locator);
  if (name.class !== 'private' || !GENERATED_ID.test(name.id) || !token.profile.canSetAttributes)
    return opensBackup(locator);
  await token.ensureIndexed();
  for (const handle of await findByName(token, name)) {
    const { attributes } = await token.facts(handle, 'private');
    const hasOtherUses = USAGE_ATTRIBUTES.some((use) => use !== 'unwrap' && attributes[use] === true);
    if (hasOtherUses || !(await addMark(token, name, handle))) return false;
  }
  if ((await findByName(token, marked(name))).length === 0) return false;
  const half = { ...name, class: 'public' } as const;
  for (const handle of await findByName(token, half)) await addMark(token, half, handle);
  return true;
}

export const markBackupPair = pkcs11Action({
  spec: {
    name: 'mark-backup-pair',
    summary: 'Say in the id of the key pair that it opens a backup, if the device allows it',
    effect: 'change',
    input: object({ key: key('The private key that opens the backup') }),
    outputs: { is_marked: { type: 'bool', lifetime: 'permanent', description: 'Whether the pair has the mark now' } },
  },
  perform: (token, { args: { key: pair } }) =>
    token.guard('changing', `mark the ${inWords(pair.locator)}`, async () =>
      done({ is_marked: await markPair(token, pair.locator) }),
    ),
  /** A second call does no harm. */
  reconcile: async () => ABSENT,
});
