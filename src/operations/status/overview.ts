/**
 * Shows the ledger as the state of a whole migration: how many objects are where, what needs attention, and which
 * command comes next. All screens and pages take these facts from here, so that they agree.
 */

import type { AssessedKey, Place } from '../../gate/assessment/assessed-key.ts';
import { type Assurances, assurancesOf } from '../../gate/assessment/assurances.ts';
import { isEditedSince } from '../../gate/assessment/open-keys.ts';
import { type Places, placesIn } from '../../gate/assessment/places.ts';
import { endOfWaitingTime } from '../../gate/assessment/retirement.ts';
import { WAITING_DAYS } from '../../gate/retirement/waiting-time.ts';
import { count, dayOf, keys, time } from '../../primitives/encoding/quantities.ts';
import { namesAndMore } from '../../primitives/encoding/wording.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { workOf } from '../../records/plans/work.ts';
import type { Concern } from './concern.ts';
import { concernsOf } from './concerns.ts';
import { type FollowedMigration, findMigration, usedMigration } from './followed-migration.ts';
import type { KnownRuns } from './known-runs.ts';
import { type Milestones, milestonesOf } from './milestones.ts';
import { nextOfPlaybooks } from './next-command.ts';
import { isChosen } from './open-objects.ts';
import { PLACES } from './places.ts';
import type { RunRecord } from './run-record.ts';
import { type Standing, standingOf } from './standing.ts';
import { checkOf } from './suggested-commands.ts';
import { distinctName, editedSentence, foundSentence, futureSentences } from './verdicts.ts';
import type { FilterNotice } from './view-filter.ts';

/** The place `retired` has the keys of two steps. Only step 2 disables a key, and only if the key allows that. */
export const RETIRED_WORDS = ['stopped encrypting', PLACES.retired.name, 'stated to be unused'] as const;

export function placeWords({ place, retirement }: AssessedKey): string {
  if (place !== 'retired') return PLACES[place].name;
  const [stopped, switchedOff, stated] = RETIRED_WORDS;
  if (retirement.isStatedUnused) return stated;
  return retirement.stepsInForce === 2 ? switchedOff : stopped;
}

export interface Overview {
  /** The number of objects on the old devices, with those that runs have destroyed. */
  readonly total: number;
  readonly counts: Readonly<Record<Place, number>>;
  readonly milestones: Milestones;
  readonly assurances: Assurances;
  readonly sentence: string;
  /** Says how old the facts are, and what the last check has found. No overview clears a device. */
  readonly knowledge: readonly string[];
  readonly concerns: readonly Concern[];
  /** The arguments of `keyferry` for the next step, or null if nothing is left that keyferry can do now. */
  readonly next: string | null;
  /** Undefined if the state directory has no migration, so that `next` is a single playbook. */
  readonly standing: Standing | undefined;
  /** When the last key that has passed step 2 may be destroyed, in milliseconds since the epoch. */
  readonly waitingTimeEnds: number | undefined;
  readonly places: Places;
  /** The number of runs that this overview knows. */
  readonly runs: number;
  readonly newestRun: string | undefined;
  /** The names of the simulated devices that runs or checks have used. */
  readonly simulated: readonly string[];
  /** Set if the overview has only the objects of one owner or wave. */
  readonly filter?: FilterNotice;
}

