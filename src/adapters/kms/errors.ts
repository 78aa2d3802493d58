/**
 * Turns errors of KMS, the SDK and the network into KeyferryErrors. `outcome` says what happened in KMS: if the reply
 * to a changing call is lost, the outcome is `unknown`.
 */
import { type CallOutcome, KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import {
  AWAY,
  CONNECTION_ENDED,
  DENIED,
  type Meaning,
  meaningOf,
  NO_KMS,
  NO_KMS_ANSWER,
  OPERATION_MISSING,
  type SdkError,
  SIGN_IN,
  SIGN_IN_ENDED,
  UNHEARD_OF,
} from './error-meanings.ts';
import { isChanging, isConfidential, type OperationName } from './operations.ts';

export interface FailureContext {
  /** Name in the devices file. */
  readonly device: string;
  readonly operation: OperationName;
  /** Describes the call for messages, for example `create the key "payments-1"`. */
  readonly what: string;
  /** The host that was called, for messages. */
  readonly endpoint: string;
  readonly region: string;
  /** The profile that the devices file names. */
  readonly profile?: string;
  /** True if the call creates a multi-Region key. */
  readonly isMultiRegion?: boolean;
  /** See KmsTransport. */
  readonly clockOffsetMs?: number;
  /**
   * Describes the endpoint, as its earlier answers have shown it. Absent before the first answer.
   * kms: the endpoint answers in the format of KMS.
   * lacking: the endpoint answers in the format of KMS, but does not have this operation.
   */
  readonly endpointIs?: 'kms' | 'lacking';
}

/**
 * AWS refuses signatures that are older than this. https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_sigv.html
 */
const MAX_OFFSET_MS = 5 * 60_000;

/** Says how wrong the clock of this computer is. Null: AWS accepts its signatures. */
export function clockProblem(offsetMs = 0): string | null {
  if (Math.abs(offsetMs) < MAX_OFFSET_MS) return null;
  const minutes = Math.round(Math.abs(offsetMs) / 60_000);
  return `the clock of this computer is ${minutes} minutes ${offsetMs > 0 ? 'behind' : 'ahead of'} that of AWS`;
}

/** A wrong clock has the same error as a wrong secret key. */
function credentialsMeaning(meaning: Meaning, { clockOffsetMs }: FailureContext): Meaning {
  const words = meaning.code === 'credentials-refused' ? clockProblem(clockOffsetMs) : null;
  return words === null ? meaning : { ...meaning, words, hint: 'Set the clock of this computer. Then try again.' };
}

const KNOWN_ENDPOINTS = { unknown: NO_KMS, kms: NO_KMS_ANSWER, lacking: OPERATION_MISSING } as const;

/**
 * Turns an error of KMS, the SDK or the network into a KeyferryError. Returns all other errors unchanged: they are
 * KeyferryErrors already, or bugs.
 */
export function asKmsError(error: unknown, context: FailureContext): unknown {
  if (error instanceof KeyferryError || !(error instanceof Error)) return error;
  const generalMeaning = meaningOf(error);
  if (generalMeaning === null) return error;
  const meaning =
    generalMeaning === NO_KMS
      ? KNOWN_ENDPOINTS[context.endpointIs ?? 'unknown']
      : credentialsMeaning(generalMeaning, context);
  const isUnknown = meaning.kind === 'unanswered' && isChanging(context.operation);
  const outcome: CallOutcome = isUnknown ? 'unknown' : 'not-applied';
  const code = isUnknown && meaning.code === 'device-busy' ? 'outcome-unknown' : meaning.code;
  const { scope, hint } = { ...meaning, ...permissionDetails(error, context, meaning) };
  return new KeyferryError(code, messageOf(error, meaning, context, isUnknown), {
    outcome,
    device: context.device,
    operation: context.operation,
    native: { name: nativeName(error) },
    // The SDK's error contains the message of the service, which may repeat confidential input.
    ...(isConfidential(context.operation) ? {} : { cause: error }),
    scope,
    // A firewall that drops packets ends the very first call like this.
    hint: meaning === CONNECTION_ENDED && context.endpointIs === undefined ? AWAY.hint : hint,
  });
}

/**
 * These operations do not concern a single key, so the run stops if one of them is denied. Other denials may come from
 * the policy of one key.
 */
const ACCOUNT_WIDE: ReadonlySet<OperationName> = new Set(['CreateKey', 'ListAliases', 'ListKeys']);
const ALSO_NEEDED: Readonly<Partial<Record<OperationName, string>>> = {
  CreateKey: ' and kms:TagResource',
  CreateAlias: ', on the alias and on the key',
  DeleteAlias: ', on the alias and on the key',
  UpdateAlias: ', on the alias and on both keys',
};

/** ReEncrypt is the only operation whose permissions have other names (API reference, ReEncrypt). */
const permissionOf = (operation: OperationName): string =>
  operation === 'ReEncrypt' ? 'kms:ReEncryptFrom and kms:ReEncryptTo' : `kms:${operation}`;

/**
 * The end of AWS's message if a policy denies a call or lacks a permission. It names the kind of policy, and nothing of
 * the request. https://docs.aws.amazon.com/IAM/latest/UserGuide/troubleshoot_access-denied.html
 */
const DENYING = /with an explicit deny in an? ([\w -]+? policy|permissions boundary)/;
const LACKING = /because no ([\w -]+? policy|permissions boundary) allows/;

function permissionDetails(
  { message }: Error,
  { operation, profile, isMultiRegion }: FailureContext,
  meaning: Meaning,
): Pick<Meaning, 'scope' | 'hint'> {
  const signIn = meaning === SIGN_IN_ENDED ? SIGN_IN.exec(message)?.[0] : undefined;
  if (signIn !== undefined)
    return { hint: `Run: ${signIn}${profile === undefined ? '' : ` --profile ${profile}`}. Then try again.` };
  if (meaning !== DENIED) return {};
  const scope = ACCOUNT_WIDE.has(operation) ? 'run' : 'item';
  // Developer guide, `create-primary-keys` and `multi-region-auth-slr`.
  const role = isMultiRegion === true ? ' A multi-Region key also needs iam:CreateServiceLinkedRole.' : '';
  const [, denying] = DENYING.exec(message) ?? [];
  if (denying !== undefined)
    return {
      scope,
      hint: `Change the ${denying} that denies ${permissionOf(operation)}. Permissions in other policies do not help.${role}`,
    };
  const [, lacking = 'identity-based policy'] = LACKING.exec(message) ?? [];
  const place = /^(identity|resource)-based/.test(lacking)
    ? "in its IAM policy or the key's policy"
    : `in the ${lacking}`;
  return {
    scope,
    hint: `Allow the caller ${permissionOf(operation)}${ALSO_NEEDED[operation] ?? ''}, ${place}.${role}`,
  };
}

function messageOf(error: Error, meaning: Meaning, context: FailureContext, isUnknown: boolean): string {
  const { device, what, operation, endpoint, region, profile } = context;
  const where = meaning.code === 'device-unreachable' || meaning === CONNECTION_ENDED ? ` at ${endpoint}` : '';
  const status = meaning === NO_KMS || meaning === NO_KMS_ANSWER ? statusOf(error) : '';
  const credentialSource =
    meaning.code === 'credentials-refused'
      ? ` (${profile === undefined ? '' : `profile ${profile}, `}region ${region})`
      : '';
  const lacking = meaning.code === 'capability-missing' ? ` kms:${operation}` : '';
  const permission = meaning.code === 'permission-missing' ? ` ${permissionOf(operation)}` : lacking;
  const doubt = isUnknown ? '; AWS KMS may have done it' : '';
  const quote = quotedMessage(error, meaning, operation);
  return `${device}: could not ${what}${where}: ${meaning.words}${status}${permission}${credentialSource}${quote}${doubt}.`;
}

function statusOf({ $metadata: answer }: SdkError): string {
  return answer?.httpStatusCode === undefined ? '' : ` (HTTP ${answer.httpStatusCode})`;
}

const MAX_QUOTED = 300;

/**
 * Quotes the message of KMS, because it helps people to correct wrong parameters and policies. For operations with key
 * material or data, only the kind of policy is quoted, because the rest of the message could contain this data.
 */
function quotedMessage(error: Error, meaning: Meaning, operation: OperationName): string {
  const isHelpful = meaning.code === 'argument-invalid' || meaning === UNHEARD_OF || meaning === DENIED;
  if (!isHelpful) return '';
  const reason = meaning === DENIED ? (DENYING.exec(error.message) ?? LACKING.exec(error.message))?.[0] : undefined;
  const message = isConfidential(operation) ? (reason ?? '') : error.message;
  // The SDK writes `UnknownError` if the service sent no message.
  if (message === '' || message === 'UnknownError') return '';
  // biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are exactly what must not reach a terminal
  const text = message.replace(/[\u0000-\u001f\u007f-\u009f]+/g, ' ').replace(/\.$/, '');
  return ` ("${text.length > MAX_QUOTED && reason !== undefined ? reason : text.slice(0, MAX_QUOTED)}")`;
}

const nativeName = (error: SdkError): string =>
  error.name === 'Error' && typeof error.code === 'string' ? error.code : error.name;

/** True if KMS said that the caller lacks a permission. */
export const isDenied = (error: unknown): error is KeyferryError =>
  error instanceof KeyferryError && error.code === 'permission-missing';

/** True if KMS answered with one of these error names. */
export const isNamed = (error: unknown, ...names: readonly string[]): error is KeyferryError =>
  error instanceof KeyferryError && error.native !== undefined && names.includes(error.native.name);

/** For `catch`, if the caller can do without the answer. */
export function nullIfDenied(error: unknown): null {
  if (isDenied(error)) return null;
  throw error;
}
