/** Writes the operations of KMS to the trace. */
import { publicFields, type TraceFields, traced } from '../../primitives/storage/trace.ts';

/** The trace shows only these fields. Policies, tokens, tag values and encryption contexts may contain secrets. */
const PUBLIC_FIELDS: ReadonlySet<string> = new Set([
  ...['KeyId', 'KeyArn', 'Arn', 'AliasName', 'TargetKeyId', 'Keys', 'Aliases', 'Tags', 'TagKey', 'TagKeys'],
  ...['KeyMetadata', 'ReplicaKeyMetadata', 'KeySpec', 'KeyUsage', 'KeyState', 'KeyManager', 'Origin', 'Enabled'],
  ...['CreationDate', 'DeletionDate', 'PendingWindowInDays', 'MultiRegion', 'ReplicaRegion', 'Limit', 'Truncated'],
  ...['WrappingAlgorithm', 'WrappingKeySpec', 'ParametersValidTo', 'ExpirationModel', 'ValidTo', 'ImportType'],
  ...['Rotations', 'RotationDate', 'RotationType', 'ImportState', 'KeyMaterialState', 'OnDemandRotationStartDate'],
  ...['EncryptionAlgorithm', 'SigningAlgorithm', 'MacAlgorithm', 'KeyAgreementAlgorithm', 'MessageType', 'DryRun'],
  ...['SignatureValid', 'MacValid', 'Operations', '$metadata', 'httpStatusCode', 'requestId', 'attempts'],
]);

/** Errors of the SDK carry the status and the id of the request, and errors of the network a code. */
function failure(error: unknown): TraceFields {
  const { name, code, $metadata } = error as NodeJS.ErrnoException & { readonly $metadata?: unknown };
  return { result: code ?? name, reply: publicFields({ $metadata }, PUBLIC_FIELDS) };
}

export const tracedOperation = <Reply>(
  region: unknown,
  call: string,
  request: object,
  work: () => Promise<Reply>,
): Promise<Reply> =>
  traced(work, () => ({
    device: typeof region === 'string' ? `kms ${region}` : 'kms',
    call,
    input: { request: publicFields(request, PUBLIC_FIELDS) },
    output: (reply) => ({ reply: publicFields(reply, PUBLIC_FIELDS) }),
    failure,
  }));
