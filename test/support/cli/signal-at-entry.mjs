/**
 * Loaded into the built command by `startCli` (built-cli.ts). The process sends itself a signal when its run writes a
 * certain entry to the journal. A test therefore meets the run at the same point on a fast machine and on a slow one.
 */
import { once } from 'node:events';
import { runningModule } from './running-module.mjs';

const { JournalWriter } = await runningModule('dist/records/journal/sqlite/journal-writer.js');

const signals = JSON.parse(new URL(import.meta.url).searchParams.get('signals') ?? '[]');

/** Returns a promise for each signal that has been sent, and whose handler has yet to run. */
function signalAt(entry, written) {
  const handled = [];
  for (const wanted of signals) {
    if (wanted.kind !== undefined && wanted.kind !== entry.kind) continue;
    if (wanted.action !== undefined && wanted.action !== entry.action) continue;
    wanted.nth -= 1;
    if (wanted.nth !== 0) continue;
    const send = () => process.kill(process.pid, wanted.signal);
    if (wanted.isStored) written.then(send, () => undefined);
    else if (wanted.afterMs !== undefined) setTimeout(send, wanted.afterMs);
    else {
      if (process.listenerCount(wanted.signal) > 0) handled.push(once(process, wanted.signal));
      send();
    }
  }
  return handled;
}

for (const name of ['append', 'note']) {
  const write = JournalWriter.prototype[name];
  JournalWriter.prototype[name] = function writeAndSignal(entry) {
    const written = write.call(this, entry);
    const handled = signalAt(entry, written);
    if (name === 'note' || handled.length === 0) return written;
    // Node.js calls a handler in a later turn of its event loop. A run could store its last entry and end before that.
    return Promise.all([written, ...handled]).then(() => undefined);
  };
}
