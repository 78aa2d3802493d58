/**
 * Gives the keys that existed before a run the attributes that they had then. The device shows what is left to do, so
 * a second attempt repeats nothing.
 */

import { materialOf, oldKeyHas, readIfThere, refOn } from '../../device/proof/material.ts';
import { retiringRun } from '../../gate/retirement/retiring-run.ts';
import { NAME_PARTS, searchedAs } from '../../plan/steps/lasting-names.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import {
  type AttributeChange,
  changeInWords,
  isRenaming,
  locatorAfter,
  useOf,
  valueIn,
  whyOneWay,
} from '../../primitives/keys/attribute-change.ts';
import {
  ENCRYPTING,
  type KeyRecord,
  type KeyRef,
  type Locator,
  locatorName,
} from '../../primitives/keys/key-record.ts';
import { plannedMoment } from '../../records/ledger/run-moments.ts';
import { rankOf } from '../../records/order/moment.ts';
import { type DeletingRun, deleteObject } from '../calls/delete-object.ts';
import { describeObject } from '../calls/leftovers.ts';
import { withRetry } from '../calls/retry.ts';
import { boundDevice, requireDevicesAfter } from '../calls/run-devices.ts';
import { suspensionOf } from '../calls/suspension.ts';
import { type AttributeHistory, type ChangedKey, undoStepOf } from './attribute-history.ts';
import type { GatedRun } from './pass-gate.ts';
import { presentNameOf } from './present-name.ts';

/** Says what can be restored on one key now. */
export interface Restoration {
  readonly changed: ChangedKey;
  /** The key under the name that it has now. Null if it cannot be found. */
  readonly key: KeyRef | null;
  /** Each `value` is that from before the run. */
  readonly changes: readonly (AttributeChange & { readonly history: AttributeHistory })[];
  /** Says why other attributes stay as the run has left them. */
  readonly stays: readonly string[];
  /** The objections that the operator has overridden. */
  readonly overridden: readonly string[];
}

export interface RollbackTerms {
  /** True if the operator restores uses in spite of a retirement, and names although other keys have them. */
  readonly isOverridden: boolean;
  /** Maps a label, in hex, to the keys that had it before the run too, or that the run has given it. */
  readonly harmless: ReadonlyMap<string, readonly Locator[]>;
  /** Maps `searchedAs` to the keys that the run has given this label or id, and that will keep it. */
  readonly staying: ReadonlyMap<string, readonly Locator[]>;
}

/** Only reads. `rollback` is absent if a failed item is undone, which also deletes the keys that it has created. */
export async function judgeRestoration(
  run: GatedRun,
  changed: ChangedKey,
  rollback?: RollbackTerms,
): Promise<Restoration> {
  const { isOverridden = false } = rollback ?? {};
  const nothing = { changed, key: null, changes: [], stays: [], overridden: [] };
  const attributes = changed.attributes.filter(({ before, after }) => before !== after);
  if (attributes.length === 0) return nothing;
  try {
    const record = await withRetry(run.clock, () => findKey(run, changed));
    if (record === null) return { ...nothing, stays: ['it no longer exists, or somebody has renamed or replaced it'] };
    const locator = { ...record.locator, fingerprint: changed.names[0].fingerprint };
    const key = refOn(boundDevice(run.devices, changed.holder), locator);
    const [changes, stays, overridden]: [Restoration['changes'][number][], string[], string[]] = [[], [], []];
    // Names come last, so that the other calls find the key under one name.
    for (const history of attributes.toSorted((a, b) => Number(isRenaming(a)) - Number(isRenaming(b)))) {
      const { name, before } = history;
      if (before !== undefined && valueIn(record, name) === before) continue;
      const obstacle = whyNotRestorable(history, record) ?? (await whyNameIsTaken(run, changed, history));
      const objection =
        obstacle === null
          ? (whyRetired(run, changed, history) ?? (await whyPartIsTaken(run, changed, history, rollback)))
          : null;
      if (objection !== null && isOverridden) overridden.push(objection);
      const reason = obstacle ?? (isOverridden ? null : objection);
      if (reason !== null || before === undefined) stays.push(`${name} stays as it is, because ${reason}`);
      else changes.push({ name, value: before, history });
    }
    return { changed, key, changes, stays, overridden };
  } catch (error) {
    return { ...nothing, stays: [(await itemFailure(run, error)).message] };
  }
}

async function itemFailure(run: GatedRun, error: unknown): Promise<KeyferryError> {
  if (!(error instanceof KeyferryError)) throw error;
  if (error.scope === 'run') throw suspensionOf(error);
  await requireDevicesAfter(error, run);
  return error;
}

/** A key without a use may have no fingerprint any more, so only another fingerprint shows another key. */
async function findKey(run: GatedRun, { holder, names, attributes }: ChangedKey): Promise<KeyRecord | null> {
  const bound = boundDevice(run.devices, holder);
  const material = materialOf(names[0], run.plan.salt);
  const keyNamed = async (name: Locator): Promise<KeyRecord | null> => {
    const record = await readIfThere(bound, refOn(bound, name, material));
    if (record === null || locatorName(record.locator) !== locatorName(name)) return null;
    return material === undefined || (await oldKeyHas(bound, name, material)) !== false ? record : null;
  };
  for (const name of namesToTry(names)) {
    const record = await keyNamed(name);
    if (record !== null) return record;
  }
  // A rollback must not undo a name that somebody has chosen after the run.
  const renamed = attributes.some(isRenaming) ? null : await presentNameOf(run, bound, names[0]);
  return renamed && (await keyNamed(renamed));
}

