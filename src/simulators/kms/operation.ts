/**
 * Defines operations of the simulated service: the shape of their input, the context in which they run, and the pages
 * of list operations.
 */

import { findKey } from './find-key.ts';
import type { WrappingKeys } from './import-token.ts';
import type { Caller } from './key-policy.ts';
import type { KeyRecord } from './key-record.ts';
import type { Entry, StateView } from './key-store.ts';
import { refuse } from './service-error.ts';

export interface OperationContext extends Caller {
  readonly nowMs: number;
  /** Operations read the state through this view. A planned fault may make the view return an older state. */
  readonly view: StateView;
  readonly secret: Buffer;
  readonly wrappingKeys: WrappingKeys;
  readonly areTokensLenient: boolean;
  /** How long a rotation of imported material takes, in milliseconds. */
  readonly rotationMs: number;
  /**
   * Makes one atomic change. `act` sees the newest state and returns the new entries and the result. If it throws,
   * nothing changes.
   */
  change<T>(act: (state: StateView) => Change<T>): T;
  /** The other Regions of the account that have a multi-Region key with this id. */
  regionsWith(id: string): readonly string[];
  /** A key as it is in another Region. */
  keyIn(region: string, id: string): KeyRecord | undefined;
  /** Like `change`, in another Region of the account. */
  changeIn(region: string, act: (state: StateView) => readonly Entry[]): void;
}

export interface Change<T> {
  readonly entries: readonly Entry[];
  readonly result: T;
}

/** Null: an empty body, as for CreateAlias. */
export type Output = Readonly<Record<string, unknown>> | null;

export interface Operation {
  /** True for Describe, List and Get operations. Because of eventual consistency, they may see an older state. */
  readonly isRead: boolean;
  /** Throws or rejects with ServiceError. */
  run(context: OperationContext, body: unknown): Output | Promise<Output>;
}

type Act<M extends Members> = (context: OperationContext, input: InputOf<M>) => Output | Promise<Output>;

const operation = <M extends Members>(isRead: boolean, members: M, act: Act<M>): Operation => ({
  isRead,
  run: (context, body) => act(context, readInput(members, body)),
});

export const readOperation = <M extends Members>(members: M, act: Act<M>): Operation => operation(true, members, act);
export const changeOperation = <M extends Members>(members: M, act: Act<M>): Operation =>
  operation(false, members, act);

/** An operation that changes only the key in `KeyId` and has no output. `update` returns the new record, or refuses. */
export const keyUpdate = <M extends Members>(
  members: M,
  update: (key: KeyRecord, input: InputOf<M>, context: OperationContext) => KeyRecord,
): Operation =>
  changeOperation({ KeyId: requiredKeyId, ...members }, (context, input) =>
    context.change((state) => {
      const key = findKey(state, context.place, (input as InputOf<{ KeyId: typeof requiredKeyId }>).KeyId);
      return { entries: [{ kind: 'key', key: update(key, input as InputOf<M>, context) }], result: null };
    }),
  );

/** Collects all problems of an input, because the service reports them together. */
type Problems = string[];

/**
 * Describes one member of an operation's input as in the service model: type, length, pattern, enum. It checks requests
 * with the messages of the real service and gives the operation typed input. Unknown members are ignored, as AWS JSON
 * services do.
 */
export interface Member<T, Required extends boolean = boolean> {
  readonly isRequired: Required;
  /** `path` is spelled as in the real service's messages, such as `tags.1.member.tagKey`. */
  read(value: unknown, path: string, problems: Problems): T;
}

type AnyMember = Member<unknown>;
export type Members = Readonly<Record<string, AnyMember>>;
type Read<M> = M extends Member<infer T> ? T : never;
export type InputOf<M extends Members> = {
  readonly [K in keyof M as M[K]['isRequired'] extends true ? K : never]: Read<M[K]>;
} & {
  readonly [K in keyof M as M[K]['isRequired'] extends true ? never : K]: Read<M[K]> | undefined;
};

const optional = <T>(read: Member<T>['read']): Member<T, false> => ({ isRequired: false, read });
export const required = <T>({ read }: Member<T>): Member<T, true> => ({ isRequired: true, read });

const violation = (shown: string, path: string, rule: string): string =>
  `Value ${shown} at '${path}' failed to satisfy constraint: Member must ${rule}`;
