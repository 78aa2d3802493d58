/**
 * Says how far a whole migration is, over all runs of a home folder: how many keys are where, what needs attention, and
 * which command comes next. All screens and pages take these facts from here, so that they agree.
 */
import { locatorName } from '../keys/key-record.ts';
import { concernsOf, nextStep } from './concerns.ts';
import { fileSentences } from './file-states.ts';
import type { ListedStanding, ListedStandings } from './listed-standings.ts';
import { count, keys } from './page.ts';
import type { RunRecord } from './run-record.ts';

/** Where a key can be, with the words for people and the colour of the bar. Every key counts for exactly one place. */
export const PLACES = {
  moved: { name: 'moved', style: 'moved' },
  openData: { name: 'replaced, old key may be needed', style: 'to-do' },
  replaced: { name: 'replaced', style: 'replaced' },
  retired: { name: 'retired', style: 'already-there' },
  destroyed: { name: 'destroyed', style: 'rolled-back' },
  packed: { name: 'packed for a handover', style: 'left-out' },
  cannotLeave: { name: 'cannot leave', style: 'cannot-leave' },
  leftOut: { name: 'left out', style: 'left-out' },
  toDo: { name: 'to do', style: 'to-do' },
  needsAttention: { name: 'failed or missing', style: 'failed' },
} as const;
export type Place = keyof typeof PLACES;

export interface PlacedKey {
  readonly standing: ListedStanding;
  readonly place: Place;
}

/**
 * now: before everything else. compared: as soon as somebody has compared the copies. last: if nothing else is left,
 * because people may have decided this on purpose. never: only people know when its time has come.
 */
export type Turn = 'now' | 'compared' | 'last' | 'never';

/** Something that people have to do before the migration is complete. */
export interface Concern {
  /** Full sentences. */
  readonly text: string;
  /** The labels of the keys. */
  readonly keys: readonly string[];
  /** The arguments of `keyferry` that help, or null. */
  readonly command: string | null;
  /** Says when the command can become the next step of the whole migration. */
  readonly turn: Turn;
  /** The run that is not finished, if this is the concern. */
  readonly run?: string;
}

export interface Overview {
  readonly total: number;
  readonly counts: Readonly<Record<Place, number>>;
  readonly sentence: string;
  readonly concerns: readonly Concern[];
  /** The arguments of `keyferry` for the next step, or null if nothing is left that keyferry can do now. */
  readonly next: string | null;
  readonly keys: readonly PlacedKey[];
  /** The number of runs that this overview knows. */
  readonly runs: number;
}

export interface KnownRuns {
  readonly known: ListedStandings;
  /** Oldest first. */
  readonly records: readonly RunRecord[];
  /** Messages about runs whose journals cannot be read. */
  readonly unreadable: readonly string[];
}

export function overviewOf(runs: KnownRuns): Overview {
  const placed = placedKeys(runs.known);
  const counted = onePlaceEach(placed);
  const counts = Object.fromEntries(
    Object.keys(PLACES).map((name) => [name, counted.filter(({ place }) => place === name).length]),
  ) as Record<Place, number>;
  const concerns = concernsOf(runs, placed);
  return {
    total: counted.length,
    counts,
    sentence: sentenceOf(counted, runs.known),
    concerns,
    next: nextStep(runs, placed, concerns),
    keys: placed,
    runs: runs.records.length,
  };
}

/**
 * Leaves out public keys, because they travel with their private keys, and the key pairs of handovers, which stay on
 * their HSM until they are deleted.
 */
function placedKeys(known: ListedStandings): readonly PlacedKey[] {
  return known.listed.flatMap((standing) => {
    const { source } = standing.stored.item;
    if (source.kind !== 'key' || source.record.class === 'public') return [];
    if (known.handovers.owns(source.record.locator)) return [];
    return [{ standing, place: placeOf(standing, known) }];
  });
}

/** If a key went to several devices, the first of these places counts. */
const RANKS: readonly Place[] = [
  ...(['destroyed', 'needsAttention', 'openData', 'retired', 'moved', 'replaced', 'packed'] as const),
  ...(['toDo', 'leftOut', 'cannotLeave'] as const),
];

function onePlaceEach(placed: readonly PlacedKey[]): readonly PlacedKey[] {
  const keys = new Map<string, PlacedKey>();
  for (const key of placed) {
    const { source } = key.standing.stored.item;
    if (source.kind !== 'key') continue;
    const name = locatorName(source.record.locator);
    const known = keys.get(name);
    if (known === undefined || RANKS.indexOf(key.place) < RANKS.indexOf(known.place)) keys.set(name, key);
  }
  return [...keys.values()];
}

function placeOf({ state, arrival, stored }: ListedStanding, known: ListedStandings): Place {
  const { source } = stored.item;
  if (source.kind !== 'key') throw new Error('only keys have a place');
  if (state === 'destroyed') return 'destroyed';
  if (state === 'needs-attention') return 'needsAttention';
  // A retired key whose data is open still needs attention. Nobody may rely on the word "retired" then.
  if (arrival === 'replaced' && known.openDataOf(source.record.locator) !== null) return 'openData';
  if (state === 'retired') return 'retired';
  if (state === 'packed') return 'packed';
  if (arrival !== null) return arrival;
  if (state !== 'stays') return 'toDo';
  return source.record.exportable ? 'leftOut' : 'cannotLeave';
}

function sentenceOf(placed: readonly PlacedKey[], known: ListedStandings): string {
  const having = (arrival: 'moved' | 'replaced'): number =>
    placed.filter(({ standing, place }) => standing.arrival === arrival && place !== 'needsAttention').length;
  const [moved, replaced] = [having('moved'), having('replaced')];
  const open = placed.filter(({ place }) => place === 'openData').length;
  const destroyed = placed.filter(({ place }) => place === 'destroyed').length;
  const others = [...known.unprocessed.values()].reduce((sum, many) => sum + many, 0);
  const files = fileSentences(known);
  if (placed.length === 0) return files.join(' ') || 'No run has processed a key yet.';
  return [
    `${count(moved)} of ${keys(placed.length)} ${moved === 1 ? 'is' : 'are'} on the target.`,
    replaced > 0 && `${count(replaced)} ${replaced === 1 ? 'has a successor' : 'have successors'} there.`,
    open > 0 && `Data may still need ${count(open)} old ${open === 1 ? 'key' : 'keys'}.`,
    others > 0 && `No run has processed ${count(others)} other ${others === 1 ? 'key' : 'keys'}.`,
    destroyed > 0 && `${count(destroyed)} old ${destroyed === 1 ? 'key was' : 'keys were'} destroyed.`,
    ...files,
  ]
    .filter((sentence) => sentence !== false)
    .join(' ');
}
