/**
 * The command `init`: writes a devices file and migration.yaml, as a start for the operator's own files.
 * It never overwrites a file.
 */

import {
  adapterMeantBy,
  DEVICES_FILE,
  MIGRATION_FILE,
  type RouteWish,
  readStarter,
  writeRealStarter,
  writeStarter,
} from '../../operations/project/starter.ts';
import { quoted, quotedPath } from '../../primitives/encoding/shell-word.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { commandName } from '../terminal/printed-commands.ts';
import { canAsk, choose } from '../terminal/prompt.ts';

export interface InitOptions extends CommonOptions, RouteWish {
  readonly yes: boolean;
  /** Maps names of devices to destinations of ssh. */
  readonly host?: Readonly<Record<string, string>>;
}

const FILES = [DEVICES_FILE, MIGRATION_FILE];
const GUIDE = `You work with two files:
  ${DEVICES_FILE}    says how to reach each device.
  ${MIGRATION_FILE}  describes the whole job, and can name a list of keys with waves and new names.
`;

export async function init(shell: Shell, dir: string, options: InitOptions): Promise<number> {
  const { host = {} } = options;
  const sample = await writeChosen(shell, dir, { ...options, ...(await withFullNames(shell, options)) });
  const inDir = dir === '.' ? [] : [`cd ${quotedPath(dir)}`];
  const logins = [...new Set(Object.values(host))].map((each) => `ssh ${quoted(each)} keyferry --version`);
  // With --host, the operator is preparing real devices. So the next commands create no sample keys and stop at the
  // plan, which somebody must read before a run.
  const isTrial = logins.length === 0 && sample !== null;
  const first = isTrial ? `simulator fill ${sample} --count 10 --prefix payments-` : 'devices';
  const work = logins.length === 0 ? 'migrate' : 'migrate --dry-run';
  const commands = [first, work].map((each) => `${commandName(shell.io)} ${each}`);
  const next = [...inDir, ...logins, ...commands].map((command) => `  ${command}\n`).join('');
  const text = options.json
    ? `${JSON.stringify({ dir, files: FILES })}\n`
    : `Wrote ${FILES.join(', ')}.\n${GUIDE}Next:\n${next}`;
  await shell.io.stdout.write(text);
  return 0;
}

/** Completes the names after `--from` and `--to`, and tells the operator which adapter a short name stands for. */
async function withFullNames({ io }: Shell, options: InitOptions): Promise<RouteWish> {
  const starter = await readStarter();
  const wish: { from?: string; to?: string } = {};
  for (const side of ['from', 'to'] as const) {
    const typed = options[side];
    if (typed === undefined) continue;
    const adapter = adapterMeantBy(typed, starter);
    wish[side] = adapter;
    if (adapter !== typed && !options.json) await io.stderr.write(`--${side} ${typed} means the adapter ${adapter}.\n`);
  }
  return wish;
}

const REAL_TOKENS = { title: 'between two real tokens: look for PKCS#11 modules on this computer' };

/**
 * Asks the operator which migration the files are for. Does not ask if the options already say it, or if there is no
 * terminal. Returns the arguments of `simulator fill`, or null if the devices are real.
 */
async function writeChosen({ io }: Shell, dir: string, options: InitOptions): Promise<string | null> {
  const { host = {} } = options;
  const [first, ...others] = (await readStarter()).routes;
  const isDecided = options.from !== undefined || options.to !== undefined || options.json || options.yes;
  if (isDecided || !canAsk(io) || first === undefined) return await writeStarter(dir, options, host);
  // The modules of other hosts cannot be found from here.
  const real = Object.keys(host).length === 0 ? [REAL_TOKENS] : [];
  const question = `Which keys do you want to move? 1 to ${others.length + 1} begin with simulated devices.`;
  const choice = await choose<RouteWish & { title: string }>(io, question, [first, ...others, ...real]);
  if (choice !== REAL_TOKENS) return await writeStarter(dir, choice, host, { hasOwnNames: real.length > 0 });
  await writeRealStarter(dir, await (await import('../views/token-picker.ts')).pickTokens(io));
  return null;
}
