import { describe, expect, it } from 'vitest';
import { createActor, transition } from 'xstate';
import {
  effectOf,
  nextState,
  SEQUENCE_EVENTS,
  type SequenceEvent,
  type SequenceSpec,
  sequenceMachine,
  sequenceStates,
  VERDICTS,
} from '../../src/workflows/step/sequence.machine.ts';

const SPEC: SequenceSpec = {
  steps: ['check', 'wrap', 'arrive'],
  after: ['clean', 'log'],
  onFailure: 'stop',
  undo: true,
};
const eventsOf = (table: ReturnType<typeof sequenceStates>, state: string): Partial<Record<SequenceEvent, string>> =>
  table.states[state]?.on ?? {};

describe.each<[string, SequenceSpec]>([
  ['an item', SPEC],
  ['an item without after-each', { ...SPEC, after: [] }],
  ['a finally block', { ...SPEC, onFailure: 'go-on', undo: false, after: [] }],
  ['an empty sequence', { ...SPEC, steps: [] }],
])('the state table of %s', (_, spec) => {
  it('matches the state machine for every state and event', () => {
    const machine = sequenceMachine(spec);
    const table = sequenceStates(spec);
    const seen = new Set<string>();
    const queue = [table.initial];
    expect(String(createActor(machine).start().getSnapshot().value)).toBe(table.initial);
    while (queue.length > 0) {
      const state = queue.pop() as string;
      if (seen.has(state)) continue;
      seen.add(state);
      for (const type of SEQUENCE_EVENTS) {
        const [next, actions] = transition(machine, machine.resolveState({ value: state }), { type });
        const target = eventsOf(table, state)[type];
        if (target === undefined) {
          expect(String(next.value)).toBe(state);
          continue;
        }
        expect(target).toBe(String(next.value));
        expect(actions.map((action) => action.params)).toEqual([effectOf(table, target)]);
        queue.push(target);
      }
    }
    expect(seen.size).toBeGreaterThan(0);
    for (const state of seen) {
      const effect = effectOf(table, state);
      const ends = effect.do === 'end';
      expect(Object.keys(eventsOf(table, state)).length === 0).toBe(ends);
    }
  });

  it('leads to an end from every state', () => {
    const table = sequenceStates(spec);
    for (const state of Object.keys(table.states)) {
      const seen = new Set<string>();
      const queue = [state];
      let canEnd = false;
      while (queue.length > 0) {
        const at = queue.pop() as string;
        if (seen.has(at)) continue;
        seen.add(at);
        if (effectOf(table, at).do === 'end') canEnd = true;
        queue.push(...Object.values(eventsOf(table, at)));
      }
      expect(canEnd, state).toBe(true);
    }
  });
});

describe('an item', () => {
  const table = sequenceStates(SPEC);
  const walk = (events: readonly SequenceEvent[]): string =>
    events.reduce((state, event) => nextState(table, state, event), table.initial);

  it('passes through all steps and after-each to its end', () => {
    expect(walk(['step.done', 'step.done', 'step.done', 'step.done', 'step.done'])).toBe('end:done');
  });

  it('never repeats a call before its unknown outcome is reconciled', () => {
    expect(walk(['step.done', 'step.done', 'step.unknown'])).toBe('reconcile:arrive');
    for (const event of ['step.retry', 'timer.fired', 'step.done'] as const) {
      expect(() => nextState(table, 'reconcile:arrive', event)).toThrow(/does not take/);
    }
    expect(nextState(table, 'reconcile:arrive', 'reconciled.absent')).toBe('wait:arrive');
    expect(nextState(table, 'wait:arrive', 'timer.fired')).toBe('work:arrive');
  });

  it('is undone after a failure, before after-each runs', () => {
    expect(walk(['step.done', 'step.failed'])).toBe('undo');
    expect(nextState(table, 'undo', 'undone')).toBe('work:failed/clean');
    expect(nextState(table, 'undo', 'undo.failed')).toBe('work:attention/clean');
  });

  it('keeps its result, whatever happens in after-each', () => {
    for (const verdict of VERDICTS) {
      const end = nextState(table, nextState(table, `work:${verdict}/clean`, 'step.failed'), 'step.failed');
      expect(end).toBe(`end:${verdict}`);
    }
  });

  it('is not touched any more if the outcome of a call stays unclear', () => {
    expect(nextState(table, 'reconcile:arrive', 'reconciled.ambiguous')).toBe('work:attention/clean');
  });
});
