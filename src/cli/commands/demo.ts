/**
 * The command `demo`: a complete migration on simulated devices, in the way that the manual teaches. It fits on one
 * screen of 60 lines, and shows the command for each step. The folder stays, so that the user can explore it.
 */

import { checkJson } from '../../operations/migration/check/check-report.ts';
import { readStarter, type StarterDemo } from '../../operations/project/starter.ts';
import type { MigrationDocument, RunDocument, StageDocument } from '../../operations/report/documents.ts';
import { quotedPath } from '../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { freshFolder } from '../../primitives/storage/write-file.ts';
import {
  addToMigration,
  createFiles,
  createFolder,
  createKeys,
  type Demo,
  demoIn,
  samplesText,
} from '../demo/demo-folder.ts';
import { DemoStop, showDryRun, showFirstTask, showMigrate } from '../demo/demo-migrate.ts';
import { showCheck, showEvidence, verifyKeys } from '../demo/demo-proofs.ts';
import { Guide } from '../demo/guide.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { commandName } from '../terminal/printed-commands.ts';
import { canAsk, confirm } from '../terminal/prompt.ts';
import { createScreen } from '../terminal/screen.ts';

export interface DemoOptions {
  readonly yes: boolean;
  readonly dir: string;
  /** The adapter of the new device. */
  readonly to?: string;
}

const QUESTION = 'Run the plan on the simulated devices?';
const VERIFICATION_FAILED = 5;

export async function demo(shell: Shell, options: CommonOptions & DemoOptions): Promise<number> {
  const { demos } = await readStarter();
  const story = storyFor(options.to, demos);
  // Without a terminal, `confirm` rejects. This check comes first, so that no folder is created in that case.
  if (!options.yes && !canAsk(shell.io))
    throw new KeyferryError('confirmation-required', `"${QUESTION}" needs an answer, but there is no terminal.`, {
      hint: 'The demo changes only simulated devices, so you can leave the question out: keyferry demo --yes',
    });

  // After Ctrl-C has closed the devices, further results would only be effects of that.
  const guide = new Guide(shell.io, () => options.json || shell.interrupts.isEnding());
  try {
    const inFolder = demoIn(await freshFolder(options.dir), shell, guide, options);
    const exitCode = await showStory(inFolder, story, options.yes);
    for (const { title, to } of demos.filter((other) => other !== story))
      await guide.line(`Another demo goes ${title}: ${commandName(shell.io)} demo --to ${to}`);
    return exitCode;
  } catch (error) {
    if (error instanceof DemoStop) return error.exitCode;
    throw error;
  }
}

function storyFor(to: string | undefined, demos: readonly StarterDemo[]): StarterDemo {
  const story = demos.find((each) => to === undefined || each.to === to);
  if (story !== undefined) return story;
  throw new KeyferryError('usage', `The demo has no migration to ${to}; nothing was written.`, {
    hint: `Give --to one of these: ${demos.map((each) => each.to).join(', ')}`,
  });
}

async function showStory(demo: Demo, story: StarterDemo, isConfirmed: boolean): Promise<number> {
  const { shell, guide, dir, options } = demo;
  await setUp(demo, story);
  await showPlan(demo, story);
  if (!isConfirmed) await confirm(shell.io, QUESTION, { isEnterYes: true });

  const moved = await moveKeys(demo, story);
  if (story.data !== undefined) await reencryptFiles(demo, story.data.statement);
  const verified = options.json ? await verifyKeys(demo, moved.run.run) : undefined;

  await guide.step('Ask whether anything still needs the old HSM. keyferry reads the devices again');
  const check = await showCheck(demo);
  await guide.step('Create a signing key, and write the evidence for an auditor');
  const evidencePage = await showEvidence(demo);
  await suggestCommands(demo, moved.stage.playbook);
  if (options.json) {
    const summary = { ...moved.run, plan: moved.stage.summary, verified, dir, check: checkJson(check), evidencePage };
    await createScreen(shell.io).json(summary);
  }
  return check.canGo && (verified?.different ?? 0) === 0 ? 0 : VERIFICATION_FAILED;
}

async function setUp(demo: Demo, story: StarterDemo): Promise<void> {
  const { guide } = demo;
  const { bold, yellow } = guide.styles;
  await guide.line(`${bold(`A migration ${story.title}.`)} ${yellow('All devices are SIMULATED.')}`);
  await guide.step(`Create a folder, ${samplesText(story)}`);
  await createFolder(demo, story);
  await createKeys(demo, story.keys);
  if (story.data !== undefined) await createFiles(demo, story.data.files);
}

async function showPlan(demo: Demo, { escrow }: StarterDemo): Promise<void> {
  await demo.guide.step('Read the plan. A playbook is a list of steps, and keyferry chooses the right ones');
  const plan = await showDryRun(demo);
  if (escrow === undefined) return;
  await showFirstTask(demo, plan, 'It will ask:');
  await demo.guide.step('Name a second HSM that keeps a spare copy of each key (escrow), and read the plan again');
  await addToMigration(demo, `escrow: ${escrow}`);
  await showDryRun(demo);
}

/** The stage that moves the exportable keys to the new device, and its finished run. */
interface Move {
  readonly stage: StageDocument;
  readonly run: RunDocument;
}

async function moveKeys(demo: Demo, { interruptAfter }: StarterDemo): Promise<Move> {
  const results: MigrationDocument[] = [];
  if (interruptAfter === undefined) await demo.guide.step('Migrate. keyferry compares each copy with its original');
  else {
    await demo.guide.step('Migrate. The demo interrupts the run as Ctrl-C would, and the same command continues it');
    results.push(await showMigrate(demo, { interruptAfter }));
  }
  results.push(await showMigrate(demo));

  const stage = results[0]?.stages.find((each) => each.stage === 'move');
  const run = results.at(-1)?.runs.find((each) => each.run === stage?.run);
  if (stage === undefined || run === undefined) throw new Error('no run of the demo has moved keys');
  return { stage, run };
}

async function reencryptFiles(demo: Demo, statement: string): Promise<void> {
  await demo.guide.step('The non-exportable key was replaced, so re-encrypt its data. Each decision is yours');
  await showMigrate(demo, { allowPlaintext: true });
  await showMigrate(demo, { cutOver: true });
  await addToMigration(demo, `inputs: { elsewhere: ${JSON.stringify(statement)} }`);
}

async function suggestCommands({ shell, guide, dir }: Demo, playbook: string): Promise<void> {
  await guide.line(
    `\n${guide.styles.bold('The folder stays. See where the migration stands, and what its playbook does:')}`,
  );
  // `npm run demo` works even if the command `keyferry` is not installed. The suggested commands need it, and `npm
  // link` installs it.
  if (shell.io.env.npm_lifecycle_event === 'demo') await guide.command('npm link');
  await guide.command(`cd ${quotedPath(dir)} && ${commandName(shell.io)} overview`);
  await guide.keyferry(`help ${playbook}`);
}
