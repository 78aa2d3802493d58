/**
 * Runs `migrate` for the demo, and shows a short form of its plan and its results. If a command does not end as the
 * demo expects, the demo stops and shows the whole result.
 */

import { type MigrateOptions, type MigrationCallbacks, migrate } from '../../operations/migration/migrate.ts';
import type { MigrationResult } from '../../operations/migration/result.ts';
import type { MigrationDocument } from '../../operations/report/documents.ts';
import type { Follow } from '../../operations/runs/start-run.ts';
import { quotedPath } from '../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { RunHandle, RunObserver, RunResult } from '../../workflows/engine.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { INTERRUPTED, type Interruptible } from '../terminal/interrupts.ts';
import { commandName } from '../terminal/printed-commands.ts';
import { PlainProgress, progressDisplay } from '../terminal/progress-display.ts';
import { createScreen } from '../terminal/screen.ts';
import { groupLines } from '../views/components/groups.ts';
import { withSignals } from '../views/follow-run.ts';
import { workGroups } from '../views/migration-groups.ts';
import { MigrationView } from '../views/migration-view.ts';
import { resultText, showFinishedRun } from '../views/run-view.ts';
import { type Demo, seenFrom } from './demo-folder.ts';

/** Ends the demo early. The reason is on the screen already. */
export class DemoStop extends Error {
  readonly exitCode: number;

  constructor(exitCode: number) {
    super(`The demo has stopped with exit code ${exitCode}.`);
    this.exitCode = exitCode;
  }
}

interface Command extends Partial<Pick<MigrateOptions, 'dryRun' | 'allowPlaintext' | 'cutOver'>> {
  /** Interrupts the run, as Ctrl-C does, when this many keys have moved. */
  readonly interruptAfter?: number;
}

export async function showDryRun(demo: Demo): Promise<MigrationDocument> {
  const { guide } = demo;
  const plan = await runMigrate(demo, { dryRun: true });
  await guide.say(
    ...groupLines(createScreen(demo.shell.io), workGroups(plan.stages, { verbose: true })).map((line) => line.slice(2)),
  );
  for (const sentence of plan.cannotBeUndone ?? [])
    await guide.say(`${guide.styles.red('Cannot be undone:')} ${sentence}`);
  return plan;
}

export async function showMigrate(demo: Demo, command: Command = {}): Promise<MigrationDocument> {
  const document = await runMigrate(demo, command);
  if (document.state === 'waiting') await showFirstTask(demo, document, 'Waiting:');
  return document;
}

/** The next step of the demo settles this task. The later tasks follow when it is their turn. */
export async function showFirstTask(
  { guide, dir }: Demo,
  { openWork = [] }: MigrationDocument,
  word: string,
): Promise<void> {
  const [task] = openWork;
  if (task !== undefined) await guide.say(`${guide.styles.yellow(word)} ${seenFrom(dir, task.text)}`);
}

async function runMigrate(demo: Demo, command: Command): Promise<MigrationDocument> {
  const { dryRun = false, allowPlaintext = false, cutOver = false, interruptAfter } = command;
  const words = ['migrate'];
  if (dryRun) words.push('--dry-run');
  if (allowPlaintext) words.push('--allow-plaintext');
  if (cutOver) words.push('--cut-over');
  await demo.guide.keyferry(words.join(' '));
  const callbacks: MigrationCallbacks = { follow: following(demo, interruptAfter) };
  const result = await migrate(demo.shell, { ...demo.options, dryRun, allowPlaintext, cutOver }, callbacks);
  if (result.document.state === 'blocked') await stopBlocked(demo, result);
  return result.document;
}

async function stopBlocked({ shell, options }: Demo, { document, exitCode }: MigrationResult): Promise<never> {
  if (options.json) throw new KeyferryError('plan-blocked', 'A plan of the demo is blocked, so the demo has stopped.');
  await new MigrationView(createScreen(shell.io, options.carried), {}).showResult(document);
  throw new DemoStop(exitCode);
}

const following =
  (demo: Demo, interruptAfter: number | undefined): Follow =>
  async (begin) => {
    const { shell, guide, options } = demo;
    const display = await progressDisplay(shell.io, options.json);
    const notices: string[] = [];
    let handle: RunHandle | undefined;
    let endedItems = 0;
    const observer: RunObserver = {
      progress(progress) {
        // A terminal erases its line of progress, but a pipe would keep every such line.
        if (!(display instanceof PlainProgress)) display.show(progress);
      },
      notice(text, kind) {
        if (kind !== 'routine') notices.push(text);
      },
      itemEnded() {
        endedItems += 1;
        if (endedItems === interruptAfter) handle?.interrupt();
      },
    };
    const beginRun = async (): Promise<RunHandle & Interruptible> => {
      handle = await begin(observer);
      return { ...handle, afterwards: 'The demo then ends.' };
    };
    const result = await withSignals(shell, beginRun, (text) => display.say(text)).finally(() => display.stop());
    for (const text of notices) await shell.mention(text);

    const isPlanned = endedItems === interruptAfter && result.exitCode === INTERRUPTED;
    if (shell.interrupts.hasSignalledRun() || (result.exitCode !== 0 && !isPlanned)) await stopAt(demo, result);
    const [summary = '', ...details] = resultText(result, createScreen(shell.io));
    // The details of the planned interruption name only the temporary keys that the continued run deletes.
    await guide.say(summary, ...(isPlanned ? [] : details));
    return result;
  };

/** Ends the demo after a run that has failed, or that the user has interrupted. */
async function stopAt({ shell, dir, options }: Demo, result: RunResult): Promise<never> {
  const screen = createScreen(shell.io, options.carried);
  await showFinishedRun(screen, result, { json: options.json, isStage: true });
  if (!options.json) {
    const command = `cd ${quotedPath(dir)} && ${commandName(shell.io)} migrate`;
    await screen.text(`The demo has stopped before its end. To go on by hand:\n  ${escapeControls(command)}\n`);
  }
  throw new DemoStop(shell.interrupts.hasSignalledRun() ? INTERRUPTED : result.exitCode);
}
