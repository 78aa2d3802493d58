/**
 * Follows a run until it ends: shows progress, handles signals and prints the result. Used by run, resume, retry,
 * cancel and demo.
 */

import { type ContinueOptions, continueRun } from '../../session/continue-run.ts';
import { shortName } from '../../session/find-run.ts';
import type { Follow } from '../../session/start-run.ts';
import type { RunResult } from '../../workflows/engine.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { progressDisplay } from '../terminal/progress-display.ts';
import { createScreen } from '../terminal/screen.ts';
import { runView } from './run-view.ts';

/** `extra` returns additional fields for the JSON summary. It is called after the run has ended. */
export const following =
  (
    shell: Shell,
    options: Pick<CommonOptions, 'home' | 'json' | 'carried'>,
    extra?: (result: RunResult) => Promise<Readonly<Record<string, unknown>>>,
  ): Follow =>
  async (begin) => {
    const display = await progressDisplay(shell.io, options.json);
    const view = runView(createScreen(shell.io, options.carried), display, options.json);
    try {
      const handle = await begin(view.observer);
      const release = shell.interrupts.hold(handle, (text) => view.say(text));
      const result = await handle.result.finally(release);
      await view.finished(result, {
        extra: await extra?.(result),
        name: await shortName(options.home, result.run),
      });
      return result;
    } finally {
      display.stop();
    }
  };

/** Returns the exit code. */
export const continueAndFollow = async (shell: Shell, options: CommonOptions, how: ContinueOptions): Promise<number> =>
  (await continueRun(shell, options, how, following(shell, options))).exitCode;
