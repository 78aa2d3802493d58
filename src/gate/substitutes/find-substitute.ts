/**
 * Looks on the open devices for a substitute for an old key: a usable copy, a receipt from another site, or a
 * successor. Every key that a substitute relies on is read from its device during the
 * search.
 */

import { carriesKeys } from '../../device/abilities.ts';
import type { BoundDevice } from '../../device/adapter.ts';
import { conventionsOf } from '../../device/conventions.ts';
import type { KeyComparison } from '../../device/proof/evidence.ts';
import {
  hasCode,
  hasMaterial,
  type Material,
  materialOf,
  oldKeyHas,
  onCode,
  provesMaterial,
  readIfThere,
  refOn,
} from '../../device/proof/material.ts';
import { FOREIGN_PUBLIC_KEY, needsPairProof, ownershipOf, whyUnproven } from '../../device/proof/own-public-key.ts';
import { whyStale } from '../../device/receipts.ts';
import { sameFingerprint } from '../../primitives/keys/fingerprint.ts';
import { GIVE_A_NAME } from '../../primitives/keys/key-name.ts';
import { type KeyRecord, type KeyRef, type Locator, locatorName, usesIn } from '../../primitives/keys/key-record.ts';
import { isAbility, RESTRICTION_NAMES, UNSPENT_USES, withoutRestrictions } from '../../primitives/keys/restrictions.ts';
import { unfinishedSuccessor } from '../../records/ledger/arrival-facts.ts';
import type { Arrival } from '../../records/ledger/facts.ts';
import { FINDINGS, type Finding } from '../../records/ledger/findings.ts';
import type { CopyState } from '../copy/description.ts';
import { InReceipt } from '../copy/in-receipt.ts';
import { lostUsers } from '../copy/lost-users.ts';
import { StateOnDevice } from '../copy/state-on-device.ts';
import {
  byOrigin,
  type Consent,
  essentialUses,
  expectedOf,
  lacking,
  onlyUses,
  stateOf,
  type Weakness,
  waivedLosses,
  weaknessOf,
} from '../copy/weakness.ts';
import type { OldKey } from '../old-key.ts';
import type { DeviceIndex } from './device-index.ts';
import { isRotatedAway, rotationOn } from './rotated-successor.ts';
import {
  type Basis,
  type FoundCopy,
  hasCopy,
  isServiceCopy,
  type NoSubstitute,
  noSubstitute,
  type Substitute,
} from './substitute.ts';
import { isSetLater, sharesLaterVersion, withdrawnAlike } from './withdrawn-version.ts';

/** A copy or successor that the run has created for the key a moment ago. The ledger does not know it yet. */
export type FreshArrival = Pick<Arrival, 'by' | 'kind' | 'locator' | 'source' | 'isCompared'>;

type Known = FreshArrival & Partial<Pick<Arrival, 'at' | 'state'>>;

/** A key with the material of the old one. */
export interface Copy {
  readonly holder: BoundDevice;
  readonly record: KeyRecord;
}

export interface SubstituteSearch {
  readonly old: OldKey;
  /** The device of the old key. Without it, no withdrawn version counts as compared. */
  readonly own?: DeviceIndex;
  readonly others: readonly DeviceIndex[];
  /** Returns further names under which a copy may be. They only suggest keys. */
  readonly renamed?: (() => Promise<readonly Locator[]>) | undefined;
  /** Returns the name that the list of keys chooses for the copy. */
  readonly listedName?: () => Locator;
  readonly fresh?: FreshArrival | undefined;
  /** If set, a receipt counts only if it is newer than this time, in milliseconds since the epoch. */
  readonly confirmedSince?: number | undefined;
  /** The names of the uses and restrictions that a copy may lack. */
  readonly allowedLosses?: readonly string[];
  /** True if only the arrival of the key matters, so that nobody asks who may use it. */
  readonly ignoresUsers?: true;
  /** True if no further copy is looked for on a device that has a good one. */
  readonly isOneEnough?: true;
}

/** If no substitute is good enough, the first finding of this list is reported, because it explains most. */
const TELLING: readonly Finding[] = [
  'uncertified',
  'lost-restriction',
  'lost-use',
  'lost-successor',
  'rotated-successor',
  'simulated',
  'denied',
  'unconfirmed',
  'other-key',
  'not-comparable',
];

