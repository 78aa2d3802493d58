/** The computers on which the operator types, with their clocks and the backup of the first state directory. */
import { lastJson, startCli, untilStopped } from '../../support/cli/built-cli.ts';
import type { Said } from '../../support/cli/cli-in-process.ts';
import type { CommandLine } from '../fixture.ts';
import type { Home } from '../history.ts';
import { restoreFolder } from '../snapshots.ts';
import { forgetBindingsAfter } from './statements.ts';
import { returnTo, type Waiting } from './waiting-time.ts';
import type { World } from './world.ts';

/** These commands change no device, and give no clearance. They run on the computer of the command before them. */
export const HARMLESS = ['approval-request', 'approve', 'overview', 'report'];

const BACKUP = 'backup';

export class Computers {
  /** The milliseconds by which the clock of the first computer is ahead. */
  shift = 0;
  /** Takes the place of `shift` for one step, on whichever computer. */
  briefShift: number | null = null;
  readonly #world: World;
  readonly #database: string | undefined;
  readonly #counts = new Map<string, number>();
  #home: Home = 'home';
  #lastCommand = '';
  #backup: { readonly at: number; readonly waiting: readonly Waiting[] } = { at: 0, waiting: [] };
  #backupAtOutcome: number | null = null;

  /** With the address of a database, two computers share it and take turns. */
  constructor(world: World, database?: string) {
    this.#world = world;
    this.#database = database;
  }

  /** The time that the computer of the last command shows. */
  get date(): number {
    return this.#world.fixture.history.now + this.#presentShift;
  }

  async type(args: readonly string[]): Promise<Said> {
    const { fixture } = this.#world;
    this.#takeTurn(args[0] ?? '');
    const [shift, nth] = [this.#presentShift, this.#backupAtOutcome];
    this.#backupAtOutcome = null;
    const caller = nth === null ? undefined : heldAt(nth, () => this.#copyState());
    const journal = this.#database === undefined ? [] : ['--journal', this.#database];
    // A backup in the middle of the command has nothing of its check.
    if (nth !== null) this.backUp();
    fixture.history.now += shift;
    const said = await fixture.keyferry(this.#home, [...args, ...journal], caller);
    fixture.history.now -= shift;
    return said;
  }

  backUp(): void {
    const { fixture, facts } = this.#world;
    this.#copyState();
    this.#backup = { at: fixture.history.now, waiting: structuredClone(facts.oldKeys.map(({ waiting }) => waiting)) };
  }

  /** The backup is taken when the next command has got so many answers from its devices. */
  backUpDuringCommand(nth: number): void {
    this.#backupAtOutcome = nth;
  }

  /** Without a backup, the state directory is lost. */
  revert(): void {
    const { fixture, facts } = this.#world;
    restoreFolder(fixture.path(BACKUP), fixture.path('home'));
    facts.hasForgotten = true;
    forgetBindingsAfter(this.#world, this.#backup.at);
    for (const [index, { waiting }] of facts.oldKeys.entries()) returnTo(waiting, this.#backup.waiting[index]);
  }

  #copyState(): void {
    const { fixture } = this.#world;
    restoreFolder(fixture.path('home'), fixture.path(BACKUP));
  }

  get #presentShift(): number {
    return this.briefShift ?? (this.#home === 'home' ? this.shift : 0);
  }

  /** Each command alternates by itself, because otherwise one computer would get all checks. */
  #takeTurn(command: string): void {
    const isAfterSignature = this.#lastCommand === 'approve';
    this.#lastCommand = command;
    if (this.#database === undefined || HARMLESS.includes(command) || isAfterSignature) return;
    const count = this.#counts.get(command) ?? this.#counts.size;
    this.#counts.set(command, count + 1);
    this.#home = count % 2 === 0 ? 'home' : 'other-home';
  }
}

/** Runs a command in a process of its own, and holds it still for `act`. A command with fewer calls just ends. */
const heldAt =
  (nth: number, act: () => void): CommandLine =>
  async (args, { cwd }) => {
    const clock = new URL(`../../support/cli/shifted-clock.mjs?now=${Date.now()}`, import.meta.url);
    const running = startCli(args, {
      cwd,
      env: { NODE_OPTIONS: `${process.env.NODE_OPTIONS} --import=${clock}` },
      signals: [{ signal: 'SIGSTOP', kind: 'outcome', nth }],
    });
    const isHeld = await untilStopped(running).then(
      () => true,
      () => false,
    );
    if (isHeld) act();
    running.child.kill('SIGCONT');
    const result = await running.result;
    return { ...result, json: result.stdout.startsWith('{') ? lastJson(result) : {} };
  };
