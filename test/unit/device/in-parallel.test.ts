import { expect, test } from 'vitest';
import { allOf, inOrder, inParallel } from '../../../src/device/in-parallel.ts';

const turn = () => new Promise(setImmediate);
const numbers = (count: number) => Array.from({ length: count }, (_, index) => index);

/** Work that ends only when the test says so. */
function heldWork() {
  const started: number[] = [];
  const ends = new Map<number, (error?: Error) => void>();
  const work = (item: number) =>
    new Promise<number>((resolve, reject) => {
      started.push(item);
      ends.set(item, (error) => (error === undefined ? resolve(item) : reject(error)));
    });
  const end = async (item: number, error?: Error) => {
    ends.get(item)?.(error);
    await turn();
  };
  return { started, work, end };
}

test('a free place goes to the next item at once, and the results keep their order', async () => {
  const { started, work, end } = heldWork();
  const results = inParallel(numbers(4), 2, work);
  await turn();
  expect(started).toEqual([0, 1]);
  await end(1);
  expect(started).toEqual([0, 1, 2]);
  for (const item of [2, 3, 0]) await end(item);
  expect(await results).toEqual([0, 1, 2, 3]);
});

test('only a few results pile up behind an item that hangs', async () => {
  const { started, work, end } = heldWork();
  const results = inParallel(numbers(50), 2, (item) => (item === 0 ? work(item) : Promise.resolve(started.push(item))));
  await turn();
  expect(started).toHaveLength(8);
  await end(0);
  expect(await results).toHaveLength(50);
});

test('after a failure nothing starts, earlier results arrive, and the error waits for the running work', async () => {
  const { started, work, end } = heldWork();
  const seen: unknown[] = [];
  const reading = (async () => {
    for await (const result of inOrder(numbers(9), 3, work)) seen.push(result);
  })().catch((error: Error) => seen.push(error.message));
  await turn();
  await end(1, new Error('lost'));
  await end(0);
  expect(seen).toEqual([0]);
  await end(2, new Error('also lost'));
  await reading;
  expect({ seen, started }).toEqual({ seen: [0, 'lost'], started: [0, 1, 2] });
});

test('a reader that stops early waits for the running work', async () => {
  const { started, work, end } = heldWork();
  let hasStopped = false;
  const reading = (async () => {
    for await (const _ of inOrder(numbers(9), 2, work)) break;
    hasStopped = true;
  })();
  await turn();
  await end(0);
  expect(hasStopped).toBe(false);
  await end(1);
  await reading;
  expect(started).toEqual([0, 1]);
});

test('work that never waits still lets signals and timers through', async () => {
  let hasTurned = false;
  setImmediate(() => {
    hasTurned = true;
  });
  expect((await inParallel(numbers(100), 8, async () => hasTurned)).at(-1)).toBe(true);
});

test('allOf throws the first error only after the other work has ended', async () => {
  const { work, end } = heldWork();
  const errors: string[] = [];
  const all = allOf([work(0), work(1)]).catch((error: Error) => errors.push(error.message));
  await end(1, new Error('second'));
  expect(errors).toEqual([]);
  await end(0, new Error('first'));
  await all;
  expect(errors).toEqual(['first']);
});
