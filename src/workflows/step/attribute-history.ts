/** Reads from the journal which attributes a run has changed, and which values they had before the run. */
import { setsAttribute } from '../../device/action-spec.ts';
import { isSourceKey } from '../../plan/steps/comparisons.ts';
import { previewArguments } from '../../plan/steps/preview-arguments.ts';
import { changesAttributes } from '../../plan/steps/preview-changes.ts';
import type { Step } from '../../playbook/model.ts';
import { type AttributeValue, changeIn, locatorAfter, valueIn } from '../../primitives/keys/attribute-change.ts';
import { isKeyRef, type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import type { CallId, ChangedAttribute } from '../../records/journal/entry.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import { type ItemRun, itemContext, sourceRole } from './item-context.ts';

/** One attribute of a key, from before the first call of the run to its last one. */
export interface AttributeHistory {
  readonly name: string;
  /** Undefined if the device did not report the value. */
  readonly before: AttributeValue | undefined;
  after: AttributeValue;
  /** The first step that has changed the attribute, and its item. */
  readonly step: Step;
  readonly item: number | null;
  /** A call that was to restore the value, and whose process has ended before the answer. */
  openUndo?: CallId | undefined;
}

export interface ChangedKey {
  /** The role of the device that can read the key. */
  readonly holder: string;
  /** All names that the key has had in the run, oldest first. */
  readonly names: [Locator, ...Locator[]];
  /** True if the run has created the key. */
  readonly isOwn: boolean;
  /** The item of the first change. Null for steps that run once. */
  readonly item: number | null;
  readonly attributes: AttributeHistory[];
}

export type HistoryReader = ItemRun & Pick<RunBasis, 'journal'>;

export const presentName = ({ names }: ChangedKey): Locator => names.at(-1) ?? names[0];

/** The name of the call that restores an attribute. The calls that undo other steps have the same form. */
export const undoStepOf = ({ step, name }: AttributeHistory): string => `${step.id}.${name}`;

const callName = ({ generation, scope, item, step, attempt }: CallId): string =>
  [generation, scope, item, step, attempt].join();

/**
 * Returns the keys in the order of their first changes. With `item`, it reads only the calls for that item.
 * `plannedItems` stands in for what the journals of release 0.6.0 and earlier lack.
 */
export function changedKeysOf(
  run: HistoryReader,
  { item, plannedItems }: { readonly item?: number; readonly plannedItems?: ReadonlyMap<number, PlanItem> },
): readonly ChangedKey[] {
  const { playbook, journal } = run;
  if (!changesAttributes(playbook)) return [];
  const all = [playbook.prepare, playbook.canary ?? [], playbook.each, playbook.afterEach, playbook.finally].flat();
  const steps = new Map(all.map((step) => [step.id, step]));
  const refused = refusedIntents(journal, item);
  const history = new History();
  for (const { entry, seq } of journal.entries({ kinds: ['intent', 'outcome'], item })) {
    if (entry.kind !== 'intent' && entry.kind !== 'outcome') continue;
    const { call } = entry;
    const step = steps.get(call.step);
    if (call.scope === 'undo') history.noteUndo(call, entry.kind === 'intent' || !entry.settled);
    else if (entry.kind === 'outcome') {
      if (step?.spec.effect === 'create') history.noteCreated(Object.values(entry.outputs ?? {}));
    } else if (step !== undefined && setsAttribute(step.spec) && !refused.has(seq)) {
      const planned = call.item === null ? undefined : plannedItems?.get(call.item);
      const changed = entry.changed ?? changeByPlan(run, step, planned);
      if (changed !== undefined) history.noteChange(changed, step, call.item);
    }
  }
  return history.keys;
}

/** Returns the numbers of the intents whose calls have certainly had no effect. */
function refusedIntents(journal: RunBasis['journal'], item: number | undefined): ReadonlySet<number> {
  const open = new Map<string, number>();
  const refused = new Set<number>();
  for (const { entry, seq } of journal.entries({ kinds: ['intent', 'outcome'], item })) {
    if (entry.kind === 'intent') open.set(callName(entry.call), seq);
    if (entry.kind !== 'outcome' || !entry.settled) continue;
    if (entry.result === 'not-applied') refused.add(open.get(callName(entry.call)) ?? -1);
    open.delete(callName(entry.call));
  }
  return refused;
}

/** The plan has the earlier attributes of the source keys, but not those of other keys. */
function changeByPlan(run: HistoryReader, step: Step, planned: PlanItem | undefined): ChangedAttribute | undefined {
  if (planned?.source.kind !== 'key' || !isSourceKey(step.with.key, run.playbook)) return undefined;
  const { record } = planned.source;
  const change = changeIn(previewArguments(step, itemContext(run, planned, { prepared: {} }).values));
  if (change === null) return undefined;
  return { ...change, before: valueIn(record, change.name), holder: sourceRole(run.playbook), key: record.locator };
}

class History {
  readonly keys: ChangedKey[] = [];
  readonly #byName = new Map<string, ChangedKey>();
  readonly #created = new Set<string>();
  readonly #byUndoCall = new Map<string, AttributeHistory>();

  noteCreated(outputs: readonly unknown[]): void {
    for (const { locator } of outputs.filter(isKeyRef)) {
      this.#created.add(locatorName(locator));
      this.#byName.delete(locatorName(locator));
    }
  }

  noteChange({ key: locator, holder, name, value, before }: ChangedAttribute, step: Step, item: number | null): void {
    const key = this.#byName.get(locatorName(locator)) ?? this.#addKey(locator, holder, item);
    const known = key.attributes.find((each) => each.name === name);
    if (known === undefined) {
      const attribute = { name, before, after: value, step, item };
      key.attributes.push(attribute);
      this.#byUndoCall.set(`${item}/${undoStepOf(attribute)}`, attribute);
    } else known.after = value;
    const renamed = locatorAfter(presentName(key), { name, value });
    if (locatorName(renamed) === locatorName(presentName(key))) return;
    key.names.push(renamed);
    this.#byName.set(locatorName(renamed), key);
  }

  noteUndo(call: CallId, isOpen: boolean): void {
    const attribute = this.#byUndoCall.get(`${call.item}/${call.step}`);
    if (attribute !== undefined) attribute.openUndo = isOpen ? call : undefined;
  }

  #addKey(locator: Locator, holder: string, item: number | null): ChangedKey {
    const isOwn = this.#created.has(locatorName(locator));
    const key: ChangedKey = { holder, names: [locator], isOwn, item, attributes: [] };
    this.keys.push(key);
    this.#byName.set(locatorName(locator), key);
    return key;
  }
}
