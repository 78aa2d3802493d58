/**
 * The command `demo`: a complete migration on simulated devices, which shows the command for each step. The folder
 * stays, so that the user can explore it.
 */

import { join } from 'node:path';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { UNCHANGED } from '../../plan/compare-inventory.ts';
import { namedDevice } from '../../session/devices/open-devices.ts';
import { readPlaybook } from '../../session/project/named-playbook.ts';
import { readDevicesFile } from '../../session/project/read-devices.ts';
import { annotateRun } from '../../session/project/read-run.ts';
import { readStarter, writeStarter } from '../../session/project/starter.ts';
import { type BoundPlaybook, bindPlaybook } from '../../session/runs/bound-playbook.ts';
import { planFor } from '../../session/runs/ready-run.ts';
import { start } from '../../session/runs/start-run.ts';
import { newRunId } from '../../storage/run-id.ts';
import { freshFolder } from '../../storage/write-file.ts';
import { verifyRun } from '../../workflows/checks/verify-run.ts';
import { type CommonOptions, carriedOptions, type Shell } from '../shell.ts';
import { commandName } from '../terminal/printed-commands.ts';
import { canAsk, confirm } from '../terminal/prompt.ts';
import { createScreen, type Screen } from '../terminal/screen.ts';
import { following } from '../views/follow-run.ts';
import { printPlan } from '../views/plan-view.ts';
import { countVerified, showVerified } from '../views/verify-view.ts';
import { migrate } from './migrate.ts';
import { changesOnlySimulators, isBlocked } from './plan.ts';
import { fillDevice } from './simulator-fill.ts';

export interface DemoOptions {
  readonly yes: boolean;
  readonly dir: string;
}

export async function demo(shell: Shell, options: CommonOptions & DemoOptions): Promise<number> {
  const question = 'Run the plan on the simulated devices?';
  // Without a terminal, `confirm` rejects. This check comes first, so that no folder is created in that case.
  if (!options.yes && !canAsk(shell.io))
    throw new KeyferryError('confirmation-required', `"${question}" needs an answer, but there is no terminal.`, {
      hint: 'The demo changes only simulated devices, so you can leave the question out: keyferry demo --yes',
    });

  const dir = await freshFolder(options.dir);
  const guide = new Guide(createScreen(shell.io), options.json);
  await guide.step(`A folder for the demo: ${dir}`, [`keyferry init ${dir}`, `cd ${dir}`]);
  const { playbook } = await writeStarter(dir);
  if (playbook === null) throw new Error('the first route of starter.json has no playbook');
  const starter = await readStarter();
  const inDemo: CommonOptions = {
    ...options,
    devices: join(dir, 'devices.yaml'),
    home: join(dir, '.keyferry'),
    device: {},
    carried: carriedOptions({ devices: join(dir, 'devices.yaml'), home: join(dir, '.keyferry') }),
  };

  const fills = [
    ...starter.fill.map((request) => ({ device: starter.source, request })),
    ...starter.foreign.map((request) => ({ device: starter.target, request })),
  ];
  await guide.step(
    'Keys on the simulated source, a quarter of them not extractable, and keys on both devices that do not belong to the migration',
    fills.map(
      ({ device, request }) =>
        `keyferry simulator fill ${device} --count ${request.count} --type ${request.type} --prefix ${request.prefix} --nonextractable-share ${request.nonextractableShare}`,
    ),
  );
  const file = await readDevicesFile(inDemo.devices);
  for (const { device, request } of fills)
    await fillDevice(shell, inDemo, { settings: namedDevice(file, device), request });

  const bound = await bindPlaybook(shell, await readPlaybook(join(dir, playbook)), {
    options: inDemo,
    concurrency: null,
  });
  try {
    return await showMigration(shell, { bound, guide, playbook, options: { ...options, ...inDemo }, question, dir });
  } finally {
    await bound.close();
  }
}

interface Migration {
  readonly bound: BoundPlaybook;
  readonly guide: Guide;
  readonly playbook: string;
  readonly options: CommonOptions & DemoOptions;
  readonly question: string;
  readonly dir: string;
}

/** The exit code of a migration that waits for people. */
const WAITING = 4;

