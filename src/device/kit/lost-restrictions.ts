/**
 * Restrictions of a source key that its copy would not have. They block the key in the plan, until an operator names
 * them in `allow-lost`. A lost ability is only announced, and the gate asks for the consent. A device loses all that it
 * does not declare as kept.
 */
import { HMAC_TYPE, LOSSES_PATTERN, lossesIn } from '../../primitives/keys/allowed-losses.ts';
import { ofSuccessor } from '../../primitives/keys/idle-uses.ts';
import { isKeyRef, type KeyAttributes, type KeyRecord, usageOf } from '../../primitives/keys/key-record.ts';
import {
  HIDDEN,
  isAbility,
  isBlocking,
  namesOf,
  RESTRICTION_NAMES,
  type RestrictionName,
  type Restrictions,
  ruleOf,
  withoutRestrictions,
} from '../../primitives/keys/restrictions.ts';
import { optional } from '../../primitives/schema/shape.ts';
import { type ActionSpec, arrivalOf } from '../action-spec.ts';
import type { Finding } from '../adapter.ts';
import { consentTo, GAIN_CONSENT, gainsInWords, isUse } from '../properties/compare-keys.ts';
import {
  type Difference,
  foreignTraits,
  type PlannedKey,
  PROTECTED_ELSEWHERE,
  plannedDifferences,
  plannedOperations,
} from '../properties/differences.ts';
import { type Arguments, block, note } from './action.ts';

/** Text with commas, because an input of a playbook can only be text. */
export const allowLost = optional({
  kind: 'string',
  pattern: LOSSES_PATTERN,
  description: `Restrictions and abilities that the new key may lack, with commas between them: ${[...RESTRICTION_NAMES, HMAC_TYPE].join(', ')}. The names of key usages are accepted, and affect only the gate`,
});

export const allowedLosses = (text = ''): ReadonlySet<string> => new Set(lossesIn(text));

/**
 * Names the argument, and the input that sets it in the playbooks that come with keyferry. The value keeps what the
 * operator has allowed already.
 */
export const allowing = (names: readonly string[], allowed = ''): string =>
  `allow-lost (-i allow_lost=${[...new Set([...allowedLosses(allowed), ...names])].filter(Boolean).join(',')})`;

/** Blocks a key until allow-lost has these names. */
export const blockLosses = (reason: string, names: readonly string[]): Finding => ({
  ...block(reason),
  cause: 'lost-restrictions',
  values: names,
});

/** test/cli/usage-limits.long.test.ts counts these uses. */
const spentUses = (lost: Restrictions): string =>
  `its usage limit is ${lost['usage-limit']}, and once that loss is accepted, each command spends up to 10 of its uses (40 of a key that signs), and more for listed files`;

/**
 * `lost`: the restrictions of the source key that the device cannot give to the new key. `wayToKeep` follows the
 * sentence about a readable value.
 */
export function lossFindings(
  lost: Restrictions,
  device: string,
  allowed: string | undefined,
  wayToKeep = '',
): readonly Finding[] {
  const allowedNames = allowedLosses(allowed);
  const names = namesOf(lost).filter(isBlocking);
  const blocking = names.filter((name) => !allowedNames.has(name));
  const accepted = names.filter((name) => allowedNames.has(name));
  const inWords = (name: RestrictionName): string => {
    const { meaning } = ruleOf(name);
    const value = lost[name] === 'true' ? '' : `${lost[name]}: `;
    return meaning === undefined ? name : `${name} (${value}${meaning})`;
  };
  const listed = (all: readonly RestrictionName[], isHidden: boolean): string =>
    all
      .filter((name) => !isAbility(name) && (lost[name] === HIDDEN) === isHidden)
      .map(inWords)
      .join(', ');
  const [refused, unknown] = [listed(blocking, false), listed(blocking, true)];
  const [dropped, unread] = [listed(accepted, false), listed(accepted, true)];
  const known = withoutRestrictions(
    lost,
    (name) => !accepted.includes(name) || isAbility(name) || lost[name] === HIDDEN,
  );
  const differences = restrictionDifferences(known, {}, device);
  // All other restrictions are attributes of PKCS#11.
  const call = { quorum: '', 'key-policy': ' (kms:GetKeyPolicy)' }[unknown] ?? ' (C_GetAttributeValue)';
  const reasons = [
    refused && `${device} cannot give its copy the restriction ${refused}`,
    unknown &&
      `${unknown} cannot be read on the old device${call}, so the key may have a restriction that its copy would lack`,
    blocking.includes('quorum') &&
      lost.quorum === HIDDEN &&
      'if cloudhsm-cli was busy, repeat the command, and if it has refused the login, check the password and add --retry-pin',
    blocking.includes('readable') &&
      `applications can read its value, but nobody could read that of its copy${wayToKeep}`,
    blocking.includes('usage-limit') && spentUses(lost),
    `to move it without, set ${allowing(blocking, allowed)}`,
  ];
  return [
    ...(blocking.length > 0 ? [blockLosses(reasons.filter(Boolean).join('; '), blocking)] : []),
    ...(dropped ? [{ ...note(`arrives without the restriction ${dropped}, as allow-lost permits`), differences }] : []),
    ...(accepted.includes('usage-limit') ? [note(spentUses(lost))] : []),
    ...(unread ? [note(`${unread} cannot be read, so the copy gets none, as allow-lost permits`)] : []),
  ];
}

