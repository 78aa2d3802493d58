/**
 * Shows the ledger as the state of a whole migration: how many objects are where, what needs attention, and which
 * command comes next. All screens and pages take these facts from here, so that they agree.
 */
import { count, dayOf, keys, time } from '../encoding/quantities.ts';
import { isOff } from '../ledger/entry.ts';
import { DAY_MS, retirementOf, WAITING_DAYS } from '../ledger/gate/waiting-time.ts';
import type { Ledger } from '../ledger/ledger.ts';
import { concernsOf } from './concerns.ts';
import { type Assurances, assurancesOf, type Milestones, milestonesOf } from './milestones.ts';
import { nextStep } from './next-step.ts';
import { type Place, type Places, placesIn } from './places.ts';
import type { RunRecord } from './run-record.ts';
import { checkOf } from './suggested-commands.ts';

/** The words for people and the colour of the bar, for each place. */
export const PLACES: Readonly<Record<Place, { readonly name: string; readonly style: string }>> = {
  moved: { name: 'moved', style: 'moved' },
  otherFormat: { name: 'moved, old key may be needed', style: 'to-do' },
  openData: { name: 'replaced, old key may be needed', style: 'to-do' },
  uncertified: { name: 'replaced, certificate missing', style: 'to-do' },
  openTrust: { name: 'replaced, old key may be trusted', style: 'to-do' },
  replaced: { name: 'replaced', style: 'replaced' },
  retired: { name: 'switched off', style: 'already-there' },
  destroyed: { name: 'destroyed', style: 'rolled-back' },
  packed: { name: 'packed, arrival not confirmed', style: 'left-out' },
  backedUp: { name: 'backed up', style: 'left-out' },
  leftBehind: { name: 'left behind by a decision', style: 'already-there' },
  cannotLeave: { name: 'non-exportable', style: 'cannot-leave' },
  leftOut: { name: 'left out', style: 'left-out' },
  toDo: { name: 'only on the old device', style: 'to-do' },
  needsAttention: { name: 'failed or missing', style: 'failed' },
};

/**
 * now: before everything else. compared: as soon as somebody has compared the copies. last: if nothing else is left,
 * because people may have decided this on purpose. never: only people know when its time has come.
 */
export type Turn = 'now' | 'compared' | 'last' | 'never';

/** Something that people have to do before the migration is complete. */
export interface Concern {
  /** Full sentences. */
  readonly text: string;
  /** The labels of the keys, or the names of other objects. */
  readonly keys: readonly string[];
  /** The arguments of `keyferry` that help, or null. */
  readonly command: string | null;
  /** Says when the command can become the next step of the whole migration. */
  readonly turn: Turn;
  /** The run that is not finished, if this is the concern. */
  readonly run?: string;
}

/** The next command of a migration that has a file. standing/next-command.ts decides it. */
export interface NextCommand {
  /** The arguments of `keyferry`. Null if the evidence is signed, and nothing is left. */
  readonly command: string | null;
  /** Sentences that say when the command is due, or what it needs. */
  readonly before?: readonly string[];
  /** Short forms of the waits of `migrate`, for the screens of other commands. */
  readonly acts?: readonly string[];
  /** The path of the migration's file. */
  readonly file: string;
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
  /** Set if `next` comes from the file of a migration. */
  readonly migration?: NextCommand | undefined;
  readonly places: Places;
  /** The number of runs that this overview knows. */
  readonly runs: number;
  readonly newestRun: string | undefined;
  /** The names of the simulated devices that runs or checks have used. */
  readonly simulated: readonly string[];
}

export interface KnownRuns {
  readonly ledger: Ledger;
  /** Oldest first. */
  readonly records: readonly RunRecord[];
  /** Messages about runs and records that cannot be read. */
  readonly unreadable: readonly string[];
  /** A list of files that lies in the operator's folder, and that no run has read yet. */
  readonly manifest?: string | undefined;
  /** Maps the unfinished runs of migrations to their wave, if all their keys have the same one. */
  readonly wavesOfRuns?: ReadonlyMap<string, string>;
  /** Absent: the overview suggests single playbooks. */
  readonly next?: NextCommand | undefined;
}

