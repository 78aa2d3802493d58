/** Tests the order of items with the same name. A device could not distinguish them if they moved at the same time. */
import { describe, expect, it } from 'vitest';
import { createJournal } from '../../src/records/journal/sqlite/sqlite-journal.ts';
import type { PlanItem } from '../../src/records/plans/model.ts';
import { ItemWaits } from '../../src/workflows/calls/item-waits.ts';
import { StopSwitch } from '../../src/workflows/calls/stop-switch.ts';
import { systemClock } from '../../src/workflows/clock.ts';
import type { MoveItem } from '../../src/workflows/run/move-item.ts';
import { Mover } from '../../src/workflows/run/mover.ts';
import type { RunContext } from '../../src/workflows/run/run-context.ts';
import { routePlaybook } from '../support/engine/engine-fakes.ts';
import { A_RUN, aHead, anItem, planItem } from '../support/journal/journal-fixtures.ts';
import { folderOfTest } from '../support/runner/test-folders.ts';

const items = (names: readonly string[]): PlanItem[] =>
  names.map((name, index) => ({ ...planItem(index), source: { kind: 'file', path: name, size: 1 } }));

/** Moves items with these names, up to eight at the same time. Returns the starts and ends in order. */
async function moved(names: readonly string[], fails: (index: number) => boolean = () => false): Promise<string[]> {
  const journal = await createJournal({ dir: folderOfTest(), run: A_RUN, head: aHead(), items: items(names) });
  const log: string[] = [];
  const moveItem: MoveItem = async (item, _objection, onAnswered) => {
    log.push(`+${item.index}`);
    await new Promise((resolve) => setTimeout(resolve, 5 + (item.index % 3) * 5));
    onAnswered();
    const state = fails(item.index) ? 'failed' : 'migrated';
    await journal.append(anItem(item.index, state));
    log.push(`-${item.index}`);
    return { state, error: null };
  };
  const run = {
    journal,
    plan: { summary: { move: names.length } },
    playbook: routePlaybook({ policy: { concurrency: 8, ramp: [{ share: 1 }], stopWhen: null } }),
    concurrency: 8,
    inputs: {},
    stop: new StopSwitch(),
    waits: new ItemWaits({ clock: systemClock(), stop: new StopSwitch() }),
    createdKeys: { tellDevices: async () => undefined },
    secondPlan: { objectionTo: async () => null },
    owned: {},
  } as unknown as RunContext;
  await new Mover(run, moveItem, () => undefined).move();
  expect(journal.counts().pending).toBe(0);
  await journal.close();
  return log;
}

describe('items with the same name', () => {
  it('move one after the other, in the order of the plan, while other items move beside them', async () => {
    const log = await moved(['a', 'a', 'b', 'a', 'c']);
    expect(log.filter((each) => /[013]$/.test(each))).toEqual(['+0', '-0', '+1', '-1', '+3', '-3']);
    // The other items did not wait for them.
    expect(log.indexOf('+4')).toBeLessThan(log.indexOf('+1'));
    expect(log.indexOf('+2')).toBeLessThan(log.indexOf('+1'));
  });

  it('continue when one of them fails', async () => {
    const log = await moved(['a', 'a', 'a'], (index) => index === 0);
    expect(log).toEqual(['+0', '-0', '+1', '-1', '+2', '-2']);
  });
});

describe('items of different names', () => {
  it('move at the same time', async () => {
    const log = await moved(['a', 'b', 'c', 'd']);
    expect(log.slice(0, 4)).toEqual(['+0', '+1', '+2', '+3']);
  });
});
