/**
 * Loaded into the built command by `startCli` (built-cli.ts). The process sends itself a signal when its run writes a
 * certain entry to the journal. A test therefore meets the run at the same point on a fast machine and on a slow one.
 */
import { JournalWriter } from '../../../dist/journal/sqlite/journal-writer.js';

const signals = JSON.parse(new URL(import.meta.url).searchParams.get('signals') ?? '[]');

function signalAt(entry, written) {
  for (const wanted of signals) {
    if (wanted.kind !== undefined && wanted.kind !== entry.kind) continue;
    if (wanted.action !== undefined && wanted.action !== entry.action) continue;
    wanted.nth -= 1;
    if (wanted.nth !== 0) continue;
    const send = () => process.kill(process.pid, wanted.signal);
    if (wanted.isStored) written.then(send, () => undefined);
    else if (wanted.afterMs === undefined) send();
    else setTimeout(send, wanted.afterMs);
  }
}

for (const name of ['append', 'note']) {
  const write = JournalWriter.prototype[name];
  JournalWriter.prototype[name] = function writeAndSignal(entry) {
    const written = write.call(this, entry);
    signalAt(entry, written);
    return written;
  };
}
