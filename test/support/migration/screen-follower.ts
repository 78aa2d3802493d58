/**
 * Plays an administrator who has not read the manual. This person sits at a terminal, types only the commands that a
 * screen suggests, pastes only the blocks that it offers, and fills in the spreadsheet that `survey` has written.
 */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { wordsOf } from '../../sequences/operator.ts';
import { runCli } from '../cli/cli-in-process.ts';
import { lastBlockOn, pasted } from '../cli/pasted-block.ts';
import { CertificateAuthority } from './certificate-authority.ts';
import type { MigrationFixture } from './migration-fixture.ts';
import { setClock } from './set-clock.ts';

type Row = Readonly<Record<string, string>>;

/** No line is broken on such a terminal. */
const COLUMNS = 2000;
const MAX_COMMANDS = 45;
const WAITING_DAYS = 31;

export const nextOn = (screen: string): string | undefined =>
  [...screen.matchAll(/^ {2}(?:Next|To [\w ]+): keyferry (.*)$/gm)].at(-1)?.[1];

const cellsOf = (line: string): readonly string[] =>
  [...`${line},`.matchAll(/(?:"((?:[^"]|"")*)"|([^,]*)),/g)].map(
    ([, quoted, plain]) => quoted?.replaceAll('""', '"') ?? plain ?? '',
  );

export class ScreenFollower {
  readonly commands: string[] = [];
  /** Has the name of a file for each time that it was edited. */
  readonly edits: string[] = [];
  /** The texts that the first approver has signed, one for each round. */
  readonly signedTexts: string[] = [];
  /** Has the screen of each command. */
  readonly screens: string[] = [];
  readonly #fixture: MigrationFixture;
  readonly #env: Readonly<Record<string, string>>;
  readonly #answered = new Set<string>();
  #authority: CertificateAuthority | undefined;

  constructor(fixture: MigrationFixture, env: Readonly<Record<string, string>> = {}) {
    this.#fixture = fixture;
    this.#env = env;
  }

  get transcript(): string {
    return this.commands.map((command, at) => `$ keyferry ${command}\n${this.screens[at]}`).join('\n');
  }

  /** Answers each question with yes, and returns the screen. */
  async type(command: string): Promise<string> {
    expect(this.commands.length, this.transcript).toBeLessThan(MAX_COMMANDS);
    const options = { cwd: this.#fixture.dir, env: this.#env, isOnScreen: true, isVerbatim: true, columns: COLUMNS };
    const { code, stdout } = await runCli(wordsOf(command), options);
    this.commands.push(command);
    this.screens.push(stdout);
    expect([0, 3, 4, 5], this.transcript).toContain(code);
    return stdout;
  }

  read(name: string): string {
    return readFileSync(join(this.#fixture.dir, name), 'utf8');
  }

  edit(name: string, change: (text: string) => string): void {
    this.edits.push(name);
    this.#fixture.write(name, change(this.read(name)));
  }

  /** Fills in only the columns that the spreadsheet has. `answersFor` returns what the owner of a row knows. */
  fillIn(name: string, answersFor: (row: Row) => Row): void {
    this.edit(name, (text) => {
      const [titles = [], ...rows] = text
        .replace(/^\ufeff/, '')
        .trimEnd()
        .split(/\r?\n/)
        .map(cellsOf);
      const filled = rows.map((cells) => {
        const row = Object.fromEntries(titles.map((title, at) => [title, cells[at] ?? '']));
        const answers = answersFor(row);
        return titles.map((title) => answers[title] ?? row[title] ?? '');
      });
      const lines = [titles, ...filled].map((cells) => cells.map((cell) => `"${cell.replaceAll('"', '""')}"`).join());
      return `${lines.join('\n')}\n`;
    });
  }

  /**
   * Goes on from this screen until the evidence is verified, and returns the last screen. `fill` gets each line of a
   * block, and returns it as the operator leaves it.
   */
  async follow(first: string, fill: (line: string) => string): Promise<string> {
    let screen = first;
    while (!this.commands.at(-1)?.startsWith('evidence verify')) {
      this.#paste(screen, fill);
      this.#runOpenssl(screen);
      if (/Have the CSRs in "requests" signed/.test(screen)) this.#certify();
      if (/The waiting time ends on/.test(screen) && !/--skip-wait/.test(screen)) setClock(WAITING_DAYS);
      const next = nextOn(screen);
      if (next === undefined) throw new Error(`No command is suggested:\n${this.transcript}`);
      screen = await this.type(next);
    }
    return screen;
  }

  #paste(screen: string, fill: (line: string) => string): void {
    const block = lastBlockOn(screen);
    if (block !== undefined)
      this.edit('migration.yaml', (text) => pasted(text, { ...block, lines: block.lines.map(fill) }));
  }

  /** The approvers sign, and the operator creates the key for the evidence. */
  #runOpenssl(folded: string): void {
    const screen = folded.replaceAll(/\\\n +/g, '');
    const commands = [...screen.matchAll(/(?:^ +|: )openssl ((?:dgst -sha256 -sign|ecparam|pkey) .*)$/gm)];
    for (const [, command = ''] of commands)
      execFileSync('openssl', wordsOf(command), { cwd: this.#fixture.dir, stdio: 'pipe' });
    const [, text] = /-sign .* (\S+\.txt)$/m.exec(screen) ?? [];
    if (text !== undefined) this.signedTexts.push(this.read(text));
  }

  #certify(): void {
    const { dir } = this.#fixture;
    this.#authority ??= new CertificateAuthority(join(dir, 'authority'), 400);
    for (const name of readdirSync(join(dir, 'requests'))) {
      if (!name.endsWith('.csr') || this.#answered.has(name)) continue;
      this.#answered.add(name);
      this.#fixture.write(`certificates/${name}.pem`, this.#authority.issue(join(dir, 'requests', name), 365));
    }
  }
}
