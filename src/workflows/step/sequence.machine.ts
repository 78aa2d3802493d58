/**
 * The state machine of a sequence of steps. An item uses it for `each`, undo and `after-each`. The blocks `prepare`,
 * `canary` and `finally` use it too. On entering a state, the machine only names an effect. The runner carries it out
 * and answers with an event. The machine uses no XState invokes or delays, so a restored machine never repeats a call
 * by itself.
 */
import { createMachine } from 'xstate';

/** What the runner does when the sequence enters a state. */
export type Effect =
  | { readonly do: 'step'; readonly step: string }
  | { readonly do: 'reconcile'; readonly step: string }
  | { readonly do: 'wait'; readonly step: string }
  | { readonly do: 'undo' }
  | { readonly do: 'end'; readonly verdict: SequenceOutcome };

export const VERDICTS = ['done', 'skipped', 'failed', 'attention'] as const;
export type SequenceOutcome = (typeof VERDICTS)[number];

export const SEQUENCE_EVENTS = [
  'step.done',
  'step.left-out',
  'work.left-out',
  'step.skip',
  'step.retry',
  'step.failed',
  'step.unknown',
  'step.renew',
  'reconciled.done',
  'reconciled.absent',
  'reconciled.ambiguous',
  'timer.fired',
  'undone',
  'undo.failed',
] as const;
export type SequenceEvent = (typeof SEQUENCE_EVENTS)[number];

export interface SequenceSpec {
  readonly steps: readonly string[];
  /**
   * These steps run for every item that was started, whether it succeeded or failed. If they fail, the verdict does not
   * change.
   */
  readonly after: readonly string[];
  /** stop: the first failure ends the sequence. go-on: the next step runs anyway. */
  readonly onFailure: 'stop' | 'go-on';
  /** If true, a failure with `stop` undoes what the sequence created. */
  readonly undo: boolean;
  /** Maps a step to the step from which the sequence restarts when an input has expired. */
  readonly restarts?: Readonly<Record<string, string>>;
}

interface StateConfig {
  readonly type?: 'final';
  readonly entry: { readonly type: 'effect'; readonly params: Effect };
  readonly on?: Readonly<Partial<Record<SequenceEvent, string>>>;
}

export interface SequenceStates {
  readonly initial: string;
  readonly states: Readonly<Record<string, StateConfig>>;
}

const stepState = (step: string): string => `work:${step}`;

/** Returns the states of one step. `to` names the state that follows each result of the step. */
function stepStates(
  prefix: string,
  step: string,
  to: { next: string; failed: string; attention: string; skipped: string; unworked: string; renew?: string },
): [string, StateConfig][] {
  const name = (kind: string): string => `${kind}:${prefix}${step}`;
  const entry = (params: Effect): StateConfig['entry'] => ({ type: 'effect', params });
  return [
    [
      name('work'),
      {
        entry: entry({ do: 'step', step }),
        on: {
          'step.done': to.next,
          'step.left-out': to.next,
          'work.left-out': to.unworked,
          'step.skip': to.skipped,
          'step.retry': name('wait'),
          'step.failed': to.failed,
          'step.unknown': name('reconcile'),
          ...(to.renew === undefined ? {} : { 'step.renew': to.renew }),
        },
      },
    ],
    [
      name('reconcile'),
      {
        entry: entry({ do: 'reconcile', step }),
        on: {
          'reconciled.done': to.next,
          // A call is repeated only if the device confirms that it had no effect. If no attempt is left, the runner
          // answers `step.failed`.
          'reconciled.absent': name('wait'),
          'reconciled.ambiguous': to.attention,
          'step.failed': to.failed,
        },
      },
    ],
    [name('wait'), { entry: entry({ do: 'wait', step }), on: { 'timer.fired': name('work') } }],
  ];
}

/**
 * Returns the states of a sequence:
 *
 *   work:<step> ──step.done──▶ next          reconcile:<step>: ask the device what an unanswered call did
 *        │ step.unknown ▶ reconcile:<step>   wait:<step>:      wait until the next attempt
 *        │ step.retry   ▶ wait:<step>        undo:             delete what a failed item created
 *        │ step.renew   ▶ work:<the step that requests the expired input again>
 *        │ step.left-out ▶ next
 *        │ work.left-out ▶ undo-unused       undo-unused:      delete what was created for work that is left out
 */
export function sequenceStates(spec: SequenceSpec): SequenceStates {
  const states: Record<string, StateConfig> = {};
  const add = (entries: readonly [string, StateConfig][]): void => {
    for (const [name, state] of entries) states[name] = state;
  };
  // Each verdict has its own copy of the after-steps, so the name of a state already says which verdict the item gets.
  const endOf = (verdict: SequenceOutcome): string => `end:${verdict}`;
  const startOfAfter = (verdict: SequenceOutcome): string => {
    const first = spec.after[0];
    return first === undefined ? endOf(verdict) : `work:${verdict}/${first}`;
  };
  const failed = spec.undo ? 'undo' : startOfAfter('failed');
  spec.steps.forEach((step, index) => {
    const following = spec.steps[index + 1];
    const next = following === undefined ? startOfAfter('done') : stepState(following);
    const goOn = spec.onFailure === 'go-on';
    const restart = spec.restarts?.[step];
    add(
      stepStates('', step, {
        next,
        failed: goOn ? next : failed,
        attention: goOn ? next : startOfAfter('attention'),
        skipped: goOn ? next : startOfAfter('skipped'),
        unworked: spec.undo ? 'undo-unused' : startOfAfter('skipped'),
        ...(restart === undefined ? {} : { renew: stepState(restart) }),
      }),
    );
  });
  if (spec.undo) {
    states.undo = {
      entry: { type: 'effect', params: { do: 'undo' } },
      on: { undone: startOfAfter('failed'), 'undo.failed': startOfAfter('attention') },
    };
    states['undo-unused'] = {
      entry: { type: 'effect', params: { do: 'undo' } },
      on: { undone: startOfAfter('skipped'), 'undo.failed': startOfAfter('attention') },
    };
  }
  for (const verdict of VERDICTS) {
    spec.after.forEach((step, index) => {
      const following = spec.after[index + 1];
      const next = following === undefined ? endOf(verdict) : `work:${verdict}/${following}`;
      add(stepStates(`${verdict}/`, step, { next, failed: next, attention: next, skipped: next, unworked: next }));
    });
    states[endOf(verdict)] = { type: 'final', entry: { type: 'effect', params: { do: 'end', verdict } } };
  }
  const first = spec.steps[0];
  return { initial: first === undefined ? startOfAfter('done') : stepState(first), states };
}

/** The definition as an XState machine, to draw it and to test it. */
export function sequenceMachine(spec: SequenceSpec) {
  const { initial, states } = sequenceStates(spec);
  return createMachine({
    id: 'item',
    initial,
    states: states as Parameters<typeof createMachine>[0]['states'] & object,
  });
}

export function effectOf({ states }: SequenceStates, state: string): Effect {
  const config = states[state];
  if (config === undefined) throw new Error(`the sequence has no state ${state}`);
  return config.entry.params;
}

/** Returns the next state by a simple lookup. An XState actor for each key would cost as much as the cryptography. */
export function nextState({ states }: SequenceStates, state: string, event: SequenceEvent): string {
  const next = states[state]?.on?.[event];
  if (next === undefined) throw new Error(`state ${state} does not take ${event}`);
  return next;
}
