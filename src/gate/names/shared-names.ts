/**
 * Many devices accept several keys with one label, and an application that searches by it then fails or gets any of
 * them. So a copy is of no use if a key from elsewhere has its name. Keys that share a name on the old device may go
 * on sharing it.
 */
import type { BoundDevice } from '../../device/adapter.ts';
import { conventionsOf } from '../../device/conventions.ts';
import { hasMaterial, materialOf, refOn } from '../../device/proof/material.ts';
import { FINGERPRINT_METHODS } from '../../primitives/keys/fingerprint.ts';
import type { Locator } from '../../primitives/keys/key-record.ts';
import type { KeyEntry } from '../../records/ledger/entry.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import type { GateContext } from '../context.ts';
import type { DeviceIndex } from '../substitutes/device-index.ts';
import { hasOwnPublicLabel } from '../substitutes/public-keys.ts';
import { allLabelsOn, labelsByIdOn, publicLabelsOn, repeatedLabelsOn } from './label-lists.ts';
import { countsAsDestroyed } from './name-owner.ts';

export interface NameQuestion {
  readonly old: Locator;
  /** The name of its copy or successor. */
  readonly name: Locator;
  /** False if the list of the new device may lack the key, because a plan or a run asks. */
  readonly hasArrived: boolean;
  /** The present names of keys that earlier steps of the playbook will have renamed. */
  readonly vacated?: readonly Locator[] | undefined;
}

export type LabelOnDevice = Pick<Locator, 'serial' | 'class' | 'label'>;

const isAmong = (names: readonly Locator[] | undefined, name: LabelOnDevice, id: string): boolean =>
  names?.some((each) => nameInList(each) === nameInList({ ...name, id })) === true;

/** Returns the ids of the keys with this label, except those in `ignored`. */
export async function idsOfLabel(
  name: LabelOnDevice,
  ignored: readonly Locator[],
  { indexes }: GateContext,
): Promise<readonly string[]> {
  const index = indexes.get(name.serial);
  const key = { ...name, id: '' };
  if (index === undefined || !canShareName(index.bound, key)) return [];
  const list = await (name.class === 'public' ? publicLabelsOn(index) : allLabelsOn(index));
  return [...list.idsOf(key).keys()].filter((id) => !isAmong(ignored, name, id));
}

export function canShareName({ settings }: BoundDevice, { label, id }: Pick<Locator, 'label' | 'id'>): boolean {
  const { isToken, allowsEqualLabels } = conventionsOf(settings);
  return (isToken === true && id !== '') || ((isToken ?? allowsEqualLabels) === true && label !== '');
}

async function idsWithLabel(to: DeviceIndex, { name, hasArrived }: NameQuestion): Promise<ReadonlyMap<string, number>> {
  return (await (hasArrived ? repeatedLabelsOn(to) : allLabelsOn(to))).idsOf(name);
}

/** True if the new device has a key with this label and id that is not known to come from the old key or a namesake. */
export async function hasForeignNamesake(question: NameQuestion, context: GateContext): Promise<boolean> {
  const { old, name, hasArrived } = question;
  const { indexes, ledger } = context;
  const [from, to] = [indexes.get(old.serial), indexes.get(name.serial)];
  if (from === undefined || to === undefined || !canShareName(to.bound, name)) return false;
  // A device with unique ids can show one id for two kinds of object of the same class.
  if (!conventionsOf(to.bound.settings).isToken) return false;
  if (isAmong(question.vacated, name, name.id)) return false;
  if (hasArrived && ((await idsWithLabel(to, question)).get(name.id) ?? 0) < 2) return false;
  const knows = ({ description }: BoundDevice) => description.capabilities.fingerprints;
  const methods = FINGERPRINT_METHODS.filter(
    (each) => knows(from.bound).includes(each) && knows(to.bound).includes(each),
  );
  const { salt } = context.options;
  const sources = await from.fingerprintsNamed(old, { salt, methods });
  const present = await to.fingerprintsNamed(name, { salt, methods });
  const known = new Set(sources);
  if (present.every((value) => value !== null && known.has(value))) return false;
  // Successors, and the copies of keys that are disabled or destroyed, are known only from their runs.
  const recorded = ledger.keyObjects
    .withName(old)
    .filter(({ arrivals }) => arrivals.some(({ state, locator }) => state === 'holds' && isSameName(locator, name)));
  return present.length > (hasArrived ? recorded.length : Math.min(recorded.length, sources.length - 1));
}

const isSameName = (one: Locator, other: Locator): boolean =>
  one.serial === other.serial && one.label === other.label && one.id === other.id;

/**
 * Returns the id of a key from elsewhere that has this label and another id, or undefined. A key with the label and id
 * of another old key is left to the question about that key.
 */