/**
 * Yields a judgement for each candidate on the other devices. Each judgement costs device calls, so callers should stop
 * as early as they can.
 */
export async function* substitutesFrom(search: SubstituteSearch): AsyncIterable<Substitute> {
  const { old, others } = search;
  for (const index of others)
    for await (const substitute of substitutesOn(index, search)) {
      const isSimulated = substitute.kind !== 'none' && isPretence(old.bound, index.bound);
      yield isSimulated ? noSubstitute('simulated', pretenceOf(index.bound)) : substitute;
    }
}

/** Yields every key with the material of the old one, whatever it lacks. `first` is known already. */
export async function* copiesOf(search: SubstituteSearch, first?: Substitute): AsyncIterable<Copy> {
  if (first?.kind === 'copy' && first.record !== undefined) yield { holder: first.on.bound, record: first.record };
  for await (const substitute of substitutesFrom(search))
    if (substitute.kind === 'copy' && substitute.record !== undefined)
      yield { holder: substitute.on.bound, record: substitute.record };
}

export async function findSubstitute(search: SubstituteSearch): Promise<Substitute> {
  const { others } = search;
  const substitutes: Substitute[] = [];
  let partial: FoundCopy | undefined;
  for await (const found of substitutesFrom({ ...search, isOneEnough: true })) {
    let substitute = found;
    if (found.kind === 'copy' && found.lost !== undefined) {
      // The newest partial substitute includes the earlier ones.
      partial = together(partial, found);
      substitute = partial;
      substitutes.unshift(substitute);
    } else substitutes.push(substitute);
    if (substitute.finding === 'same' && !isServiceCopy(substitute)) break;
  }
  const good = substitutes.filter(({ finding }) => FINDINGS[finding].mayGo);
  const names = others.map(({ bound }) => bound.settings.name).join(' or ');
  const none =
    others.length === 0 ? 'keyferry sees no other device that keeps its keys' : `no key on ${names} has its material`;
  return (
    good.find((substitute) => hasCopy(substitute) && !isServiceCopy(substitute)) ??
    good[0] ??
    mostTelling(substitutes) ??
    noSubstitute('only-here', (await unprovenImport(search)) ?? none)
  );
}

/** A run that fails after its import leaves a prepared key as it is, so that key works although nothing records it. */
async function unprovenImport({ old, others }: SubstituteSearch): Promise<string | undefined> {
  const id = old.entry?.preparedKeys?.at(-1)?.id;
  if (id === undefined) return undefined;
  for (const { bound } of others.filter(({ bound }) => conventionsOf(bound.settings).hasFixedPurpose)) {
    const locator = { ...old.record.locator, serial: bound.description.serial, id, fingerprint: null };
    const prepared = await readIfThere(bound, refOn(bound, locator));
    if (prepared !== null && prepared.unusableState !== 'PendingImport')
      return `its prepared key ${id} on ${bound.settings.name} has material, which is imported but not yet proven`;
  }
  return undefined;
}

/** A use is not lost if another copy has it. */
function together(earlier: FoundCopy | undefined, next: FoundCopy): FoundCopy {
  if (earlier === undefined) return next;
  const lost = (earlier.lost ?? []).filter((name) => next.lost?.includes(name));
  const [main, other] = earlier.isService ? [next, earlier] : [earlier, next];
  const names = [...new Set([main, other].map(({ on }) => on.bound.settings.name))].join(' and ');
  if (lost.length > 0) return { ...main, lost, reason: `each of its copies on ${names} ${lacking(lost)}` };
  const finding = main.copy === undefined || other.copy === undefined ? 'accepted' : 'same';
  return {
    ...main,
    finding,
    lost: undefined,
    isShared: true,
    reason: `its copies on ${names} have all its key usages between them`,
  };
}

export const isPretence = (old: BoundDevice, other: BoundDevice): boolean =>
  other.description.trust === 'simulated' && old.description.trust !== 'simulated';

export const pretenceOf = ({ settings }: BoundDevice): string =>
  `${settings.name} is simulated, so its key proves nothing for a real one`;

const mostTelling = (substitutes: readonly Substitute[]): Substitute | undefined =>
  TELLING.flatMap((finding) => substitutes.filter((substitute) => substitute.finding === finding))[0];

