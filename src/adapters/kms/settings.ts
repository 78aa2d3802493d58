/**
 * The settings of an AWS KMS device in the devices file. They never contain credentials: the AWS SDK finds them as in
 * every AWS program.
 */

import type { Capabilities, DeviceSettings, OpenContext } from '../../device/adapter.ts';
import { PROXY_SETTING } from '../../device/kit/proxy.ts';
import { readNumber, readText, type Values } from '../../device/kit/setting-values.ts';
import { parseDuration } from '../../primitives/schema/duration.ts';
import { type Field, type ObjectShape, optional, required } from '../../primitives/schema/shape.ts';
import type { Settle } from './connection.ts';
import { THROTTLING } from './error-meanings.ts';

/**
 * The default request quotas of one account in one region, in calls per second. keyferry stays within them, and the
 * simulated service enforces them. AWS raises them on request, so the devices file can set other values. Cryptographic
 * operations are not listed and not limited: they share a quota of thousands of calls, which a migration never reaches.
 * https://docs.aws.amazon.com/kms/latest/developerguide/requests-per-second.html
 */
export const DEFAULT_QUOTAS: Readonly<Record<string, number>> = {
  CancelKeyDeletion: 5,
  CreateAlias: 5,
  CreateGrant: 50,
  CreateKey: 5,
  DeleteAlias: 15,
  DeleteImportedKeyMaterial: 15,
  DescribeKey: 2000,
  DisableKey: 5,
  EnableKey: 5,
  GetKeyLastUsage: 5,
  GetKeyPolicy: 1000,
  GetParametersForImport: 1,
  GetPublicKey: 2000,
  ImportKeyMaterial: 15,
  ListAliases: 500,
  ListKeyRotations: 100,
  ListKeys: 500,
  ListResourceTags: 2000,
  PutKeyPolicy: 15,
  ReplicateKey: 5,
  RevokeGrant: 50,
  RotateKeyOnDemand: 5,
  ScheduleKeyDeletion: 15,
  TagResource: 10,
  UntagResource: 5,
  UpdateAlias: 5,
  UpdateKeyDescription: 5,
};

/** Older editions of the same page give these quotas, so an account may still have them. */
const OLDER_QUOTAS: Readonly<Record<string, number>> = { GetParametersForImport: 0.25 };

export const REGION = {
  kind: 'string',
  pattern: '^[a-z]{2,4}(-[a-z]+)+-[0-9]$',
  description: 'the region, for example eu-west-1',
} as const;
export const ACCOUNT = { kind: 'string', pattern: '^[0-9]{12}$' } as const;

export const SHARED_SETTINGS: Readonly<Record<string, Field>> = {
  quotas: optional({
    kind: 'map',
    of: { kind: 'number' },
    keyPattern: '^[A-Z][A-Za-z]+$',
    description:
      'the allowed calls per second for each operation whose quota in your account differs from the AWS default. 0 means no limit',
  }),
  'settle-reads': optional({
    kind: 'integer',
    minimum: 1,
    description:
      'a new object may appear late. keyferry believes that an object does not exist only after this many searches in a row have not found it',
  }),
  'settle-interval': optional({ kind: 'duration', description: 'the time between the searches of settle-reads' }),
  'settle-new-key': optional({
    kind: 'duration',
    description:
      'how long AWS KMS may take to list a new key. If the reply to CreateKey is lost, keyferry waits this long before it creates another key. With the driver aws, the default is 5m',
  }),
  sessions: optional({
    kind: 'integer',
    minimum: 1,
    maximum: 1024,
    description: 'the largest number of requests that keyferry sends at the same time',
  }),
};

export const AWS_SETTINGS: ObjectShape = {
  kind: 'object',
  fields: {
    region: required(REGION),
    profile: optional({ kind: 'string', description: 'the profile in the AWS configuration files' }),
    endpoint: optional({
      kind: 'string',
      pattern: '^https?://',
      description:
        'a URL to use in place of the endpoint of the region. If it does not belong to AWS, keyferry reports the device as software',
    }),
    account: optional({
      ...ACCOUNT,
      description: 'the account number; needed only if the endpoint does not report it',
    }),
    proxy: PROXY_SETTING,
    timeout: optional({ kind: 'duration', description: 'the longest time for a request' }),
    ...SHARED_SETTINGS,
  },
};

const DEFAULT_SESSIONS = 32;
const DEFAULT_TIMEOUT_MS = 30_000;
const DEFAULT_SETTLE: Readonly<Record<'aws' | 'simulated', Settle>> = {
  // A change is visible within seconds in most cases, and "in some cases" only after "several minutes".
  // https://docs.aws.amazon.com/kms/latest/developerguide/accessing-kms.html#programming-eventual-consistency
  aws: { reads: 5, intervalMs: 3000, newKeyMs: 300_000 },
  // The simulated service shows a new key at once, except with the planned fault `stale`. Two reads test the settle
  // rule without a noticeable wait.
  simulated: { reads: 2, intervalMs: 10 },
};

export const readRegion = (values: Values): string => readText(values, 'region') ?? 'eu-west-1';

export function readSettle({ values, driver }: Pick<DeviceSettings, 'values' | 'driver'>): Settle {
  const usual = DEFAULT_SETTLE[driver === 'simulated' ? 'simulated' : 'aws'];
  return {
    reads: readNumber(values, 'settle-reads') ?? usual.reads,
    intervalMs: parseDuration(readText(values, 'settle-interval') ?? '') ?? usual.intervalMs,
    newKeyMs: parseDuration(readText(values, 'settle-new-key') ?? '') ?? usual.newKeyMs ?? 0,
  };
}

export const readTimeoutMs = (values: Values): number =>
  parseDuration(readText(values, 'timeout') ?? '') ?? DEFAULT_TIMEOUT_MS;

export const readSessions = (values: Values, context: Pick<OpenContext, 'sessions'>): number =>
  Math.min(context.sessions, readNumber(values, 'sessions') ?? DEFAULT_SESSIONS);

/** The calls per second for each operation in the devices file. 0: no limit. */
export const readQuotas = (values: Values, setting = 'quotas'): Readonly<Record<string, number>> =>
  typeof values[setting] === 'object' && values[setting] !== null
    ? (values[setting] as Readonly<Record<string, number>>)
    : {};

/** The default quotas with the changes of the devices file. Operations without a limit are left out. */
export const readRates = (values: Values): Readonly<Record<string, number>> =>
  Object.fromEntries(
    Object.entries({ ...DEFAULT_QUOTAS, ...readQuotas(values) }).filter(([, perSecond]) => perSecond > 0),
  );

/** A quota in the devices file is the operator's word, so it has no lower one. */
export function readLowerRates(values: Values): Capabilities['lowerRates'] {
  const stated = readQuotas(values);
  const rates = Object.entries(OLDER_QUOTAS).filter(([operation]) => stated[operation] === undefined);
  return rates.length === 0 ? undefined : { rates: Object.fromEntries(rates), refusals: THROTTLING };
}
