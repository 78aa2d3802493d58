/**
 * Follows a run until it ends: shows progress, handles signals and prints the result. Used by run, resume, retry,
 * cancel and demo.
 */

import { shortName } from '../../operations/project/find-run.ts';
import { type ContinueOptions, continueRun } from '../../operations/runs/continue-run.ts';
import type { Follow } from '../../operations/runs/start-run.ts';
import { isOver, waitsForApprovers } from '../../operations/status/run-record.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { migrationOf } from '../../records/plans/model.ts';
import type { RunHandle, RunObserver, RunResult } from '../../workflows/engine.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { progressDisplay } from '../terminal/progress-display.ts';
import { createScreen, type Screen } from '../terminal/screen.ts';
import { findStanding, showStanding, type Verbosity } from './next-view.ts';
import { showFinishedRun } from './run-view.ts';

type RunPlace = Pick<CommonOptions, 'home' | 'json' | 'carried' | 'folder'>;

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

/** Begins a run, and sends it the signals of the process until it ends. `say` prints a line for the operator. */
export async function withSignals(
  { interrupts }: Shell,
  begin: () => Promise<RunHandle>,
  say: (text: string) => void,
): Promise<RunResult> {
  const deliverSignal = interrupts.defer();
  const { ended } = await begin()
    .then((handle) => ({ ended: handle.result.finally(interrupts.hold(handle, say)) }))
    .finally(deliverSignal);
  return await ended;
}

const followingUntil =
  (shell: Shell, options: RunPlace & Verbosity, finish: (screen: Screen, result: RunResult) => Promise<void>): Follow =>
  async (begin) => {
    requireNoSignal(shell);
    const display = await progressDisplay(shell.io, options.json);
    const say = (text: string): void => display.say(text);
    // A command without the option `--verbose` shows every notice.
    const isBrief = options.verbose === false;
    const notice: RunObserver['notice'] = (text, kind) => {
      if (!isBrief || kind !== 'routine') say(escapeControls(text));
    };
    const observer: RunObserver = { progress: (progress) => display.show(progress), notice };
    const result = await withSignals(shell, () => begin(observer), say).finally(() => display.stop());
    await finish(createScreen(shell.io, options.carried), result);
    return result;
  };

async function showWaitingRun(screen: Screen, result: RunResult, options: CommonOptions): Promise<void> {
  const error = new KeyferryError('approval-waiting', result.error?.message ?? '');
  await showFinishedRun(screen, { ...result, error }, { json: false, isStage: true });
  await (await import('./round-view.ts')).beginRound(screen, { run: result.run }, options);
  await screen.next(`approve ${await shortName(options.home, result.run)}`);
}

export const following = (shell: Shell, options: CommonOptions & Verbosity): Follow =>
  followingUntil(shell, options, async (screen, result) => {
    if (!options.json && waitsForApprovers(result)) return await showWaitingRun(screen, result, options);
    const isOfMigration =
      !options.json && result.exitCode === 0 && result.state === 'done' && result.plan.migration !== undefined;
    const standing = isOfMigration ? await findStanding(options, { name: migrationOf(result.plan) }) : undefined;
    const name = await shortName(options.home, result.run);
    await showFinishedRun(screen, result, { json: options.json, name, isStage: standing !== undefined });
    await showStanding(screen, standing, options);
  });

/** For a run that is one stage of a migration. The command says what comes next, and prints the only JSON. */
export const followingStage = (shell: Shell, options: RunPlace): Follow =>
  followingUntil(shell, options, async (screen, result) => {
    if (options.json || result.error?.code === 'approval-waiting') return;
    await showFinishedRun(screen, result, { json: false, isStage: result.exitCode === 0 || !isOver(result.state) });
  });

/** Returns the exit code. */
export const continueAndFollow = async (shell: Shell, options: CommonOptions, how: ContinueOptions): Promise<number> =>
  (await continueRun(shell, options, how, following(shell, options))).exitCode;