async function* substitutesOn(index: DeviceIndex, search: SubstituteSearch): AsyncIterable<Substitute> {
  const { old, fresh } = search;
  const { serial } = index.bound.description;
  if (carriesKeys(index.bound.device)) return yield* [(await receiptOn(index, search)) ?? []].flat();
  const recorded = old.entry?.arrivals.find(({ locator, state }) => locator.serial === serial && state !== 'deleted');
  const known: Known | undefined = fresh?.locator.serial === serial ? fresh : recorded;
  if (known?.kind !== 'successor') return yield* copiesOn(index, search, known);
  const successor = await successorOn(index, search, known);
  yield successor;
  if (successor.finding !== 'lost-successor') return;
  for await (const copy of copiesOn(index, search, undefined)) if (copy.finding === 'same') yield copy;
}

/** The key that a run has recorded comes first, because it needs no list of the device. */
async function* candidatesOn(
  index: DeviceIndex,
  { old, renamed }: SubstituteSearch,
  known: Known | undefined,
): AsyncIterable<Locator> {
  if (known !== undefined) yield known.locator;
  yield* await index.likelyCopies(old.record);
  for (const name of (await renamed?.()) ?? []) yield* await index.namesakes(name);
  for await (const material of old.materials(index.bound)) yield* await index.withMaterial(material);
  for (const mark of old.isSwitchedOff ? [old.entry?.compared ?? old.entry?.mark ?? []].flat() : [])
    yield* await index.withMaterial({ fingerprint: mark.fingerprint, salt: mark.by.salt });
}

async function* copiesOn(
  index: DeviceIndex,
  search: SubstituteSearch,
  known: Known | undefined,
): AsyncIterable<Substitute> {
  const { old, isOneEnough } = search;
  const tried = new Set<string>();
  for await (const candidate of candidatesOn(index, search, known)) {
    if (tried.has(locatorName(candidate)) || candidate.class !== old.record.class) continue;
    tried.add(locatorName(candidate));
    const isKnown = known !== undefined && locatorName(known.locator) === locatorName(candidate);
    const substitute = await judgeCandidate(index, search, candidate, { known, isKnown });
    if (substitute === null) continue;
    yield substitute;
    if (isOneEnough && FINDINGS[substitute.finding].mayGo) return;
  }
  // Some stores cannot be searched by material, and the ledger may have lost the run that gave the new name.
  for (const candidate of search.listedName === undefined ? [] : await index.namesakes(search.listedName())) {
    if (tried.has(locatorName(candidate)) || candidate.class !== old.record.class) continue;
    const substitute = await judgeCandidate(index, search, candidate, { known, isKnown: false });
    if (substitute?.kind === 'copy') yield substitute;
  }
}

/** `isKnown`: the candidate has the name of the copy that a run has recorded. Returns null if there is no such key. */
async function judgeCandidate(
  index: DeviceIndex,
  search: SubstituteSearch,
  candidate: Locator,
  { known, isKnown }: { readonly known: Known | undefined; readonly isKnown: boolean },
): Promise<Substitute | null> {
  const { old, allowedLosses = [] } = search;
  const holder = index.bound;
  const { name } = holder.settings;
  const match = await old.compare(holder, candidate);
  const material = match?.isSame ? match.material : undefined;
  const key = refOn(holder, { ...candidate, fingerprint: null }, material);
  const read = await readIfThere(holder, key).catch((error: unknown) => {
    // Several keys have this name, and none of them has the material of the old key.
    if (match?.isSame === false && hasCode(error, 'key-ambiguous')) return undefined;
    throw error;
  });
  if (read === null) return null;
  const copy = read && withdrawnAlike(old.record, read);
  if (match?.isSame === false || copy === undefined) {
    const begun = old.entry?.generation;
    const way = begun?.serial === holder.description.serial ? `; ${unfinishedSuccessor(begun)}` : '';
    return noSubstitute('other-key', `the key with its name on ${name} has other material${way}`);
  }
  const allowed = [...(known?.by.differs ?? []), ...allowedLosses];
  const consent = { differs: known?.by.differs, allowed: allowedLosses };
  const { weakness, waived, users } = await compareUses(search, new StateOnDevice(holder, key, copy), consent, holder);
  const wasCompared = match === null && isKnown && known?.isCompared === true && known.state === 'holds';
  const isStillSame =
    wasCompared && search.own !== undefined && (await sharesLaterVersion(old, copy.locator, [search.own, index]));
  const same = await sameness(old, { holder, copy, key, match, known: isKnown ? known : undefined, isStillSame });
  const weak = weakness && { ...weakness, reason: `its copy on ${name} ${weakness.reason}` };
  // If nothing proves that this key is the copy, consent to its lost uses would not help, so they are not reported.
  if (same.kind === 'none')
    return weak === null || weak.lost !== undefined ? same : noSubstitute(weak.finding, weak.reason);
  const isService = known?.kind === 'service-copy';
  const losses = byOrigin(waived, known?.by.differs ?? [], allowedLosses);
  const substitute = { on: index, locator: copy.locator, record: copy, key, isService, ...losses, ...same };
  if (weak === null) return substitute;
  if (copy.unusableState !== undefined) return noSubstitute(weak.finding, weak.reason);
  if (weak.lost === undefined) return { ...substitute, ...weak, copy: undefined, salt: undefined };
  return { ...substitute, ...weak, unshared: lacksUser(users, allowed) ? key.locator : undefined };
}

