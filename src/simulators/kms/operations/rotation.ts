/**
 * Key rotation: EnableKeyRotation, DisableKeyRotation, GetKeyRotationStatus, RotateKeyOnDemand and ListKeyRotations.
 * Imported keys can only be rotated on demand, to material that was imported before. Automatic rotation is stored but
 * never carried out.
 */
import { randomBytes } from 'node:crypto';
import { type AccountRegion, keyArn } from '../arn.ts';
import { findKey } from '../find-key.ts';
import { materialId, newMaterial } from '../key-material.ts';
import {
  DAY_MS,
  isSymmetric,
  type KeyRecord,
  type Material,
  refusePendingDeletion,
  requireOrigin,
  requireState,
  rotatedTo,
  seconds,
  stateOf,
} from '../key-record.ts';
import { materialBytesOf } from '../key-specs.ts';
import {
  changeOperation,
  integer,
  keyUpdate,
  type OperationContext,
  oneOf,
  pageOf,
  paging,
  readOperation,
  requiredKeyId,
} from '../operation.ts';
import { refuse } from '../service-error.ts';

const DEFAULT_PERIOD_DAYS = 365;
const MAX_ON_DEMAND = 25;

function requireSymmetric(key: KeyRecord, place: AccountRegion): void {
  if (!isSymmetric(key))
    refuse(
      'UnsupportedOperationException',
      `${keyArn(place, key.id)} keySpec is ${key.spec} which is not valid for this operation.`,
    );
}

function requireAutomaticRotation(key: KeyRecord, place: AccountRegion): void {
  requireSymmetric(key, place);
  requireOrigin(key, place, 'AWS_KMS');
  requireState(key, place, 'Enabled');
}

export const enableKeyRotation = keyUpdate({ RotationPeriodInDays: integer(90, 2560) }, (key, input, context) => {
  requireAutomaticRotation(key, context.place);
  const periodDays = input.RotationPeriodInDays ?? key.rotation?.periodDays ?? DEFAULT_PERIOD_DAYS;
  return { ...key, rotation: { periodDays, sinceMs: context.nowMs } };
});

export const disableKeyRotation = keyUpdate({}, (key, _input, { place }) => {
  requireAutomaticRotation(key, place);
  return { ...key, rotation: null };
});

export const getKeyRotationStatus = readOperation({ KeyId: requiredKeyId }, ({ view, place }, { KeyId }) => {
  const key = findKey(view, place, KeyId);
  // For an imported key with material, the status is false. If its material is missing, the request is refused, as the
  // table of key states says.
  if (stateOf(key) === 'PendingImport') requireOrigin(key, place, 'AWS_KMS');
  const { rotation } = key;
  return {
    KeyId: keyArn(place, key.id),
    KeyRotationEnabled: rotation !== null && key.deletion === null,
    ...(key.rotating === undefined ? {} : { OnDemandRotationStartDate: seconds(key.rotating.startMs) }),
    ...(rotation === null
      ? {}
      : {
          RotationPeriodInDays: rotation.periodDays,
          NextRotationDate: seconds(rotation.sinceMs + rotation.periodDays * DAY_MS),
        }),
  };
});

/**
 * True if the key or one of its related keys in other Regions does not have this material. Only imported material can
 * be missing.
 */
const isMissingSomewhere = (
  key: KeyRecord,
  { id, bytes }: Material,
  { regionsWith, keyIn }: OperationContext,
): boolean =>
  bytes === null ||
  (key.isMultiRegion &&
    regionsWith(key.id).some((region) => {
      const related = keyIn(region, key.id)?.materials.find((material) => material.id === id);
      return related === undefined || related.bytes === null;
    }));

export const rotateKeyOnDemand = changeOperation({ KeyId: requiredKeyId }, (context, { KeyId }) => {
  const { place, nowMs, rotationMs, change } = context;
  return change((state) => {
    const key = findKey(state, place, KeyId);
    requireSymmetric(key, place);
    const arn = keyArn(place, key.id);
    if (key.replication !== undefined)
      refuse('UnsupportedOperationException', `${arn} is a replica key. Only its primary key can be rotated.`);
    requireState(key, place, 'Enabled');
    if (key.onDemandRotations >= MAX_ON_DEMAND)
      refuse('LimitExceededException', `The key was rotated on demand ${MAX_ON_DEMAND} times already.`);
    if (key.rotating !== undefined) refuse('ConflictException', `A rotation of ${arn} is in progress.`);
    const next = nextMaterial(key, context);
    const rotating = { materialId: next.id, startMs: nowMs, endMs: nowMs + rotationMs };
    const isSlow = rotationMs > 0 && key.origin === 'EXTERNAL';
    const rotated = isSlow ? { ...key, rotating } : rotatedTo(key, next, nowMs);
    return { entries: [{ kind: 'key', key: rotated }], result: { KeyId: arn } };
  });
});

function nextMaterial(key: KeyRecord, context: OperationContext): Material {
  const { place, secret } = context;
  if (key.origin === 'AWS_KMS') {
    const bytes = randomBytes(materialBytesOf(key.spec, place)?.[0] ?? 32);
    return newMaterial(materialId(secret, key.id, bytes), bytes);
  }
  const pending = key.materials.find((material) => material.state === 'PENDING_ROTATION');
  if (pending === undefined || isMissingSomewhere(key, pending, context))
    return refuse(
      'KMSInvalidStateException',
      `No available key material pending rotation for the key: ${keyArn(place, key.id)}.`,
    );
  return pending;
}

export const listKeyRotations = readOperation(
  { KeyId: requiredKeyId, IncludeKeyMaterial: oneOf(['ALL_KEY_MATERIAL', 'ROTATIONS_ONLY']), ...paging },
  (context, { KeyId, IncludeKeyMaterial, Limit, Marker }) => {
    const { view, place } = context;
    const key = findKey(view, place, KeyId);
    requireSymmetric(key, place);
    refusePendingDeletion(key, place);
    const listed = key.materials
      .map((material, at) => ({ material, name: String(at).padStart(6, '0') }))
      .filter(({ material }) => IncludeKeyMaterial === 'ALL_KEY_MATERIAL' || material.rotatedMs !== null);
    const { items, rest } = pageOf(listed, ({ name }) => name, {
      ...{ limit: Limit, marker: Marker, defaultLimit: 100, maxLimit: 1000 },
    });
    return { Rotations: items.map(({ material }) => shown(key, material, context)), ...rest };
  },
);

function shown(key: KeyRecord, material: Material, context: OperationContext): Readonly<Record<string, unknown>> {
  const { description, expirationModel, validToMs, rotatedMs, state } = material;
  const isWaitingForReplicas =
    state === 'PENDING_ROTATION' && key.isMultiRegion && isMissingSomewhere(key, material, context);
  return {
    KeyId: keyArn(context.place, key.id),
    KeyMaterialId: material.id,
    KeyMaterialState: isWaitingForReplicas ? 'PENDING_MULTI_REGION_IMPORT_AND_ROTATION' : state,
    ...(description === null ? {} : { KeyMaterialDescription: description }),
    ...(key.origin === 'EXTERNAL' ? { ImportState: material.bytes === null ? 'PENDING_IMPORT' : 'IMPORTED' } : {}),
    ...(expirationModel === null ? {} : { ExpirationModel: expirationModel }),
    ...(validToMs === null ? {} : { ValidTo: seconds(validToMs) }),
    ...(rotatedMs === null ? {} : { RotationDate: seconds(rotatedMs), RotationType: 'ON_DEMAND' }),
  };
}
