/** The states of a run as `graph` explains them to people, and the place of one run among them. */

import type { RunRecord } from '../../operations/status/run-record.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { lastCallsOf } from '../../records/ledger/begun-items.ts';
import { nounOf } from '../../records/plans/work.ts';
import type { RunState } from '../../workflows/run/run.machine.ts';
import { createStyles } from '../terminal/styles.ts';
import { countsText } from './run-view.ts';

/** A good run goes through these states, in this order. */
export const USUAL_STATES = ['planned', 'preparing', 'proving', 'moving', 'finishing', 'done'] as const;

export const MEANINGS: Readonly<Record<RunState, string>> = {
  planned: 'The plan is confirmed, and no device has changed.',
  preparing: 'The first steps run once, for example to create wrapping keys.',
  proving: 'Prechecks run, such as a test with a throw-away key.',
  moving: 'Each key or file goes through its steps.',
  finishing: 'The last steps run once, and delete the temporary keys.',
  done: 'The run has ended. Single keys may still have failed.',
  paused: 'Ctrl-C, a crash or an error has stopped the run. "resume" continues it.',
  waiting: 'A step needs the signatures of approvers. Then the run can go on.',
  failed: 'A check has failed, so the run has cleaned up and ended.',
  cancelled: '"cancel" has ended the run. The keys that have arrived stay.',
  'rolling-back': '"rollback" is undoing a run that has ended.',
  'rolled-back': 'The rollback has ended.',
};

const isUsual = (state: string): boolean => USUAL_STATES.some((usual) => usual === state);

export const OTHER_STATES = (Object.keys(MEANINGS) as RunState[]).filter((state) => !isUsual(state));

export interface RunPosition {
  readonly run: string;
  readonly isOver: boolean;
  /** Names the run, its state and its counts. */
  readonly sentence: string;
  /** Maps the state of the run, and the state in which it has stopped, to a few words. */
  readonly stateMarks: ReadonlyMap<string, string>;
  /** Maps the id of a step to a few words about the unfinished items that have come this far. */
  readonly stepMarks: ReadonlyMap<string, string>;
}

/** Works as long as the journal of the record is open. */
export function positionOf(record: RunRecord): RunPosition {
  const { run, state, isOver, plan } = record;
  let lastWork = 'planned';
  for (const { entry } of record.entries({ kinds: ['phase'] }))
    if (entry.kind === 'phase' && (isUsual(entry.to) || entry.to === 'rolling-back')) lastWork = entry.to;
  const stateMarks = new Map<string, string>(isOver ? [] : [[lastWork, 'stopped here']]).set(state, 'the run is here');
  const items = new Map<string, number>();
  const steps = isOver || record.isRollback ? [] : plan.each.map(({ id }) => id);
  for (const step of lastCallsOf(record, steps).values()) items.set(step, (items.get(step) ?? 0) + 1);
  return {
    run,
    isOver,
    sentence: `Run ${run} is in the state "${state}": ${countsText(record, createStyles(false))}.`,
    stateMarks,
    stepMarks: new Map([...items].map(([step, many]) => [step, `${quantity(many, nounOf(plan))} got this far`])),
  };
}
