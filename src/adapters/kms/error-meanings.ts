/**
 * Gives a meaning to every error of KMS, the SDK and the network. Errors of AWS KMS are recognised by name alone: KMS
 * does not send the status codes that AWS documents, and messages may be empty. For other services, the HTTP status
 * counts too.
 */
import { PROXY_FAILED, PROXY_HINT } from '../../device/kit/proxy.ts';
import type { ErrorCode, ErrorScope } from '../../primitives/errors/codes.ts';

export interface Meaning {
  readonly code: ErrorCode;
  readonly words: string;
  readonly scope?: ErrorScope;
  readonly hint?: string;
  /** refused: KMS did nothing. unanswered: KMS may have carried out a changing call. Default: refused. */
  readonly kind?: 'refused' | 'unanswered';
}

const CREDENTIALS_HINT =
  'Renew the credentials that the AWS SDK finds (profile, environment, role), check the clock, then try again';
const credentials = (words: string): Meaning => ({ code: 'credentials-refused', words, hint: CREDENTIALS_HINT });
/**
 * The command that the AWS SDK names in its message if a session of `aws login` or IAM Identity Center (SSO) has ended.
 */
export const SIGN_IN = /\baws (?:sso )?login\b/;
export const SIGN_IN_ENDED: Meaning = credentials('the sign-in to AWS has expired, or there was none');
/** The SDK's words for a profile with `mfa_serial`. Unlike the program aws, the SDK does not ask for the code. */
const MFA_NEEDED = /requires multi-factor authentication/;
const NO_MFA_CODE: Meaning = {
  ...credentials('the profile needs an MFA code, for which keyferry cannot ask'),
  hint: 'Run: eval "$(aws configure export-credentials --profile NAME --format env)". Then try again without the setting "profile" and without AWS_PROFILE.',
};
/** The names of the errors for a call above a request quota. */
export const THROTTLING: readonly string[] = [
  'ThrottlingException',
  'Throttling',
  'TooManyRequestsException',
  'RequestLimitExceeded',
];
const BUSY: Meaning = { code: 'device-busy', words: 'AWS KMS is throttling' };
const INTERNAL: Meaning = { code: 'device-busy', words: 'AWS KMS had an internal error', kind: 'unanswered' };
export const CONNECTION_ENDED: Meaning = {
  code: 'device-busy',
  words: 'the connection ended without an answer',
  kind: 'unanswered',
};
export const AWAY: Meaning = {
  code: 'device-unreachable',
  words: 'it cannot be reached',
  hint: `Check the endpoint and the network. ${PROXY_HINT}`,
};
const TLS: Meaning = {
  code: 'device-unreachable',
  words: 'its certificate is not trusted',
  hint: 'Check the endpoint and the certificate authorities that Node.js knows (NODE_EXTRA_CA_CERTS).',
};
const NO_TLS: Meaning = {
  code: 'device-unreachable',
  words: 'the server does not use TLS',
  kind: 'unanswered',
  hint: 'Check the endpoint in the devices file: http:// for one without TLS, and the port.',
};
export const DENIED: Meaning = { code: 'permission-missing', words: 'the caller is not allowed to' };
const INVALID: Meaning = { code: 'argument-invalid', words: 'a parameter is not valid' };
export const OPERATION_MISSING: Meaning = {
  code: 'capability-missing',
  words: 'the endpoint does not know the operation',
  hint: 'Use an endpoint that offers the operation. AWS KMS itself offers all that keyferry needs.',
};
const TOKEN_HINT = 'Get new import parameters and wrap the key again under their public key.';

/**
 * Exceptions of KMS and of the AWS services in front of it.
 * https://docs.aws.amazon.com/kms/latest/APIReference/CommonErrors.html
 */
