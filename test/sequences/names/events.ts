/**
 * Carries out the events that leave all names as they are.
 *
 * | step | does |
 * |---|---|
 * | `wait` | lets 40 days pass |
 * | `clock DAYS` | sets the clock of the first computer so far ahead of the true time, or behind it |
 * | `clock DAYS once` | does that only for the next step with a command |
 * | `backup` | copies the first state directory |
 * | `backup N` | copies it in the middle of the next command, after the Nth answer of a device |
 * | `revert` | restores that copy. Without one, the state directory is lost |
 * | `input` | adds an input to migration.yaml that changes nothing for these keys |
 */
import { DAY_MS } from '../history.ts';
import { writePapers } from './papers.ts';
import type { NameReferee } from './referee.ts';

const EVENTS: Readonly<Record<string, (referee: NameReferee, words: readonly string[]) => void>> = {
  wait({ fixture }) {
    fixture.history.now += 40 * DAY_MS;
  },
  clock({ computers }, [days, once]) {
    computers[once === undefined ? 'shift' : 'briefShift'] = Number(days) * DAY_MS;
  },
  backup: ({ computers }, [nth]) => (nth ? computers.backUpDuringCommand(Number(nth)) : computers.backUp()),
  revert: ({ computers }) => computers.revert(),
  input({ world }) {
    world.facts.allowedLosses.add('end-date');
    writePapers(world);
  },
};

export const isEvent = (step: string): boolean => Object.hasOwn(EVENTS, step.split(' ')[0] ?? '');

export function causeEvent(referee: NameReferee, step: string): void {
  const [event = '', ...words] = step.split(' ');
  EVENTS[event]?.(referee, words);
}
