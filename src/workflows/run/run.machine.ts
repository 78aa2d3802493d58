/**
 * The state machine of a run. New and resumed runs use the same machine: every process starts at `planned` and goes
 * through the same states. Work that the journal lists as done is skipped.
 *
 * There is one exception. If the run had already begun to end, the process continues there, because `finally` may have
 * deleted what the earlier states need. The same is true for a rollback, which begins when the run has ended.
 */
import { setup, transition } from 'xstate';
import type { RunEnding } from '../../records/journal/entry.ts';

export type RunState =
  | 'planned'
  | 'preparing'
  | 'proving'
  | 'moving'
  | 'finishing'
  | 'done'
  | 'failed'
  | 'paused'
  | 'waiting'
  | 'cancelled'
  | 'rolling-back'
  | 'rolled-back';

export type RunEffect = 'none' | 'prepare' | 'prove' | 'move' | 'finish' | 'roll-back';

export type RunEvent =
  | { readonly type: 'begin' }
  | { readonly type: 'prepared' }
  | { readonly type: 'proved' }
  | { readonly type: 'moved' }
  | { readonly type: 'finished' }
  /** The run cannot continue now, but a later resume may succeed. */
  | { readonly type: 'stopped' }
  /** An approval is missing, and this process ends. */
  | { readonly type: 'approval.missing' }
  /** An approval is missing, and this process waits for it. */
  | { readonly type: 'approval.awaited' }
  | { readonly type: 'approval.given' }
  /** A check has failed, and a retry cannot help: clean up and end the run. */
  | { readonly type: 'refused' }
  | { readonly type: 'cancel' }
  /** The run has ended. Delete what it created. */
  | { readonly type: 'roll-back' };

const effect = (name: RunEffect) => ({ type: 'effect' as const, params: { do: name } });

const STOPS = { stopped: 'paused', 'approval.missing': 'waiting', refused: 'failing', cancel: 'cancelling' } as const;

/** The `finally` block could not be completed, so the run stays open. */
const UNFINISHED = { stopped: 'paused', refused: 'paused', 'approval.missing': 'waiting' } as const;

const WAITING = '-waiting';

/**
 * A state with an effect, and the state in which this effect waits for an approval. The effect has not ended then, so
 * it can end from both states, and it goes on when the approval is given.
 */
const working = (name: string, work: RunEffect, ends: Partial<Record<RunEvent['type'], string>>) => ({
  [name]: { entry: effect(work), on: { ...ends, 'approval.awaited': name + WAITING } },
  [name + WAITING]: { entry: effect(work), on: { ...ends, 'approval.given': name } },
});

export const runMachine = setup({
  types: { events: {} as RunEvent },
  actions: { effect: (_, _params: { do: RunEffect }) => undefined },
}).createMachine({
  id: 'run',
  initial: 'planned',
  states: {
    planned: {
      entry: effect('none'),
      on: {
        begin: 'preparing',
        moved: 'finishing',
        refused: 'failing',
        cancel: 'cancelling',
        'roll-back': 'rolling-back',
      },
    },
    ...working('preparing', 'prepare', { prepared: 'proving', ...STOPS }),
    ...working('proving', 'prove', { proved: 'moving', ...STOPS }),
    ...working('moving', 'move', { moved: 'finishing', ...STOPS }),
    ...working('finishing', 'finish', { finished: 'done', ...UNFINISHED }),
    ...working('failing', 'finish', { finished: 'failed', ...UNFINISHED }),
    ...working('cancelling', 'finish', { finished: 'cancelled', ...UNFINISHED }),
    ...working('rolling-back', 'roll-back', { finished: 'rolled-back', ...UNFINISHED }),
    paused: { entry: effect('none'), type: 'final' },
    waiting: { entry: effect('none'), type: 'final' },
    done: { entry: effect('none'), type: 'final' },
    failed: { entry: effect('none'), type: 'final' },
    cancelled: { entry: effect('none'), type: 'final' },
    'rolled-back': { entry: effect('none'), type: 'final' },
  },
});

const snapshotIn = (state: string) =>
  runMachine.resolveState({ value: state } as Parameters<typeof runMachine.resolveState>[0]);

export const takesEvent = (state: string, event: RunEvent): boolean => snapshotIn(state).can(event);

/** Returns the state that follows, and the effect that the run has to carry out there. */
export function nextRunState(state: string, event: RunEvent): { readonly state: string; readonly effect: RunEffect } {
  const [next, [action]] = transition(runMachine, snapshotIn(state), event);
  if (action === undefined) throw new Error(`a run that is ${state} does not take ${event.type}`);
  return { state: String(next.value), effect: (action.params as { readonly do: RunEffect }).do };
}

/** Maps the state in which `finally` or a rollback runs to the state of the run afterwards. */
export const ENDINGS: Readonly<Record<string, RunEnding['state']>> = {
  finishing: 'done',
  failing: 'failed',
  cancelling: 'cancelled',
  'rolling-back': 'rolled-back',
};

/**
 * For a run that had already begun to end: the event that takes it from `planned` directly to the state in which it was
 * ending.
 */
export const ENDING_EVENTS = {
  done: 'moved',
  failed: 'refused',
  cancelled: 'cancel',
  'rolled-back': 'roll-back',
} as const;

/** Returns the state whose effect is at work, whether or not it waits for an approval. */
export const workingState = (state: string): string =>
  state.endsWith(WAITING) ? state.slice(0, -WAITING.length) : state;

/** Returns the state that users see for a state of the machine. */
export function publicState(state: string): RunState {
  if (state.endsWith(WAITING)) return 'waiting';
  return state === 'failing' || state === 'cancelling' ? 'finishing' : (state as RunState);
}
