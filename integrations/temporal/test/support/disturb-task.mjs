/**
 * Loaded into the processes of a worker. In the process of a task, files in the migration's folder set the clock, and
 * cause an accident at a fixed entry of the journal, so that no test depends on the speed of the machine.
 */
import { existsSync, readFileSync, renameSync } from 'node:fs';

/** The canary and the first key have arrived when the journal gets this intent. */
const NTH_UNWRAP = 4;

if (process.argv[1]?.endsWith('call-main.js')) {
  if (existsSync('clock-offset')) {
    const offsetMs = Number(readFileSync('clock-offset', 'utf8'));
    const { now } = Date;
    globalThis.Date = class extends Date {
      constructor(...args) {
        super(...(args.length === 0 ? [now() + offsetMs] : args));
      }
      static now = () => now() + offsetMs;
    };
  }
  if (existsSync('accident')) {
    const { JournalWriter } = await import('../../../../dist/records/journal/sqlite/journal-writer.js');
    const { append } = JournalWriter.prototype;
    let unwraps = 0;
    JournalWriter.prototype.append = function appendAndDisturb(entry) {
      if (entry.kind === 'intent' && entry.action === 'unwrap-key' && ++unwraps === NTH_UNWRAP) disturb();
      return append.call(this, entry);
    };
  }
}

function disturb() {
  const accident = readFileSync('accident', 'utf8');
  renameSync('accident', 'happened');
  // The fixture starts each worker as the leader of a new process group.
  if (accident === 'kill-all') process.kill(-process.ppid, 'SIGKILL');
  if (accident === 'kill-worker') process.kill(process.ppid, 'SIGKILL');
  while (accident === 'hold' && existsSync('happened'))
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
}