const NAMED: Readonly<Record<string, Meaning>> = {
  ...Object.fromEntries(THROTTLING.map((name) => [name, BUSY])),
  ConflictException: { code: 'device-busy', words: 'another request is changing the same thing' },
  KMSInternalException: INTERNAL,
  InternalFailure: INTERNAL,
  InternalServerError: INTERNAL,
  DependencyTimeoutException: INTERNAL,
  ServiceUnavailable: INTERNAL,
  ServiceUnavailableException: INTERNAL,
  KeyUnavailableException: INTERNAL,
  LimitExceededException: {
    code: 'device-refused',
    words: 'a resource quota of the account is used up',
    hint: 'Raise the quota (Service Quotas), or delete unneeded keys. Then run: keyferry retry',
  },
  AccessDeniedException: DENIED,
  AccessDenied: DENIED,
  NotAuthorized: DENIED,
  NotAuthorizedException: DENIED,
  UnrecognizedClientException: credentials('the access key is not known'),
  InvalidClientTokenId: credentials('the access key is not known'),
  InvalidSignatureException: credentials('the signature is wrong: a wrong secret key, a wrong region or a wrong clock'),
  IncompleteSignatureException: credentials('the signature is incomplete'),
  IncompleteSignature: credentials('the signature is incomplete'),
  MissingAuthenticationTokenException: credentials('no signature was accepted'),
  MissingAuthenticationToken: credentials('no signature was accepted'),
  ExpiredTokenException: credentials('the session token has expired'),
  ExpiredToken: credentials('the session token has expired'),
  RequestExpired: credentials('the request came too late: a wrong clock'),
  OptInRequired: credentials('the account is not subscribed to AWS KMS in this region'),
  CredentialsProviderError: credentials('the AWS SDK found no credentials'),
  TokenProviderError: credentials('the AWS SDK found no valid sign-in token'),
  NotFoundException: { code: 'key-not-found', words: 'the key or alias does not exist in this account and region' },
  InvalidGrantIdException: { code: 'key-not-found', words: 'the grant does not exist' },
  InvalidArnException: { code: 'argument-invalid', words: 'this is not the ARN of a key in this account and region' },
  DisabledException: { code: 'key-not-permitted', words: 'the key is disabled' },
  KMSInvalidStateException: { code: 'device-refused', words: 'the state of the key does not allow it' },
  InvalidKeyUsageException: { code: 'key-not-permitted', words: 'the usage or spec of the key does not allow it' },
  AlreadyExistsException: { code: 'device-refused', words: 'it exists already' },
  InvalidAliasNameException: { code: 'argument-invalid', words: 'this is not a valid name for an alias' },
  IncorrectKeyMaterialException: {
    code: 'device-refused',
    words:
      'the KMS key has other material than this source key, or had it before the material expired, and accepts no other; or, if it never had any, ' +
      'this has not the length or the form of its key spec',
    hint:
      'Check whether this is the right source key. If it is, import it into a new KMS key, because this one accepts only its first material. A private key must ' +
      'be PKCS#8 DER of the same kind and size, and nothing after it.',
  },
  IncorrectKeyException: { code: 'device-refused', words: 'the ciphertext belongs to another key' },
  InvalidImportTokenException: {
    code: 'import-parameters-expired',
    words: 'the import token belongs to another key, or is no longer valid',
    hint: TOKEN_HINT,
  },
  ExpiredImportTokenException: {
    code: 'import-parameters-expired',
    words: 'the import token has expired',
    hint: TOKEN_HINT,
  },
  InvalidCiphertextException: {
    code: 'device-refused',
    words: 'KMS could not unwrap the key material',
    hint:
      'Likely: wrapped with another hash or another MGF1 hash than the algorithm says, under the public key of other import parameters, ' +
      'material of the wrong length, or a private key that is not PKCS#8 DER.',
  },
  ValidationException: INVALID,
  ValidationError: INVALID,
  InvalidParameterValue: INVALID,
  InvalidParameterCombination: INVALID,
  MissingParameter: INVALID,
  SerializationException: { code: 'argument-invalid', words: 'the request could not be read' },
  MalformedPolicyDocumentException: {
    code: 'argument-invalid',
    // The error of a stopped run repeats these words, but not the hint.
    words:
      'the key policy is malformed, or would lock its author out because the role or user that runs keyferry is not among its administrators',
    hint: 'Add that role or user to the input "administrators", or allow it kms:PutKeyPolicy in your own key policy. Check that each principal exists.',
  },
  TagException: { code: 'argument-invalid', words: 'the tags are not valid' },
  UnsupportedOperationException: { code: 'capability-missing', words: 'this key, region or endpoint does not support' },
  UnknownOperationException: OPERATION_MISSING,
  UnknownOperation: OPERATION_MISSING,
  UnsupportedOperation: OPERATION_MISSING,
  NotImplementedException: OPERATION_MISSING,
  NotImplemented: OPERATION_MISSING,
  InvalidAction: OPERATION_MISSING,
  KMSInvalidMacException: { code: 'verification-failed', words: 'the MAC is not that of the key' },
  KMSInvalidSignatureException: { code: 'verification-failed', words: 'the signature is not that of the key' },
  TimeoutError: CONNECTION_ENDED,
};

/**
 * Error codes of Node's sockets and TLS. The meanings AWAY and TLS are for errors that occur before anything is sent.
 */