interface Comparison {
  readonly weakness: Weakness | null;
  readonly waived: readonly string[];
  /** The users who lack the copy. */
  readonly users: readonly string[];
}

/** Compares the uses, users and restrictions of a copy with those of the old key, wherever that copy was read. */
async function compareUses(
  search: SubstituteSearch,
  copy: CopyState,
  consent: Consent,
  holder?: BoundDevice,
): Promise<Comparison> {
  const { old } = search;
  const [state, users] = [await stateOf(copy), await usersWithout(search, copy)];
  const isLater = (name: string): boolean => holder !== undefined && isSetLater(name, old.bound, holder);
  const restrictions = old.record.restrictions && withoutRestrictions(old.record.restrictions, isLater);
  const record = Object.assign({}, old.record, { restrictions });
  const expected = Object.assign(expectedOf(record, old.uses, 'copy'), { lostUsers: users });
  return { weakness: weaknessOf(state, expected, consent), waived: waivedLosses(state, expected, consent), users };
}

async function usersWithout({ old, ignoresUsers }: SubstituteSearch, copy: CopyState): Promise<readonly string[]> {
  return ignoresUsers ? [] : await lostUsers(old, copy);
}

const lacksUser = (users: readonly string[], allowed: readonly string[]): boolean =>
  users.some((name) => !allowed.includes(name));

interface Candidate {
  readonly holder: BoundDevice;
  readonly copy: KeyRecord;
  readonly key: KeyRef;
  readonly match: KeyComparison | null;
  /** Set if a run has recorded this key as the copy. */
  readonly known: Known | undefined;
  /** True if only the recorded comparison of this version is available, and is still valid. */
  readonly isStillSame: boolean;
}

type Sameness = Pick<FoundCopy, 'kind' | 'finding' | 'reason' | 'basis' | 'copy' | 'salt'> | NoSubstitute;