/** Blocks a key whose copy or successor could do something that the key refuses, unless somebody has asked for that. */
export function gainFindings(differences: readonly Difference[], allowed: string | undefined): readonly Finding[] {
  const gains = differences.filter((each) => consentTo(each) === GAIN_CONSENT && each.isRequested !== true);
  const [first] = gains;
  if (first === undefined || allowedLosses(allowed).has(GAIN_CONSENT)) return [];
  const fact = `it cannot ${gainsInWords(gains)}, but its new key could (${first.reason})`;
  // The gate will ask about the lost uses too, and people should answer only once.
  const words = differences.flatMap((each) => (each.isRequested ? [] : (consentTo(each) ?? [])));
  const lost = words.filter((word) => isUse(word) && !allowedLosses(allowed).has(word));
  return [blockLosses(`${fact}; to accept that, set ${allowing([GAIN_CONSENT], allowed)}`, [...lost, GAIN_CONSENT])];
}

export interface KeepingDevice {
  readonly name?: string;
  /** True if the actions give the restrictions of a source key to its copy, or block the key by themselves. */
  readonly keepsRestrictions?: boolean;
  /** The restrictions and abilities that new keys have on this device, or whose loss its actions name themselves. */
  readonly keptRestrictions?: readonly RestrictionName[];
  /** Like `keptRestrictions`, for those that no copy gets. */
  readonly keptBySuccessors?: readonly RestrictionName[];
}

/** Returns the properties of the key in `like` that the device does not declare as kept. */
function unkept(spec: ActionSpec, args: Arguments, device: KeepingDevice): Restrictions {
  const { keptRestrictions = [], keptBySuccessors = [] } = device;
  const like = args[arrivalOf(spec)?.like ?? 'like'];
  const old = isKeyRef(like) ? like.record : undefined;
  if (old?.restrictions === undefined) return {};
  return withoutRestrictions(
    spec.establishes === 'successor' ? ofSuccessor(old) : old.restrictions,
    // Only a key with several versions can keep a limit on its older ones.
    (name) =>
      (name === 'min-encryption-version' && spec.takesVersions === true) ||
      // No device can give a key a rotation period that nobody can read.
      (keptRestrictions.includes(name) && !(name === 'auto-rotation' && old.restrictions?.[name] === HIDDEN)) ||
      (spec.establishes === 'successor' && keptBySuccessors.includes(name)) ||
      ruleOf(name).isLocal === true ||
      ruleOf(name).isOfWrapping === true,
  );
}

/** Blocks a key that would lose a restriction. Empty if the call brings no key to the device. */
export function lossesWithout(spec: ActionSpec, args: Arguments, device: KeepingDevice): readonly Finding[] {
  if (device.keepsRestrictions === true || arrivalOf(spec) === null) return [];
  const allowed = args['allow-lost'];
  const name = device.name ?? 'the device';
  return lossFindings(unkept(spec, args, device), name, typeof allowed === 'string' ? allowed : undefined);
}

/** Compares only the restrictions and abilities of two keys. */
export const restrictionDifferences = (old: Restrictions, next: Restrictions, device: string): readonly Difference[] =>
  plannedDifferences(
    { class: 'secret', type: 'other', attributes: {}, restrictions: old },
    { kind: 'copy', device, attributes: {}, restrictions: next },
  );

const ARRIVALS: readonly unknown[] = ['copy', 'service-copy', 'package', 'successor'];

/** Announces the abilities that a new key will lack. Empty if the call brings no key to the device. */
export function lostAbilities(spec: ActionSpec, args: Arguments, device: KeepingDevice): readonly Difference[] {
  const lost = ARRIVALS.includes(spec.establishes) ? unkept(spec, args, device) : {};
  return restrictionDifferences(withoutRestrictions(lost, isBlocking), {}, device.name ?? 'the device');
}

/** Announces the further paddings of a new key in a service. `known` has the uses that the new key will lack. */
export function servicePaddings(
  spec: ActionSpec,
  args: Arguments,
  { name = 'the device', keepsRestrictions, keptRestrictions = [] }: KeepingDevice,
  known: readonly Difference[],
): readonly Difference[] {
  const like = args[arrivalOf(spec)?.like ?? 'like'];
  const old = isKeyRef(like) ? like.record : undefined;
  const isService = keepsRestrictions !== true && !keptRestrictions.includes('capabilities');
  // Some clouds fix the padding at the import, and the note about a package says so.
  const isArrival = ARRIVALS.includes(spec.establishes) && spec.establishes !== 'package';
  if (old?.restrictions === undefined || !isService || !isArrival) return [];
  const lost = known.filter(({ to }) => to === 'false').map(({ attribute }) => [attribute, false]);
  return plannedOperations(
    old,
    { attributes: { ...old.attributes, ...Object.fromEntries(lost) }, isOnToken: false },
    name,
  );
}

type ForeignCopy = Omit<PlannedKey, 'kind'>;

/** For a copy on a device or service that does not know the attributes of PKCS#11. */
export function foreignDifferences(old: KeyRecord, copy: ForeignCopy): readonly Difference[] {
  const attributes = Object.assign({}, PROTECTED_ELSEWHERE, copy.attributes);
  return [...plannedDifferences(old, { ...copy, kind: 'copy', attributes }), ...foreignTraits(old, copy.device)];
}

/** For an action that does not predict its new key. Empty if the call brings no copy to the device. */
export function differencesWithout(spec: ActionSpec, args: Arguments, device = 'The service'): readonly Difference[] {
  const { establishes } = spec;
  const like = args[arrivalOf(spec)?.like ?? 'like'];
  const isService = establishes === 'service-copy' || establishes === 'package';
  const record = isKeyRef(like) && (isService || establishes === 'copy') ? like.record : undefined;
  if (record === undefined) return [];
  const attributes: KeyAttributes = { ...usageOf(record.attributes), ...(isService && { extractable: false }) };
  return foreignDifferences(record, {
    device,
    attributes,
    reasons: { extractable: `${device} never exports the key` },
  });
}