/** `places` can have a part of the objects; see filtered-view.ts. */
export function overviewOf(runs: KnownRuns, places = placesIn(runs.ledger)): Overview {
  const migration = findMigration(runs.ledger, {});
  const standing = migration && standingOf(runs, migration, { places, namesAll: true });
  const counts = Object.fromEntries(Object.keys(PLACES).map((name) => [name, 0])) as Record<Place, number>;
  for (const placed of [places.keys, places.objects]) for (const { place } of placed) counts[place] += 1;
  for (const unnamed of places.unnamed) counts.toDo += unnamed.count;
  const total = Object.values(counts).reduce((sum, many) => sum + many, 0);
  const concerns = concernsOf(runs, places, standing);
  const days = waitingDaysOf(runs.ledger, migration);
  const isKept = (key: AssessedKey): boolean =>
    key.view.locator.serial === migration?.old?.device.serial &&
    (!isChosen(key, migration) || (key.retirement.isStatedUnused && !migration.choices.isWithoutSwitchOff));
  const waitingTimeEnds = endOfWaitingTime(
    places.keys.filter((key) => key.place !== 'needsAttention' && !isKept(key)),
    days,
  );
  // A later run may have finished such keys.
  const onTheirWay = Math.min(
    counts.toDo,
    runs.records.reduce((sum, record) => sum + (record.onTheirWay ?? 0), 0),
  );
  const hasTarget =
    standing !== undefined || runs.ledger.checks.size > 0 || runs.records.some(({ devices }) => devices.length > 1);
  const simulated = [
    ...runs.records.flatMap(({ devices }) =>
      devices.filter(({ trust }) => trust === 'simulated').map(({ name }) => name),
    ),
    ...[...runs.ledger.checks.values()].flatMap((check) => check.simulated),
  ];
  return {
    total,
    counts,
    milestones: milestonesOf(places),
    assurances: assurancesOf(places.keys),
    sentence:
      [
        ...keySentences({ places, total, counts, waitingTimeEnds, standing }, { days, onTheirWay, hasTarget }),
        ...fileSentences(places.files, runs.records),
      ].join(' ') || 'No run has moved a key yet.',
    knowledge: [...runs.records.flatMap(absenceIn), ...futureSentences(runs.records), ...knowledgeOf(runs.ledger)],
    concerns,
    next: standing === undefined ? nextOfPlaybooks(runs, places, concerns) : standing.next.command,
    standing,
    waitingTimeEnds,
    places,
    runs: runs.records.length,
    newestRun: runs.records.at(-1)?.run,
    simulated: [...new Set(simulated)],
  };
}

function waitingDaysOf(ledger: Ledger, followed: FollowedMigration | undefined): number | undefined {
  const migration = followed ?? usedMigration(ledger);
  return migration?.choices === undefined ? WAITING_DAYS : migration.choices.daysOfStep3;
}

function keySentences(
  facts: Pick<Overview, 'places' | 'total' | 'counts' | 'waitingTimeEnds' | 'standing'>,
  {
    days,
    onTheirWay,
    hasTarget,
  }: { readonly days: number | undefined; readonly onTheirWay: number; readonly hasTarget: boolean },
): readonly string[] {
  const { places, total, counts, waitingTimeEnds, standing } = facts;
  if (total === 0) return [];
  const good = places.keys.filter(({ place }) => place !== 'needsAttention');
  const having = (arrival: 'moved' | 'replaced'): number => good.filter((key) => key.arrival === arrival).length;
  const moved = having('moved') + places.objects.filter(({ place }) => place === 'moved').length;
  const existing = good.filter(({ isDestroyed }) => !isDestroyed);
  const stated = existing.filter(({ retirement }) => retirement.isStatedUnused);
  const halfRetired = existing.filter(({ retirement: each }) => each.stepsInForce === 1 && !each.isStatedUnused).length;
  const unseen = stated.filter(({ isUnlisted }) => isUnlisted);
  const unused = existing.filter(({ retirement }) => retirement.stepsInForce === 2);
  // A key has only one place, but it can wait for its certificate and for its verifiers.
  const trusted = standing?.tasks.find(({ kind }) => kind === 'trust')?.objects.filter(({ hasArrived }) => hasArrived);
  const all = keys(total, places.objects.length === 0 ? 'key' : 'object');
  const period = days === 1 ? 'day of waiting ends' : `${days} days of waiting end`;
  const waiting = (whose: string): string =>
    waitingTimeEnds === undefined ? '' : `, and ${whose} ${period} on ${dayOf(waitingTimeEnds)}`;
  const sentence = (many: number, one: string, several: string): readonly string[] =>
    many === 0 ? [] : [(many === 1 ? one : several).replace('#', count(many))];
  return [
    hasTarget || moved > 0
      ? `${count(moved)} of ${all} ${moved === 1 || total === 1 ? 'is' : 'are'} on the target.`
      : `The runs have worked on one device, with ${all}.`,
    ...sentence(onTheirWay, '# more was on its way, and may be there.', '# more were on their way, and may be there.'),
    ...sentence(having('replaced'), '# has a successor there.', '# have successors there.'),
    ...sentence(
      counts.openData + counts.otherFormat,
      'Data may still need # old key.',
      'Data may still need # old keys.',
    ),
    ...sentence(
      Math.max(counts.openTrust, trusted?.length ?? 0),
      'Verifiers may still need # old key.',
      'Verifiers may still need # old keys.',
    ),
    ...sentence(counts.backedUp, '# is in a backup.', '# are in a backup.'),
    ...sentence(
      halfRetired,
      '# old key no longer encrypts (step 1 of 3).',
      '# old keys no longer encrypt (step 1 of 3).',
    ),
    ...sentence(
      unused.length,
      `# old key is unused (step 2 of 3)${waiting('its')}.`,
      `# old keys are unused (step 2 of 3)${waiting('their')}.`,
    ),
    ...sentence(
      stated.length - unseen.length,
      `# old key still works, but is stated to be unused (step 2 of 3)${waiting('its')}.`,
      `# old keys still work, but are stated to be unused (step 2 of 3)${waiting('their')}.`,
    ),
    ...sentence(
      unseen.length,
      '# old key is no longer listed by its device, although no run has destroyed it.',
      '# old keys are no longer listed by their device, although no run has destroyed them.',
    ),
    ...sentence(counts.destroyed, '# old key was destroyed.', '# old keys were destroyed.'),
    ...discardSentences(places),
  ];
}

