/**
 * One secret can have several names on the old device, and each of them needs a copy. So a copy that has the name of
 * one old key does not serve the applications of another one.
 */
import { conventionsOf } from '../../device/conventions.ts';
import { applicationName } from '../../device/names/application-name.ts';
import {
  type Locator,
  labelText,
  locatorName,
  nameInAlias,
  renamed,
  serviceLabel,
  shownName,
} from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import type { KeyEntry } from '../../records/ledger/entry.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { outOfService } from '../../records/ledger/out-of-service.ts';
import { namedKey } from '../../records/plans/key-list.ts';
import type { Met } from '../answers.ts';
import type { GateContext } from '../context.ts';
import { type CopyDescription, type Name, valueIn } from '../copy/description.ts';
import type { OldKey } from '../old-key.ts';
import type { DeviceIndex } from '../substitutes/device-index.ts';

/** Returns the name that the list of keys gives to the copy, or else the name of the old key. */
export function chosenName(ledger: Ledger, old: OldKey['record'] | KeyEntry): Locator {
  const [newName] = ledger.choicesOf(old.locator.serial).flatMap((choices) => choices.newNameOf(namedKey(old)) ?? []);
  return renamed({ kind: 'key', device: '', locator: old.locator, newName }).locator;
}

const fits = (name: Name, { label, id }: Pick<Locator, 'label' | 'id'>): boolean =>
  name.label === label && (name.id === undefined || name.id === id);

/**
 * For a key that the old device no longer shows. A run has no facts about its own work, so a key that is ready for its
 * destruction counts as destroyed, unless it may have a new name.
 */
export function countsAsDestroyed(ledger: Ledger, entry: KeyEntry): boolean {
  if (entry.destroyed !== undefined) return true;
  return outOfService(entry) !== undefined && !ledger.names.doubted.has(locatorName(entry.locator));
}

/** Returns the other old key for which the copy has got its name, or undefined. */
export async function otherOwnerOf(context: GateContext, old: OldKey, copyName: Name): Promise<Locator | undefined> {
  const { ledger } = context;
  const { locator } = old.record;
  // Other devices choose the ids of their keys themselves.
  const name: Name = conventionsOf(old.bound.settings).isToken ? copyName : { label: copyName.label };
  const ownNames = [...ledger.names.allNames(locator), chosenName(ledger, old.record), ...laterName(ledger, old.entry)];
  if (ownNames.some((each) => fits(name, each))) return undefined;

  const own = context.indexOf(old.bound.role);
  const recorded = (await entriesByChosenLabel(own, ledger)).get(name.label) ?? [];
  const candidates = recorded.filter((each) => each.entry !== old.entry && fits(name, each.name));
  const unseen = candidates.find(({ entry, isUnseen }) => isUnseen && entry.locator.class === locator.class);
  if (unseen !== undefined) return unseen.entry.locator;
  for (const { entry } of candidates) {
    // The copy that a run has made for a key stays its own when somebody deletes that key.
    if (entry.locator.class !== locator.class || !(hasOwnCopy(entry) || countsAsDestroyed(ledger, entry))) continue;
    if (!(await own.namesakes(entry.locator)).some((key) => fits(entry.locator, key))) return entry.locator;
  }

  const namesake = { ...locator, label: name.label, id: name.id ?? '' };
  for (const wanted of [namesake, ...candidates.map(({ entry }) => entry.locator)])
    for (const key of await own.namesakes(wanted)) {
      const isOther = key.class === locator.class && !fits(key, locator);
      if (!isOther || !(wanted === namesake ? fits(name, key) : fits(wanted, key))) continue;
      // A key that is disabled cannot show its material, and the name of the copy is hint enough.
      if ((await old.compare(old.bound, key))?.isSame !== false) return key;
    }
  return name.id === undefined ? undefined : await twinWithCopy(own, ledger, old);
}

/**
 * A check records the new name of a copy only at its end. So a copy whose name nothing explains may be the one that a
 * run has made for another key with this material.
 */
async function twinWithCopy(own: DeviceIndex, ledger: Ledger, old: OldKey): Promise<Locator | undefined> {
  if (old.entry !== undefined && hasOwnCopy(old.entry)) return undefined;
  const hasCopies = own.once('has copies', async () => [...ledger.allKeys()].some(hasOwnCopy));
  if (!(await hasCopies)) return undefined;
  for await (const material of old.materials(old.bound))
    for (const locator of await own.withMaterial(material)) {
      const entry = locator.class === old.record.locator.class ? ledger.find({ locator }) : undefined;
      if (entry?.arrival?.kind === 'copy' && hasOwnCopy(entry)) return locator;
    }
  return undefined;
}

