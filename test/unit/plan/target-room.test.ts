import { describe, expect, test } from 'vitest';
import { placesOf, prepareProblems, takePlaces } from '../../../src/plan/target/target-room.ts';
import { fakeDevice } from '../../support/engine/fake-device.ts';
import {
  ACTIONS,
  anExpression,
  anOutput,
  aPlaybook,
  aStep,
  mainSteps,
  theKey,
} from '../../support/playbooks/plan-playbook.ts';

const roomOf = (free: number | null, playbook = aPlaybook()) => {
  const target = fakeDevice({ role: 'target', capabilities: { capacity: free } }).bound;
  return placesOf(playbook, new Map([['target', target]]));
};
const ANY_KEY = { inputs: {}, steps: {} };
/** How many of these keys fit. */
const fitting = (places: ReturnType<typeof roomOf>, keys: number) =>
  Array.from({ length: keys }, (_, moves) => takePlaces(places, ANY_KEY, moves)).filter((reason) => reason === null)
    .length;

describe('free places on the target', () => {
  test('are used by prepare and by each key', () => {
    expect(fitting(roomOf(5), 10)).toBe(3);
    expect(fitting(roomOf(2), 10)).toBe(0);
  });

  test('are counted in the message, together with the earlier keys', () => {
    const room = roomOf(3);
    expect(takePlaces(room, ANY_KEY, 0)).toBeNull();
    expect(takePlaces(room, ANY_KEY, 1)).toMatch(/^no room on target: 3 free places, .* and 1 key before this one/);
  });

  test('are unlimited if the device reports no capacity', () => {
    expect(fitting(roomOf(null), 1000)).toBe(1000);
    expect(prepareProblems(roomOf(null))).toEqual([]);
  });

  test('are not used by objects that a step deletes again for each key', () => {
    const helper = aStep('target', ACTIONS.generate, { id: 'helper' });
    const remove = aStep('target', ACTIONS.delete, { id: 'remove', with: { key: anOutput('helper', 'key') } });
    expect(fitting(roomOf(4, aPlaybook({ each: [...mainSteps(), helper] })), 10)).toBe(1);
    expect(fitting(roomOf(4, aPlaybook({ each: [...mainSteps(), helper, remove] })), 10)).toBe(2);
    expect(fitting(roomOf(4, aPlaybook({ each: [...mainSteps(), helper], afterEach: [remove] })), 10)).toBe(2);
    const other = aStep('target', ACTIONS.delete, { id: 'other', with: { key: theKey } });
    expect(fitting(roomOf(4, aPlaybook({ each: [...mainSteps(), helper, other] })), 10)).toBe(1);
  });

  test('are not used by a step whose condition is false for the key', () => {
    const other = (isNeeded: boolean) =>
      aStep('target', ACTIONS.generate, { id: 'other', when: anExpression([], () => isNeeded) });
    expect(fitting(roomOf(4, aPlaybook({ each: [...mainSteps(), other(true)] })), 10)).toBe(1);
    expect(fitting(roomOf(4, aPlaybook({ each: [...mainSteps(), other(false)] })), 10)).toBe(2);
  });

  test('block the plan if prepare alone needs more', () => {
    expect(prepareProblems(roomOf(1))).toEqual([
      'target has 1 free place, but the prepare block creates 2 key objects; delete objects on the device',
    ]);
    expect(prepareProblems(roomOf(2))).toEqual([]);
  });
});
