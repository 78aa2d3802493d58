/**
 * Finds keys and certificates that exist more than once on their device, because runs from different state directories
 * do not know of each other. keyferry never deletes such keys, because applications may already use either copy.
 */

import type { BoundDevice } from '../../device/adapter.ts';
import { arrivalDevices } from '../../plan/steps/routes.ts';
import type { Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { isSameMaterial, type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import { addTo, groupBy } from '../../primitives/lists-by-key.ts';
import { isAlreadyThere, type StoredItem, targetKeyOf } from '../../records/journal/journal.ts';
import { withRetry } from '../calls/retry.ts';
import type { RunBasis } from '../calls/run-basis.ts';

export type SearchingRun = Pick<RunBasis, 'journal' | 'playbook' | 'devices' | 'salt' | 'clock' | 'observer'>;

/**
 * Reports keys that exist twice on the target. This happens when two runs move the same key at the same time: each run
 * sees that the target does not have the key, and creates it. The run that ends last finds both copies. For the other
 * run, `keyferry verify` finds them.
 */
export async function reportRepeatedKeys(run: SearchingRun): Promise<void> {
  for await (const { item, error } of repeatedArrivals(run)) {
    if (item.state === 'needs-attention') continue;
    await run.journal.append({
      kind: 'item',
      item: item.item.index,
      state: 'needs-attention',
      reason: error.message,
      target: item.target,
      verification: item.verification,
      error: error.toRecord(),
      wasMigrated: true,
    });
  }
}

interface RepeatedArrival {
  readonly item: StoredItem;
  readonly error: KeyferryError;
}

/** Finds the keys and certificates of a run that exist more than once on their devices. Returns each item once. */
export async function* repeatedArrivals(run: SearchingRun): AsyncIterable<RepeatedArrival> {
  const { playbook, devices } = run;
  const source = playbook.over?.kind === 'keys' ? devices.get(playbook.over.from) : undefined;
  const reported = new Set<number>();
  for (const target of arrivalDevices(playbook, devices)) {
    const isMakingKeys = playbook.each.some((step) => step.target === target.role && step.spec.effect === 'create');
    // If the playbook copies keys within one device, it is intended that each key exists twice.
    const isCopying = source?.description.serial === target.description.serial;
    if (!isMakingKeys || isCopying || !(await hasArrivals(run, target))) continue;
    for await (const arrival of compare(run, target)) {
      reported.add(arrival.item.item.index);
      yield arrival;
    }
  }
  for (const target of devices.values())
    for await (const arrival of repeatedCertificates(run, target))
      if (!reported.has(arrival.item.item.index)) yield arrival;
}

const ARRIVED = ['migrated', 'replaced', 'skipped', 'needs-attention'] as const;

async function hasArrivals(run: SearchingRun, target: BoundDevice): Promise<boolean> {
  for await (const item of run.journal.items(ARRIVED)) if (arrivedKey(item, target) !== null) return true;
  return false;
}

function arrivedKey(item: StoredItem, { role }: BoundDevice): Locator | null {
  const key = targetKeyOf(item);
  return key?.device === role ? key.locator : null;
}

const isSuccessor = ({ target }: StoredItem): boolean =>
  (target as { readonly isReplaced?: boolean } | null)?.isReplaced === true;

/** Resolves with nothing if the caller may use keys, but not list them, as an auditor who verifies a run. */
async function search<Found>(
  run: SearchingRun,
  { settings }: BoundDevice,
  look: () => Promise<readonly Found[]>,
): Promise<readonly Found[]> {
  try {
    return await withRetry(run.clock, look);
  } catch (error) {
    const isOptional = error instanceof KeyferryError && (error.scope !== 'run' || error.code === 'permission-missing');
    if (!isOptional) throw error;
    run.observer.notice(`keyferry could not check whether ${settings.name} has keys twice: ${error.message}`);
    return [];
  }
}

async function* compare(run: SearchingRun, target: BoundDevice): AsyncIterable<RepeatedArrival> {
  const groups = await search(run, target, () => target.device.repeatedKeys(run.salt));
  if (groups.length === 0) return;
  const byName = (chosen: typeof groups) =>
    new Map(chosen.flatMap((group) => group.map((locator) => [locatorName(locator), group])));
  const copies = byName(groups.filter(isSameMaterial));
  // Two successors of one key have different material. Moved keys are compared with their source, so other keys with
  // their names do not matter.
  const namesakes = byName(groups.filter((group) => !isSameMaterial(group)));
  const byLabel = groupBy(groups, ([first]) => first?.label);
  const itemsByGroup = new Map<readonly Locator[], StoredItem[]>();
  /** For each group of equal keys: the number of plan items whose key was on the target before the run. */
  const earlierCopies = new Map<readonly Locator[], number>();
  for await (const item of run.journal.items()) {
    const arrived = arrivedKey(item, target);
    const name = arrived === null ? '' : locatorName(arrived);
    const group = (isSuccessor(item) ? namesakes.get(name) : undefined) ?? copies.get(name);
    if (group !== undefined) addTo(itemsByGroup, group, item);
    const { source } = item.item;
    if (arrived !== null || !isAlreadyThere(item) || source.kind !== 'key') continue;
    const { locator } = source.record;
    for (const same of (byLabel.get(locator.label) ?? []).filter((each) => isCopyOf(each, locator)))
      earlierCopies.set(same, (earlierCopies.get(same) ?? 0) + 1);
  }
  for (const [group, items] of itemsByGroup) {
    if (group.length <= items.length + (earlierCopies.get(group) ?? 0)) continue;
    for (const item of items) yield { item, error: repeatedKeyError(run, target, item, group) };
  }
}

/** Finds the certificates of moved key pairs, and those that the run has stored from files. */
async function* repeatedCertificates(run: SearchingRun, target: BoundDevice): AsyncIterable<RepeatedArrival> {
  const { device, role } = target;
  const steps = run.playbook.each.filter(
    (step) => step.target === role && step.spec.effect === 'create' && isStoringCertificates(step),
  );
  if (steps.length === 0 || device.repeatedCertificates === undefined || !(await hasPairs(run))) return;
  const repeated = await search(run, target, async () => (await device.repeatedCertificates?.()) ?? []);
  if (repeated.length === 0) return;
  const ids = new Set(repeated.map(({ id }) => id));
  const names = new Set(repeated.map(({ name }) => name));
  const storedItems = new Set<number | null>();
  for (const { entry } of run.journal.entries({ kinds: ['intent'], scopes: ['each'] }))
    if (entry.kind === 'intent' && entry.expectation?.kind === 'named' && names.has(entry.expectation.name))
      storedItems.add(entry.call.item);
  for await (const item of run.journal.items(ARRIVED)) {
    const key = arrivedKey(item, target);
    if ((key?.class === 'private' && ids.has(key.id)) || storedItems.has(item.item.index))
      yield { item, error: repeatedCertificateError(run, target) };
  }
}

/** Certificates are the only objects of a key pair that are no keys. */
const isStoringCertificates = ({ spec }: Step): boolean =>
  Object.values(spec.outputs).every(({ type }) => type !== 'key') && spec.undo !== undefined;

async function hasPairs({ journal }: SearchingRun): Promise<boolean> {
  for await (const { item } of journal.items(ARRIVED))
    if (item.source.kind === 'file' || item.source.record.class === 'private') return true;
  return false;
}

function isCopyOf([copy]: readonly Locator[], locator: Locator): boolean {
  if (copy === undefined) return false;
  const isNamesake = copy.class === locator.class && copy.type === locator.type && copy.label === locator.label;
  const isComparable = copy.fingerprint !== null && copy.fingerprint.method === locator.fingerprint?.method;
  return isNamesake && (!isComparable || copy.fingerprint?.value === locator.fingerprint?.value);
}

function repeatedKeyError(
  { journal }: SearchingRun,
  target: BoundDevice,
  item: StoredItem,
  group: readonly Locator[],
): KeyferryError {
  const { name } = target.settings;
  if (!isSameMaterial(group) || (isSuccessor(item) && group.some(({ id }) => id !== group[0]?.id)))
    return repeatedSuccessorError(journal.run, name, group.length);
  const own = arrivedKey(item, target)?.id ?? '';
  const others = group.filter(({ id }) => id !== own).map(({ id }) => id);
  const times = group.length === 2 ? 'twice' : `${group.length} times`;
  const [which, remedy] =
    others.length === group.length - 1
      ? [
          `This run created ${own}, and not ${others.join(' and ')}.`,
          'Keep the copy that applications use and delete the rest',
        ]
      : [
          `This run created one copy, but the copies cannot be told apart (id ${own || 'empty'}).`,
          'Check how many copies exist now and delete all but one',
        ];
  const hint = `${remedy}, then run: keyferry retry ${journal.run}`;
  return new KeyferryError(
    'needs-attention',
    `${name} has this key ${times}: another run, another person, or a call without an answer also put it there. ${which} ${hint}`,
    { device: name, outcome: 'applied', hint },
  );
}

function repeatedSuccessorError(run: string, device: string, count: number): KeyferryError {
  const hint = `Keep the successor that applications use. Delete the others when no data needs them, then run: keyferry retry ${run}`;
  return new KeyferryError(
    'needs-attention',
    `${device} has ${count} different successors of this key under the same label and id: another run or another person also generated one. ${hint}`,
    { device, outcome: 'applied', hint },
  );
}

function repeatedCertificateError({ journal }: SearchingRun, { settings: { name } }: BoundDevice): KeyferryError {
  const hint = `Delete all copies but one, then run: keyferry retry ${journal.run}`;
  return new KeyferryError(
    'needs-attention',
    `${name} has a certificate of this key more than once: another run or another person also stored it. ${hint}`,
    { device: name, outcome: 'applied', hint },
  );
}
