/**
 * Follows a run until it ends: shows progress, handles signals and prints the result. Used by run, resume, retry,
 * cancel and demo.
 */

import { KeyferryError } from '../../errors/keyferry-error.ts';
import { migrationOf } from '../../plan-model/model.ts';
import { shortName } from '../../session/project/find-run.ts';
import { type ContinueOptions, continueRun } from '../../session/runs/continue-run.ts';
import type { Follow } from '../../session/runs/start-run.ts';
import { isOver } from '../../standing/run-record.ts';
import type { RunObserver, RunResult } from '../../workflows/engine.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { progressDisplay } from '../terminal/progress-display.ts';
import { createScreen } from '../terminal/screen.ts';
import { findStanding, showStanding } from './next-view.ts';
import { type RunView, runView } from './run-view.ts';

type RunPlace = Pick<CommonOptions, 'home' | 'json' | 'carried' | 'folder'>;

/** A command without the option `--verbose` shows every notice. */
interface Verbosity {
  readonly verbose?: boolean;
}

/** A run that gets a signal at its very end finishes as usual, but its command must not go on. */
export function requireNoSignal({ interrupts }: Shell): void {
  if (interrupts.hasSignalledRun())
    throw new KeyferryError(
      'interrupted',
      'The command was interrupted, so it has not started its next run or check.',
      {
        hint: 'Repeat the command to go on.',
      },
    );
}

const followingUntil =
  (shell: Shell, options: RunPlace & Verbosity, finish: (view: RunView, result: RunResult) => Promise<void>): Follow =>
  async (begin) => {
    requireNoSignal(shell);
    const display = await progressDisplay(shell.io, options.json);
    const view = runView(createScreen(shell.io, options.carried), display, options.json);
    const isBrief = options.verbose === false && shell.io.stderr.columns() !== null;
    const notice: RunObserver['notice'] = (text, kind) => {
      if (!isBrief || kind !== 'routine') view.observer.notice(text);
    };
    try {
      const deliverSignal = shell.interrupts.defer();
      const { ended } = await begin({ ...view.observer, notice })
        .then((handle) => ({ ended: handle.result.finally(shell.interrupts.hold(handle, (text) => view.say(text))) }))
        .finally(deliverSignal);
      const result = await ended;
      await finish(view, result);
      return result;
    } finally {
      display.stop();
    }
  };

/** `extra` returns additional fields for the JSON summary. It is called after the run has ended. */
export const following = (
  shell: Shell,
  options: RunPlace,
  extra?: (result: RunResult) => Promise<Readonly<Record<string, unknown>>>,
): Follow =>
  followingUntil(shell, options, async (view, result) => {
    const isOfMigration =
      !options.json && result.exitCode === 0 && result.state === 'done' && result.plan.migration !== undefined;
    const standing = isOfMigration
      ? await findStanding({ home: options.home, folder: options.folder }, { name: migrationOf(result.plan) })
      : undefined;
    const name = await shortName(options.home, result.run);
    await view.finished(result, { extra: await extra?.(result), name, isStage: standing !== undefined });
    await showStanding(createScreen(shell.io, options.carried), standing, options);
  });

/** For a run that is one stage of a migration. The command says what comes next, and prints the only JSON. */
export const followingStage = (shell: Shell, options: RunPlace): Follow =>
  followingUntil(shell, options, async (view, result) => {
    if (options.json || result.error?.code === 'approval-waiting') return;
    await view.finished(result, { name: result.run, isStage: result.exitCode === 0 || !isOver(result.state) });
  });

/** Returns the exit code. */
export const continueAndFollow = async (shell: Shell, options: CommonOptions, how: ContinueOptions): Promise<number> =>
  (await continueRun(shell, options, how, following(shell, options))).exitCode;
