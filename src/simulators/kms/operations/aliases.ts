/**
 * CreateAlias, UpdateAlias, DeleteAlias, ListAliases and DescribeCustomKeyStores. An alias name is unique in its
 * account and region, and a key has at most 50 aliases.
 */

import { type AccountRegion, aliasArn } from '../arn.ts';
import { findKey } from '../find-key.ts';
import { type AliasRecord, type KeyRecord, refusePendingDeletion, seconds } from '../key-record.ts';
import type { StateView } from '../key-store.ts';
import { changeOperation, keyId, pageOf, paging, readOperation, required, requiredKeyId, text } from '../operation.ts';
import { refuse } from '../service-error.ts';

const MAX_ALIASES_OF_KEY = 50;
const aliasName = required(text({ min: 1, max: 256, pattern: /^[a-zA-Z0-9:/_-]+$/ }));
const members = { AliasName: aliasName, TargetKeyId: requiredKeyId };

/** Aliases that exist in every account. They have no target until AWS creates their keys. */
const PREDEFINED = ['alias/aws/dynamodb', 'alias/aws/ebs', 'alias/aws/rds', 'alias/aws/s3'];

function requireName(name: string): void {
  if (!name.startsWith('alias/') || name === 'alias/')
    refuse(
      'ValidationException',
      'Alias must start with the prefix "alias/". Please see https://docs.aws.amazon.com/kms/latest/developerguide/kms-alias.html',
    );
  if (name.startsWith('alias/aws/')) refuse('NotAuthorizedException');
}

function aliasOf(state: StateView, place: AccountRegion, name: string): AliasRecord {
  return state.alias(name) ?? refuse('NotFoundException', `Alias ${aliasArn(place, name)} is not found.`);
}

function targetOf(state: StateView, place: AccountRegion, reference: string): KeyRecord {
  if (reference.includes('alias/')) refuse('ValidationException', 'Aliases must refer to keys. Not aliases');
  const key = findKey(state, place, reference, 'keys-and-aliases');
  refusePendingDeletion(key, place);
  return key;
}

function requireRoom(state: StateView, key: KeyRecord): void {
  if (state.aliasesOf(key.id).length >= MAX_ALIASES_OF_KEY)
    refuse('LimitExceededException', `The key has ${MAX_ALIASES_OF_KEY} aliases already.`);
}

export const createAlias = changeOperation(members, ({ place, nowMs, change }, { AliasName: name, TargetKeyId }) => {
  requireName(name);
  // The pattern of the API allows colons, and its text does not. The text is taken at its word, because a plan must not
  // promise more than that.
  if (name.includes(':')) refuse('InvalidAliasNameException', 'The alias name is not valid.');
  return change((state) => {
    if (state.alias(name) !== undefined)
      refuse('AlreadyExistsException', `An alias with the name ${aliasArn(place, name)} already exists`);
    const key = targetOf(state, place, TargetKeyId);
    requireRoom(state, key);
    const alias: AliasRecord = { name, keyId: key.id, createdMs: nowMs, updatedMs: nowMs };
    return { entries: [{ kind: 'alias', alias }], result: null };
  });
});

export const updateAlias = changeOperation(members, ({ place, nowMs, change }, { AliasName: name, TargetKeyId }) => {
  requireName(name);
  // The pattern of the API allows colons, and its text does not. The text is taken at its word, because a plan must not
  // promise more than that.
  if (name.includes(':')) refuse('InvalidAliasNameException', 'The alias name is not valid.');
  return change((state) => {
    const alias = aliasOf(state, place, name);
    const key = targetOf(state, place, TargetKeyId);
    const present = state.key(alias.keyId);
    if (present !== undefined && (present.usage !== key.usage || isSymmetricSpec(present) !== isSymmetricSpec(key)))
      refuse(
        'ValidationException',
        'The current and the new key must be of the same type and have the same key usage.',
      );
    if (alias.keyId !== key.id) requireRoom(state, key);
    return { entries: [{ kind: 'alias', alias: { ...alias, keyId: key.id, updatedMs: nowMs } }], result: null };
  });
});

const isSymmetricSpec = ({ spec }: KeyRecord): boolean => spec === 'SYMMETRIC_DEFAULT' || spec.startsWith('HMAC_');

export const deleteAlias = changeOperation({ AliasName: aliasName }, ({ place, change }, { AliasName: name }) => {
  requireName(name);
  return change((state) => ({
    entries: [{ kind: 'no-alias', name: aliasOf(state, place, name).name }],
    result: null,
  }));
});

export const listAliases = readOperation({ KeyId: keyId, ...paging }, ({ view, place }, { KeyId, Limit, Marker }) => {
  const key = KeyId === undefined ? null : findKey(view, place, KeyId);
  const own = key === null ? view.aliases() : view.aliasesOf(key.id);
  const listed: readonly Pick<AliasRecord, 'name'>[] =
    key === null ? [...PREDEFINED.map((name) => ({ name })), ...own].sort((a, b) => (a.name < b.name ? -1 : 1)) : own;
  const { items, rest } = pageOf(listed, ({ name }) => name, {
    ...{ limit: Limit, marker: Marker, defaultLimit: 50, maxLimit: 100 },
  });
  return { Aliases: items.map((alias) => shown(alias, place)), ...rest };
});

function shown(
  alias: Pick<AliasRecord, 'name'> & Partial<AliasRecord>,
  place: AccountRegion,
): Readonly<Record<string, unknown>> {
  const { name, keyId: target, createdMs, updatedMs } = alias;
  return {
    AliasName: name,
    AliasArn: aliasArn(place, name),
    TargetKeyId: target,
    ...(createdMs === undefined ? {} : { CreationDate: seconds(createdMs) }),
    ...(updatedMs === undefined ? {} : { LastUpdatedDate: seconds(updatedMs) }),
  };
}

/** DescribeCustomKeyStores always returns an empty list. Programs that inspect an account call it. */
export const describeCustomKeyStores = readOperation(
  {
    CustomKeyStoreId: text({ min: 1, max: 64 }),
    CustomKeyStoreName: text({ min: 1, max: 256 }),
    ...paging,
  },
  (_context, { CustomKeyStoreId: id, CustomKeyStoreName: name }) => {
    if (id !== undefined || name !== undefined) refuse('CustomKeyStoreNotFoundException');
    return { CustomKeyStores: [], Truncated: false };
  },
);
