/** The command `runbook`: writes a plan as commands of the vendors' tools. It needs only the plan file. */

import { adaptersNamed } from '../../operations/project/read-devices.ts';
import { pinnedPlaybook } from '../../operations/runs/bound-playbook.ts';
import { partScript } from '../../plan/runbook/console-script.ts';
import { runbookText } from '../../plan/runbook/markdown.ts';
import type { Runbook, RunbookPart } from '../../plan/runbook/runbook.ts';
import { type RunbookAdapters, writersFor } from '../../plan/runbook/step-writer.ts';
import { writeRunbook } from '../../plan/runbook/write-runbook.ts';
import { readPlanFile } from '../../plan/saved/plan-file.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { createScreen, resultLines } from '../terminal/screen.ts';
import { isBlocked } from './plan.ts';

export interface RunbookOptions {
  readonly script?: string;
  readonly part?: number;
  /** A tool that runbooks use only on request. */
  readonly tool?: string;
}

/** Returns the exit code: 3 if the plan blocks some keys. The runbook then contains the other keys. */
export async function runbook(shell: Shell, file: string, options: CommonOptions & RunbookOptions): Promise<number> {
  const plan = await readPlanFile(file);
  const names = new Set(plan.head.devices.map(({ adapter }) => adapter));
  const loaded: RunbookAdapters = await adaptersNamed([...names], options);
  const ofPlan = [...names].map((name) => [name, loaded[name] ?? {}] as const);
  const adapters = withTool(Object.fromEntries(ofPlan), options);
  const book = await writeRunbook(plan, await pinnedPlaybook(plan.head, options), adapters);
  const screen = createScreen(shell.io);
  if (options.script !== undefined) await resultLines(screen, partScript(book, chosenPart(book, options)));
  else if (options.part !== undefined) throw new KeyferryError('usage', '--part works only with --script TOOL.');
  else await resultLines(screen, options.json ? [runbookJson(book)] : runbookText(book));
  if (!isBlocked(plan.head)) return 0;
  await screen.note('The plan blocks some keys. The end of the runbook lists them, and so does: keyferry plan show');
  return 3;
}

/** Lets the adapters write for the tool that the command line asks for. `--script` asks for a tool too. */
function withTool(adapters: RunbookAdapters, { tool, script }: RunbookOptions): RunbookAdapters {
  const offered = Object.values(adapters).flatMap(({ runbook }) => Object.keys(runbook?.onRequest ?? {}));
  if (tool !== undefined && !offered.includes(tool)) {
    const hint =
      offered.length === 0 ? 'Leave out --tool.' : `These tools need --tool: ${[...new Set(offered)].join(', ')}.`;
    throw new KeyferryError('usage', `No device of the plan has parts for ${tool} on request.`, { hint });
  }
  return writersFor(tool ?? script ?? '', adapters);
}

const runbookJson = ({ head, parts, left }: Runbook): string =>
  JSON.stringify({
    format: 1,
    playbook: head.playbook,
    digest: head.digest,
    parts: parts.map(({ number, device, tool, blocks }) => ({
      number,
      device: device?.name ?? null,
      tool: tool?.name ?? null,
      blocks,
    })),
    left: left.map(({ key, label, action, reason }) => ({ key, label, action, reason })),
  });

function chosenPart({ parts }: Runbook, { script, part }: RunbookOptions): RunbookPart {
  const fitting = parts.filter(({ tool }) => tool?.name === script);
  const places = fitting.map(({ number, device }) => `${number} (${device?.name ?? ''})`).join(', ');
  const chosen = part === undefined ? fitting : fitting.filter(({ number }) => number === part);
  const [only] = chosen;
  if (only !== undefined && chosen.length === 1) return only;
  const hint = fitting.length === 0 ? partsHint(parts) : `Name one of its parts with --part NUMBER: ${places}.`;
  if (fitting.length === 0) throw new KeyferryError('usage', `The runbook has no part for ${script}.`, { hint });
  const what = part === undefined ? `${fitting.length} parts are for ${script}` : `Part ${part} is not for ${script}`;
  throw new KeyferryError('usage', `${what}, but a script covers exactly one part.`, { hint });
}

function partsHint(parts: readonly RunbookPart[]): string {
  const tools = [...new Set(parts.flatMap(({ tool }) => (tool === null ? [] : [tool.name])))];
  return tools.length === 0 ? 'All of its parts are in words.' : `It has parts for ${tools.join(', ')}.`;
}