function discardSentences(places: Places): readonly string[] {
  const discards = places.keys.flatMap((key) => (key.isDiscardedTwin && key.discard) || []);
  if (discards.length === 0) return [];
  const deciders = namesAndMore([...new Set(discards.map(({ by }) => by))], 3);
  return [`The destruction of ${keys(discards.length)} without a copy was decided by ${deciders}.`];
}

function fileSentences(all: Places['files'], records: readonly RunRecord[]): readonly string[] {
  const [data, others] = [all.filter(({ place }) => place !== null), all.filter(({ place }) => place === null)];
  const inPlace = data.filter(({ place, state }) => place === 'in-place' && state !== 'failed').length;
  const certifying = new Set(records.flatMap(({ run, plan }) => (workOf(plan).kind === 'certify' ? run : [])));
  const [certificates, rest] = [
    others.filter(({ run }) => certifying.has(run)),
    others.filter(({ run }) => !certifying.has(run)),
  ];
  const doneOf = (files: Places['files']): number => files.filter(({ state }) => state === 'done').length;
  const sentence = (many: number, of: number, noun: string, what: string): readonly string[] =>
    of === 0 ? [] : [`${count(many)} of ${keys(of, noun)} ${many === 1 ? 'is' : 'are'} ${what}.`];
  return [
    ...sentence(inPlace, data.length, 'file', 're-encrypted and in place'),
    ...sentence(doneOf(certificates), certificates.length, 'new certificate', 'stored on the target'),
    ...sentence(doneOf(rest), rest.length, 'file', 'done'),
  ];
}

/** Another login may still see the key, so people must know what the end of its concern rests on. */
function absenceIn({ run, plan: { inventory, inputs, devices } }: RunRecord): readonly string[] {
  const device = devices.find(({ serial }) => serial === inventory?.serial)?.name;
  return inventory?.lacksNamedKey ? [`The login of run ${run} has seen no key ${inputs.label} on ${device}.`] : [];
}

function knowledgeOf(ledger: Ledger): readonly string[] {
  const checks = ledger.oldDevices
    .filter(({ isLeaving }) => isLeaving)
    .flatMap(({ device: firstSeen, by }) => {
      const check = ledger.checks.get(firstSeen.serial);
      // The devices file may have renamed the device since its first run.
      const device = check?.device ?? by.devices.find(({ serial }) => serial === firstSeen.serial) ?? firstSeen;
      const command = checkOf(device, (check?.by ?? by).devices);
      const name = distinctName(device, ledger);
      const only = `Only a check says whether ${name} can go${command === null ? '.' : `: keyferry ${command}`}`;
      if (check === undefined) return [only];
      const edited = isEditedSince(check, ledger) ? [editedSentence(name)] : [];
      return [foundSentence(check, name), ...edited, ...check.notes, only];
    });
  return ledger.newest === undefined
    ? checks
    : [`These facts come from keyferry's records, which end at ${time(ledger.newest.at)}.`, ...checks];
}
