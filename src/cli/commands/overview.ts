/** The command `overview`: shows the whole migration on one screen or as a page. It reads only the state directory. */

import { migrationPageIn, overviewIn, readAllRuns } from '../../operations/migration/evidence/read-overview.ts';
import type { FilterOptions } from '../../operations/status/view-filter.ts';
import { showPage } from '../output-file.ts';
import { warnAboutName } from '../output-name.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { createScreen } from '../terminal/screen.ts';
import { showOverview } from '../views/overview-view.ts';

interface OverviewOptions extends FilterOptions {
  readonly items: boolean;
  readonly verbose: boolean;
  readonly format?: 'html';
  readonly out?: string;
}

export async function overview(shell: Shell, options: CommonOptions & OverviewOptions): Promise<number> {
  const screen = createScreen(shell.io);
  if (options.format === undefined) {
    await showOverview(screen, await overviewIn(options.home, options), options);
    return 0;
  }
  await warnAboutName(shell, options.out, 'html');
  const runs = await readAllRuns(options);
  const subject =
    runs.view === undefined ? 'the whole migration' : `the objects ${escapeControls(runs.view.filter.words)}`;
  await showPage(screen, migrationPageIn(options.home, runs), options.out, `Page of ${subject}`);
  return 0;
}
