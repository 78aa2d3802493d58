/** The command `overview`: shows the whole migration on one screen. It reads only the home folder. */
import { overviewIn } from '../../session/read-ledger.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { createScreen } from '../terminal/screen.ts';
import { overviewView } from '../views/overview-view.ts';

export async function overview(shell: Shell, options: CommonOptions & { readonly items: boolean }): Promise<number> {
  const screen = createScreen(shell.io);
  await overviewView(screen, options).show(await overviewIn(options.home));
  return 0;
}