interface Candidate {
  readonly entry: KeyEntry;
  /** A name that its copy may have got. */
  readonly name: Pick<Locator, 'label' | 'id'>;
  /** True if the old device has no key under the name of the entry. */
  readonly isUnseen: boolean;
}

const hasOwnCopy = ({ arrival }: KeyEntry): boolean => arrival !== undefined && arrival.by.run !== null;

/** Returns the present name of the copy that a run has made for this key, if somebody has renamed that copy. */
function laterName({ names }: Ledger, entry: KeyEntry | undefined): readonly Locator[] {
  const copy = entry !== undefined && hasOwnCopy(entry) ? entry.arrival?.locator : undefined;
  return copy !== undefined && names.formerNames(copy).length > 0 ? [copy] : [];
}

/** Lists the keys that have arrived, by each label that their copies may have got. */
function entriesByChosenLabel(own: DeviceIndex, ledger: Ledger): Promise<ReadonlyMap<string, readonly Candidate[]>> {
  return own.once('entries by chosen label', async () => {
    const candidates = new Map<string, Candidate[]>();
    const { doubted } = ledger.names;
    const displaced = new Set(ledger.keyObjects.displaced());
    for (const entry of ledger.allKeys()) {
      const { locator } = entry;
      if (locator.serial !== own.bound.description.serial || entry.arrival === undefined) continue;
      const isUnseen =
        entry.destroyed !== undefined ||
        displaced.has(entry) ||
        (doubted.size > 0 && doubted.has(locatorName(locator)));
      for (const name of [chosenName(ledger, entry), ...ledger.names.formerNames(locator), ...laterName(ledger, entry)])
        addTo(candidates, name.label, { entry, name, isUnseen });
    }
    return candidates;
  });
}

/** Returns the label of the copy or successor if it is neither that of the old key nor the one in its row. */
async function unexpectedLabel(
  { ledger }: GateContext,
  { record }: OldKey,
  copy: CopyDescription,
): Promise<string | undefined> {
  // Applications cannot search by label there.
  if (copy.holder.description.capabilities.needsKeyIds) return undefined;
  const label = valueIn(await copy.name())?.label;
  if (label === undefined || [record.locator.label, serviceLabel({ locator: record.locator, record })].includes(label))
    return undefined;
  if (record.aliases?.some((alias) => nameInAlias(alias) === labelText(label))) return undefined;
  return label === chosenName(ledger, record).label ? undefined : (labelText(label) ?? label);
}

const textOf = (label: string): string => labelText(label) ?? label;

/**
 * Says which name from a meta object the new key or its certificate lacks, or returns undefined. The parts that a list
 * has chosen count instead. Key services have names of their own.
 */
export async function missedApplicationName(
  context: GateContext,
  { record, bound }: OldKey,
  copy: CopyDescription,
): Promise<string | undefined> {
  if (record.pkcs11Name === undefined && record.rights === undefined) return undefined;
  const { locator, pkcs11Name: wanted = {} } = record;
  const [name, state] = [valueIn(await copy.name()), valueIn(await copy.uses())];
  if (name === undefined || (name.id === undefined && state?.rights === undefined)) return undefined;
  const choices = context.ledger.choicesOf(locator.serial);
  const [listed] = choices.flatMap((each) => each.newNameOf(namedKey(record)) ?? []);
  const present = { ...name, ...state?.pkcs11Name };
  const known = renamed({ kind: 'key', device: '', locator, newName: applicationName(record, undefined) }).locator;
  const lacks = (part: 'label' | 'id'): boolean =>
    wanted[part] !== undefined &&
    listed?.[part] === undefined &&
    present[part] !== known[part] &&
    present[part] !== wanted[part];
  if (lacks('label') || lacks('id'))
    return `applications know it through PKCS#11 as "${textOf(known.label)}" with id ${known.id}, but the new key ${copy.place} lacks that name`;

  if (listed?.label !== undefined || copy.witness !== 'device') return undefined;
  for (const certificate of await context.indexOf(bound.role).certificatesOf(locator)) {
    const { pkcs11Label: label } = certificate;
    const labels = label === undefined ? [] : await context.indexOf(copy.holder.role).labelsOf(certificate);
    if (label !== undefined && labels.length > 0 && !labels.includes(label))
      return `applications know its certificate through PKCS#11 as "${textOf(label)}", but the one ${copy.place} lacks that label`;
  }
  return undefined;
}

/** Returns what the verdict must say about the name of a copy or successor. */
export async function renamingOf(
  context: GateContext,
  old: OldKey,
  copy: CopyDescription,
): Promise<Pick<Met, 'renamed'>> {
  const label = await unexpectedLabel(context, old, copy);
  return { renamed: label === undefined ? undefined : { key: shownName(old.record), label } };
}
