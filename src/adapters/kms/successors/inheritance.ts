/** Predicts which properties of its old key a successor in AWS KMS gets, and asks about the others. */
import type { KeyMetadata } from '@aws-sdk/client-kms';
import type { Finding } from '../../../device/adapter.ts';
import { note } from '../../../device/kit/action.ts';
import { allowedLosses, allowing, blockLosses, restrictionDifferences } from '../../../device/kit/lost-restrictions.ts';
import type { Difference } from '../../../device/properties/differences.ts';
import { restrictionsBy } from '../../../device/properties/property-table.ts';
import { type KeyRef, shownLabel } from '../../../primitives/keys/key-record.ts';
import {
  HIDDEN,
  lackedBy,
  type RestrictionName,
  type Restrictions,
  withoutRestrictions,
} from '../../../primitives/keys/restrictions.ts';
import { textMapOf } from '../actions/arguments.ts';
import type { Creation, CreationArguments } from '../creation.ts';
import { DAY_SECONDS, INHERITED, KMS_PROPERTIES } from '../key-properties.ts';
import { tagProblems } from '../key-tags.ts';
import { policyProperties } from '../policy-properties.ts';

/** https://docs.aws.amazon.com/kms/latest/APIReference/API_EnableKeyRotation.html */
const PERIOD_DAYS = { least: 90, most: 2560 };

/** Returns the period of the old key in days, or null if it has none that AWS KMS can have. */
export function inheritedPeriodDays({ record }: KeyRef): number | null {
  const days = Number(record?.restrictions?.['auto-rotation']) / DAY_SECONDS;
  return Number.isInteger(days) && days >= PERIOD_DAYS.least && days <= PERIOD_DAYS.most ? days : null;
}

type Inherited = Pick<CreationArguments, 'description' | 'tags' | 'multi-region'>;

/**
 * Returns the arguments that the old key adds to the requested ones, which take precedence. A successor that exists is
 * compared only with the request. If the old tags leave no room for those of keyferry, the successor gets none.
 */
export function inheritedArguments({ record }: KeyRef, requested: Inherited, existing?: KeyMetadata): Inherited {
  if (record === undefined || existing !== undefined) return {};
  const tags = record.tags && { ...record.tags, ...textMapOf(requested.tags) };
  const isMultiRegion = record.restrictions?.['multi-region'] !== undefined;
  return {
    ...(record.aliases !== undefined && record.label !== '' && { description: shownLabel(record) }),
    ...(tags !== undefined && tagProblems(tags).length === 0 && { tags }),
    ...(isMultiRegion && (requested['multi-region'] ?? 'any') === 'any' && { 'multi-region': true }),
  };
}

/** `account` is that of the successor. */
export function lostBySuccessor(like: KeyRef, creation: Creation, account: string | null): readonly RestrictionName[] {
  const days = creation.spec === 'SYMMETRIC_DEFAULT' ? inheritedPeriodDays(like) : null;
  const predicted: Restrictions = {
    ...(creation.policy !== null && restrictionsBy(KMS_PROPERTIES, policyProperties(creation.policy, account ?? ''))),
    ...(days !== null && { 'auto-rotation': String(days * DAY_SECONDS) }),
    ...(creation.isMultiRegion === true && { 'multi-region': 'true' }),
  };
  const lacked = lackedBy(predicted, like.record?.restrictions ?? {});
  return INHERITED.filter((name) => lacked.includes(name));
}

export function lossDifferences(
  { record }: KeyRef,
  lost: readonly RestrictionName[],
  device: string,
): readonly Difference[] {
  return restrictionDifferences(
    withoutRestrictions(record?.restrictions ?? {}, (name) => !lost.includes(name)),
    {},
    device,
  );
}

/** Blocks a key whose successor would allow what the old key policy forbids. */
export function policyFindings(like: KeyRef, lost: readonly RestrictionName[], allowed?: string): readonly Finding[] {
  if (!lost.includes('key-policy')) return [];
  const command = 'aws kms put-key-policy';
  if (allowedLosses(allowed).has('key-policy'))
    return [note(`its successor lacks the limits of its key policy, as allow-lost permits; add them with ${command}`)];
  const fact =
    like.record?.restrictions?.['key-policy'] === HIDDEN
      ? 'its key policy cannot be read, and may forbid something that its successor would allow; grant kms:GetKeyPolicy on the old key'
      : 'its key policy denies something or shuts out IAM policies, and that of its successor would not; give the step such a policy in your own playbook';
  const way = `set ${allowing(['key-policy'], allowed)}, and write the policy with ${command} before applications use the successor`;
  return [blockLosses(`${fact}, or ${way}`, ['key-policy'])];
}

export function tagFindings({ record }: KeyRef, { tags }: Creation): readonly Finding[] {
  const names = Object.keys(record?.tags ?? {});
  if (names.length === 0) return [];
  const hasAll = names.every((name) => Object.hasOwn(tags, name));
  return [
    note(hasAll ? 'its successor gets its tags' : 'its successor has no room for its tags beside those of keyferry'),
  ];
}
