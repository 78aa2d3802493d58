/** Lists the ids of the keys that have each label on a device. A key without a label is listed under its id. */
import { onlyCopy } from '../../primitives/keys/compact-record.ts';
import type { KeyClass, Locator } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import type { DeviceIndex } from '../substitutes/device-index.ts';

type Name = Pick<Locator, 'class' | 'label' | 'id'>;

/** Most labels belong to one key, which then needs no list. A map counts the keys with each id. */
type Ids = string | Map<string, number>;

class LabelList {
  readonly #byClass = new Map<string, Map<string, Ids>>();

  add(key: Name): void {
    const labels = this.#byClass.get(key.class) ?? new Map<string, Ids>();
    this.#byClass.set(key.class, labels);
    const [place, id] = [onlyCopy(placeOf(key)), onlyCopy(key.id)];
    const earlier = labels.get(place);
    const ids = typeof earlier === 'string' ? new Map([[earlier, 1]]) : earlier;
    labels.set(place, ids?.set(id, (ids.get(id) ?? 0) + 1) ?? id);
  }

  forgetUniqueLabels(): void {
    for (const [keyClass, labels] of this.#byClass) {
      const repeated = new Map<string, Ids>();
      for (const [place, ids] of labels) if (typeof ids !== 'string') repeated.set(place, ids);
      this.#byClass.set(keyClass, repeated);
    }
  }

  /** Returns the ids of the keys of this class whose labels the other list has too. */
  idsWithLabelIn(other: LabelList, keyClass: KeyClass): ReadonlySet<string> {
    const found = new Set<string>();
    for (const [place, ids] of this.#byClass.get(keyClass) ?? [])
      if (other.#byClass.get(keyClass)?.has(place))
        for (const id of typeof ids === 'string' ? [ids] : ids.keys()) found.add(id);
    return found;
  }

  labelsById(keyClass: KeyClass): ReadonlyMap<string, readonly string[]> {
    const labels = new Map<string, string[]>();
    for (const [place, ids] of this.#byClass.get(keyClass) ?? [])
      for (const id of typeof ids === 'string' ? [ids] : ids.keys())
        addTo(labels, id, place === `id ${id}` ? '' : place);
    return labels;
  }

  /** Maps the id of each key with the class and label of `key` to the number of such keys. */
  idsOf(key: Name): ReadonlyMap<string, number> {
    const ids = this.#byClass.get(key.class)?.get(placeOf(key)) ?? NONE;
    return typeof ids === 'string' ? new Map([[ids, 1]]) : ids;
  }
}

const NONE: ReadonlyMap<string, number> = new Map();

const placeOf = ({ label, id }: Name): string => label || `id ${id}`;

const KEY_CLASSES: readonly KeyClass[] = ['secret', 'private'];

async function readLabels({ bound }: DeviceIndex, classes: readonly KeyClass[]): Promise<LabelList> {
  const list = new LabelList();
  for await (const batch of bound.device.inventory({ classes, kcv: false, namesOnly: true }))
    for (const { locator } of batch) list.add(locator);
  return list;
}

/** A plan or a run has listed the device already, and a second list would cost calls for each of its keys. */
async function knownLabels(index: DeviceIndex, classes: readonly KeyClass[]): Promise<LabelList> {
  const names = await index.bound.device.indexedNames?.(classes);
  if (names === undefined) return await readLabels(index, classes);
  const list = new LabelList();
  for (const name of names) list.add(name);
  return list;
}

export const allLabelsOn = (index: DeviceIndex): Promise<LabelList> =>
  index.once('labels', () => knownLabels(index, KEY_CLASSES));

/** Maps the id of each secret key of a token to the labels of the keys that have it. */
export const labelsByIdOn = (index: DeviceIndex): Promise<ReadonlyMap<string, readonly string[]>> =>
  index.once('labels by id', async () => (await allLabelsOn(index)).labelsById('secret'));

export const publicLabelsOn = (index: DeviceIndex): Promise<LabelList> =>
  index.once('public labels', () => knownLabels(index, ['public']));

/** Keeps only the labels of several keys in memory. That is enough for a question about a key that is there. */
export function repeatedLabelsOn(index: DeviceIndex): Promise<LabelList> {
  return index.once('repeated labels', async () => {
    const list = await readLabels(index, KEY_CLASSES);
    list.forgetUniqueLabels();
    return list;
  });
}
