/** The properties of an old KMS key, and what its successor in AWS KMS gets of them. */
import { describe, expect, test } from 'vitest';
import { earlierAliasesIn } from '../../../../src/adapters/kms/actions/arguments.ts';
import { type KeyFacts, restrictionsOf } from '../../../../src/adapters/kms/key-properties.ts';
import type { KeyDevice } from '../../../../src/device/adapter.ts';
import { withAliasName } from '../../../../src/device/names/application-name.ts';
import { whyNoNewSuccessor } from '../../../../src/plan/target/unused-keys.ts';
import { keyScope } from '../../../../src/playbook/key-scope.ts';
import type { KeyRecord, KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import { HIDDEN, lackedBy, namesOf } from '../../../../src/primitives/keys/restrictions.ts';
import {
  create,
  createdKey,
  dropping,
  openStubbedKms,
  refusal,
  sourceKey,
} from '../../../support/kms/kms-device-fixtures.ts';

const [OLD, NEW] = ['111122223333', '444455556666'];
const toRoot = (account: string) => ({
  Effect: 'Allow',
  Principal: { AWS: `arn:aws:iam::${account}:root` },
  Action: 'kms:*',
  Resource: '*',
});
const DENY = { Effect: 'Deny', Principal: '*', Action: ['kms:Decrypt', 'kms:DisableKey'], Resource: '*' };
const policyWith = (...Statement: readonly object[]): string => JSON.stringify({ Statement });

const restrictions = (facts: Partial<KeyFacts>, account = OLD) =>
  restrictionsOf({
    ...{ tags: {}, aliases: [], rotationDays: 0, policy: policyWith(toRoot(account)), grants: [] },
    ...facts,
    metadata: { KeyId: 'a', AWSAccountId: account, MultiRegion: false, ...facts.metadata },
  }) ?? {};

test.each<readonly [string, Partial<KeyFacts>, readonly string[]]>([
  ['the defaults', {}, []],
  ['a rotation', { rotationDays: 90 }, ['auto-rotation']],
  ['several Regions', { metadata: { KeyId: 'a', MultiRegion: true } }, ['multi-region']],
  ['a custom key store', { metadata: { KeyId: 'a', CustomKeyStoreId: 'cks-1' } }, ['unknown-properties']],
  ['a denial', { policy: policyWith(toRoot(OLD), DENY) }, ['key-policy']],
  ['access for another account', { policy: policyWith(toRoot(OLD), toRoot(NEW)) }, ['permissions']],
  ['no access through IAM', { policy: policyWith(toRoot(NEW)) }, ['key-policy', 'permissions']],
  ['a policy that is no JSON', { policy: '{' }, ['key-policy']],
  ['a grant', { grants: ['ab'] }, ['permissions']],
  ['an unread rotation', { rotationDays: null }, ['auto-rotation']],
  ['an unread policy', { policy: null }, ['key-policy', 'permissions']],
  ['unread grants', { grants: null }, ['permissions']],
])('a key with %s', (_name, facts, words) => expect(namesOf(restrictions(facts))).toEqual(words));

test('a policy has arrived if it says the same about the new account, in any order', () => {
  const old = restrictions({ policy: policyWith(toRoot(OLD), DENY) });
  const denial = { ...DENY, Sid: 'Other', Action: DENY.Action.toReversed() };
  expect(lackedBy(restrictions({ policy: policyWith(denial, toRoot(NEW)) }, NEW), old)).toEqual([]);
  expect(lackedBy(restrictions({}, NEW), old)).toEqual(['key-policy']);
});

function oldKey(fields: Partial<KeyRecord>, label = 'Managed by Terraform'): KeyRef & { record: KeyRecord } {
  const key = sourceKey({ label });
  return { ...key, record: { ...(key.record as KeyRecord), ...fields } };
}

test.each([
  ['GetKeyPolicy', { restrictions: { 'key-policy': HIDDEN, permissions: HIDDEN } }],
  ['ListGrants', { restrictions: { permissions: HIDDEN } }],
  ['GetKeyRotationStatus', { restrictions: { 'auto-rotation': HIDDEN } }],
  ['ListAliases', { hasUnreadAliases: true }],
])('without kms:%s, the property is unknown', async (denied, fields) => {
  let isDenied = false;
  const { device } = await openStubbedKms({
    stub: async (operation) => (isDenied && operation === denied ? refusal('AccessDeniedException') : null),
  });
  const { outputs } = await create(device, 'generate-successor', { like: sourceKey() });
  isDenied = true;
  expect(await device.read(outputs.key as KeyRef)).toMatchObject({
    ...fields,
    reason: expect.stringContaining(denied),
  });
  await device.close();
});

describe('a successor', () => {
  const days = (count: number) => ({ restrictions: { 'auto-rotation': String(count * 86_400) } });
  const blocksOf = async (device: KeyDevice, action: string, args: object): Promise<string> =>
    ((await device.preview(action, [{ ...args }], null))[0] ?? [])
      .flatMap(({ level, reason }) => (level === 'block' ? reason : []))
      .join();

  test.each<readonly [string, Partial<KeyRecord>, readonly string[], RegExp]>([
    ['a period that AWS KMS has', days(90), [], /^$/],
    ['a shorter period', days(30), ['auto-rotation'], /^$/],
    ['an unknown period', { restrictions: { 'auto-rotation': HIDDEN } }, ['auto-rotation'], /^$/],
    ['several Regions', { restrictions: { 'multi-region': 'true' } }, [], /^$/],
    ['a grant', { restrictions: { permissions: 'grant:ab' } }, ['permissions'], /^$/],
    ['a denial', { restrictions: { 'key-policy': 'deny:ab' } }, [], /allow_lost=key-policy/],
    ['an unknown policy', { restrictions: { 'key-policy': HIDDEN } }, [], /kms:GetKeyPolicy/],
    ['only the wrap of a token', { attributes: { wrap: true, unwrap: true } }, [], /^$/],
    [
      'only the wrap of a YubiHSM',
      { attributes: { wrap: true, unwrap: true }, rights: '3000' },
      [],
      /none of its key usages/,
    ],
  ])('of a key with %s', async (_name, fields, lost, block) => {
    const { device } = await openStubbedKms();
    const args = { like: oldKey(fields) };
    expect(await blocksOf(device, 'generate-successor', args)).toMatch(block);
    if (block.test('')) {
      const [differences = []] = (await device.differences?.('generate-successor', [args])) ?? [];
      const names = differences.map(({ attribute }) => attribute);
      expect(namesOf(fields.restrictions ?? {}).filter((name) => names.includes(name))).toEqual(lost);
    }
    await device.close();
  });

  test('takes an alias from another key only if it may, and gives it back', async () => {
    const { device } = await openStubbedKms();
    const other = await createdKey(device, { alias: 'alias/taken' });
    const like = oldKey({ aliases: ['alias/free', 'alias/taken'] });
    const key = (await create(device, 'generate-successor', { like })).outputs.key as KeyRef;
    const aliases = async () => [(await device.read(key)).aliases, (await device.read(other)).aliases];
    expect(await blocksOf(device, 'inherit-settings', { key, like })).toMatch(/alias\/taken.*allow_lost=name/);
    await expect(create(device, 'inherit-settings', { key, like })).rejects.toMatchObject({ code: 'device-refused' });
    await create(device, 'inherit-settings', { key, like, 'allow-lost': 'name' });
    expect(await aliases()).toEqual([['alias/free'], ['alias/taken']]);

    const { outputs } = await create(device, 'inherit-settings', { key, like, replace: true });
    expect(await aliases()).toEqual([['alias/free', 'alias/taken'], undefined]);
    await device.perform({ action: 'restore-aliases', args: { 'cut-overs': outputs.cut_overs } });
    expect(await aliases()).toEqual([['alias/free'], ['alias/taken']]);
    await device.close();
  });

  test('is not finished after a lost call for its rotation', async () => {
    const { device } = await openStubbedKms({ stub: dropping('EnableKeyRotation') });
    const like = oldKey(days(120));
    const key = (await create(device, 'generate-successor', { like })).outputs.key as KeyRef;
    const request = { action: 'inherit-settings', args: { key, like } };
    const call = { ...request, expectation: (await device.expect(request, null)).expectation };
    await expect(device.perform(call)).rejects.toMatchObject({ outcome: 'unknown' });
    expect(await device.reconcile(call, null)).toMatchObject({ state: 'absent' });
    await device.perform(call);
    expect(await device.reconcile(call, null)).toMatchObject({ state: 'done' });
    expect(await device.read(key)).toMatchObject(days(120));
    await device.close();
  });
});

test.each<readonly [label: string, aliases: readonly string[], name: string | undefined]>([
  ['Managed by Terraform', ['alias/orders', 'alias/shop'], 'orders'],
  ['', ['alias/keyferry/orders'], 'orders'],
  ['', ['alias/team:orders'], 'team-orders'],
  ['my orders', ['alias/first', 'alias/team/my-orders'], undefined],
  ['orders', [], undefined],
])('the key "%s" with the aliases %j gives its successor the label %s', (label, aliases, name) => {
  expect(withAliasName(oldKey({ aliases }, label).record, undefined)?.label).toBe(name);
});

test.each<readonly [Partial<KeyRecord>, disposition: string, isBlocked: boolean]>([
  [{}, '', false],
  [{ unusableState: 'Disabled' }, '', true],
  [{ unusableState: 'PendingDeletion' }, '', true],
  [{ unusableState: 'Disabled' }, 'replace', false],
  [{ unusableState: 'too old', restrictions: { 'min-decryption-version': 'true' } }, '', false],
])('a key with %j and the disposition "%s" waits: %s', (fields, disposition, isBlocked) => {
  const source = {
    kind: 'key',
    record: oldKey(fields).record,
    ...(disposition && { columns: { disposition } }),
  } as const;
  expect(whyNoNewSuccessor(source) !== null).toBe(isBlocked);
});

test('a key of Java is named after its certificate, and its alias from an earlier release is still found', () => {
  const like = oldKey({ certificateLabel: 'sign key' }, '');
  const alias = `alias/keyferry/${keyScope(like.record, like).field('plain_name')}`;
  expect(alias).toBe('alias/keyferry/sign-key');
  expect(earlierAliasesIn({ alias, like })).toEqual(['alias/keyferry/0a']);
});
