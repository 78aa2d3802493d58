/**
 * The command `graph`: draws a playbook. `text` and `html` are for people: they show the states of a run and the steps
 * of a key, and can mark where a run stands. `mermaid` (for documents) and `xstate` (for tools) have two complete state
 * machines, one of the run and one of an item. `svg` is a picture of the steps.
 */

import { findRun, runsIn, shortName } from '../../operations/project/find-run.ts';
import { readPlaybook, sayUnusedFiles } from '../../operations/project/named-playbook.ts';
import { withRecord } from '../../operations/project/read-run.ts';
import { pinnedPlaybook } from '../../operations/runs/bound-playbook.ts';
import type { Playbook } from '../../playbook/model.ts';
import { quotedPath } from '../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { publicState, runMachine } from '../../workflows/run/run.machine.ts';
import { type SequenceSpec, sequenceMachine, sequenceStates } from '../../workflows/step/sequence.machine.ts';
import { judgeByStart, writeOutput } from '../output-file.ts';
import { warnAboutName } from '../output-name.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { createScreen, type Screen } from '../terminal/screen.ts';
import { graphPage } from '../views/graph-page.ts';
import { graphText } from '../views/graph-text.ts';
import { playbookPicture } from '../views/playbook-picture.ts';
import { positionOf, type RunPosition } from '../views/run-states.ts';

const FORMATS = ['mermaid', 'xstate', 'svg', 'html', 'text'] as const;

export interface GraphOptions {
  readonly format: (typeof FORMATS)[number];
  /** The file to write instead of stdout. */
  readonly out?: string;
  readonly run?: string;
}

/** `hasFormat` is true if the operator has typed `--format`. */
type Options = CommonOptions & GraphOptions & { readonly hasFormat: boolean };

interface Subject {
  readonly playbook: Playbook;
  readonly position?: RunPosition;
}

export async function graph(shell: Shell, file: string | undefined, options: Options): Promise<number> {
  const { out, json } = options;
  const subject = await subjectOf(shell, file, options);
  const format = formatOf(shell, subject, options);
  const screen = createScreen(shell.io);
  const text = playbookGraph(subject, format, out === undefined && !json ? screen.width : null);
  if (out !== undefined) {
    await warnAboutName(shell, out, format);
    const starts = FORMATS.map((each) => playbookGraph(subject, each, null).slice(0, START));
    const aboutCopy = await writeOutput(out, [text.trimEnd()], () => judgeByStart(out, text.slice(0, START), starts));
    await screen.note(`Picture of ${file ?? `run ${subject.position?.run}`} written to ${out}${aboutCopy}`);
    return 0;
  }
  await screen.text(`${json ? JSON.stringify({ format, graph: text }) : text.trimEnd()}\n`);
  if (format === 'text' && !json && shell.io.stdout.isTerminal) await showNext(screen, subject, file ?? '', options);
  return 0;
}

/** A run is drawn with the playbook that its plan has stored, because the file may have changed since. */
async function subjectOf(shell: Shell, file: string | undefined, options: Options): Promise<Subject> {
  const named = file === undefined ? undefined : await readPlaybook(file, options, { isOnlyShown: true });
  if (named !== undefined && options.run === undefined) {
    await sayUnusedFiles(named, shell.notice);
    return { playbook: named };
  }
  if (options.run === undefined && (await runsIn(options.home)).length === 0)
    throw new KeyferryError('usage', 'There is no run yet, so graph needs the name of a playbook.', {
      hint: 'List the names with: keyferry playbooks',
    });
  return await withRecord(options.home, await findRun(options.home, options.run), async (record) => {
    const { run, plan } = record;
    if (named !== undefined && named.name !== plan.playbook)
      throw new KeyferryError('usage', `Run ${run} has the playbook "${plan.playbook}", and not "${named.name}".`, {
        hint: `Leave out the playbook: keyferry graph --run ${run}`,
      });
    return { playbook: await pinnedPlaybook(plan, options), position: positionOf(record) };
  });
}

/** Without `--format`, files and pipes get Mermaid. It cannot mark a run, so a run gets a format for people. */
function formatOf({ io }: Shell, { position }: Subject, { format, hasFormat, out, json }: Options): Options['format'] {
  if (hasFormat) return format;
  if (position !== undefined) return /\.html?$/i.test(out ?? '') ? 'html' : 'text';
  return io.stdout.isTerminal && out === undefined && !json ? 'text' : format;
}

async function showNext(screen: Screen, { position }: Subject, file: string, { home }: Options): Promise<void> {
  const name = position === undefined ? escapeControls(quotedPath(file)) : await shortName(home, position.run);
  await screen.next(`graph ${position ? '--run ' : ''}${name} --format html --out graph.html`, 'get this as a page');
  await screen.next(
    position === undefined ? `run ${name} --dry-run` : `${position.isOver ? 'report' : 'status'} ${name}`,
  );
}

/** All pictures of a format begin with the same characters, at least this many. */
const START = 12;

/** `width` is that of the terminal, or null. */
function playbookGraph({ playbook, position }: Subject, format: GraphOptions['format'], width: number | null): string {
  if (format === 'text') return graphText(playbook, position, width);
  if (format === 'html') return graphPage(playbook, position);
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
