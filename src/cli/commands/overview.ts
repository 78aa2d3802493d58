/** The command `overview`: shows the whole migration on one screen or as a page. It reads only the state directory. */

import { migrationPageIn, overviewIn } from '../../migration/evidence/read-overview.ts';
import { PAGE_START } from '../../report/page.ts';
import { warnAboutName } from '../output-name.ts';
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
  await warnAboutName(shell, options.out, 'html');
  const page = migrationPageIn(options.home);
  if (options.out === undefined) await resultLines(screen, page);
  else {
    await writeReport(options.out, page, PAGE_START);
    await screen.note(`Page of the whole migration written to ${options.out}`);
  }
  return 0;
}
