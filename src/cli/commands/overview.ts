/** The command `overview`: shows the whole migration on one screen or as a page. It reads only the state directory. */

import { migrationPageIn, overviewIn } from '../../operations/migration/evidence/read-overview.ts';
import { showPage } from '../output-file.ts';
import { warnAboutName } from '../output-name.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { createScreen } from '../terminal/screen.ts';
import { showOverview } from '../views/overview-view.ts';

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
  await showPage(screen, migrationPageIn(options.home), options.out, 'Page of the whole migration');
  return 0;
}
