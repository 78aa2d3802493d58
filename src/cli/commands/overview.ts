/** The command `overview`: shows the whole migration on one screen or as a page. It reads only the state directory. */

import { overviewIn } from '../../migration/evidence/read-overview.ts';
import { AllRuns, allRunsPage } from '../../report/all-runs.ts';
import { PAGE_START } from '../../report/page.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { createScreen, resultLines } from '../terminal/screen.ts';
import { showOverview } from '../views/overview-view.ts';
import { writeReport } from './report.ts';

interface OverviewOptions {
  readonly items: boolean;
  readonly format?: 'html';
  readonly out?: string;
}

export async function overview(shell: Shell, options: CommonOptions & OverviewOptions): Promise<number> {
  const screen = createScreen(shell.io);
  if (options.format === undefined) {
    await showOverview(screen, await overviewIn(options.home), options);
    return 0;
  }
  const all = new AllRuns();
  const page = allRunsPage(all, await overviewIn(options.home, (record) => all.add(record)));
  if (options.out === undefined) await resultLines(screen, page);
  else {
    await writeReport(options.out, page, PAGE_START);
    await screen.note(`Page of the whole migration written to ${options.out}`);
  }
  return 0;
}