export async function foreignIdWithLabel(question: NameQuestion, context: GateContext): Promise<string | undefined> {
  const { old, name } = question;
  const [from, to] = [context.indexes.get(old.serial), context.indexes.get(name.serial)];
  if (from === undefined || to === undefined || name.label === '' || !canShareName(to.bound, name)) return undefined;
  const ids = await idsWithLabel(to, question);
  if (ids.size === (ids.has(name.id) ? 1 : 0)) return undefined;

  // Thousands of keys can share one label.
  const list = `foreign ids ${question.hasArrived} ${old.serial}/${old.label} ${name.class}/${name.label}`;
  const foreign = await to.once(list, async () => {
    const oldIds = (await allLabelsOn(from)).idsOf(old);
    const origins = await originsOn(from, context.ledger);
    const isFromNamesake = (id: string): boolean => {
      if (old.label === name.label && oldIds.has(id)) return true;
      const origin = origins.get(nameInList({ ...name, id }));
      // A key that has given up its label leaves it to its replacement, which applications must then find alone.
      if (origin?.locator.label !== old.label) return false;
      return oldIds.has(origin.locator.id) || countsAsDestroyed(context.ledger, origin);
    };
    return [...ids.keys()].filter((id) => !isFromNamesake(id));
  });
  return foreign.find((id) => id !== name.id && !isAmong(question.vacated, name, id));
}

/**
 * For a successor that does not exist yet. Returns the label of a secret key from elsewhere that has its id. That key
 * may be its successor under an earlier label. A new pair needs an id of its own, and its device sees to that.
 */
export async function foreignLabelWithId(
  { old, name }: NameQuestion,
  { indexes }: GateContext,
): Promise<string | undefined> {
  const [from, to] = [indexes.get(old.serial), indexes.get(name.serial)];
  if (from === undefined || to === undefined || name.class !== 'secret' || name.id === '') return undefined;
  if (!conventionsOf(to.bound.settings).isToken) return undefined;
  const labels = (await labelsByIdOn(to)).get(name.id) ?? [];
  if (labels.length === 0 || labels.includes(name.label)) return undefined;
  const onOldDevice = await allLabelsOn(from);
  return labels.find((label) => old.id !== name.id || !onOldDevice.idsOf({ ...name, label }).has(name.id));
}

export interface PublicNameQuestion extends Pick<NameQuestion, 'vacated'> {
  /** The old private key. */
  readonly old: Locator;
  /** The serial number of the new device. */
  readonly serial: string;
  /** The label that a list or a playbook has chosen for the new public key, in hex. */
  readonly label: string | undefined;
  readonly isSuccessor: boolean;
}

/**
 * For a pair that has not arrived yet. Returns a public key from elsewhere that has the label which its public key will
 * get. The devices are asked only if their lists of names show such a label on both sides.
 */
export async function foreignPublicKey(
  { old, serial, label: chosen, isSuccessor, vacated }: PublicNameQuestion,
  context: GateContext,
): Promise<Pick<Locator, 'id' | 'label'> | undefined> {
  const [from, to] = [context.indexes.get(old.serial), context.indexes.get(serial)];
  const material = materialOf(old, context.options.salt);
  if (from === undefined || to === undefined || old.class !== 'private' || material === undefined) return undefined;
  if (![from, to].every(({ bound }) => conventionsOf(bound.settings).isToken)) return undefined;
  const taken = await publicLabelsOn(to);
  const idsWith = (label: string): readonly string[] =>
    label === '' ? [] : [...taken.idsOf({ class: 'public', label, id: '' }).keys()];
  const suspects = await to.once(`ids of taken public labels ${old.serial}`, async () =>
    (await publicLabelsOn(from)).idsWithLabelIn(taken, 'public'),
  );
  if (idsWith(chosen ?? old.label).length === 0 && (chosen !== undefined || !suspects.has(old.id))) return undefined;
  if (!(await hasOwnPublicLabel(from, material.fingerprint.value, context))) return undefined;

  const label =
    chosen ?? (await from.bound.device.publicObjectsOf?.(refOn(from.bound, old, material)))?.[0]?.locator.label;
  if (label === undefined) return undefined;
  for (const id of idsWith(label)) {
    const key = { serial, class: 'public', type: old.type, label, id, fingerprint: null } as const;
    if (isAmong(vacated, key, id)) continue;
    if (isSuccessor || (await hasMaterial(to.bound, key, material)) === false) return key;
  }
  return undefined;
}

const nameInList = ({ serial, class: keyClass, label, id }: LabelOnDevice & Pick<Locator, 'id'>): string =>
  [serial, keyClass, label, id].join('/');

/** Returns the old key whose copy or successor was recorded under this name, or that has this name itself. */
export async function oldKeyOf(name: Locator, from: DeviceIndex, ledger: Ledger): Promise<Locator | undefined> {
  const recorded = (await originsOn(from, ledger)).get(nameInList(name))?.locator;
  return recorded ?? (await from.withPart('label', name)).find(({ id }) => id === name.id);
}

/** Maps the name of each recorded copy or successor to its old key on this device. */
function originsOn(from: DeviceIndex, ledger: Ledger): Promise<ReadonlyMap<string, KeyEntry>> {
  return from.once('origins', async () => {
    const origins = new Map<string, KeyEntry>();
    for (const entry of ledger.keys())
      for (const { state, locator } of entry.locator.serial === from.bound.description.serial ? entry.arrivals : [])
        if (state === 'holds') origins.set(nameInList(locator), entry);
    return origins;
  });
}
