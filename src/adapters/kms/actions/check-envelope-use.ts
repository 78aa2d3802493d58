/**
 * check-envelope-use: uses a KMS key as Amazon EBS does for an encrypted volume. It creates a grant for the volume's
 * encryption context, creates a data key without plaintext, and decrypts it with this context. Without the context, the
 * decryption must fail. This shows that the key works, but not that it matches its source.
 * https://docs.aws.amazon.com/ebs/latest/userguide/how-ebs-encryption-works.html
 */
import type { KeyMetadata } from '@aws-sdk/client-kms';
import type { Violation } from '../../../device/adapter.ts';
import { ABSENT, blocks, done } from '../../../device/kit/action.ts';
import { key } from '../../../device/kit/arguments.ts';
import { leavesNothing } from '../../../device/kit/predictions.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { object, optional, withDefault } from '../../../primitives/schema/shape.ts';
import { type KmsConnection, kmsAction } from '../connection.ts';
import { isDenied, isNamed } from '../errors.ts';
import { NOT_READY } from '../fingerprints.ts';
import { type Grant, type GrantRequest, makeGrant, revokeGrant } from '../grants.ts';
import { describeKey, inWords } from '../locate.ts';

/** The length of an XTS-AES-256 volume key. */
const DATA_KEY_BYTES = 64;

/** Returns null if the key can be tested. */
function problemOf({ KeySpec: spec, KeyUsage: usage }: KeyMetadata): string | null {
  if (spec === 'SYMMETRIC_DEFAULT' && usage === 'ENCRYPT_DECRYPT') return null;
  return `services encrypt volumes under symmetric keys only, and this is ${spec} for ${usage}`;
}

/**
 * Returns the key's own account as a principal. Everybody in this account can then use the grant if the policy of the
 * key allows it. Other accounts cannot use it.
 */
function ownAccount(kms: KmsConnection, { Arn: arn = '' }: KeyMetadata): string {
  const [, partition, account] = /^(arn:[a-z-]+):kms:[a-z0-9-]+:([0-9]{12}):/.exec(arn) ?? [];
  if (partition !== undefined) return `${partition}:iam::${account}:root`;
  throw kms.fail('argument-invalid', 'the account is not known, so set grantee: to the ARN of a principal.');
}

/** The request is the same each time a key is tested, so KMS returns an existing grant instead of a second one. */
function requestOf(kms: KmsConnection, metadata: KeyMetadata, grantee = ownAccount(kms, metadata)): GrantRequest {
  const keyId = metadata.KeyId ?? '';
  return {
    keyId,
    grantee,
    name: 'keyferry-envelope-check',
    operations: ['Decrypt', 'GenerateDataKeyWithoutPlaintext'],
    context: { 'aws:ebs:id': `vol-keyferry-check-${keyId}` },
  };
}

async function tryOut(kms: KmsConnection, request: GrantRequest, token: string, what: string): Promise<void> {
  const call = { KeyId: request.keyId, GrantTokens: [token] };
  const EncryptionContext = request.context;
  const { CiphertextBlob } = await kms.callSeen(
    'GenerateDataKeyWithoutPlaintext',
    { ...call, EncryptionContext, NumberOfBytes: DATA_KEY_BYTES },
    `make a data key under the ${what}`,
    NOT_READY,
  );
  const decrypt = `decrypt a data key with the ${what}`;
  const { Plaintext } = await kms.callSeen(
    'Decrypt',
    { ...call, EncryptionContext, CiphertextBlob },
    decrypt,
    NOT_READY,
  );
  const length = Plaintext?.length ?? 0;
  Plaintext?.fill(0);
  if (length !== DATA_KEY_BYTES) {
    throw kms.fail('verification-failed', `the ${what} returned ${length} bytes of a data key with ${DATA_KEY_BYTES}.`);
  }
  try {
    const opened = await kms.callSeen('Decrypt', { ...call, CiphertextBlob }, decrypt, NOT_READY, true);
    opened.Plaintext?.fill(0);
  } catch (error) {
    // KMS refuses the ciphertext without its context. If only the grant allows the caller to decrypt, KMS denies the
    // call instead.
    if (isDenied(error) || isNamed(error, 'InvalidCiphertextException')) return;
    throw error;
  }
  throw kms.fail('verification-failed', `the ${what} decrypts a data key without its encryption context.`);
}

