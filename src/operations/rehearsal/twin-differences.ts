/**
 * Compares a simulated device with the real one that it stands for, so that people know in which points a rehearsal is
 * not like the day.
 */

import type { DeviceDescription } from '../../device/adapter.ts';
import { namesAndMore } from '../../primitives/encoding/wording.ts';
import { ATTRIBUTE_NAMES, type KeyRecord, kebabName, locatorName, readable } from '../../primitives/keys/key-record.ts';
import { isAbility, namesOf } from '../../primitives/keys/restrictions.ts';
import { addTo, groupBy } from '../../primitives/lists-by-key.ts';

interface DeviceWithKeys {
  readonly description: DeviceDescription;
  readonly keys: readonly KeyRecord[];
}

/** Keys that are named for each kind of difference. */
const NAMED = 3;

/**
 * Returns one sentence for each difference. Check values and the serial number always differ, so they are not compared.
 */
export function differencesOf(real: DeviceWithKeys, twin: DeviceWithKeys): readonly string[] {
  return [...missingMechanisms(real.description, twin.description), ...differentKeys(real.keys, twin.keys)];
}

function missingMechanisms(real: DeviceDescription, twin: DeviceDescription): readonly string[] {
  return (['wrap', 'unwrap'] as const).flatMap((way) => {
    const missing = real.capabilities[way].filter((name) => !twin.capabilities[way].includes(name));
    return missing.length === 0 ? [] : [`The simulated device cannot ${way} with ${missing.join(', ')}.`];
  });
}

function differentKeys(real: readonly KeyRecord[], twin: readonly KeyRecord[]): readonly string[] {
  const twins = groupBy(inOrder(twin), nameOf);
  const labels = new Map<string, string[]>();
  const note = (sentence: string, key: KeyRecord): void => addTo(labels, sentence, readable(key.label));
  for (const key of inOrder(real)) {
    const match = twins.get(nameOf(key))?.shift();
    if (match === undefined) note('Missing', key);
    else for (const point of differentPoints(key, match)) note(`Other ${point} than on the real device`, key);
  }
  for (const key of [...twins.values()].flat()) note('Only on the simulated device', key);
  return [...labels].map(([sentence, names]) => `${sentence}: ${namesAndMore(names, NAMED)}.`);
}

export const nameOf = ({ locator }: KeyRecord): string => locatorName({ ...locator, serial: '' });

/** Keys with the same name are put into an order that is the same on both devices. */
const inOrder = (keys: readonly KeyRecord[]): readonly KeyRecord[] =>
  keys
    .map((key) => ({ key, text: nameOf(key) + textOf(key) }))
    .sort((a, b) => (a.text < b.text ? -1 : a.text > b.text ? 1 : 0))
    .map(({ key }) => key);

const textOf = ({ bits, attributes, restrictions }: KeyRecord): string =>
  JSON.stringify([bits, ATTRIBUTE_NAMES.map((name) => attributes[name]), restrictions]);

function differentPoints(key: KeyRecord, twin: KeyRecord): readonly string[] {
  const points = (['bits', 'algorithm', 'curve', 'reason'] as const).filter((name) => key[name] !== twin[name]);
  // A device that does not show an attribute does not have it. The simulator shows false.
  const attributes = ATTRIBUTE_NAMES.filter(
    (name) => key.attributes[name] !== undefined && key.attributes[name] !== twin.attributes[name],
  ).map(kebabName);
  const [restrictions = {}, twinRestrictions = {}] = [key.restrictions, twin.restrictions];
  const restricted = [...new Set([...namesOf(restrictions), ...namesOf(twinRestrictions)])].filter(
    (name) => !isAbility(name) && restrictions[name] !== twinRestrictions[name],
  );
  return [...new Set([...points, ...attributes, ...restricted])];
}
