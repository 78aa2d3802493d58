/** Writes a step of a playbook as lines of a runbook, in the words and commands of the adapter's tools. */

import type { Adapter } from '../../device/adapter.ts';
import { builtInAction } from '../../device/built-in/built-ins.ts';
import { isRunbookKey, type RunbookCall, type RunbookKey, type RunbookLine, words } from '../../device/runbook.ts';
import type { Playbook, Scope, Step } from '../../playbook/model.ts';
import { isKnown, mayRun, previewArguments, templateReferences } from '../steps/preview-arguments.ts';
import type { RunbookEntry } from './runbook.ts';

export type RunbookAdapters = Readonly<Record<string, Pick<Adapter, 'runbook'>>>;

/** Replaces the writer of each adapter that writes for this tool only on request. */
export const writersFor = (tool: string, adapters: RunbookAdapters): RunbookAdapters =>
  Object.fromEntries(
    Object.entries(adapters).map(([name, { runbook }]) => [name, { runbook: runbook?.onRequest?.[tool] ?? runbook }]),
  );

export interface StepPlace {
  /** A prefix for names that makes them unique in the runbook, for example `kf-1a2b3c4d-3fa9…`. */
  readonly stem: string;
  /** The short id of the item, or null if the step is not done for an item. */
  readonly item: string | null;
}

/**
 * An entry, together with the device and the tool that people use for it. If `role` is null, they use only the computer
 * with the files.
 */
export interface Placed {
  readonly role: string | null;
  readonly tool: string | null;
  readonly entry: RunbookEntry;
}

export interface Written {
  readonly placed: readonly Placed[];
  readonly outputs: Readonly<Record<string, unknown>>;
}

const NO_ADAPTER = "keyferry knows no tool for this device. Do this step with the vendor's own tool.";

export class StepWriter {
  readonly #playbook: Playbook;
  readonly #adapters: RunbookAdapters;
  /** Numbers the items that have a blank of their own. */
  readonly #numbers = new Map<string | null, number>();

  constructor(playbook: Playbook, adapters: RunbookAdapters) {
    this.#playbook = playbook;
    this.#adapters = adapters;
  }

