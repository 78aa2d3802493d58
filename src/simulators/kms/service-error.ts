/**
 * The errors of AWS KMS: a name and a message. Errors of the client have status 400, as in the real service, although
 * the published service model says otherwise. Errors of the simulator itself are KMSInternalException with status 500.
 */
import type { HttpResponse } from './http-messages.ts';

export type ServiceErrorName =
  | 'AccessDeniedException'
  | 'AlreadyExistsException'
  | 'ConflictException'
  | 'CustomKeyStoreNotFoundException'
  | 'DependencyTimeoutException'
  | 'DisabledException'
  | 'DryRunOperationException'
  | 'ExpiredImportTokenException'
  | 'IncompleteSignatureException'
  | 'IncorrectKeyException'
  | 'IncorrectKeyMaterialException'
  | 'InvalidAliasNameException'
  | 'InvalidArnException'
  | 'InvalidCiphertextException'
  | 'InvalidGrantIdException'
  | 'InvalidGrantTokenException'
  | 'InvalidImportTokenException'
  | 'InvalidKeyUsageException'
  | 'InvalidMarkerException'
  | 'InvalidSignatureException'
  | 'KMSInternalException'
  | 'KMSInvalidMacException'
  | 'KMSInvalidSignatureException'
  | 'KMSInvalidStateException'
  | 'LimitExceededException'
  | 'MalformedPolicyDocumentException'
  | 'MissingAuthenticationTokenException'
  | 'NotAuthorizedException'
  | 'NotFoundException'
  | 'SerializationException'
  | 'TagException'
  | 'ThrottlingException'
  | 'UnknownOperationException'
  | 'UnrecognizedClientException'
  | 'UnsupportedOperationException'
  | 'ValidationException';

const STATUS: Readonly<Partial<Record<ServiceErrorName, number>>> = {
  KMSInternalException: 500,
  DependencyTimeoutException: 503,
};

export class ServiceError extends Error {
  override readonly name: ServiceErrorName;

  constructor(name: ServiceErrorName, message: string) {
    super(message);
    this.name = name;
  }

  get status(): number {
    return STATUS[this.name] ?? 400;
  }

  /**
   * Some errors of the real service have no message. AccessDeniedException has the field `Message` with a capital
   * letter.
   */
  get body(): Readonly<Record<string, string>> {
    if (this.message === '') return { __type: this.name };
    return { __type: this.name, [this.name === 'AccessDeniedException' ? 'Message' : 'message']: this.message };
  }
}

export function refuse(name: ServiceErrorName, message = ''): never {
  throw new ServiceError(name, message);
}

export function jsonResponse(status: number, requestId: string, body: unknown): HttpResponse {
  const bytes = body === null ? Buffer.alloc(0) : Buffer.from(JSON.stringify(body), 'utf8');
  return {
    status,
    headers: {
      'content-type': 'application/x-amz-json-1.1',
      'content-length': String(bytes.length),
      'x-amzn-requestid': requestId,
      'cache-control': 'no-cache, no-store, must-revalidate, private',
    },
    body: bytes,
  };
}