export function overviewOf(runs: KnownRuns, places: Places = placesIn(runs.ledger)): Overview {
  const counts = Object.fromEntries(Object.keys(PLACES).map((name) => [name, 0])) as Record<Place, number>;
  for (const placed of [places.keys, places.objects]) for (const { place } of placed) counts[place] += 1;
  for (const unnamed of places.unnamed) counts.toDo += unnamed.count;
  const total = Object.values(counts).reduce((sum, many) => sum + many, 0);
  const concerns = concernsOf(runs, places);
  const days =
    runs.ledger.migrations.find(({ file }) => file === runs.next?.file)?.choices?.waitingDays ?? WAITING_DAYS;
  const simulated = [
    ...runs.records.flatMap(({ devices }) =>
      devices.filter(({ trust }) => trust === 'simulated').map(({ name }) => name),
    ),
    ...[...runs.ledger.checks.values()].flatMap((check) => check.simulated),
  ];
  return {
    total,
    counts,
    milestones: milestonesOf(places, runs.ledger),
    assurances: assurancesOf(places, runs.ledger),
    sentence:
      [...keySentences(places, total, counts, days), ...fileSentences(runs.ledger)].join(' ') ||
      'No run has moved a key yet.',
    knowledge: knowledgeOf(runs.ledger),
    concerns,
    next: runs.next === undefined ? nextStep(runs, places, concerns) : runs.next.command,
    migration: runs.next,
    places,
    runs: runs.records.length,
    newestRun: runs.records.at(-1)?.run,
    simulated: [...new Set(simulated)],
  };
}

function keySentences(places: Places, total: number, counts: Overview['counts'], days: number): readonly string[] {
  if (total === 0) return [];
  const good = places.keys.filter(({ place }) => place !== 'needsAttention');
  const having = (arrival: 'moved' | 'replaced'): number => good.filter((key) => key.arrival === arrival).length;
  const moved = having('moved') + places.objects.filter(({ place }) => place === 'moved').length;
  const existing = good.map(({ entry }) => entry).filter(({ destroyed }) => destroyed === undefined);
  const halfRetired = existing.filter(({ encryption, decryption }) => isOff(encryption) && !isOff(decryption)).length;
  const unused = existing.flatMap((entry) => retirementOf(entry)?.at ?? []);
  const day = dayOf(unused.reduce((last, at) => Math.max(last, at), 0) + days * DAY_MS);
  const sentence = (many: number, one: string, several: string): readonly string[] =>
    many === 0 ? [] : [(many === 1 ? one : several).replace('#', count(many))];
  return [
    `${count(moved)} of ${keys(total, places.objects.length === 0 ? 'key' : 'object')} ${moved === 1 || total === 1 ? 'is' : 'are'} on the target.`,
    ...sentence(having('replaced'), '# has a successor there.', '# have successors there.'),
    ...sentence(
      counts.openData + counts.otherFormat,
      'Data may still need # old key.',
      'Data may still need # old keys.',
    ),
    ...sentence(counts.openTrust, 'Verifiers may still need # old key.', 'Verifiers may still need # old keys.'),
    ...sentence(counts.backedUp, '# is in a backup.', '# are in a backup.'),
    ...sentence(
      halfRetired,
      '# old key no longer encrypts (step 1 of 3).',
      '# old keys no longer encrypt (step 1 of 3).',
    ),
    ...sentence(
      unused.length,
      `# old key is unused (step 2 of 3), and its ${days} days of waiting end on ${day}.`,
      `# old keys are unused (step 2 of 3), and their ${days} days of waiting end on ${day}.`,
    ),
    ...sentence(counts.destroyed, '# old key was destroyed.', '# old keys were destroyed.'),
  ];
}

function fileSentences({ files }: Ledger): readonly string[] {
  const all = [...files.states];
  const [data, others] = [all.filter(({ place }) => place !== null), all.filter(({ place }) => place === null)];
  const inPlace = data.filter(({ place, state }) => place === 'in-place' && state !== 'failed').length;
  const done = others.filter(({ state }) => state === 'done').length;
  const sentence = (many: number, of: number, what: string): readonly string[] =>
    of === 0 ? [] : [`${count(many)} of ${keys(of, 'file')} ${many === 1 ? 'is' : 'are'} ${what}.`];
  return [...sentence(inPlace, data.length, 're-encrypted and in place'), ...sentence(done, others.length, 'done')];
}

function knowledgeOf(ledger: Ledger): readonly string[] {
  const checks = ledger.oldDevices
    .filter(({ isLeaving }) => isLeaving)
    .flatMap(({ device, by }) => {
      const check = ledger.checks.get(device.serial);
      const command = checkOf(device, (check?.by ?? by).devices);
      const only = `Only a check says whether ${device.name} can go${command === null ? '.' : `: keyferry ${command}`}`;
      if (check === undefined) return [only];
      const open = `${count(check.open)} of ${keys(check.total, 'object')}`;
      return [
        `The check of ${time(check.at)} found ${check.open === 0 ? 'no object' : open} for which ${device.name} was needed.`,
        ...check.notes,
        only,
      ];
    });
  return ledger.knownAt === 0
    ? checks
    : [`These facts come from keyferry's records, which end at ${time(ledger.knownAt)}.`, ...checks];
}