const mistyped = (type: string): never => refuse('SerializationException', `Member cannot be converted to ${type}`);

export interface TextRules {
  readonly min?: number;
  readonly max?: number;
  readonly pattern?: RegExp;
}

function readText(value: unknown, path: string, problems: Problems, { min = 0, max, pattern }: TextRules): string {
  if (typeof value !== 'string') return mistyped('a string');
  const shown = `'${value}'`;
  if (value.length < min) problems.push(violation(shown, path, `have length greater than or equal to ${min}`));
  if (max !== undefined && value.length > max)
    problems.push(violation(shown, path, `have length less than or equal to ${max}`));
  if (pattern !== undefined && !pattern.test(value))
    problems.push(violation(shown, path, `satisfy regular expression pattern: ${pattern.source}`));
  return value;
}

export const text = (rules: TextRules = {}): Member<string, false> =>
  optional((value, path, problems) => readText(value, path, problems, rules));

export const oneOf = <const V extends string>(values: readonly V[]): Member<V, false> =>
  optional((value, path, problems) => {
    if (typeof value !== 'string') return mistyped('a string');
    if (!values.some((allowed) => allowed === value))
      problems.push(violation(`'${value}'`, path, `satisfy enum value set: [${values.join(', ')}]`));
    return value as V;
  });

export const flag: Member<boolean, false> = optional((value) =>
  typeof value === 'boolean' ? value : mistyped('a boolean'),
);

export const integer = (min: number, max: number): Member<number, false> =>
  optional((value, path, problems) => {
    if (typeof value !== 'number' || !Number.isInteger(value)) return mistyped('an integer');
    if (value < min) problems.push(violation(`'${value}'`, path, `have value greater than or equal to ${min}`));
    if (value > max) problems.push(violation(`'${value}'`, path, `have value less than or equal to ${max}`));
    return value;
  });

/** Converts seconds since the epoch, with or without fractions, to milliseconds. */
export const time: Member<number, false> = optional((value) =>
  typeof value === 'number' && Number.isFinite(value) ? value * 1000 : mistyped('a timestamp'),
);

const BASE64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/;

/** Error messages never contain the bytes, because they may be plaintext. */
export const blob = (max: number): Member<Uint8Array, false> =>
  optional((value, path, problems) => {
    if (typeof value !== 'string' || !BASE64.test(value)) return mistyped('a blob: it is not base64');
    const bytes = Buffer.from(value, 'base64');
    const shown = `'java.nio.HeapByteBuffer[pos=0 lim=${bytes.length} cap=${bytes.length}]'`;
    if (bytes.length < 1) problems.push(violation(shown, path, 'have length greater than or equal to 1'));
    if (bytes.length > max) problems.push(violation(shown, path, `have length less than or equal to ${max}`));
    return bytes;
  });

export const listOf = <T>(of: Member<T>, max?: number): Member<readonly T[], false> =>
  optional((value, path, problems) => {
    if (!Array.isArray(value)) return mistyped('a list');
    if (max !== undefined && value.length > max)
      problems.push(violation(`'[…]'`, path, `have length less than or equal to ${max}`));
    return value.map((one: unknown, at) => of.read(one, `${path}.${at + 1}.member`, problems));
  });

export const textMap: Member<Readonly<Record<string, string>>, false> = optional((value) => {
  if (!isRecord(value)) return mistyped('a map');
  for (const one of Object.values(value)) if (typeof one !== 'string') mistyped('a string');
  return value as Readonly<Record<string, string>>;
});

export const structure = <M extends Members>(members: M): Member<InputOf<M>, false> =>
  optional((value, path, problems) => readMembers(members, value, `${path}.`, problems));

/** Throws ServiceError `SerializationException` or `ValidationException`. */
function readInput<M extends Members>(members: M, value: unknown): InputOf<M> {
  const problems: Problems = [];
  const input = readMembers(members, value, '', problems);
  if (problems.length === 0) return input;
  const count = problems.length === 1 ? '1 validation error' : `${problems.length} validation errors`;
  return refuse('ValidationException', `${count} detected: ${problems.join('; ')}`);
}

