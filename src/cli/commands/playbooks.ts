/** The command `playbooks`: lists the playbooks that come with keyferry by their job. */

import { capitalised } from '../../encoding/wording.ts';
import { groupBy } from '../../lists-by-key.ts';
import { playbooksByJob, usualPlaybooks } from '../../session/project/playbook-jobs.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { createScreen, resultLines } from '../terminal/screen.ts';
import { definitionLines } from '../views/definition-lines.ts';

export async function playbooks({ io }: Shell, options: CommonOptions & { readonly all: boolean }): Promise<number> {
  const screen = createScreen(io, '');
  const all = playbooksByJob();
  if (options.json) {
    await screen.json({ playbooks: all });
    return 0;
  }
  const isShort = screen.width !== null && !options.all;
  const lines = [...groupBy(isShort ? usualPlaybooks(all) : all, ({ job }) => job)].flatMap(([job, group]) =>
    definitionLines(
      screen,
      capitalised(job),
      group.map(({ name, title }) => [name, title]),
    ),
  );
  await resultLines(screen, [...lines.slice(1), '']);
  if (isShort) await screen.next('playbooks --all', `list all ${all.length} playbooks`);
  await screen.next(`help ${all[0]?.name}`, 'see the devices, inputs and steps of a playbook');
  return 0;
}
