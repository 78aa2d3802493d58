/** Operations on the keys themselves: create, describe, list, enable, disable and schedule for deletion. */
import { randomBytes, randomUUID } from 'node:crypto';
import { keyArn } from '../arn.ts';
import { findKey } from '../find-key.ts';
import { generateMaterial, materialId, newMaterial, publicKeyOf } from '../key-material.ts';
import { metadataOf } from '../key-metadata.ts';
import { defaultPolicy, requirePolicy } from '../key-policy.ts';
import {
  deletionIn,
  isSymmetric,
  type KeyRecord,
  refusePendingDeletion,
  requireState,
  seconds,
  stateOf,
} from '../key-record.ts';
import {
  algorithmsOf,
  CUSTOMER_MASTER_KEY_SPECS,
  KEY_SPECS,
  KEY_USAGES,
  type KeySpec,
  type KeyUsage,
  rulesOf,
  specMembers,
} from '../key-specs.ts';
import {
  changeOperation,
  cryptographic,
  description,
  flag,
  integer,
  keyUpdate,
  listOf,
  oneOf,
  pageOf,
  paging,
  policyText,
  readOperation,
  required,
  requiredKeyId,
  tag,
  text,
} from '../operation.ts';
import { refuse } from '../service-error.ts';
import { withTags } from '../tags.ts';

const NO_USAGE = 'You must specify a KeyUsage value for all KMS keys except for symmetric encryption keys.';

const TWO_SPECS =
  'You cannot specify KeySpec and CustomerMasterKeySpec in the same request. CustomerMasterKeySpec is deprecated.';

export const createKey = changeOperation(
  {
    Policy: policyText,
    Description: description,
    KeyUsage: oneOf(KEY_USAGES),
    CustomerMasterKeySpec: oneOf(CUSTOMER_MASTER_KEY_SPECS),
    KeySpec: oneOf(KEY_SPECS),
    Origin: oneOf(['AWS_KMS', 'EXTERNAL', 'AWS_CLOUDHSM', 'EXTERNAL_KEY_STORE']),
    CustomKeyStoreId: text({ min: 1, max: 64 }),
    BypassPolicyLockoutSafetyCheck: flag,
    Tags: listOf(tag),
    MultiRegion: flag,
    XksKeyId: text({ min: 1, max: 128, pattern: /^[a-zA-Z0-9-_.]+$/ }),
  },
  async (context, input) => {
    const { place, nowMs } = context;
    const spec = specOf(input.KeySpec, input.CustomerMasterKeySpec);
    const usage = usageOf(spec, input.KeyUsage);
    const origin = input.Origin ?? 'AWS_KMS';
    if (origin === 'AWS_CLOUDHSM' || origin === 'EXTERNAL_KEY_STORE' || input.CustomKeyStoreId !== undefined)
      return refuse('UnsupportedOperationException', 'Custom key stores are not simulated.');
    if (input.Policy !== undefined) requirePolicy(input.Policy, context, input.BypassPolicyLockoutSafetyCheck === true);
    const tags = withTags([], input.Tags ?? []);
    const isMultiRegion = input.MultiRegion === true;
    const id = isMultiRegion ? `mrk-${randomBytes(16).toString('hex')}` : randomUUID();
    const bytes = origin === 'AWS_KMS' ? await generateMaterial(spec, place) : null;
    const key: KeyRecord = {
      ...{ id, spec, usage, origin, isMultiRegion, createdMs: nowMs, isEnabled: true, deletion: null, tags },
      description: input.Description ?? '',
      policy: input.Policy ?? defaultPolicy(place),
      materials: bytes === null ? [] : [newMaterial(materialId(context.secret, id, bytes), bytes)],
      token: { newest: null },
      rotation: null,
      onDemandRotations: 0,
    };
    return context.change(() => ({
      entries: [{ kind: 'key', key }],
      result: { KeyMetadata: metadataOf(key, place) },
    }));
  },
);

function specOf(spec: KeySpec | undefined, older: KeySpec | undefined): KeySpec {
  if (spec !== undefined && older !== undefined) return refuse('ValidationException', TWO_SPECS);
  const chosen = spec ?? older ?? 'SYMMETRIC_DEFAULT';
  if (rulesOf(chosen) === undefined) refuse('UnsupportedOperationException', `KeySpec ${chosen} is not simulated.`);
  return chosen;
}

function usageOf(spec: KeySpec, requestedUsage: KeyUsage | undefined): KeyUsage {
  const usages = rulesOf(spec)?.usages ?? [];
  if (requestedUsage === undefined)
    return spec === 'SYMMETRIC_DEFAULT' ? 'ENCRYPT_DECRYPT' : refuse('ValidationException', NO_USAGE);
  if (!usages.includes(requestedUsage))
    return refuse('ValidationException', `KeyUsage ${requestedUsage} is not compatible with KeySpec ${spec}`);
  return requestedUsage;
}

