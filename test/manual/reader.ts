/** Types commands into a folder, as a reader of the manual does. */
import { execFileSync, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { type CliResult, installCli, REPOSITORY, startCli } from '../support/cli/built-cli.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { folderOfTest } from '../support/runner/test-folders.ts';
import type { PrintedFile } from './page.ts';

/** The width of the reader's terminal. Wider output would not fit into a rendered page. */
const COLUMNS = 100;

export class Reader {
  readonly #root = folderOfTest();
  /** Programs in this folder come first on the PATH. */
  readonly bin = dirname(installCli(join(this.#root, 'bin')));
  readonly env: Record<string, string> = {
    PATH: `${this.bin}:/usr/bin:/bin:${process.env.PATH}`,
    HOME: this.#root,
    AWS_EC2_METADATA_DISABLED: 'true',
  };
  /** Maps the placeholders of a page to what the reader types instead. */
  readonly typesInstead = new Map<string, string>();
  dir = this.#root;
  /** The stdout and stderr of all commands so far. */
  seen = '';

  write(name: string, content: string | Uint8Array, mode = 0o600): void {
    const path = resolve(this.dir, name);
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    writeFileSync(path, content, { mode });
  }

  save({ path, text, isAppended }: PrintedFile): void {
    this.write(path, (isAppended ? this.read(path) : '') + text);
  }

  read(name: string): string {
    return readFileSync(join(this.dir, name), 'utf8');
  }

  /** Types commands that must succeed, and returns the output of the last one. */
  async do(...commands: readonly string[]): Promise<string> {
    let stdout = '';
    for (const command of commands) stdout = await this.type(command, 0);
    return stdout;
  }

  /** Returns what the terminal shows. The folders of this computer get the names that the manual uses. */
  async type(printed: string, exitCode: number): Promise<string> {
    let command = printed;
    for (const [placeholder, value] of this.typesInstead) command = command.replaceAll(placeholder, value);
    const { code, stdout, stderr } = await this.#run(command);
    this.seen += stdout + stderr;
    expect(code, `${command}\n${stdout.slice(-2000)}${stderr.slice(-2000)}`).toBe(exitCode);
    return (stdout + stderr).replaceAll(this.#root, '/home/operator').replaceAll(REPOSITORY, '/opt/keyferry/');
  }

  /** Presses Ctrl-C when the first item of a run has ended, and returns the result that the command prints. */
  async interrupt(command: string): Promise<string> {
    const signals = [{ signal: 'SIGINT', kind: 'item', nth: 1 }] as const;
    const started = startCli(this.#argumentsOf(command), { cwd: this.dir, env: this.env, signals, isVerbatim: true });
    const { code, stdout, stderr } = await started.result;
    expect(code, stdout + stderr).toBe(130);
    return stdout;
  }

  async #run(command: string): Promise<CliResult> {
    const done = { code: 0, signal: null, stdout: '', stderr: '' };
    const options = { cwd: this.dir, env: this.env };
    if (command.startsWith('cd ')) {
      this.dir = resolve(this.dir, command.slice('cd '.length));
      return { ...done, code: existsSync(this.dir) ? 0 : 1 };
    }
    if (command.startsWith('export ')) {
      Object.assign(this.env, Object.fromEntries(this.#argumentsOf(command).map((word) => word.split('='))));
      return done;
    }
    if (!command.startsWith('keyferry ') || command.includes(' | ')) {
      const { status, stdout, stderr } = spawnSync('sh', ['-c', command], {
        cwd: this.dir,
        env: { ...process.env, ...this.env },
        encoding: 'utf8',
      });
      return { ...done, code: status, stdout, stderr };
    }
    const [, words = '', file, ampersand] = /^(.*?)(?: > (\S+)|( &))?$/.exec(command) ?? [];
    const args = this.#argumentsOf(words);
    if (ampersand !== undefined) return await this.#serve(args);
    if (file === undefined)
      return await runCli(args, { ...options, columns: COLUMNS, isOnScreen: true, isVerbatim: true });
    const result = await runCli(args, { ...options, isVerbatim: true });
    this.write(file, result.stdout);
    return { ...result, stdout: '' };
  }

  /** Starts a server on a free port, which the reader then types in place of the printed one. */
  async #serve(args: readonly string[]): Promise<CliResult> {
    const at = args.indexOf('--port') + 1;
    const { child, result } = startCli(args.with(at, '0'), { cwd: this.dir, env: this.env });
    onTestFinished(async () => {
      child.kill();
      await result;
    });
    const ready = once(child.stdout ?? child, 'data').then(([line]): CliResult => {
      this.typesInstead.set(`http://127.0.0.1:${args[at]}`, JSON.parse(line).url);
      return { code: 0, signal: null, stdout: line, stderr: '' };
    });
    return await Promise.race([ready, result]);
  }

  /** A real shell splits the words, so quotes and patterns work as they do for the reader. */
  #argumentsOf(command: string): string[] {
    const printed = execFileSync('sh', ['-c', `printf '%s\\0' ${command}`], { cwd: this.dir, encoding: 'utf8' });
    return printed.split('\0').slice(1, -1);
  }
}
