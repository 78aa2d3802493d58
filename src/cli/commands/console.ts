/**
 * The command `console`: opens a simulated device and runs a vendor's command-line tool on it. Input comes from the
 * terminal, a script or the arguments.
 */

import { existsSync } from 'node:fs';
import type { DeviceSettings } from '../../device/adapter.ts';
import { namedDevice } from '../../operations/devices/open-devices.ts';
import { readDevices } from '../../operations/project/read-devices.ts';
import { resolveSecret } from '../../playbook/resolve-secret.ts';
import { secretSettingOf } from '../../playbook/secret-reference.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Secret } from '../../primitives/keys/secret.ts';
import { readNamedFile, textFrom } from '../../primitives/storage/read-file.ts';
import { type Console, type ConsoleGround, requireGround, type Terminal } from '../../simulators/consoles/console.ts';
import { EDITIONS, type EditionName } from '../../simulators/consoles/editions.ts';
import { createInteractive, createScript, type LineSource, runConsole } from '../../simulators/consoles/terminals.ts';
import { CONSOLE_TOOLS } from '../../simulators/consoles/tools.ts';
import { type CommonOptions, onlyDevice, type Shell } from '../shell.ts';
import { canAsk } from '../terminal/prompt.ts';
import { promptSecret } from '../terminal/secret-prompt.ts';

/** A runbook script for ten thousand keys has a few megabytes. */
const MAX_SCRIPT_BYTES = 64 * 1_048_576;

export interface ConsoleRequest {
  readonly tool: string;
  /** One command line for the tool. Empty: the tool reads a script or the terminal. */
  readonly words: readonly string[];
  /** Path of a script, or `-` for standard input. undefined: read the terminal, or standard input if it is a pipe. */
  readonly script: string | undefined;
  readonly edition: EditionName;
  /** True if `--devices` was given. Then a missing devices file is an error. */
  readonly isDevicesFileNamed: boolean;
}

/** Returns the exit code, which is 2 if the tool did not understand some lines of a script. */
export async function openConsole(shell: Shell, options: CommonOptions, request: ConsoleRequest): Promise<number> {
  const tool = CONSOLE_TOOLS[request.tool];
  if (tool === undefined) throw new Error(`no tool "${request.tool}" behind checked arguments`);
  const isInteractive = request.script === undefined && request.words.length === 0 && canAsk(shell.io);
  // The script is read first, so that a missing file leaves no simulated device behind.
  const text = isInteractive ? '' : await scriptText(shell, request);
  const settings = await chosenDevice(options, request, await tool.ground());
  const pin = settings === null ? undefined : await pinOf(shell, settings);
  const opened = await tool.open(settings === null ? null : { settings, pin });
  const release = shell.interrupts.onInterrupt(() => opened.close());
  try {
    const where = settings === null ? 'in memory: everything is lost when the console ends' : settings.name;
    await shell.io.stderr.write(`Simulated: ${opened.over} (${where}).\n`);
    const desk = isInteractive ? terminalDesk(shell) : scriptDesk(shell, text);
    const console = opened.console({ edition: EDITIONS[request.edition], terminal: desk.terminal });
    const { wasMisused } = await runConsole(console, desk.terminal, desk.lines(console));
    return wasMisused && !isInteractive ? 2 : 0;
  } finally {
    release();
    await opened.close();
  }
}

/** Returns null if the tool runs on a new simulated device in memory. */
async function chosenDevice(
  options: CommonOptions,
  request: ConsoleRequest,
  ground: ConsoleGround,
): Promise<DeviceSettings | null> {
  const name = onlyDevice(options);
  if (name === undefined && !request.isDevicesFileNamed && !existsSync(options.devices)) return null;
  const file = await readDevices(options);
  if (name !== undefined) {
    const settings = namedDevice(file, name);
    if (settings.remote !== undefined)
      throw new KeyferryError(
        'usage',
        `The device ${name} is on ${settings.remote.host}, and this command works only here.`,
        {
          hint: 'Run the command on that host.',
        },
      );
    requireGround(ground, settings);
    return settings;
  }
  const fitting = Object.values(file.devices).filter((device) => device.remote === undefined && ground.fits(device));
  if (fitting.length <= 1) return fitting[0] ?? null;
  throw new KeyferryError(
    'usage',
    `The devices file has several ${ground.several}: ${fitting.map((device) => device.name).join(', ')}.`,
    {
      hint: 'Name one with --device NAME.',
    },
  );
}

async function pinOf(shell: Shell, settings: DeviceSettings): Promise<Secret | undefined> {
  if (settings.values.pin === undefined) return undefined;
  return await resolveSecret(secretSettingOf(settings, 'pin'), {
    env: shell.io.env,
    prompt: (question) => promptSecret(shell.io, shell.interrupts, `${question} (pin of ${settings.name})`),
  });
}

async function scriptText(shell: Shell, { script, words }: ConsoleRequest): Promise<string> {
  if (words.length > 0) return words.map(quoted).join(' ');
  if (script !== undefined && script !== '-') {
    return textFrom(readNamedFile(script, 'The script', MAX_SCRIPT_BYTES));
  }
  const { stdin } = shell.io;
  stdin.setEncoding('utf8');
  let text = '';
  for await (const chunk of stdin) text += String(chunk);
  return text;
}

/**
 * Quotes a word for the simulated consoles. They have no escape character, so a double quote is put in single quotes.
 */
const quoted = (word: string): string => `"${word.replaceAll('"', `"'"'"`)}"`;

interface Desk {
  readonly terminal: Terminal;
  lines(console: Console): LineSource;
}

const noteTo =
  ({ io }: Shell) =>
  async (text: string): Promise<void> => {
    await io.stderr.write(`${io.stderr.styles.dim(`[keyferry] ${text}`)}\n`);
  };

function scriptDesk(shell: Shell, text: string): Desk {
  return createScript({ text, write: (shown) => shell.io.stdout.write(shown), note: noteTo(shell) });
}

function terminalDesk(shell: Shell): Desk {
  const { io, interrupts } = shell;
  return createInteractive({
    input: io.stdin,
    output: io.stdout.stream,
    write: (text) => io.stdout.write(text),
    note: noteTo(shell),
    readSecret: async (question) => {
      try {
        return (await promptSecret(io, interrupts, question.replace(/:$/, ''))).reveal();
      } catch (error) {
        // The operator typed nothing. The simulated tool decides what that means.
        if (error instanceof KeyferryError && error.code === 'secret-unavailable') return null;
        throw error;
      }
    },
    interrupt: () => interrupts.signal(),
  });
}
