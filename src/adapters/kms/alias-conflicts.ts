/** Decides whether an alias may leave the KMS key that has it, and what the operator can do if it may not. */
import type { KeyMetadata } from '@aws-sdk/client-kms';
import { sameFingerprint } from '../../primitives/keys/fingerprint.ts';
import type { KeyRef } from '../../primitives/keys/key-record.ts';
import type { KmsConnection } from './connection.ts';
import { isCopyOf } from './earlier-copies.ts';
import { nullIfDenied } from './errors.ts';
import { fingerprintKey } from './fingerprints.ts';
import { isPendingDeletion } from './key-model.ts';
import { GIVEN_UP_TAG, SOURCE_TAG, sourceDigest, successorDigest } from './key-tags.ts';
import { keyIdOf } from './locate.ts';

/** The arguments of point-alias that say where the alias goes, and which key it may leave. */
interface Move {
  readonly key?: KeyRef | undefined;
  readonly like?: KeyRef | undefined;
  readonly 'successor-of'?: KeyRef | undefined;
  readonly 'previous-key'?: KeyRef | string | undefined;
  readonly replace?: boolean | undefined;
}

type Salt = Uint8Array | null | undefined;

/** Returns null if nothing can compare the KMS key with the source key. */
async function hasMaterialOf(
  kms: KmsConnection,
  { like }: Move,
  target: KeyMetadata,
  salt: Salt,
): Promise<boolean | null> {
  const own = like?.locator.fingerprint;
  if (!own || !salt || target.KeyState !== 'Enabled') return null;
  const shown = await fingerprintKey(kms, target, salt, [own.method]);
  return shown && sameFingerprint(own, shown);
}

/** Returns null if the alias may leave the key `target`. */
export async function objection(
  kms: KmsConnection,
  args: Move,
  target: KeyMetadata,
  salt: Salt,
): Promise<string | null> {
  const { KeyId: id = '' } = target;
  const { like, key, 'previous-key': previous } = args;
  const previousId = typeof previous === 'string' ? previous : previous?.locator.id;
  if (args.replace === true || previousId === id) return null;
  const tags = await kms.catalog.tagsOf(id);
  const theirs = tags[SOURCE_TAG];
  const ownTags = like !== undefined || key === undefined ? {} : await kms.catalog.tagsOf(keyIdOf(kms, key));
  const ours = like === undefined ? ownTags[SOURCE_TAG] : sourceDigest(like);
  // Two successors of one key have different material, so data would be lost with the alias.
  if (target.Origin === 'AWS_KMS' && theirs !== undefined)
    return `it points to the key ${id}, which keyferry has generated as a successor`;
  const isSameSource =
    like === undefined ? theirs !== undefined && theirs === ours : isCopyOf(like, { metadata: target, tags });
  if (isSameSource && target.Origin !== 'AWS_KMS') {
    // The tags know a key pair only by its name, which another pair may have taken since.
    const isOther = (await hasMaterialOf(kms, args, target, salt)) === false;
    return isOther ? `it points to the key ${id}, which has the material of an earlier key with this name` : null;
  }
  if (ours === undefined) {
    return `it points to the key ${id}, which the playbook does not name as previous-key; like: would tell whether it has the same source`;
  }
  return `it points to the key ${id}, which is not the previous-key in the playbook, and which keyferry did not create from the same source key`;
}

const kindOf = ({ KeySpec: spec, KeyUsage: usage }: Partial<KeyMetadata>): string => {
  const type = spec?.startsWith('HMAC_') ? 'an HMAC' : spec === 'SYMMETRIC_DEFAULT' ? 'a symmetric' : 'an asymmetric';
  return `${type} key for ${usage}`;
};

const OTHER_ALIAS = 'give the key another alias with the column new-label in a list of keys';

/** UpdateAlias needs two keys of the same type and with the same usage. The result continues "the alias …". */
export function kindProblem(target: KeyMetadata, next: Partial<KeyMetadata> | undefined): string | null {
  if ([target, next].some((key) => key?.KeySpec === undefined || key.KeyUsage === undefined)) return null;
  const [from, to] = [kindOf(target), kindOf(next ?? {})];
  return from === to ? null : `points to ${from}, and cannot move to ${to}; delete that alias first, or ${OTHER_ALIAS}`;
}

const asPrepared = ({ KeyId: id }: KeyMetadata): string =>
  `name ${id} in the column kms-key of a list of keys, and pass -i compare_material=true`;

/** For a key that would get a new KMS key, although the one with its alias shows the same material. */
export async function secondCopyProblem(
  kms: KmsConnection,
  args: Move,
  target: KeyMetadata,
  salt: Salt,
): Promise<string | null> {
  if (args.key !== undefined || target.Origin !== 'EXTERNAL') return null;
  const isSame = await hasMaterialOf(kms, args, target, salt).catch(nullIfDenied);
  if (isSame !== true || (await kms.catalog.tagsOf(target.KeyId ?? ''))[GIVEN_UP_TAG] !== undefined) return null;
  return `points to a KMS key that has its material already; ${asPrepared(target)}`;
}

/**
 * Says what to do about an objection. To move the alias is no advice if its KMS key may have this very material from
 * another device, because that would double the key.
 */
export async function remedyFor(kms: KmsConnection, args: Move, target: KeyMetadata, salt: Salt): Promise<string> {
  const { like, 'successor-of': old } = args;
  const tags = await kms.catalog.tagsOf(target.KeyId ?? '');
  const anyway = `${OTHER_ALIAS}; to move it anyway, set replace: true or -i replace_alias=true`;
  if (tags[GIVEN_UP_TAG] !== undefined || isPendingDeletion(target)) return anyway;
  if (old !== undefined)
    return [undefined, sourceDigest(old), successorDigest(old)].includes(tags[SOURCE_TAG]) ? anyway : OTHER_ALIAS;
  if (like === undefined || target.Origin !== 'EXTERNAL') return anyway;
  if ((await hasMaterialOf(kms, args, target, salt).catch(nullIfDenied)) === false) return anyway;
  return `if that KMS key is meant for this key, for example because another HSM had it too, ${asPrepared(target)}; otherwise ${OTHER_ALIAS}`;
}
