/** With an IAM policy, the simulated AWS KMS denies what the real service denies. */
import { expect, it } from 'vitest';
import { aKmsService, type KmsUnderTest } from '../../../support/kms/kms-service-client.ts';

const CALLER = 'arn:aws:iam::123456789012:user/keyferry';
const ACCOUNT = 'arn:aws:iam::123456789012:root';
const KEYS = 'arn:aws:kms:eu-west-1:123456789012:key/*';
const ALIASES = 'arn:aws:kms:eu-west-1:123456789012:alias/mine/*';
const DENIED = 'AccessDeniedException';

const allow = (Resource: string, ...Action: string[]) => ({ Effect: 'Allow', Resource, Action });
const callerWith = (...statements: object[]): Promise<KmsUnderTest> =>
  aKmsService({ iamPolicy: JSON.stringify({ Statement: [allow('*', 'kms:CreateKey'), ...statements] }) });
const keyPolicy = (principal: string, ...actions: string[]): string =>
  JSON.stringify({ Statement: [{ ...allow('*', ...actions), Principal: { AWS: principal } }] });
const newKey = async (kms: KmsUnderTest, input = {}): Promise<string> =>
  (await kms.call('CreateKey', input)).KeyMetadata.KeyId;

it.each([
  ['neither policy', ACCOUNT, [], 'MalformedPolicyDocumentException'],
  ['the IAM policy', ACCOUNT, [allow(KEYS, 'kms:PutKeyPolicy')], 'none'],
  ['the key policy', CALLER, [], 'none'],
])('CreateKey with a policy, if %s gives the caller kms:PutKeyPolicy', async (_name, principal, more, refusal) => {
  const kms = await callerWith(...more);
  expect(await kms.refusal('CreateKey', { Policy: keyPolicy(principal, 'kms:*') })).toBe(refusal);
});

it.each([
  ['kms:TagResource', { Tags: [{ TagKey: 'a', TagValue: 'b' }] }],
  ['iam:CreateServiceLinkedRole', { MultiRegion: true }],
])('CreateKey can need %s', async (action, input) => {
  expect(await (await callerWith()).refusal('CreateKey', input)).toBe(DENIED);
  expect(await (await callerWith(allow('*', action))).refusal('CreateKey', input)).toBe('none');
});

it.each([
  [['kms:ReEncrypt'], DENIED],
  [['kms:ReEncryptFrom'], DENIED],
  [['kms:ReEncryptTo'], DENIED],
  [['kms:ReEncryptFrom', 'kms:ReEncryptTo'], 'none'],
])('ReEncrypt with %j', async (actions, refusal) => {
  const kms = await callerWith(allow(KEYS, 'kms:Encrypt', 'kms:Decrypt', ...actions));
  const KeyId = await newKey(kms);
  const { CiphertextBlob } = await kms.call('Encrypt', { KeyId, Plaintext: 'AAAA' });
  expect(await kms.refusal('ReEncrypt', { CiphertextBlob, SourceKeyId: KeyId, DestinationKeyId: KeyId })).toBe(refusal);
});

it.each([
  ['alias/mine/a', [ALIASES, KEYS], 'none'],
  ['alias/other', [ALIASES, KEYS], DENIED],
  ['alias/mine/a', [ALIASES], DENIED],
])('CreateAlias of %s with the permission on %j', async (AliasName, resources, refusal) => {
  const kms = await callerWith(...resources.map((resource) => allow(resource, 'kms:CreateAlias')));
  expect(await kms.refusal('CreateAlias', { AliasName, TargetKeyId: await newKey(kms) })).toBe(refusal);
});

it.each([
  ['RSA_2048', DENIED],
  ['RSA_3072', 'none'],
])('a policy can demand the size of the wrapping key: %s', async (WrappingKeySpec, refusal) => {
  const Condition = { StringEquals: { 'kms:WrappingKeySpec': 'RSA_3072' } };
  const kms = await callerWith({ ...allow(KEYS, 'kms:GetParametersForImport'), Condition });
  const input = { KeyId: await newKey(kms, { Origin: 'EXTERNAL' }), WrappingAlgorithm: 'RSAES_OAEP_SHA_256' };
  expect(await kms.refusal('GetParametersForImport', { ...input, WrappingKeySpec })).toBe(refusal);
});

it('a service is no principal of the kind AWS', async () => {
  const Policy = keyPolicy('dnssec-route53.amazonaws.com', 'kms:*');
  const input = { Policy, BypassPolicyLockoutSafetyCheck: true };
  expect(await (await callerWith()).refusal('CreateKey', input)).toBe('MalformedPolicyDocumentException');
});

it('an IAM policy counts only if the key policy names the account, and its denial always counts', async () => {
  const kms = await callerWith(allow(KEYS, 'kms:DescribeKey'), { ...allow(KEYS, 'kms:DisableKey'), Effect: 'Deny' });
  const KeyId = await newKey(kms, { Policy: keyPolicy(CALLER, 'kms:PutKeyPolicy', 'kms:EnableKey', 'kms:DisableKey') });
  expect(await kms.refusal('DescribeKey', { KeyId: await newKey(kms) })).toBe('none');
  expect(await kms.refusal('DescribeKey', { KeyId })).toBe(DENIED);
  expect(await kms.refusal('EnableKey', { KeyId })).toBe('none');
  expect(await kms.refusal('DisableKey', { KeyId })).toBe(DENIED);
});