  /** Returns null if the condition of the step is false. */
  write(step: Step, scope: Scope, place: StepPlace): Written | null {
    if (!mayRun(step, scope)) return null;
    const args = previewArguments(step, scope);
    const title = `${step.id}: ${step.spec.summary} (${step.target}.${step.action})`;
    if (step.spec.role?.kind === 'compare')
      return { placed: this.#comparison(args, title, `${place.stem}-${step.id}`), outputs: {} };
    const before = warnings(step, scope);
    if (this.#playbook.devices[step.target] === undefined) {
      const action = builtInAction(step, this.#playbook.files);
      const sentences = action?.byHand?.(args) ?? [`On the computer with the files: ${step.spec.summary}.`];
      const lines = [...before, ...sentences.map(words)];
      return { placed: [{ role: null, tool: null, entry: { title, lines } }], outputs: {} };
    }
    const { lines, outputs } = this.call(step, args, place) ?? { lines: [words(NO_ADAPTER)], outputs: {} };
    return { placed: placedOn(step.target, title, [...before, ...lines]), outputs };
  }

  /** Writes a single action, for a step or to undo a step. Returns null if the adapter does not support runbooks. */
  call(step: Pick<Step, 'id' | 'target' | 'action'>, args: Readonly<Record<string, unknown>>, place: StepPlace) {
    const runbook = this.#runbookOf(step.target);
    if (runbook === undefined) return null;
    const { lines, outputs } = runbook.write({
      action: step.action,
      device: step.target,
      args,
      stem: `${place.stem}-${step.id}`,
      title: place.item === null ? step.id : `${step.id}, ${place.item}`,
      readBy: this.#readers(step.id),
    });
    return { lines: lines.map((line) => this.#withOwnBlanks(line, place.item)), outputs };
  }

  #withOwnBlanks(line: RunbookLine, item: string | null): RunbookLine {
    if (line.kind !== 'command' || !line.blanks.some(({ isPerKey }) => isPerKey)) return line;
    const number = this.#numbers.get(item) ?? this.#numbers.size + 1;
    this.#numbers.set(item, number);
    let { text } = line;
    const blanks = line.blanks.map((blank) => {
      const name = blank.isPerKey && number > 1 ? `${blank.name} ${number}` : blank.name;
      text = text.replaceAll(`<${blank.name}>`, () => `<${name}>`);
      return { ...blank, name };
    });
    return { ...line, text, blanks };
  }

  #runbookOf(role: string) {
    const adapter = this.#playbook.devices[role];
    return adapter === undefined || !Object.hasOwn(this.#adapters, adapter)
      ? undefined
      : this.#adapters[adapter]?.runbook;
  }

  #readers(id: string): RunbookCall['readBy'] {
    const { prepare, each, afterEach, finally: last } = this.#playbook;
    return [...prepare, ...each, ...afterEach, ...last].flatMap((step) => {
      const adapter = this.#playbook.devices[step.target];
      const isReader = Object.values(step.with)
        .flatMap(templateReferences)
        .some((reference) => reference.kind === 'step' && reference.step === id);
      return isReader && adapter !== undefined ? [{ adapter, given: Object.keys(step.with) }] : [];
    });
  }

  /** If the plan contains the check value of the source key, only the target key has to be read. */
  #comparison({ source, target }: Readonly<Record<string, unknown>>, title: string, stem: string): Placed[] {
    if (!isRunbookKey(source) || !isRunbookKey(target)) {
      return [{ role: null, tool: null, entry: { title, lines: [words('Compare the check values of both keys.')] } }];
    }
    const check = (key: RunbookKey, side: string, more: readonly RunbookLine[] = []): readonly Placed[] => {
      const lines = this.#runbookOf(key.device)?.check(key, `${stem}-${side}`) ?? [words(NO_ADAPTER)];
      return placedOn(key.device, title, [...lines, ...more]);
    };
    if (source.kcv !== null) return [...check({ ...target, kcv: source.kcv }, 'target')];
    const compare = words('Compare it with the check value of the source. If they differ, stop.');
    return [...check(source, 'source'), ...check({ ...target, kcv: null }, 'target', [compare])];
  }
}

interface Run {
  readonly isOnHost: boolean;
  tool: string | null;
  readonly lines: RunbookLine[];
}

/**
 * Splits the lines into several entries if they need different tools, or if some of them are done on the host. Lines
 * without a command stay with the lines before them.
 */
export function placedOn(role: string, title: string, lines: readonly RunbookLine[]): Placed[] {
  const runs: Run[] = [];
  for (const line of lines) {
    const tool = line.kind === 'command' ? line.tool : null;
    const isOnHost = line.kind === 'words' && line.isOnHost === true;
    const current = runs.at(-1);
    const isSame = current?.isOnHost === isOnHost && (tool === null || current.tool === null || current.tool === tool);
    if (current === undefined || !isSame) runs.push({ isOnHost, tool, lines: [line] });
    else {
      current.tool ??= tool;
      current.lines.push(line);
    }
  }
  return runs.map((run) => ({
    ...{ role: run.isOnHost ? null : role, tool: run.tool },
    entry: { title, lines: run.lines },
  }));
}

function warnings(step: Step, scope: Scope): RunbookLine[] {
  const lines: RunbookLine[] = [];
  if (step.approval !== null) lines.push(words(`${step.approval.quorum} people must approve before you do this.`));
  if (step.exposesPlaintext)
    lines.push(
      words('THIS EXPOSES KEY BYTES IN PLAINTEXT on this computer, to everybody who can read its memory and disk.'),
    );
  const isOpen = step.when?.references.some((reference) => !isKnown(reference, scope)) === true;
  if (isOpen) lines.push(words(`Do this only if ${step.when?.source}.`));
  return lines;
}
