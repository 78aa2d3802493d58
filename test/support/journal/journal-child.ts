/**
 * The program of a child process for tests of locks and crashes. `hold DIR` takes the run's lock and keeps it. `forget
 * DIR` does the same, but keeps no reference to the lock. `append DIR` appends items one after another and prints each
 * index when it is on disk. The program prints `ready` when it has the lock, or else the error.
 */
import { writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { KeyferryError } from '../../../src/primitives/errors/keyferry-error.ts';
import { lockRun } from '../../../src/records/journal/run-lock.ts';
import { openJournal } from '../../../src/records/journal/sqlite/sqlite-journal.ts';
import { A_RUN, aCall, anIntent, anItem, anOutcome } from './journal-fixtures.ts';

const print = (line: string | number): void => void writeSync(1, `${line}\n`);

async function hold(dir: string): Promise<void> {
  await lockRun(dir, A_RUN);
  print('ready');
  setInterval(() => undefined, 1_000);
}

/** Takes the lock, keeps no reference to it, and collects the memory. */
async function forget(dir: string): Promise<void> {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  await lockRun(dir, A_RUN);
  for (let turn = 0; turn < 5; turn += 1) {
    await sleep(10);
    collect();
  }
  print('collected');
  setInterval(() => undefined, 1_000);
}

async function append(dir: string): Promise<void> {
  await lockRun(dir, A_RUN);
  const journal = await openJournal({ dir, run: A_RUN });
  const { total } = journal.counts();
  print('ready');
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < total) {
      const item = next++;
      await journal.append(anIntent(aCall(item)));
      await journal.append(anOutcome(aCall(item)));
      await journal.append(anItem(item, 'migrated'));
      print(item);
    }
  };
  await Promise.all(Array.from({ length: 16 }, worker));
}

const [command, dir = ''] = process.argv.slice(2);
try {
  await { append, forget, hold }[command as 'append' | 'forget' | 'hold'](dir);
} catch (error) {
  print(error instanceof KeyferryError ? `${error.code} ${error.message}` : String(error));
}