/** An interrupted rollback may have restored the label and not yet the id, or the other way round. */
function namesToTry(names: ChangedKey['names']): readonly Locator[] {
  const mixed = names.toReversed().flatMap((name) => names.toReversed().map(({ id }) => ({ ...name, id })));
  return [...new Map(mixed.map((name) => [locatorName(name), name])).values()];
}

function whyNotRestorable({ name, before, after }: AttributeHistory, record: KeyRecord): string | null {
  if (before === undefined) return 'the device did not show its earlier value';
  if (whyOneWay({ name, value: after }) !== undefined) return 'that change cannot be undone';
  return record.attributes.modifiable === false ? 'the key is no longer modifiable' : null;
}

async function whyNameIsTaken(run: GatedRun, changed: ChangedKey, history: AttributeHistory): Promise<string | null> {
  const isTaken = isRenaming(history) && (await isThere(run, changed.holder, changed.names[0]));
  return isTaken ? 'another key has its earlier name now' : null;
}

async function isThere(run: GatedRun, holder: string, locator: Locator): Promise<boolean> {
  const bound = boundDevice(run.devices, holder);
  const namesake = await readIfThere(bound, refOn(bound, { ...locator, fingerprint: null, uniqueId: undefined }));
  return namesake !== null && locatorName(namesake.locator) === locatorName(locator);
}

/** Many tokens give one id to unrelated keys, so an id counts as taken only if the run has given it away. */
async function whyPartIsTaken(
  run: GatedRun,
  { names: [first], holder }: ChangedKey,
  { name }: AttributeHistory,
  rollback: RollbackTerms | undefined,
): Promise<string | null> {
  const part = NAME_PARTS.find((each) => each === name);
  const search = part && searchedAs(first, part, run.plan.inputs);
  if (!search || rollback === undefined) return null;
  let id: string | undefined;
  for (const other of rollback.staying.get(search) ?? []) if (await isThere(run, holder, other)) id = other.id;
  if (part === 'label') id ??= (await run.gate.idsWithLabel(first, rollback.harmless.get(first.label)))[0];
  if (id === undefined) return null;
  const otherPart = part === 'label' ? 'id' : 'label';
  const way = `rename that key first, or use --override if all applications search by ${otherPart}`;
  return `another key has its earlier ${part}, so applications may get the wrong one; ${way}`;
}

/** A retirement relies on the uses that it has found off, and the ledger knows the retired key by its name. */
function whyRetired(run: GatedRun, { names }: ChangedKey, history: AttributeHistory): string | null {
  const { gate, id } = run;
  const use = useOf(history);
  if (!isRenaming(history) && (use === undefined || history.before !== true)) return null;
  const concernsStep1 = use === undefined || ENCRYPTING.includes(use);
  const plannedAt = rankOf(plannedMoment(run.plan));
  const concerned = (isRenaming(history) ? names.slice(1) : names).map((name) =>
    gate.ledger.names.presentName(name, plannedAt),
  );
  const retiring = concerned.map(
    (locator) => retiringRun(gate.ledger, locator, { concernsStep1, planned: plannedMoment(run.plan) }) ?? id,
  );
  const other = retiring.find((each) => each !== id);
  if (other === undefined) return null;
  return `run ${other} has retired the key; roll back that run first, or use --override if it has nothing to roll back`;
}

/** Returns false if an attribute could not be restored. The key is then listed as a leftover. */
export async function restoreAttributes(run: GatedRun & DeletingRun, restoration: Restoration): Promise<boolean> {
  const { changed, changes } = restoration;
  for (const history of changed.attributes) settleOpenUndo(run, history);
  let { key } = restoration;
  let isClean = true;
  for (const { history, ...change } of changes) {
    if (key === null) break;
    const { step, item } = history;
    const object = `${change.name} of the ${describeObject({ ...key, locator: changed.names[0] })}`;
    const restored: KeyRef = { ...key, locator: locatorAfter(key.locator, change) };
    const request = { action: step.action, args: { key, ...change }, salt: run.salt };
    const failure = await deleteObject(run, { scope: 'undo', item, step: undoStepOf(history) }, step.target, request);
    const problem = failure?.message ?? (await whyUnproven(run, restored, change));
    if (problem === null) {
      run.leftovers.remove(step.target, object);
      key = restored;
    } else {
      run.leftovers.addUnrestored(step.target, object, `could not set ${changeInWords(change)} again: ${problem}`);
      isClean = false;
    }
  }
  return isClean;
}

/** The key has just been read, so the answer to the interrupted call no longer matters. */
function settleOpenUndo({ journal }: DeletingRun, history: AttributeHistory): void {
  const call = history.openUndo;
  if (call === undefined) return;
  journal.note({ kind: 'outcome', call, result: 'unknown', settled: true, outputs: null, error: null });
  history.openUndo = undefined;
}

async function whyUnproven(run: GatedRun, key: KeyRef, { name, value }: AttributeChange): Promise<string | null> {
  try {
    const { device } = boundDevice(run.devices, key.device);
    const record = await withRetry(run.clock, () => device.read(key, { kcv: false }));
    return valueIn(record, name) === value ? null : 'the device still shows the other value';
  } catch (error) {
    return (await itemFailure(run, error)).message;
  }
}