async function showMigration(
  shell: Shell,
  { bound, guide, playbook, options, question, dir }: Migration,
): Promise<number> {
  await guide.step('The plan says what would happen to every key, and why', [`keyferry plan ${playbook}`]);
  const plan = await planFor(shell, bound, { fingerprint: true, input: {} });
  if (!options.json) await printPlan(createScreen(shell.io), plan, { json: false, items: false });
  if (isBlocked(plan.head))
    throw new KeyferryError('plan-blocked', 'The plan of the demo is blocked; nothing was changed.');
  if (!options.yes) await confirm(shell.io, question, { isEnterYes: changesOnlySimulators(plan.head) });
  await guide.step('The run. You can interrupt it and continue with keyferry resume', [`keyferry run ${playbook}`]);
  const { total, move, skip, block, duplicate } = plan.head.summary;
  let isVerified = true;
  const ready = { ...UNCHANGED, bound, run: newRunId(), plan };
  const follow = following(shell, options, async ({ run, error }) => {
    if (error !== null || !options.json) return {};
    const verified = await verifyAgain(run, bound, options.home);
    isVerified = verified.different === 0;
    return { plan: { total, move, skip, block, duplicate }, verified, dir };
  });
  const result = await start(ready, { devices: options.devices, home: options.home }, { follow });
  if (result.exitCode !== 0) return result.exitCode;
  if (!options.json) {
    await guide.step('keyferry compares every key with its source again', ['keyferry verify']);
    const screen = createScreen(shell.io);
    const counts = await annotateRun(options.home, result.run, (journal, isRecorded) => {
      const items = verifyRun({ journal, playbook: bound.playbook, devices: bound.devices, isRecorded });
      return showVerified(screen, { run: result.run, items }, false);
    });
    isVerified = counts.different === 0;
    await bound.close();
    await guide.step(
      'One command does the rest of the job, and says what people must do. It is always safe to repeat',
      ['keyferry migrate'],
    );
    const whole = {
      migration: join(dir, 'migration.yaml'),
      folder: dir,
      yes: true,
      dryRun: false,
      allowPlaintext: false,
      cutOver: false,
    };
    // The demo has no data and no certificate authority, so the migration ends by waiting for them.
    const exitCode = await migrate(shell, undefined, { ...options, ...whole, input: {} });
    if (exitCode !== 0 && exitCode !== WAITING) return exitCode;
    const name = commandName(shell.io);
    await guide.end([
      // `npm run demo` works even if the command `keyferry` is not installed. The suggested commands need it, and `npm
      // link` installs it.
      ...(shell.io.env.npm_lifecycle_event === 'demo' ? ['npm link'] : []),
      `cd ${dir}`,
      `${name} check`,
      `${name} retire`,
      `${name} report --all --format html --out report.html`,
      `${name} graph ${playbook}`,
    ]);
  }
  return isVerified ? 0 : 5;
}

async function verifyAgain(run: string, bound: BoundPlaybook, home: string) {
  return await annotateRun(home, run, (journal, isRecorded) =>
    countVerified(verifyRun({ journal, playbook: bound.playbook, devices: bound.devices, isRecorded })),
  );
}

/** Prints numbered steps. Each step shows the commands that have the same effect. */
class Guide {
  readonly #screen: Screen;
  readonly #isSilent: boolean;
  #number = 0;

  constructor(screen: Screen, isSilent: boolean) {
    this.#screen = screen;
    this.#isSilent = isSilent;
  }

  async step(title: string, commands: readonly string[]): Promise<void> {
    if (this.#isSilent) return;
    this.#number += 1;
    const { styles } = this.#screen;
    await this.#screen.result(`\n${styles.bold(styles.cyan(`${this.#number}. ${title}`))}`);
    for (const command of commands) await this.#screen.text(`${styles.dim(`   $ ${command}`)}\n`);
  }

  async end(commands: readonly string[]): Promise<void> {
    const { styles } = this.#screen;
    await this.#screen.result(`\n${styles.bold('Try next:')}`);
    for (const command of commands) await this.#screen.text(`   $ ${command}\n`);
  }
}
