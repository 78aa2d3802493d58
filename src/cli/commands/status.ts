/** The command `status`: shows the state of a run. It only reads, because another process may be working on the run. */
import { setTimeout as wait } from 'node:timers/promises';
import { overviewIn } from '../../operations/migration/evidence/read-overview.ts';
import { findRun, shortName } from '../../operations/project/find-run.ts';
import { recordOf, withRecord } from '../../operations/project/read-run.ts';
import { progressJson } from '../../operations/report/json.ts';
import { withoutLeftApprovers } from '../../operations/runs/present-approvers.ts';
import { isForWorkers, isOver, type RunRecord } from '../../operations/status/run-record.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { verbsOf } from '../../records/plans/work.ts';
import type { Progress } from '../../workflows/engine.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { progressDisplay } from '../terminal/progress-display.ts';
import { createScreen } from '../terminal/screen.ts';
import type { LivePage } from '../views/live-page.ts';
import { showStatus, showStatusJson } from '../views/status-view.ts';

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
  if (options.watch) await watch(shell, run, options);
  await withRecord(options.home, run, async (stored) => {
    const record = await withoutLeftApprovers(stored, options);
    if (options.json) return await showStatusJson(screen, record, options.items);
    const whole = await overviewIn(options.home);
    await showStatus(screen, record, { hasItems: options.items, name: await shortName(options.home, run), whole });
  });
  return 0;
}

/** Returns when the run is finished, or when no process works on it and no worker continues it. */
async function watch(shell: Shell, run: string, options: CommonOptions & StatusOptions): Promise<void> {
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
        const state = record.state as Progress['state'];
        if (options.json) await createScreen(shell.io).json(progressJson(record));
        else
          display.show({ state, work: verbsOf(record.plan).now, counts: record.counts, rate: null, etaSeconds: null });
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
  const { htmlReport } = await import('../../operations/report/html.ts');
  const options = isLive ? { isLive } : { whole: await overviewIn(home) };
  return await withRecord(home, run, async (record) => {
    const lines: string[] = [];
    for await (const line of htmlReport(record, options)) lines.push(line);
    return lines.join('\n');
  });
}
