/**
 * Works on many keys at the same time, so that the calls to a device in the network overlap. No work is still running
 * when a function of this file rejects.
 */
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import type { BoundDevice, Device } from './adapter.ts';

/** While one slow item holds up the results, this many times `limit` items may finish behind it. */
const LOOK_AHEAD = 4;
/** Simulated devices answer without a turn of the event loop, and Ctrl-C needs one. */
const ITEMS_PER_TURN = 64;

/** Call this for each item of a long loop that may never wait. */
export async function giveWay(index: number): Promise<void> {
  if (index % ITEMS_PER_TURN === ITEMS_PER_TURN - 1) await new Promise(setImmediate);
}

/**
 * Returns the number of keys that keeps all sessions of these devices busy. A device queues the calls above its own.
 */
export const keysAtOnce = (devices: Iterable<BoundDevice<Device>>): number =>
  Math.max(
    1,
    [...devices].reduce((sum, { description }) => sum + description.capabilities.sessions, 0),
  );

/**
 * Runs `work` for every item, at most `limit` at the same time, and yields the results in the order of the items. After
 * a failure no further item starts. The results before the failed item are yielded, and then its error is thrown.
 */
export async function* inOrder<Item, Result>(
  items: Iterable<Item> | AsyncIterable<Item>,
  limit: number,
  work: (item: Item) => Promise<Result>,
): AsyncIterable<Result> {
  const queue: { readonly result: Promise<Result>; isSettled: boolean }[] = [];
  let [started, running, hasFailed] = [0, 0, false];
  let wake = (): void => undefined;
  const start = (item: Item): void => {
    const entry = { result: work(item), isSettled: false };
    const end = (isFailure: boolean) => (): void => {
      entry.isSettled = true;
      hasFailed ||= isFailure;
      running -= 1;
      wake();
    };
    entry.result.then(end(false), end(true));
    queue.push(entry);
    started += 1;
    running += 1;
  };
  try {
    for await (const item of items) {
      if (started % ITEMS_PER_TURN === ITEMS_PER_TURN - 1) await new Promise(setImmediate);
      for (let head = queue[0]; head !== undefined; head = queue[0]) {
        if (head.isSettled) {
          queue.shift();
          yield await head.result;
        } else if (hasFailed || running >= limit || queue.length >= LOOK_AHEAD * limit)
          await new Promise<void>((resolve) => {
            wake = resolve;
          });
        else break;
      }
      start(item);
    }
    for (const { result } of queue) yield await result;
  } finally {
    await Promise.allSettled(queue.map(({ result }) => result));
  }
}

/** Like `inOrder`, but returns all results at the end. */
export async function inParallel<Item, Result>(
  items: Iterable<Item>,
  limit: number,
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for await (const result of inOrder(items, limit, work)) results.push(result);
  return results;
}

/** While `work` reads the keys of `source`, the source lists its other objects, and the targets list their keys. */
export async function whileReadingAhead<Result>(
  source: BoundDevice,
  targets: readonly BoundDevice[],
  work: Promise<Result>,
): Promise<Result> {
  const others = targets.filter(({ settings }) => settings.name !== source.settings.name);
  const reads = [source.device.readAhead?.('other-objects'), ...others.map(({ device }) => device.readAhead?.('keys'))];
  // The question that needs a list asks again, and knows what a failure means for its key.
  const ignoreUnlessFinal = (error: unknown): void => {
    if (!(error instanceof KeyferryError) || error.scope === 'run') throw error;
  };
  const [result] = await allOf([work, ...reads.map((read) => read?.catch(ignoreUnlessFinal))]);
  return result;
}

/** Like `Promise.all`, but waits until all promises have settled before it throws the first error. */
export async function allOf<const Work extends readonly unknown[]>(
  work: Work,
): Promise<{ -readonly [Index in keyof Work]: Awaited<Work[Index]> }> {
  await Promise.allSettled(work);
  return await Promise.all(work);
}
