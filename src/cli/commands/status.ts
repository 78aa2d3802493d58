/** The command `status`: shows the state of a run. It only reads, because another process may be working on the run. */
import { setTimeout as wait } from 'node:timers/promises';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { overviewIn } from '../../migration/evidence/read-overview.ts';
import { outcomeWord } from '../../plan-model/work.ts';
import { findRun, shortName } from '../../session/project/find-run.ts';
import { readRun, recordOf } from '../../session/project/read-run.ts';
import { isForWorkers, isOver, type RunRecord, readRunRecord } from '../../standing/run-record.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { progressDisplay } from '../terminal/progress-display.ts';
import { createScreen } from '../terminal/screen.ts';
import type { LivePage } from '../views/live-page.ts';
import { type StatusView, statusView } from '../views/status-view.ts';

export interface StatusOptions {
  readonly items: boolean;
  readonly watch: boolean;
  readonly html: boolean;
}

/** Interval between two reads of the journal. */
const WATCH_MS = 500;
/** If the owner of a run has died, a worker continues the run within this time. */
const WORKER_MS = 60_000;

export async function status(
  shell: Shell,
  requestedRun: string | undefined,
  options: CommonOptions & StatusOptions,
): Promise<number> {
  if (options.html && !options.watch) {
    throw new KeyferryError('usage', '--html works only with --watch.', {
      hint: 'For a lasting page: keyferry report --format html --out FILE',
    });
  }
  const run = await findRun(options.home, requestedRun);
  const screen = createScreen(shell.io);
  const view = statusView(screen, options.json);
  if (options.watch) await watch(shell, run, { options, view });
  await readRun(options.home, run, async (journal, isOwned) => {
    const record = readRunRecord(journal, isOwned);
    const whole = options.json ? null : await overviewIn(options.home);
    if (options.items) await view.items(record.items(), outcomeWord(record.plan));
    await view.summary(record, { hasItems: options.items, name: await shortName(options.home, run), whole });
  });
  return 0;
}

/** Returns when the run is finished, or when no process works on it and no worker continues it. */
async function watch(
  shell: Shell,
  run: string,
  { options, view }: { readonly options: CommonOptions & StatusOptions; readonly view: StatusView },
): Promise<void> {
  const page = options.html ? await openPage(shell, run, options) : null;
  const display = await progressDisplay(shell.io, options.json);
  try {
    let last = '';
    let lastOwnedAt = performance.now();
    for (;;) {
      const record: RunRecord = await recordOf(options.home, run);
      if (record.isOwned) lastOwnedAt = performance.now();
      const isWaiting = (isForWorkers(record) || record.isOutdated) && performance.now() - lastOwnedAt < WORKER_MS;
      const hasEnded = isOver(record.state) || !(record.isOwned || isWaiting);
      const seen = JSON.stringify([record.state, record.counts]);
      if (seen !== last) {
        await view.changed(record, display);
        if (!hasEnded) page?.show(await pageOf(options.home, run, true));
      }
      last = seen;
      if (hasEnded) return;
      await wait(WATCH_MS);
    }
  } finally {
    display.stop();
    await page?.close(await pageOf(options.home, run, false));
  }
}

async function openPage(shell: Shell, run: string, { home, json }: CommonOptions): Promise<LivePage> {
  const page = await (await import('../views/live-page.ts')).serveLivePage(await pageOf(home, run, true));
  await shell.io.stdout.write(
    json ? `${JSON.stringify({ page: page.address })}\n` : `Open in a browser on this computer: ${page.address}\n`,
  );
  return page;
}

async function pageOf(home: string, run: string, isLive: boolean): Promise<string> {
  const { htmlReport } = await import('../../report/html.ts');
  const options = isLive ? { isLive } : { whole: await overviewIn(home) };
  return await readRun(home, run, async (journal, isOwned) => {
    const lines: string[] = [];
    for await (const line of htmlReport(readRunRecord(journal, isOwned), options)) lines.push(line);
    return lines.join('\n');
  });
}
