/**
 * A folder in which the commands of a test run. It also records everything that the commands print and all files that
 * they leave behind.
 */

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type CliOptions, type CliResult, startCli } from '../cli/built-cli.ts';
import { filesBelow, type Place, text } from './canary-search.ts';

const SAMPLE_MS = 10;

/** Maps the id of each process to the id of its parent. */
type Parents = ReadonlyMap<number, number>;

class ProcessWatch {
  readonly #root: number;
  readonly #seen = new Map<string, Place>();
  #parents: Parents = new Map();
  readonly #timer: NodeJS.Timeout;

  /** Samples from now on, until stopped. */
  constructor(root: number) {
    this.#root = root;
    this.#timer = setInterval(() => this.#sample(), SAMPLE_MS);
    this.#sample();
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** Each command line once, its words parted by zero bytes. */
  get commandLines(): readonly Place[] {
    return this.#places('cmdline');
  }

  /** The environment of each child once. The program's own is the operator's to set. */
  get environments(): readonly Place[] {
    return this.#places('environ');
  }

  #places(file: string): readonly Place[] {
    return [...this.#seen.values()].filter(({ where }) => where.endsWith(`/${file}`));
  }

  #sample(): void {
    const program = read(`/proc/${this.#root}/cmdline`);
    this.#parents = readParents(this.#parents);
    for (const pid of familyOf(this.#root, this.#parents)) {
      // A child is a copy of its parent until its own program begins. The command line of the root itself can differ
      // between two reads, because it is empty for a moment while the process starts.
      const isCopy = pid === this.#root || read(`/proc/${pid}/cmdline`).equals(program);
      for (const file of isCopy ? ['cmdline'] : ['cmdline', 'environ']) {
        const where = `/proc/${pid}/${file}`;
        const bytes = read(where);
        if (bytes.length > 0) this.#seen.set(`${where} ${bytes.toString('latin1')}`, { where, bytes });
      }
    }
  }
}

/** A process may end at any moment. */
function read(path: string): Buffer {
  try {
    return readFileSync(path);
  } catch {
    return Buffer.alloc(0);
  }
}

/** Asks only about new processes. Reading all of /proc for each sample would keep a core busy. */
function readParents(known: Parents): Parents {
  const pids = readdirSync('/proc').map(Number).filter(Number.isInteger);
  return new Map(pids.map((pid) => [pid, known.get(pid) ?? parentOf(pid)]));
}

/** The program's name is in brackets and may hold anything. The parent is the second word behind it. */
const parentOf = (pid: number): number =>
  Number(/\) \S (\d+)/.exec(read(`/proc/${pid}/stat`).toString('latin1'))?.[1] ?? -1);

function familyOf(root: number, parents: Parents): readonly number[] {
  const family = [root];
  for (const member of family) for (const [pid, parent] of parents) if (parent === member) family.push(pid);
  return family;
}

type Environment = Readonly<Record<string, string>>;

export class CanaryFixture {
  readonly dir: string;
  readonly #env: Environment;
  readonly #shown: Place[] = [];
  readonly #commandLines: Place[] = [];
  readonly #environments: Place[] = [];

  /** `env`: what the operator sets. It may hold secrets, which keyferry's children must not have. */
  constructor(dir: string, env: Environment = {}) {
    this.dir = dir;
    this.#env = env;
  }

  get commandLines(): readonly Place[] {
    return this.#commandLines;
  }

  get environments(): readonly Place[] {
    return this.#environments;
  }

  start(args: readonly string[], { env = {}, signals }: Pick<CliOptions, 'env' | 'signals'> = {}) {
    const { child, result } = startCli(args, { cwd: this.dir, env: { ...this.#env, ...env }, signals });
    const watch = new ProcessWatch(child.pid ?? 0);
    const ended = result.then((cli): CliResult => {
      watch.stop();
      const command = args.join(' ');
      this.#shown.push(text(`stdout of ${command}`, cli.stdout), text(`stderr of ${command}`, cli.stderr));
      this.#commandLines.push(...watch.commandLines);
      this.#environments.push(...watch.environments);
      return cli;
    });
    return { child, ended };
  }

  run(args: readonly string[], env: Environment = {}): Promise<CliResult> {
    return this.start(args, { env }).ended;
  }

  /** Without the files and folders named: where the operator, the simulator or the vendor's module keeps secrets. */
  everything(leaveOut: readonly string[] = []): readonly Place[] {
    const paths = leaveOut.map((path) => join(this.dir, path));
    return [...this.#shown, ...this.#commandLines, ...this.#environments, ...filesBelow(this.dir, paths)];
  }
}
