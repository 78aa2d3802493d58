/**
 * The command `graph`: prints a playbook in one of four formats. `mermaid` (for documents) and `xstate` (for tools)
 * show two state machines, one of the run and one of an item. `svg` is a picture of the steps, and `html` is a page
 * with it.
 */
import type { Playbook } from '../../playbook/model.ts';
import { html } from '../../report/markup.ts';
import { readPlaybook, sayUnusedFiles } from '../../session/project/named-playbook.ts';
import { publicState, runMachine } from '../../workflows/run/run.machine.ts';
import { type SequenceSpec, sequenceMachine, sequenceStates } from '../../workflows/step/sequence.machine.ts';
import { judgeByStart, writeOutput } from '../output-file.ts';
import { warnAboutName } from '../output-name.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { createScreen } from '../terminal/screen.ts';
import { playbookPicture } from '../views/playbook-picture.ts';

const FORMATS = ['mermaid', 'xstate', 'svg', 'html'] as const;

export interface GraphOptions {
  readonly format: (typeof FORMATS)[number];
  /** The file to write instead of stdout. */
  readonly out?: string;
}

export async function graph(shell: Shell, file: string, options: CommonOptions & GraphOptions): Promise<number> {
  const playbook = await readPlaybook(file, options, { isOnlyShown: true });
  await sayUnusedFiles(playbook, shell.notice);
  const text = playbookGraph(playbook, options.format);
  if (options.out !== undefined) {
    const { out } = options;
    await warnAboutName(shell, out, options.format);
    const starts = FORMATS.map((format) => playbookGraph(playbook, format).slice(0, START));
    const aboutCopy = await writeOutput(out, [text.trimEnd()], () => judgeByStart(out, text.slice(0, START), starts));
    await createScreen(shell.io).note(`Picture of ${file} written to ${out}${aboutCopy}`);
    return 0;
  }
  const line = options.json ? JSON.stringify({ format: options.format, graph: text }) : text.trimEnd();
  await shell.io.stdout.write(`${line}\n`);
  return 0;
}

/** All pictures of a format begin with the same characters, at least this many. */
const START = 12;

function playbookGraph(playbook: Playbook, format: GraphOptions['format']): string {
  if (format === 'html') {
    const head = html`<!doctype html><html lang="en"><head><meta charset="utf-8"><title>${playbook.title}</title><style>svg { max-width: 100%; height: auto; }</style></head>`;
    return `${head.text}<body>${playbookPicture(playbook)}</body></html>`;
  }
  if (format === 'svg') return playbookPicture(playbook);
  const spec = itemSpec(playbook);
  if (format === 'xstate') {
    return `${JSON.stringify({ run: runMachine.config, item: sequenceMachine(spec).config }, null, 2)}\n`;
  }
  return [runDiagram(), itemDiagram(spec, playbook)].join('\n');
}

function itemSpec(playbook: Playbook): SequenceSpec {
  return {
    steps: playbook.each.map((step) => step.id),
    after: playbook.afterEach.map((step) => step.id),
    onFailure: 'stop',
    undo: true,
  };
}

function runDiagram(): string {
  const lines = ['%% the run', 'stateDiagram-v2', '  [*] --> planned'];
  for (const [name, state] of Object.entries(runMachine.config.states ?? {})) {
    for (const [event, target] of Object.entries((state as { on?: Record<string, string> }).on ?? {})) {
      lines.push(`  ${name} --> ${target}: ${event}`);
    }
    if ((state as { type?: string }).type === 'final') lines.push(`  ${name} --> [*]`);
    if (publicState(name) !== name) lines.push(`  note right of ${name}: shown as ${publicState(name)}`);
  }
  return `${lines.join('\n')}\n`;
}

function itemDiagram(spec: SequenceSpec, playbook: Playbook): string {
  const { initial, states } = sequenceStates(spec);
  const names = new Map(Object.keys(states).map((name, index) => [name, `s${index}`]));
  const id = (name: string): string => names.get(name) ?? name;
  const lines = ['%% one item', 'stateDiagram-v2', `  [*] --> ${id(initial)}`];
  for (const [name, state] of Object.entries(states)) {
    lines.push(`  state "${caption(name, playbook)}" as ${id(name)}`);
    for (const [event, target] of Object.entries(state.on ?? {}))
      lines.push(`  ${id(name)} --> ${id(target)}: ${event}`);
    if (state.type === 'final') lines.push(`  ${id(name)} --> [*]`);
  }
  return `${lines.join('\n')}\n`;
}

function caption(state: string, playbook: Playbook): string {
  const [kind, path = ''] = state.split(':');
  const step = [...playbook.each, ...playbook.afterEach].find((candidate) => candidate.id === path.split('/').at(-1));
  if (kind !== 'work' || step === undefined) return state;
  return `${path} = ${step.target}.${step.action}`;
}
