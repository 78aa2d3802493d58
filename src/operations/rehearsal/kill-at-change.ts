/**
 * Loaded into the processes that the trials of a rehearsal start (trial-process.ts). It kills its own process at a
 * certain change of a simulated device: just before the device stores the change, or after it and before keyferry
 * learns of it. No other moment tests the journal as hard, and a kill after some milliseconds almost never meets it.
 *
 * The address of this module ends in `?moment=N`. Each change has two moments, counted from 1. Without `moment`, the
 * process lives, and writes the number of moments to file descriptor 3 when it ends.
 */
import { writeSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';
import { importJoined } from '../../primitives/storage/joined.ts';

const COUNT_FD = 3;

async function watchChanges(killAt: number | null): Promise<void> {
  const { StateFile } = await importJoined<typeof import('../../simulators/state-file.ts')>(
    new URL('../../simulators/state-file.ts', import.meta.url),
  );
  let moments = 0;
  const pass = (): void => {
    moments += 1;
    if (moments === killAt) process.kill(process.pid, 'SIGKILL');
  };
  const { change } = StateFile.prototype;
  StateFile.prototype.change = function changeAndCount<T>(
    this: InstanceType<typeof StateFile>,
    act: Parameters<typeof change<T>>[0],
  ): T {
    let isChanged = false;
    const result = change.call<typeof this, [typeof act], T>(this, (put) =>
      act((id, value) => {
        if (!isChanged) pass();
        isChanged = true;
        put(id, value);
      }),
    );
    if (isChanged) pass();
    return result;
  };
  if (killAt === null) process.on('exit', () => writeSync(COUNT_FD, String(moments)));
}

// Worker threads load this module too, but only the main thread changes devices.
if (isMainThread) {
  const moment = new URL(import.meta.url).searchParams.get('moment');
  await watchChanges(moment === null ? null : Number(moment));
}
