/** The command `check`: says whether the old device can go, and records the result. */
import { checkOldDevice } from '../../session/check-old-device.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { createScreen } from '../terminal/screen.ts';
import { checkView } from '../views/check-view.ts';

export interface CheckOptions {
  readonly leave?: string;
  readonly items: boolean;
}

export async function check(
  shell: Shell,
  names: { readonly old: string; readonly others: readonly string[] },
  options: CommonOptions & CheckOptions,
): Promise<number> {
  const { report, unusedRows } = await checkOldDevice(shell, names, options);
  await checkView(createScreen(shell.io), options).show(report, unusedRows);
  return report.canGo ? 0 : 5;
}