/** Revokes the grant. Returns null, or a message if the grant may still exist. */
async function revokeOrExplain(
  kms: KmsConnection,
  request: GrantRequest,
  grant: Grant,
  what: string,
): Promise<string | null> {
  try {
    await revokeGrant(kms, request.keyId, grant);
    return null;
  } catch (error) {
    if (!(error instanceof KeyferryError)) throw error;
    return (
      `the grant ${grant.id} of ${request.grantee} on the ${what} may still exist (${error.message}) ` +
      `Revoke it: aws kms revoke-grant --key-id ${request.keyId} --grant-id ${grant.id}`
    );
  }
}

export const checkEnvelopeUse = kmsAction({
  spec: {
    name: 'check-envelope-use',
    summary: 'Test that a KMS key works for encrypted volumes. This does not prove that it matches its source',
    predict: leavesNothing,
    effect: 'change',
    input: object({
      key: key('The KMS key'),
      service: withDefault(
        { kind: 'enum', values: ['ebs'], description: 'The AWS service whose use of the key is tested' },
        'ebs',
      ),
      grantee: optional({
        kind: 'string',
        pattern: '^arn:aws[a-z-]*:(iam|sts)::[0-9]{12}:[a-zA-Z0-9+=,.@:/_-]{1,220}$',
        description: 'ARN of the principal who gets a grant during the check. Default: the account of the key',
      }),
    }),
    outputs: {
      method: { type: 'string', lifetime: 'permanent', description: 'functional' },
      strength: { type: 'string', lifetime: 'permanent', description: 'none: nothing was compared' },
    },
    deviceCalls: { DescribeKey: 1, CreateGrant: 1, RevokeGrant: 1 },
    role: { kind: 'prove', method: 'method', strength: 'strength' },
  },
  preview: async (kms, { key }) => (key === undefined ? [] : blocks(problemOf(await describeKey(kms, key)))),
  async perform(kms, { args: { key: ref, grantee } }) {
    const what = inWords(ref.locator);
    const metadata = await describeKey(kms, ref);
    const problem = problemOf(metadata);
    if (problem !== null) throw kms.fail('capability-missing', `the ${what} was not tried: ${problem}.`);
    const request = requestOf(kms, metadata, grantee);
    const grant = await makeGrant(kms, request, what);
    let failure: unknown = null;
    try {
      await tryOut(kms, request, grant.token, what);
    } catch (error) {
      failure = error;
    }
    const leftover = await revokeOrExplain(kms, request, grant, what);
    if (failure !== null) throw withLeftover(failure, leftover);
    const violations: readonly Violation[] =
      leftover === null ? [] : [{ code: 'attribute-mismatch', message: `${kms.name}: ${leftover}` }];
    return done({ method: 'functional', strength: 'none' }, violations);
  },
  /**
   * Without an answer, the check has proven nothing, so it counts as not done. When it is repeated, KMS returns the
   * same grant, which is then revoked.
   */
  reconcile: async () => ABSENT,
});

/**
 * If the grant was revoked, the key is unchanged and the outcome is `not-applied`. If the grant may still exist, the
 * message names it.
 */
function withLeftover(failure: unknown, leftover: string | null): unknown {
  if (!(failure instanceof KeyferryError)) return failure;
  const outcome = leftover === null ? 'not-applied' : 'applied';
  const message = leftover === null ? failure.message : `${failure.message} Besides, ${leftover}`;
  return new KeyferryError(failure.code, message, { ...failure.toRecord(), outcome, cause: failure });
}
