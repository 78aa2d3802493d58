/**
 * The command `verify`: compares every migrated key with its source again, and records the result in the run's journal.
 */

import { KeyferryError } from '../errors/keyferry-error.ts';
import { checkPlanDevices } from '../plan/compare-inventory.ts';
import type { PlanHead } from '../plan/model.ts';
import { nounOf, workOf } from '../plan/work.ts';
import { verifyRun } from '../workflows/verify-run.ts';
import { bindPlaybook, pinnedPlaybook } from './bound-playbook.ts';
import { findRun } from './find-run.ts';
import { annotateRun, withDevicesOf } from './read-run.ts';
import { createScreen } from './screen.ts';
import type { CommonOptions, Shell } from './shell.ts';
import { readingDisplay, withProgress } from './terminal/progress-display.ts';
import { verifyView } from './views/verify-view.ts';

export interface VerifyOptions {
  /**
   * The role of a device that no longer exists. It is not opened, and copies of its keys are compared with the
   * fingerprints in the plan.
   */
  readonly without?: string;
}

export async function verify(
  shell: Shell,
  requestedRun: string | undefined,
  options: CommonOptions & VerifyOptions,
): Promise<number> {
  const { without } = options;
  const run = await findRun(options.home, requestedRun);
  return await annotateRun(options.home, run, async (journal, isWritable) => {
    const planned = journal.head().plan as PlanHead;
    const plan = { ...planned, devices: planned.devices.filter(({ role }) => role !== without) };
    const { isInPlace, verbs } = workOf(plan);
    if (isInPlace) {
      throw new KeyferryError('usage', `Run ${run} ${verbs.not} keys and moved none, so there is nothing to compare.`, {
        hint: `See what it did: keyferry status ${run} --items`,
      });
    }
    const bind = {
      options: await withDevicesOf(shell, options, journal),
      concurrency: null,
      plan,
      secrets: 'unused',
    } as const;
    const pinned = await pinnedPlaybook(planned);
    const removable = pinned.over?.kind === 'keys' ? [pinned.over.from] : Object.keys(pinned.devices);
    if (without !== undefined && !removable.includes(without))
      throw new KeyferryError(
        'usage',
        `verify can work without ${removable.join(' or ')}, but not without ${without}.`,
      );
    const present = Object.fromEntries(Object.entries(pinned.devices).filter(([role]) => role !== without));
    const bound = await bindPlaybook(shell, { ...pinned, devices: present }, bind);
    try {
      checkPlanDevices(plan, bound.devices);
      const screen = createScreen(shell.io);
      const { playbook, devices, ledger } = bound;
      const items = verifyRun({
        journal,
        playbook,
        devices,
        ledger,
        isRecorded: isWritable,
        notice: (text) => void screen.note(text),
      });
      const noun = nounOf(plan);
      const display = await readingDisplay(shell.io, options.json, `${noun}s`);
      const { migrated, replaced = 0 } = journal.counts();
      const shown = withProgress(items, display, migrated + replaced);
      const { different } = await verifyView(screen, options.json, noun).show(run, shown);
      if (!isWritable && !options.json)
        await screen.note(
          'Another process works on this run, so this result was not recorded. Verify again when the run is over.',
        );
      return different === 0 ? 0 : 5;
    } finally {
      await bound.close();
    }
  });
}