/** Says what proves that the candidate has the material of the old key. */
async function sameness(old: OldKey, { holder, copy, key, match, known, isStillSame }: Candidate): Promise<Sameness> {
  const { name } = holder.settings;
  if (isStillSame) {
    const reason = `it was compared with the key on ${name} before its version was limited`;
    return { kind: 'copy', finding: 'same', reason, basis: 'recorded-comparison', copy: key.locator };
  }
  const compared = match?.material ?? materialOf(old.record.locator, old.salt);
  const ownership = await ownershipOf(old, compared, (recorded) => provesMaterial(holder, key.locator, recorded));
  if (ownership === 'foreign') return noSubstitute('other-key', FOREIGN_PUBLIC_KEY);
  const isOwn = ownership !== 'unproven';
  if (match !== null && isOwn) {
    const basis = ownership === 'recorded' ? 'recorded-comparison' : basisOf(old, match);
    return {
      kind: 'copy',
      finding: 'same',
      reason: `the same key is on ${name}`,
      basis,
      copy: key.locator,
      salt: key.salt,
    };
  }
  const wasSource = known !== undefined && known.state !== 'lost' ? await old.wasSourceOf(known) : undefined;
  if (wasSource === false)
    return noSubstitute('other-key', `it has other material than the key that was copied to ${name}`);
  const run = `run ${known?.by.run}`;
  // A key service cannot compare some keys after their import. But their material cannot change either, so the
  // comparison of the run is still valid.
  if (isOwn && wasSource !== undefined && known?.kind === 'service-copy' && known.isCompared)
    return {
      kind: 'copy',
      finding: 'same',
      reason: `${run} compared it with the key on ${name}, which still exists`,
      basis: 'import-comparison',
      copy: key.locator,
    };
  if (wasSource !== undefined && known?.by.isWeak)
    return {
      kind: 'copy',
      finding: 'accepted',
      reason: `it cannot be compared, and ${run} accepted that`,
      basis: 'weak-verification',
    };
  const unproven = `it cannot be compared with the key with its name on ${name}`;
  if (!isOwn) return noSubstitute('not-comparable', `${unproven}: ${whyOldKeyIsUnproven(old)}`);
  if (needsPairProof(holder, copy)) return noSubstitute('not-comparable', `${unproven}: ${whyUnproven(copy, name)}`);
  const limit = old.record.restrictions?.['usage-limit'] === undefined ? '' : `; ${UNSPENT_USES}`;
  return noSubstitute('not-comparable', `nothing can compare it with the key with its name on ${name}${limit}`);
}

const whyOldKeyIsUnproven = ({ record, bound }: OldKey): string => whyUnproven(record, bound.settings.name);

function basisOf(old: OldKey, { method, material }: KeyComparison): Basis {
  if (method === 'kcv') return 'check-value';
  const isChallenge = method.startsWith('cross-');
  return isChallenge || (material !== undefined && old.hasComputed(material)) ? 'seen' : 'recorded-comparison';
}

/** Returns null if the successor is on its device with the material that its run has recorded. */
export async function whyLost(holder: BoundDevice, { by, locator }: Known): Promise<string | null> {
  const { name } = holder.settings;
  const isSame = await hasMaterial(holder, locator, materialOf(locator, by.salt));
  if (isSame === true) return null;
  // Two runs may both have created a successor. Then the run reports the copies, and neither is lost.
  const key = refOn(holder, { ...locator, fingerprint: null });
  const found = await readIfThere(holder, key).catch(onCode('key-ambiguous', undefined));
  if (found === null) return `its successor from run ${by.run} no longer exists on ${name}`;
  const isVersion = found?.versions !== undefined || found?.versionOf !== undefined;
  if (isVersion && found?.unusableState !== undefined)
    return `its successor on ${name} cannot be used (${found.unusableState})`;
  return isSame === false ? `the key with its name on ${name} is not the successor from run ${by.run}` : null;
}

async function otherSourceInWords({ bound, record }: OldKey, { by, source }: Known): Promise<string> {
  const fact = `it has other material than the key that run ${by.run} replaced`;
  const isStillThere =
    source !== null && (await oldKeyHas(bound, record.locator, { fingerprint: source, salt: by.salt }));
  return isStillThere ? `${fact}, which has the same label and id; ${GIVE_A_NAME}` : fact;
}