export const describeKey = readOperation(
  { KeyId: requiredKeyId, GrantTokens: cryptographic.GrantTokens },
  ({ view, place, regionsWith }, { KeyId }) => {
    const key = findKey(view, place, KeyId, 'keys-and-aliases');
    return { KeyMetadata: metadataOf(key, place, key.isMultiRegion ? regionsWith(key.id) : []) };
  },
);

export const listKeys = readOperation(paging, ({ view, place }, { Limit, Marker }) => {
  const { items, rest } = pageOf(view.keys(), ({ id }) => id, {
    ...{ limit: Limit, marker: Marker, defaultLimit: 100, maxLimit: 1000 },
  });
  return { Keys: items.map(({ id }) => ({ KeyId: id, KeyArn: keyArn(place, id) })), ...rest };
});

export const getPublicKey = readOperation(
  { KeyId: requiredKeyId, GrantTokens: cryptographic.GrantTokens },
  ({ view, place }, { KeyId }) => {
    const key = findKey(view, place, KeyId, 'keys-and-aliases');
    if (isSymmetric(key) || rulesOf(key.spec)?.kind === 'hmac')
      return refuse(
        'UnsupportedOperationException',
        `${keyArn(place, key.id)} keySpec is ${key.spec} which is not valid for GetPublicKey.`,
      );
    requireState(key, place, 'Enabled');
    return {
      KeyId: keyArn(place, key.id),
      PublicKey: publicKeyOf(key).toString('base64'),
      ...specMembers(key.spec),
      KeyUsage: key.usage,
      ...algorithmsOf(key.spec, key.usage),
    };
  },
);

/**
 * The simulated service records the uses of each key from its creation on. An earlier replica with the same id may have
 * been used before.
 */
export const getKeyLastUsage = readOperation({ KeyId: requiredKeyId }, ({ view, place }, { KeyId }) => {
  const key = findKey(view, place, KeyId);
  const usage = view.usage(key.id);
  const created = seconds(key.createdMs);
  return {
    KeyId: key.id,
    KeyLastUsage:
      usage === undefined || usage.atMs < key.createdMs
        ? {}
        : {
            Operation: usage.operation,
            Timestamp: seconds(usage.atMs),
            CloudTrailEventId: usage.requestId,
            KmsRequestId: usage.requestId,
          },
    TrackingStartDate: created,
    KeyCreationDate: created,
  };
});

const DEFAULT_WINDOW_DAYS = 30;

const switching = (isEnabled: boolean) =>
  keyUpdate({}, (key, _input, { place }) => {
    requireState(key, place, 'Enabled', 'Disabled');
    return { ...key, isEnabled };
  });

export const enableKey = switching(true);
export const disableKey = switching(false);

export const scheduleKeyDeletion = changeOperation(
  { KeyId: requiredKeyId, PendingWindowInDays: integer(1, 365) },
  ({ place, nowMs, change, regionsWith }, { KeyId, PendingWindowInDays: windowDays = DEFAULT_WINDOW_DAYS }) => {
    if (windowDays < 7 || windowDays > 30)
      return refuse('ValidationException', 'PendingWindowInDays must be between 7 and 30 days');
    return change((state) => {
      const key = findKey(state, place, KeyId);
      refusePendingDeletion(key, place);
      const hasReplicas = key.replication === undefined && key.isMultiRegion && regionsWith(key.id).length > 0;
      const deletion = deletionIn(windowDays, nowMs);
      const scheduledKey: KeyRecord = { ...key, deletion: hasReplicas ? { ...deletion, isWaiting: true } : deletion };
      return {
        entries: [{ kind: 'key', key: scheduledKey }],
        result: {
          KeyId: keyArn(place, key.id),
          ...(hasReplicas ? {} : { DeletionDate: seconds(deletion.atMs) }),
          KeyState: stateOf(scheduledKey),
          PendingWindowInDays: windowDays,
        },
      };
    });
  },
);

export const cancelKeyDeletion = changeOperation({ KeyId: requiredKeyId }, ({ place, change }, { KeyId }) =>
  change((state) => {
    const key = findKey(state, place, KeyId);
    const arn = keyArn(place, key.id);
    if (key.deletion === null) refuse('KMSInvalidStateException', `${arn} is not pending deletion.`);
    // The restored key is disabled. If it has no material, its state is PendingImport instead.
    const restoredKey: KeyRecord = { ...key, deletion: null, isEnabled: false };
    return { entries: [{ kind: 'key', key: restoredKey }], result: { KeyId: arn } };
  }),
);

export const updateKeyDescription = keyUpdate({ Description: required(description) }, (key, input, { place }) => {
  refusePendingDeletion(key, place);
  return { ...key, description: input.Description };
});
