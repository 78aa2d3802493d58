/**
 * Executes a runbook. Each part is the script that keyferry writes, and runs in the console of its tool with the
 * devices in a folder.
 */
import { execFileSync } from 'node:child_process';
import type { DeviceSettings } from '../../../src/device/adapter.ts';
import { pinnedPlaybook } from '../../../src/operations/runs/bound-playbook.ts';
import { partScript } from '../../../src/plan/runbook/console-script.ts';
import type { Runbook, RunbookPart } from '../../../src/plan/runbook/runbook.ts';
import { writersFor } from '../../../src/plan/runbook/step-writer.ts';
import { writeRunbook } from '../../../src/plan/runbook/write-runbook.ts';
import { readPlanFile } from '../../../src/plan/saved/plan-file.ts';
import { Secret } from '../../../src/primitives/keys/secret.ts';
import { EDITIONS } from '../../../src/simulators/consoles/editions.ts';
import { createScript, runConsole } from '../../../src/simulators/consoles/terminals.ts';

import { CONSOLE_TOOLS } from '../../../src/simulators/consoles/tools.ts';
import { ADAPTERS } from '../engine/adapters.ts';

/** `tool`: as with `runbook --tool`. */
export async function runbookOf(planFile: string, tool = ''): Promise<Runbook> {
  const plan = await readPlanFile(planFile);
  return await writeRunbook(
    plan,
    await pinnedPlaybook(plan.head, { devices: 'devices.yaml' }),
    writersFor(tool, ADAPTERS),
  );
}

export interface PlayedDevice {
  readonly adapter: 'cloudhsm' | 'luna-classic';
  /** Settings of the simulated driver. */
  readonly values: DeviceSettings['values'];
  readonly pin?: string;
}

export interface Playing {
  /** Where files of the ceremony lie: the working folder of the test meanwhile. */
  readonly dir: string;
  /** By their names in the devices file. */
  readonly devices: Readonly<Record<string, PlayedDevice>>;
  /** What people fill in, for a part at this device. */
  readonly filled: (device: string) => Readonly<Record<string, string>>;
  /** What people do where no tool is. */
  readonly byHand?: (part: RunbookPart) => void;
  /** What people do while a session is open, each time when it has shown something. */
  readonly meanwhile?: (shown: string) => void;
}

export interface PlayedPart {
  readonly number: number;
  readonly tool: string;
  readonly shown: string;
  readonly wasMisused: boolean;
}

/** Parts in words only are left to `byHand`. Rejects where a script ends early. */
export async function playRunbook(runbook: Runbook, playing: Playing): Promise<PlayedPart[]> {
  const home = process.cwd();
  process.chdir(playing.dir);
  try {
    const played: PlayedPart[] = [];
    for (const part of runbook.parts) {
      if (part.tool === null) playing.byHand?.(part);
      else played.push(await playPart(runbook, part, playing));
    }
    return played;
  } finally {
    process.chdir(home);
  }
}

async function playPart(
  runbook: Runbook,
  part: RunbookPart,
  { devices, filled, meanwhile }: Playing,
): Promise<PlayedPart> {
  const name = part.device?.name ?? '';
  const device = devices[name];
  const tool = CONSOLE_TOOLS[part.tool?.name ?? ''];
  if (device === undefined || tool === undefined) throw new Error(`nothing to play part ${part.number} on`);
  const { adapter, values, pin } = device;
  const opened = await tool.open({
    settings: { name, adapter, driver: 'simulated', values },
    pin: pin === undefined ? undefined : new Secret(pin),
  });
  let shown = '';
  const script = createScript({
    text: fill([...partScript(runbook, part)].join('\n'), filled(name)),
    write: async (text) => {
      shown += text;
      meanwhile?.(shown);
    },
    note: async (text) => {
      shown += `[keyferry] ${text}\n`;
    },
  });
  try {
    const console = opened.console({ edition: EDITIONS['2019'], terminal: script.terminal });
    const { wasMisused } = await runConsole(console, script.terminal, script.lines(console));
    return { number: part.number, tool: part.tool?.name ?? '', shown, wasMisused };
  } finally {
    await opened.close();
  }
}

const fill = (script: string, filled: Readonly<Record<string, string>>): string =>
  script.replaceAll(/^<([^<>]+)> :=$/gm, (whole, name: string) =>
    filled[name] === undefined ? whole : `${whole} ${filled[name]}`,
  );

/** Runs the commands between backquotes in the instructions of a part, as people do on a computer with openssl. */
export function runCommands({ blocks }: RunbookPart): void {
  for (const { text } of blocks.flatMap(({ entries }) => entries.flatMap(({ lines }) => lines)))
    for (const [, command = ''] of text.matchAll(/`([^`]+)`/g)) execFileSync('sh', ['-ec', command], { stdio: 'pipe' });
}