async function successorOn(index: DeviceIndex, search: SubstituteSearch, known: Known): Promise<Substitute> {
  const [{ old }, holder] = [search, index.bound];
  const { name } = holder.settings;
  const loss = await whyLost(holder, known);
  if (loss !== null && (await isRotatedAway(index, known.locator)))
    return noSubstitute('rotated-successor', rotationOn(name, old));
  if (loss !== null) return noSubstitute('lost-successor', loss);
  if (known.state !== undefined && (await old.wasSourceOf(known)) === false)
    return noSubstitute('lost-successor', await otherSourceInWords(old, known));
  const key = refOn(holder, known.locator, materialOf(known.locator, known.by.salt));
  const successor = await holder.device.read(key, { kcv: false });
  const described = new StateOnDevice(holder, key, successor);
  // The loss of a further use leaves it the successor, and is reported below.
  const main = (await essentialUses(old.record, old.uses, described)).slice(0, 1);
  const weakness = weaknessOf(successor, onlyUses(old.record, main), { differs: known.by.differs });
  if (weakness !== null || usesIn(successor.attributes).length === 0)
    return noSubstitute('lost-successor', `its successor on ${name} ${weakness?.reason ?? 'has no key usage left'}`);
  const users = await usersWithout(search, described);
  const expected = search.ignoresUsers
    ? onlyUses(old.record, old.uses)
    : Object.assign(expectedOf(old.record, old.uses, 'successor'), { lostUsers: users });
  const consent = { differs: known.by.differs, allowed: search.allowedLosses };
  const allowed = [...known.by.differs, ...(search.allowedLosses ?? [])];
  const state = await stateOf(described);
  // Lost uses are reported alone, because a key that lacks both would count as lost, and it is still the successor.
  const restrictions = RESTRICTION_NAMES.filter((each) => !isAbility(each));
  const lack =
    weaknessOf(state, expected, { ...consent, allowed: [...allowed, ...restrictions] }) ??
    weaknessOf(state, expected, consent);
  const read = { on: index, locator: known.locator, record: successor, key };
  const found = { kind: 'successor', basis: 'recorded-successor', ...read } as const;
  const unshared = lacksUser(users, allowed) ? key.locator : undefined;
  if (lack !== null) return { ...found, ...lack, reason: `its successor on ${name} ${lack.reason}`, unshared };
  const losses = byOrigin(waivedLosses(state, expected, consent), known.by.differs, search.allowedLosses ?? []);
  return { ...found, finding: 'replaced', reason: `its successor is on ${name}`, ...losses };
}

async function receiptOn(index: DeviceIndex, search: SubstituteSearch): Promise<Substitute | null> {
  const { old, confirmedSince } = search;
  const { device, settings, description } = index.bound;
  const answer = await device.answerAbout?.({ ...refOn(old.bound, old.record.locator), record: old.record });
  if (!answer) return null;
  if (!answer.isConfirmed) return noSubstitute(answer.isDenied ? 'denied' : 'unconfirmed', answer.reason);

  const { examined, fingerprint } = answer;
  const isSame = await old.wasSourceOf({ by: { salt: description.salt ?? '' }, source: fingerprint });
  if (isSame === false)
    return noSubstitute('other-key', `the receipt in ${settings.name} is for another key with its name`);
  if (isSame === null)
    return noSubstitute(
      'not-comparable',
      `nothing shows that the receipt in ${settings.name} is for the material that it has now`,
    );
  const packed = fingerprint === null ? undefined : { fingerprint, salt: description.salt ?? '' };
  // All runs that use the folder have its salt, but a step of the retirement may have had another one.
  const isPacked = async (recorded: Material): Promise<boolean> =>
    recorded.salt === packed?.salt && sameFingerprint(recorded.fingerprint, packed.fingerprint);
  const ownership = await ownershipOf(old, packed, isPacked);
  if (ownership === 'foreign') return noSubstitute('other-key', FOREIGN_PUBLIC_KEY);
  if (ownership === 'unproven')
    return noSubstitute(
      'not-comparable',
      `it cannot be compared with the receipt in ${settings.name}: ${whyOldKeyIsUnproven(old)}`,
    );
  if (examined?.isSimulated && old.bound.description.trust !== 'simulated')
    return noSubstitute(
      'simulated',
      'the device at the other site is simulated, so its key proves nothing for a real one',
    );

  const packing = old.entry?.packings.find(
    ({ locator, state }) => locator.serial === description.serial && state === 'holds',
  );
  const stale = confirmedSince === undefined ? null : whyStale(answer, confirmedSince, packing?.at);
  if (stale !== null) return noSubstitute('unconfirmed', stale);

  const reason = `${settings.name} has a receipt for it`;
  const seenAt = Math.max(answer.at, answer.askedAt);
  const receipt = {
    kind: 'receipt',
    basis: 'receipt',
    finding: 'confirmed',
    on: index,
    reason,
    examined,
    seenAt,
  } as const;
  if (examined === undefined) return receipt;

  const copy = new InReceipt(index.bound, examined);
  const { weakness, waived } = await compareUses(search, copy, { allowed: search.allowedLosses });
  if (weakness === null) return { ...receipt, waived };
  const lack = `its copy ${copy.place} ${weakness.reason}`;
  return examined.unusableState === undefined
    ? { ...receipt, ...weakness, waived, reason: lack }
    : noSubstitute(weakness.finding, lack);
}
