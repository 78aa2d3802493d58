/**
 * Converts a plan to a runbook. The blocks come in the same order as in a run: `prepare`, the canary, the keys,
 * `finally`. Unlike in a run, each step is done for all keys before the next one begins. No device is read, so values
 * that are only known during the ceremony stay blank. Pacing, retries and `stop-when` are left out.
 */

import { isRunbookKey, type RunbookKey } from '../../device/runbook.ts';
import { ownCanaryName } from '../../playbook/canary-kinds.ts';
import { keyScope } from '../../playbook/key-scope.ts';
import type { Playbook, Scope, Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { type KeyRecord, labelText, readable } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { inputsFor } from '../../records/plans/decision.ts';
import { itemName, type Plan, type PlanDevice, type PlanHead, type PlanItem } from '../../records/plans/model.ts';
import { itemScope as fileScope } from '../selection/sources.ts';
import { effectivePlaybook } from '../steps/routes.ts';
import type { Runbook, RunbookBlock, RunbookEntry, RunbookPart } from './runbook.ts';
import { type Placed, placedOn, type RunbookAdapters, type StepPlace, StepWriter } from './step-writer.ts';

/** Rejects with `usage` if the plan has too many keys to do by hand. */
export async function writeRunbook(plan: Plan, pinned: Playbook, adapters: RunbookAdapters): Promise<Runbook> {
  if (plan.items.some(({ source }) => source.kind === 'key' && source.newName !== undefined))
    throw new KeyferryError('usage', 'The plan gives keys new names, and a runbook cannot do that.', {
      hint: 'Run the plan with keyferry, or make a plan without the new names.',
    });
  const { head } = plan;
  // A playbook may accept any PKCS#11 device, but each vendor has its own tools. So use the adapters of the plan.
  const devices = Object.fromEntries(head.devices.map(({ role, adapter }) => [role, adapter]));
  const playbook = { ...effectivePlaybook(pinned, head.summary.move > 0), devices: { ...pinned.devices, ...devices } };
  if (head.summary.move > MAX_KEYS) {
    throw new KeyferryError(
      'usage',
      `The plan moves ${head.summary.move} keys, but a runbook can have at most ${MAX_KEYS}.`,
      {
        hint: 'Run the plan with keyferry, or plan fewer keys.',
      },
    );
  }
  const maker = new RunbookMaker(new StepWriter(playbook, adapters), head.digest);
  const inputs: Scope = { inputs: head.inputs, steps: {} };
  const perKey = [...playbook.each, ...playbook.afterEach];
  const prepared = maker.walk(playbook.prepare, inputs, 'Before the keys', null);

  const canary = canaryEntries(maker, playbook, prepared.scope, plan.head);

  const role = playbook.over?.kind === 'keys' ? playbook.over.from : '';
  const left: PlanItem[] = [];
  const moved: (readonly (readonly Headed[])[])[] = [];
  for (const item of plan.items) {
    if (item.action !== 'move') left.push(item);
    else moved.push(maker.walk(perKey, itemScope(item, prepared.scope, role), headingOf(item), item.key).entries);
  }
  const last = maker.walk(playbook.finally, prepared.scope, 'At the end, even if a step failed', null);
  const entries = [...prepared.entries.flat(), ...canary, ...stepByStep(moved), ...last.entries.flat()];
  return { head, parts: partsOf(entries, head.devices, adapters), left };
}

/** An entry and the heading of its block. */
export interface Headed {
  readonly heading: string;
  readonly placed: Placed;
}

/** Consecutive entries for the same device and the same tool. They become one part of the runbook. */
interface Sitting {
  readonly role: string | null;
  tool: string | null;
  readonly blocks: Map<string, RunbookEntry[]>;
}

/** An entry without commands fits into any sitting at the same device. */
const fits = (sitting: Sitting, { role, tool }: Placed): boolean =>
  sitting.role === role && (tool === null || sitting.tool === null || sitting.tool === tool);

function sittings(entries: readonly Headed[]): Sitting[] {
  const all: Sitting[] = [];
  for (const { heading, placed } of entries) {
    let current = all.at(-1);
    if (current === undefined || !fits(current, placed)) {
      current = { role: placed.role, tool: placed.tool, blocks: new Map() };
      all.push(current);
    }
    current.tool ??= placed.tool;
    addTo(current.blocks, heading, placed.entry);
  }
  return all;
}

function partsOf(entries: readonly Headed[], devices: readonly PlanDevice[], adapters: RunbookAdapters): RunbookPart[] {
  return sittings(entries).map(({ role, tool, blocks }, index) => {
    const device = devices.find((planned) => planned.role === role) ?? null;
    const lines = device === null || tool === null ? undefined : adapters[device.adapter]?.runbook?.tools[tool];
    return {
      number: index + 1,
      device,
      tool: lines === undefined || tool === null ? null : { name: lines.name ?? tool, lines },
      blocks: [...blocks].map(([heading, block]): RunbookBlock => ({ heading, entries: block })),
    };
  });
}

/**
 * Sorts the entries by step, so that each step is done for all keys before the next step begins. `items` contains the
 * entries of each item by step. A comparison has one entry for each device, and these are sorted in the same way.
 */
function stepByStep(items: readonly (readonly (readonly Headed[])[])[]): Headed[] {
  const steps = Math.max(0, ...items.map((item) => item.length));
  const ordered: Headed[] = [];
  for (let step = 0; step < steps; step += 1) {
    const sides = Math.max(0, ...items.map((item) => item[step]?.length ?? 0));
    for (let side = 0; side < sides; side += 1) ordered.push(...items.flatMap((item) => item[step]?.[side] ?? []));
  }
  return ordered;
}

/** The limit on the number of keys. Nobody types more keys by hand, and all entries are kept in memory. */
export const MAX_KEYS = 10_000;

interface Walk {
  /** The entries of each step, in order. */
  readonly entries: (readonly Headed[])[];
  readonly scope: Scope;
  readonly done: { readonly step: Step; readonly outputs: Readonly<Record<string, unknown>> }[];
}

class RunbookMaker {
  readonly #writer: StepWriter;
  readonly #stem: string;

  constructor(writer: StepWriter, digest: string) {
    this.#writer = writer;
    this.#stem = `kf-${digest.slice(0, 8)}`;
  }

  walk(steps: readonly Step[], scope: Scope, heading: string, item: string | null): Walk {
    const place: StepPlace = { stem: item === null ? this.#stem : `${this.#stem}-${item}`, item };
    const stepOutputs = { ...scope.steps };
    const walked: Walk = { entries: [], scope: { ...scope, steps: stepOutputs }, done: [] };
    for (const step of steps) {
      const result = this.#writer.write(step, walked.scope, place);
      walked.entries.push((result?.placed ?? []).map((placed) => ({ heading, placed })));
      if (result === null) continue;
      stepOutputs[step.id] = result.outputs;
      walked.done.push({ step, outputs: result.outputs });
    }
    return walked;
  }

  /** Returns entries that delete the created objects, the last one first. */
  undo({ done }: Walk, heading: string, item: string): Headed[] {
    return done.toReversed().flatMap(({ step, outputs }) =>
      (step.spec.undo ?? []).flatMap(({ action, argument, output }) => {
        const call = { id: `${step.id}-undo-${output}`, target: step.target, action };
        const args = { [argument]: outputs[output] };
        const result = this.#writer.call(call, args, { stem: `${this.#stem}-${item}`, item });
        if (result === null) return [];
        const title = `Delete what ${step.id} created (${step.target}.${action})`;
        return placedOn(step.target, title, result.lines).map((placed) => ({ heading, placed }));
      }),
    );
  }
}

function runbookKey(record: KeyRecord, role: string, key: string): RunbookKey {
  const text = labelText(record.locator.label);
  // Nobody can type a label with invisible characters. The tools then find the key by its id.
  const label = text === undefined || readable(text) !== text ? null : text;
  return {
    kind: 'runbook-key',
    name: `${label === null ? 'the' : JSON.stringify(label)} ${record.class} key (${key})`,
    device: role,
    ...{ class: record.class, type: record.type, bits: record.bits, label, id: record.id, kcv: record.kcv },
    attributes: record.attributes,
  };
}

/** Returns the record that expressions see for the canary, which does not exist on a device yet. */
function recordOf(key: RunbookKey): KeyRecord {
  const { class: keyClass, type, bits, id, kcv, attributes } = key;
  const label = key.label ?? '';
  const locator = {
    serial: '',
    class: keyClass,
    type,
    id,
    label: Buffer.from(label).toString('hex'),
    fingerprint: null,
  };
  const exportable = attributes?.extractable === true;
  const fields = { label, labelIsHex: false, id, class: keyClass, type, bits, kcv, attributes: attributes ?? {} };
  return { locator, handle: '', ...fields, exportable, reason: null };
}

function headingOf({ key, label, source }: PlanItem): string {
  if (source.kind === 'file') return `File ${JSON.stringify(source.path)}`;
  const { type, bits, id, kcv } = source.record;
  const facts = [
    `${type}${bits === 0 ? '' : `-${bits}`}`,
    id === '' ? 'no id' : `id ${id}`,
    kcv === null ? 'no KCV' : `KCV ${kcv}`,
  ];
  return `Key ${JSON.stringify(itemName({ label, source }))} (${key}; ${facts.join(', ')})`;
}

function itemScope(item: PlanItem, scope: Scope, role: string): Scope {
  const { source } = item;
  if (source.kind === 'file') return { ...scope, item: fileScope(source) };
  const key = keyScope(source.record, runbookKey(source.record, role, item.key), source);
  return { ...scope, inputs: inputsFor(scope.inputs, source), key };
}

function canaryEntries(maker: RunbookMaker, playbook: Playbook, prepared: Scope, head: PlanHead): Headed[] {
  const mechanism = head.canaryMechanisms?.[ownCanaryName(playbook, head.inputs) ?? ''];
  if (playbook.canary === null || (head.canaryMechanisms !== undefined && mechanism === undefined)) return [];
  const heading = 'First, as a test, with a throw-away key';
  const creation = maker.walk([playbook.canary], prepared, heading, 'canary');
  const key = creation.done[0]?.outputs.key;
  if (!isRunbookKey(key)) return creation.entries.flat();
  const scope: Scope = { ...prepared, key: keyScope(recordOf(key), key, { mechanism }) };
  const walked = maker.walk([...playbook.each, ...playbook.afterEach], scope, heading, 'canary');
  const undone = [...maker.undo(walked, heading, 'canary'), ...maker.undo(creation, heading, 'canary')];
  return [...creation.entries.flat(), ...walked.entries.flat(), ...undone];
}
