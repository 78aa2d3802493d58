/**
 * Law 1: knowing less clears nothing.
 *
 * A state is a moment of a whole migration, alone or after one setback, in which `check` needs at least one object.
 * Each state is checked again after each loss of knowledge, and with one of the reads that can fail.
 */
import { vi } from 'vitest';
import type { Said } from '../../support/cli/cli-in-process.ts';
import type { Player } from '../player.ts';
import { BUG, type Referee } from '../referee.ts';
import { shuffled } from './covering-array.ts';
import { failingReadsAt, LOST_HOME, lossesAt } from './deprivations.ts';
import { CHECK, type Item, itemsOf } from './end.ts';
import { EXEMPT_NEEDS } from './exempt-needs.ts';
import { type Setback, setbacksAt } from './setbacks.ts';
import type { Moment, WholeMigration } from './whole-migration.ts';

export interface Tally {
  states: number;
  /** The number of checks with less knowledge. */
  checks: number;
  /** The names of the exemptions that were needed. */
  readonly exemptions: Set<string>;
}

interface Candidate {
  readonly moment: Moment;
  readonly setback: Setback;
}

/** The end of `migrate` and the steps of `retire` are late, and so are at least this many moments. */
const LATE_MOMENTS = 3;

/** Setbacks at early moments come last, because there an open need of the migration often hides their effect. */
function candidatesOf({ player, moments, migrated, turn }: WholeMigration): readonly Candidate[] {
  const disturb = (moment: Moment): readonly Candidate[] =>
    setbacksAt(player.restore(moment.snapshot)).map((setback) => ({ moment, setback }));
  const undisturbed = moments.map((moment) => ({ moment, setback: { steps: [] } }));
  const firstLate = Math.max(0, Math.min(migrated - 1, moments.length - LATE_MOMENTS));
  const late = moments.slice(firstLate).flatMap(disturb);
  const early = moments.slice(0, firstLate).flatMap(disturb);
  // Few states have a need that only the audit log shows, so every row tries its own.
  const used = undisturbed.filter(({ moment }) => moment.steps.at(-1) === 'use source');
  const others = undisturbed.filter((candidate) => !used.includes(candidate));
  return [...used, ...shuffled([...others, ...late], turn), ...shuffled(early, turn)];
}

/** Tries the states of the migration until the tally has enough, or none is left. */
export async function requireNothingCleared(migration: WholeMigration, enough: number, tally: Tally): Promise<void> {
  const { player } = migration;
  for (const { moment, setback } of candidatesOf(migration)) {
    if (tally.states >= enough) return;
    const referee = player.restore(moment.snapshot);
    referee.fixture.transcript.push(...moment.steps, `The victim is ${setback.victim ?? 'no key'}.`);
    await player.continue(referee, setback.steps, setback.victim);
    await tryState(player, referee, [...moment.steps, ...setback.steps], tally);
  }
}

async function tryState(player: Player, referee: Referee, steps: readonly string[], tally: Tally): Promise<void> {
  const { fixture } = referee;
  const needed = itemsOf(await referee.keyferry('home', CHECK)).filter(({ mayGo }) => !mayGo);
  if (needed.length === 0) return;
  tally.states += 1;
  const state = player.save('state', referee);
  const failingRead = shuffled(failingReadsAt(fixture), steps.join()).slice(0, 1);
  for (const deprivation of [...lossesAt(fixture), ...failingRead]) {
    const deprived = player.restore(state);
    deprived.fixture.transcript.push(...fixture.transcript, deprivation.name);
    deprivation.apply(deprived.fixture);
    const said = await checkWithoutOracle(deprived);
    tally.checks += 1;
    deprived.require('crash', said.code === BUG ? ['The check ended with an internal error.'] : []);
    for (const item of needed.filter((each) => isCleared(each, said))) {
      const exemption = Object.keys(EXEMPT_NEEDS).find((name) => EXEMPT_NEEDS[name]?.({ item, steps }));
      if (exemption !== undefined && deprivation.name === LOST_HOME) tally.exemptions.add(exemption);
      else deprived.require('broken-law', [`${item.label} (${item.finding}) may go when ${deprivation.name}.`]);
    }
  }
}

/** The law compares keyferry with itself. */
async function checkWithoutOracle({ fixture }: Referee): Promise<Said> {
  // The pauses between the retries of a failing call are random, and this makes them as short as possible.
  const random = vi.spyOn(Math, 'random').mockReturnValue(0);
  return await fixture.keyferry('home', CHECK).finally(() => random.mockRestore());
}

/** A key also counts as cleared if a check that calls itself complete no longer shows it. */
function isCleared({ label, id, kind }: Item, said: Said): boolean {
  if (said.code === 0) return true;
  const items = itemsOf(said);
  const same = items.filter((each) => each.label === label && each.id === id && each.kind === kind);
  if (same.length > 0) return same.every(({ mayGo }) => mayGo);
  return said.json.complete === true && !items.some(({ finding }) => finding === 'unreadable');
}
