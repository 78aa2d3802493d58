/**
 * The process of one task. It runs in the folder of the migration, where keyferry looks for edited playbooks, which may
 * have approvals. If it crashes or runs out of memory, the other migrations of the site go on.
 */
import { callLibrary } from './call-library.ts';
import type { Entry } from './fleet-file.ts';
import type { Counts, Outcome, Task } from './protocol.ts';

export type Order = { readonly entry: Entry; readonly task: Task };
export type Report = { readonly log: string } | { readonly counts: Counts } | { readonly outcome: Outcome };

const send = (report: Report): Promise<unknown> => new Promise((resolve) => process.send?.(report, resolve));
const log = (text: string): void => void send({ log: text });

// After an abort, keyferry finishes its calls in flight and pauses the run. `disconnect` means that the worker died.
const stop = new AbortController();
for (const event of ['SIGINT', 'SIGTERM', 'SIGHUP', 'disconnect']) process.on(event, () => stop.abort());

process.once('message', ({ entry, task }: Order) => {
  void callLibrary(entry, task, {
    signal: stop.signal,
    log,
    onProgress: ({ done, total }) => void send({ counts: { done, total } }),
  })
    .catch((error: unknown): Outcome => {
      log(`This is a bug in keyferry: ${error instanceof Error ? error.stack : String(error)}`);
      return { kind: 'attention', code: 'internal' };
    })
    .then((outcome) => {
      // A run that has paused after an abort needs nobody's attention.
      const isPaused = stop.signal.aborted && outcome.kind === 'attention';
      return send({ outcome: isPaused ? { kind: 'attention', code: 'interrupted' } : outcome });
    })
    .then(() => process.exit());
});
