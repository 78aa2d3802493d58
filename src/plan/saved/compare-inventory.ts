/** Finds out what has changed on the devices since a plan was made. */

import { arrivalOf, copiesVersions } from '../../device/action-spec.ts';
import type { BoundDevice, Outputs } from '../../device/adapter.ts';
import type { SourceFile } from '../../device/built-in/described-files.ts';
import type { Playbook, Scope, Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { FingerprintMethod } from '../../primitives/keys/fingerprint.ts';
import {
  ATTRIBUTE_NAMES,
  attributeFromKebab,
  isGuessable,
  isKeyRef,
  isOtherKcv,
  type KeyRecord,
  type KeyRef,
  kebabName,
  locatorDigest,
  locatorName,
  shownName,
} from '../../primitives/keys/key-record.ts';
import { isCreatedAnew } from '../../primitives/keys/recognise-key.ts';
import { HIDDEN, isAbility, RESTRICTION_NAMES } from '../../primitives/keys/restrictions.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import type { Names } from '../../records/identity/names.ts';
import { type Plan, type PlanHead, type PlanItem, summaryOf } from '../../records/plans/model.ts';
import { workOf } from '../../records/plans/work.ts';
import { decideItems } from '../decide-items.ts';
import type { MakePlanOptions } from '../plan-options.ts';
import { itemFiles, type OverFiles, type OverKeys, readSourceKeys } from '../selection/sources.ts';
import { routesOf } from '../steps/routes.ts';
import { type PreviewOptions, previewContext } from '../steps/step-preview.ts';
import { hasNewTwin } from '../target/service-keys.ts';
import { privateCopyIn } from '../target/unproven-keys.ts';

/**
 * Compares the devices that are in use with those of the plan. Throws `plan-devices` with a list of all differences.
 * Names may differ, because the serial number identifies a device.
 */
export function checkPlanDevices(head: Pick<PlanHead, 'devices'>, devices: ReadonlyMap<string, BoundDevice>): void {
  const differences = head.devices.flatMap((planned) => {
    const bound = devices.get(planned.role);
    if (bound === undefined) {
      return [`no device is bound to ${planned.role}`];
    }
    const { description } = bound;
    return (['serial', 'adapter', 'trust'] as const).flatMap((what) =>
      description[what] === planned[what]
        ? []
        : [`${planned.role} has ${what} "${description[what]}" and the plan was made for "${planned[what]}"`],
    );
  });
  if (differences.length > 0) {
    throw new KeyferryError(
      'plan-devices',
      `The plan was made for other devices; nothing was done: ${differences.join('; ')}`,
    );
  }
}

/** Gives each planned device the serial number under which a check has recognised its keys since. */
export const withRestoredSerials = (
  planned: PlanHead['devices'],
  devices: ReadonlyMap<string, BoundDevice>,
  names: Names | undefined,
): PlanHead['devices'] =>
  planned.map((each) => {
    const serial = devices.get(each.role)?.description.serial ?? each.serial;
    return serial !== each.serial && names?.serialsOf(serial).includes(each.serial) ? { ...each, serial } : each;
  });

export interface InventoryComparison {
  /** Maps the index of an item to the reason why it is not as planned. Contains only items that should move. */
  readonly stale: ReadonlyMap<number, string>;
  /** Labels of keys, or paths of files, that the playbook selects now but the plan does not contain. */
  readonly appeared: readonly string[];
  /** The indexes of keys that should move and that the target has already, for example from an earlier run. */
  readonly arrived: ReadonlySet<number>;
  /** Maps keys to their copies on the target. The run has nothing left to do with these keys. */
  readonly finished: ReadonlyMap<number, ArrivedCopy>;
}

const NEW_TWIN = 'another device has brought the same key to the target';

/** For plans that were just made. */
export const UNCHANGED: InventoryComparison = {
  stale: new Map(),
  appeared: [],
  arrived: new Set(),
  finished: new Map(),
};

/**
 * Compares the devices with the plan. Changes nothing. `playbook` is the one that the plan contains. Rejects if the
 * inventory of the source device fails.
 */
export async function compareInventory(
  plan: Plan,
  devices: ReadonlyMap<string, BoundDevice>,
  playbook: Playbook,
  { onInventory, ledger }: Pick<MakePlanOptions, 'onInventory' | 'ledger'> = {},
): Promise<InventoryComparison> {
  const { over } = playbook;
  if (over === null) return UNCHANGED;
  const { changes, appeared } =
    over.kind === 'keys'
      ? await compareKeys(plan, over, { devices, playbook, onInventory, ledger })
      : await compareFiles(plan, over);
  const planned = plan.items.filter(({ action }) => action === 'move');
  // The source key may have changed since it was moved, for example because it was retired. Its copy is still good.
  const unchanged = planned.filter(({ index, isUnproven }) => changes[index]?.isSameKey !== false && !isUnproven);
  const twins = new Map<number, string>();
  const copies =
    over.kind === 'keys'
      ? await copiesOnTarget(plan.head, unchanged, { devices, playbook, ledger }, ({ index }) =>
          twins.set(index, NEW_TWIN),
        )
      : UNCHANGED.finished;
  // If no step brings the key to the target, for example because the plan retires it, the run itself finds out what is
  // left to do.
  const finished = new Map([...copies].filter(([index, { key }]) => key !== null || (changes[index] ?? null) !== null));
  const stale = planned.flatMap(({ index }): [number, string][] => {
    const change = changes[index] ?? null;
    return change === null || finished.has(index) ? [] : [[index, change.text]];
  });
  return { stale: new Map([...twins, ...stale]), appeared, arrived: new Set(copies.keys()), finished };
}

/** Returns what is left of a stored plan, to show it. The run itself gets the plan as it was reviewed. */
export function remainingPlan(plan: Plan, { stale, arrived }: InventoryComparison): Plan {
  if (stale.size + arrived.size === 0) return plan;
  const { head } = plan;
  const done = workOf(head).kind === 'move' ? 'already on the target' : 'done since the plan was made';
  const items = plan.items.map((item): PlanItem => {
    if (arrived.has(item.index)) return { ...item, action: 'duplicate', reason: done };
    const change = stale.get(item.index);
    return change === undefined
      ? item
      : { ...item, action: 'skip', reason: `changed since the plan was made: ${change}` };
  });
  const summary = summaryOf(items);
  const estimateSeconds = Math.ceil((head.estimateSeconds * summary.move) / head.summary.move);
  return { head: { ...head, summary, estimateSeconds }, items };
}

/**
 * Finds keys of the plan that are on the target now. For this, the devices preview the steps again, as the planner did.
 * Returns a map from the index of the item to its copy or successor. `onNewTwin` gets the unfinished items that would
 * double a key, because they do not know the one that the target has now.
 */
export async function copiesOnTarget(
  head: Pick<PlanHead, 'inputs' | 'salt' | 'fingerprinted'>,
  items: readonly PlanItem[],
  { devices, playbook, ledger }: Pick<PreviewOptions, 'devices' | 'playbook' | 'ledger'>,
  onNewTwin?: (item: PlanItem) => void,
): Promise<ReadonlyMap<number, ArrivedCopy>> {
  const context = previewContext({
    playbook,
    devices,
    salt: saltOf(head),
    routes: routesOf(playbook),
    ledger,
    planScope: { inputs: head.inputs, steps: {} },
  });
  const copies = new Map<number, ArrivedCopy>();
  for await (const { candidate, draft } of decideItems(items, { ...context, onlyFindsCopies: true })) {
    if (draft.action !== 'duplicate') {
      if (hasNewTwin(candidate, draft)) onNewTwin?.(candidate);
      continue;
    }
    const { key, isReplaced } = arrivedKey(draft.scope, playbook);
    copies.set(candidate.index, { key, isReplaced, comparedBy: draft.comparedBy, privateCopy: privateCopyIn(draft) });
  }
  return copies;
}

export interface ArrivedCopy {
  /** Null if the copy has another name, so that no step uses it. */
  readonly key: KeyRef | null;
  /** True if the key is the successor of the source key, and not a copy. */
  readonly isReplaced: boolean;
  /** See `Finding`. It is set under any name. */
  readonly privateCopy?: KeyRef | undefined;
  /** See `Draft`. */
  readonly comparedBy?: FingerprintMethod;
}

function arrivedKey({ steps }: Scope, { each }: Playbook): ArrivedCopy {
  for (const { id, spec } of each) {
    const key = (steps[id] as Outputs | undefined)?.[arrivalOf(spec)?.key ?? ''];
    if (isKeyRef(key)) return { key, isReplaced: spec.role?.kind === 'replace' };
  }
  return { key: null, isReplaced: false };
}

const saltOf = (head: Pick<PlanHead, 'salt' | 'fingerprinted'>): Uint8Array | null =>
  head.fingerprinted ? new Uint8Array(Buffer.from(head.salt, 'hex')) : null;

export const OTHER_KEY = 'another key now has its class, type, id and label';

interface Change {
  readonly text: string;
  /**
   * True if nothing shows that the source now has another key in its place. A copy of the planned key is then still a
   * good copy.
   */
  readonly isSameKey: boolean;
}

interface Changes {
  /** For each item in plan order: how it has changed, or null if it has not. */
  readonly changes: readonly (Change | null)[];
  readonly appeared: readonly string[];
}

/** The keys are read with the plan's salt, so that equal keys have equal fingerprints. */
async function compareKeys(
  { head, items }: Plan,
  over: OverKeys,
  { devices, playbook, onInventory, ledger }: Pick<MakePlanOptions, 'devices' | 'playbook' | 'onInventory' | 'ledger'>,
): Promise<Changes> {
  const salt = saltOf(head);
  const keys = await readSourceKeys(over, { playbook, devices, inputs: head.inputs, salt, ledger });
  onInventory?.(keys.map(({ record }) => record));
  /** Keys that are not matched with an item yet, by their digest. Several copies of one key have the same digest. */
  const unmatched = groupBy(keys, ({ record }) => locatorDigest(record.locator));
  const byName = new Map(keys.map((key) => [locatorName(key.record.locator), key.record]));
  const changes = items.map(({ source }): Change | null => {
    if (source.kind !== 'key') return null;
    const { record } = source;
    // A planned key that `where` no longer selects was changed, not deleted.
    const key = unmatched.get(locatorDigest(record.locator))?.shift();
    if (key !== undefined) {
      const text = key.isAmbiguous
        ? 'another object has the same class, type, id and label, and the two cannot be told apart'
        : keyDifference(record, key.record, playbook.each);
      return text === null ? null : { text, isSameKey: !key.isAmbiguous && !isCreatedAnew(record, key.record) };
    }
    const namesake = byName.get(locatorName(record.locator));
    if (namesake === undefined) return { text: 'it is no longer on the device', isSameKey: true };
    if (!mayBe(record, namesake)) return { text: OTHER_KEY, isSameKey: false };
    unmatched.delete(locatorDigest(namesake.locator));
    return { text: 'it has lost the uses by which keyferry recognises it', isSameKey: true };
  });
  const appeared = [...unmatched.values()].flat().filter(({ isChosen }) => isChosen && head.keyList === undefined);
  return { changes, appeared: appeared.map(({ record }) => record.label || shownName(record)) };
}

/** True if the key may be the planned one, although it can no longer be compared. */
const mayBe = (planned: KeyRecord, { locator, kcv }: KeyRecord): boolean =>
  planned.locator.fingerprint !== null && locator.fingerprint === null && !isOtherKcv(planned.kcv, kcv);

/** Returns how the key has changed for these steps, or null if it has not. */
export function keyDifference(planned: KeyRecord, record: KeyRecord, steps: readonly Step[]): string | null {
  if (isCreatedAnew(planned, record)) return OTHER_KEY;
  const changes: string[] = [];
  const compare = (name: string, was: unknown, is: unknown): void => {
    if (was !== is) {
      changes.push(`${name} was ${was ?? 'absent'} and is ${is ?? 'absent'}`);
    }
  };
  // Plans of earlier releases lack the length and the curve of some keys.
  compare('its length', planned.bits || record.bits, record.bits);
  compare('its curve', planned.curve ?? record.curve, record.curve);
  if (!isGuessable(record)) compare('its KCV', planned.kcv, record.kcv);
  // The new version would move with its key, although nobody has seen it in the plan.
  if (planned.versions !== undefined && copiesVersions(steps))
    compare('its latest version', planned.versions.latest, record.versions?.latest);
  for (const name of ATTRIBUTE_NAMES) {
    compare(kebabName(name), planned.attributes[name], record.attributes[name]);
  }
  for (const name of RESTRICTION_NAMES) {
    // The quorum of a key never changes, so a failure to read it again is no difference.
    if (name === 'quorum' && [planned, record].some((key) => key.restrictions?.quorum === HIDDEN)) continue;
    // Some are compared with the attributes above. The gate reads the abilities from the device.
    if (attributeFromKebab(name) === undefined && !isAbility(name))
      compare(name, planned.restrictions?.[name], record.restrictions?.[name]);
  }
  compare('exportable', planned.exportable, record.exportable);
  return changes.length === 0 ? null : changes.join('; ');
}

async function compareFiles({ head, items }: Plan, over: OverFiles): Promise<Changes> {
  const { files } = await itemFiles(over, { inputs: head.inputs, steps: {} });
  const left = new Map(files.map((file) => [file.path, file]));
  const changes = items.map(({ source }): Change | null => {
    const text = fileChange(source, left, over);
    return text === null ? null : { text, isSameKey: false };
  });
  return { changes, appeared: [...left.keys()] };
}

/**
 * Returns how the file has changed, or null if it has not. Takes it from `left`, so that the new files remain there.
 */
function fileChange(source: PlanItem['source'], left: Map<string, SourceFile>, over: OverFiles): string | null {
  if (source.kind !== 'file') return null;
  const file = left.get(source.path);
  left.delete(source.path);
  if (file === undefined) return over.isManifest ? 'the manifest no longer lists it' : 'the file no longer exists';
  return file.problem ?? fileDifference(source, file);
}

type FileFacts = Pick<SourceFile, 'size' | 'row'>;

export function fileDifference(source: FileFacts, file: FileFacts): string | null {
  if (file.size !== source.size) return `the file had ${source.size} bytes and has ${file.size}`;
  if (file.row?.modified !== source.row?.modified) return `the file was changed at ${file.row?.modified}`;
  const columns = Object.keys({ ...file.row?.values, ...source.row?.values });
  const changed = columns.filter((column) => file.row?.values[column] !== source.row?.values[column]);
  return changed.length === 0 ? null : `its row in the manifest has changed: ${changed.join(', ')}`;
}