function readMembers<M extends Members>(members: M, value: unknown, prefix: string, problems: Problems): InputOf<M> {
  if (!isRecord(value)) return mistyped('a structure');
  const input: Record<string, unknown> = {};
  for (const [name, member] of Object.entries(members)) {
    const path = `${prefix}${name.charAt(0).toLowerCase()}${name.slice(1)}`;
    const memberValue = Object.hasOwn(value, name) ? value[name] : undefined;
    if (memberValue !== undefined && memberValue !== null) input[name] = member.read(memberValue, path, problems);
    else if (member.isRequired) problems.push(violation('null', path, 'not be null'));
  }
  return input as InputOf<M>;
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/**
 * A request for one page of a list. The marker contains the name of the last item of the previous page. Changes between
 * two pages therefore neither repeat nor skip other items.
 */
export interface PageRequest {
  readonly limit: number | undefined;
  readonly marker: string | undefined;
  readonly defaultLimit: number;
  readonly maxLimit: number;
}

export interface Page<T> {
  readonly items: readonly T[];
  readonly rest: Readonly<Record<string, unknown>>;
}

/** `items` must be sorted by `nameOf`. Throws ServiceError `InvalidMarkerException`. */
export function pageOf<T>(items: readonly T[], nameOf: (item: T) => string, request: PageRequest): Page<T> {
  const limit = Math.min(request.limit ?? request.defaultLimit, request.maxLimit);
  const after = request.marker === undefined ? undefined : readMarker(request.marker);
  const start = after === undefined ? 0 : firstAfter(items, nameOf, after);
  const page = items.slice(start, start + limit);
  const last = page.at(-1);
  if (last === undefined || start + limit >= items.length) return { items: page, rest: { Truncated: false } };
  return { items: page, rest: { Truncated: true, NextMarker: makeMarker(nameOf(last)) } };
}

const MARK = 'kf1:';
const makeMarker = (name: string): string => Buffer.from(MARK + name, 'utf8').toString('base64url');

function readMarker(marker: string): string {
  const text = Buffer.from(marker, 'base64url').toString('utf8');
  return text.startsWith(MARK) ? text.slice(MARK.length) : refuse('InvalidMarkerException', 'Invalid marker');
}

function firstAfter<T>(items: readonly T[], nameOf: (item: T) => string, name: string): number {
  let low = 0;
  let high = items.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    const item = items[middle];
    if (item !== undefined && nameOf(item) <= name) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The members below occur in many operations. Their limits are from the service model. */
const KEY_ID_MAX = 2048;

export const keyId = text({ min: 1, max: KEY_ID_MAX });
export const requiredKeyId = required(keyId);
const grantTokens = listOf(text({ min: 1, max: 8192 }), 10);

export const paging = {
  Limit: integer(1, 1000),
  Marker: text({ min: 1, max: 1024, pattern: /^[\u0020-\u00FF]*$/ }),
};

export const tag = structure({
  TagKey: required(text({ min: 1, max: 128 })),
  TagValue: required(text({ max: 256 })),
});

export const policyText = text({ min: 1, max: 131_072, pattern: /^[\t\n\r\u0020-\u00FF]+$/ });
export const policyName = text({ min: 1, max: 128, pattern: /^[\w]+$/ });
export const description = text({ max: 8192 });

/** Members of every cryptographic operation. Grant tokens are ignored, because policies are not enforced. */
export const cryptographic = { GrantTokens: grantTokens, DryRun: flag };
export const encryptionAlgorithm = oneOf(['SYMMETRIC_DEFAULT', 'RSAES_OAEP_SHA_1', 'RSAES_OAEP_SHA_256', 'SM2PKE']);
/** The attestation document of a Nitro enclave. */
export const recipient = structure({
  KeyEncryptionAlgorithm: oneOf(['RSAES_OAEP_SHA_256']),
  AttestationDocument: blob(262_144),
});
export const region = text({ min: 1, max: 32, pattern: /^([a-z]+-){2,3}\d+$/ });
export const principal = text({ min: 1, max: 256, pattern: /^[\w+=,.@:/-]+$/ });

/**
 * Refuses attestation documents of Nitro enclaves. The error is ValidationException, because most of these operations
 * do not have UnsupportedOperationException.
 */
export function refuseRecipient(attestation: unknown): void {
  if (attestation !== undefined) refuse('ValidationException', 'Nitro enclaves (Recipient) are not simulated.');
}