const SYSTEM: Readonly<Record<string, Meaning>> = {
  ECONNREFUSED: AWAY,
  ENOTFOUND: AWAY,
  EAI_AGAIN: AWAY,
  EHOSTUNREACH: AWAY,
  ENETUNREACH: AWAY,
  ECONNRESET: CONNECTION_ENDED,
  ECONNABORTED: CONNECTION_ENDED,
  EPIPE: CONNECTION_ENDED,
  ETIMEDOUT: CONNECTION_ENDED,
  ERR_TLS_CERT_ALTNAME_INVALID: TLS,
  CERT_HAS_EXPIRED: TLS,
  DEPTH_ZERO_SELF_SIGNED_CERT: TLS,
  SELF_SIGNED_CERT_IN_CHAIN: TLS,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: TLS,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: TLS,
};

/** The SDK could not parse the answer. It may come from a proxy that has already passed the request on. */
export const NO_KMS: Meaning = {
  code: 'device-unreachable',
  words: 'the server is not AWS KMS',
  kind: 'unanswered',
  hint: 'Check the endpoint in the devices file, and proxies between keyferry and AWS.',
};
/** Like NO_KMS, but the endpoint has answered in the format of KMS before. */
export const NO_KMS_ANSWER: Meaning = {
  ...NO_KMS,
  words: 'the answer is not in the format of AWS KMS, and may come from a proxy',
  hint: 'Check the endpoint in the devices file, and proxies between keyferry and AWS, then try again',
};
/** Names that the SDK gives to answers that are not JSON or that name no error. KMS names all its errors. */
const NOT_IN_JSON: ReadonlySet<string> = new Set(['SyntaxError', 'TypeError', 'Unknown', 'UnknownError']);
export const UNHEARD_OF: Meaning = { code: 'device-refused', words: 'it was refused', kind: 'unanswered' };

/** The SDK adds `$metadata` to every error. It contains a status only if a server answered. */
export interface SdkError extends Error {
  readonly code?: unknown;
  readonly $metadata?: { readonly httpStatusCode?: number; readonly attempts?: number };
}

const NOT_IMPLEMENTED = 501;

/**
 * True if the service says that it does not have the operation. HTTP status 501 is enough, because some services use
 * one error name for every failure.
 */
export function isLackingOperation(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  const { name, $metadata: answer }: SdkError = error;
  const isNamed = NAMED[name] === OPERATION_MISSING || name === 'UnsupportedOperationException';
  return isNamed || answer?.httpStatusCode === NOT_IMPLEMENTED;
}

/**
 * A proxy sends these statuses when it could not reach the service, or when it received too many requests. undefined:
 * nobody answered.
 */
const OF_PROXIES: readonly (number | undefined)[] = [undefined, 429, 502, 503, 504];

/** True if the service could be reached but did not answer in the format of KMS. */
export const isForeignAnswer = (error: unknown): boolean =>
  error instanceof Error &&
  meaningOf(error) === NO_KMS &&
  !OF_PROXIES.includes((error as SdkError).$metadata?.httpStatusCode);

/** Returns null if the error comes neither from KMS nor from the network. */
export function meaningOf(error: SdkError): Meaning | null {
  if (error.$metadata?.httpStatusCode === NOT_IMPLEMENTED) return OPERATION_MISSING;
  const meaning = Object.hasOwn(NAMED, error.name) ? NAMED[error.name] : undefined;
  // Other messages of the SDK may contain the output of a program that gives out credentials, so none is quoted.
  if (/^(Credentials|Token)ProviderError$/.test(error.name) && SIGN_IN.test(error.message)) return SIGN_IN_ENDED;
  if (error.name === 'CredentialsProviderError' && MFA_NEEDED.test(error.message)) return NO_MFA_CODE;
  if (meaning !== undefined) return meaning;
  const { code } = error;
  if (code === PROXY_FAILED)
    return { ...AWAY, words: error.message, hint: 'Check the proxy, and the setting "proxy".' };
  if (typeof code === 'string' && Object.hasOwn(SYSTEM, code)) return SYSTEM[code] ?? null;
  if (error.$metadata?.httpStatusCode !== undefined) return NOT_IN_JSON.has(error.name) ? NO_KMS : UNHEARD_OF;
  if (typeof code !== 'string' || code.startsWith('ERR_INVALID_ARG')) return null;
  if (/^(EPROTO|ERR_SSL)/.test(code)) return NO_TLS;
  return code.startsWith('HPE_') ? NO_KMS : CONNECTION_ENDED;
}
