/**
 * Applications keep the name that they were given, also if somebody renames the copy or successor afterwards. This file
 * looks up which key that name finds now. It asks no device while the new key still has that name.
 */

import type { BoundDevice } from '../../device/adapter.ts';
import { conventionsOf } from '../../device/conventions.ts';
import { applicationName } from '../../device/names/application-name.ts';
import {
  type KeyRecord,
  type Locator,
  labelHex,
  labelText,
  locatorName,
  type NewName,
} from '../../primitives/keys/key-record.ts';
import { plainLabel } from '../../primitives/keys/plain-label.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { type NamedObject, namedKey } from '../../records/plans/key-list.ts';
import type { GateContext } from '../context.ts';
import type { Rival } from '../copy/description.ts';
import type { OldKey } from '../old-key.ts';
import type { DeviceIndex } from '../substitutes/device-index.ts';
import { chosenName } from './name-owner.ts';
import { oldKeyOf } from './shared-names.ts';

type Part = 'label' | 'id';

export interface NewKey {
  readonly kind: 'copy' | 'successor';
  readonly on: DeviceIndex;
  readonly locator: Locator;
}

/** Other devices choose their ids, and a plan that only finds a copy there records the id of the old key. */
export function isChosenId(old: BoundDevice, holder: BoundDevice, isOldId: boolean): boolean {
  const { isToken, allowsEqualLabels } = conventionsOf(holder.settings);
  if (isToken === true) return true;
  return allowsEqualLabels === true && (!isOldId || old.settings.adapter === holder.settings.adapter);
}

/** The row of a key with versions gives each later version its new label, followed by the number of that version. */
function listedName(ledger: Ledger, record: KeyRecord): NewName | undefined {
  const nameOf = (key: NamedObject): NewName | undefined =>
    ledger.choicesOf(record.locator.serial).flatMap((choices) => choices.newNameOf(key) ?? [])[0];
  const { versionOf, label, locator } = record;
  const row = nameOf(namedKey(record));
  if (versionOf === undefined || nameOf(locator) !== undefined) return row;
  return row?.label === undefined ? undefined : { label: row.label + label.slice(versionOf.length) };
}

/** Returns the labels or ids by which applications may search. A list that names the present one has replaced them. */
export function givenNames({ ledger }: GateContext, old: OldKey, { on, locator }: NewKey, part: Part): string[] {
  const { record } = old;
  const row = listedName(ledger, record);
  const hexOf = (name: typeof row): string | undefined =>
    part === 'id' ? name?.id : name?.label === undefined ? undefined : labelHex(name.label);
  const listed = hexOf(row);
  if (listed === locator[part]) return [listed];

  const arrival = old.entry?.arrivals.find((each) => each.locator.serial === locator.serial && each.by.run !== null);
  if (arrival === undefined || arrival.state === 'deleted') {
    // Another tool has made the copy, and has chosen its id. The old key may have had another label then.
    if (part === 'id') return [];
    const own = hexOf(applicationName(record, undefined)) ?? record.locator.label;
    return listed === undefined
      ? [own, ...ledger.names.formerNames(record.locator).map(({ label }) => label)]
      : [listed];
  }
  const first = (ledger.names.formerNames(arrival.locator).at(-1) ?? arrival.locator)[part];
  if (part === 'id' && !isChosenId(old.bound, on.bound, first === record.locator.id)) return [];
  return listed === undefined ? [first] : [listed, first];
}

/** The default of the input `alias_prefix` in the shipped playbooks. */
const ALIAS_PREFIX = 'alias/keyferry/';

/**
 * Returns the aliases that the shipped playbooks may have given to the copy or successor in a key service. The old key
 * may have been renamed since, and the new key has kept the label that it had then.
 */
export async function usualAliases(context: GateContext, old: OldKey, newKey: KeyRecord): Promise<readonly string[]> {
  const { ledger } = context;
  const { record } = old;
  const [prefix = ALIAS_PREFIX] = ledger
    .choicesOf(record.locator.serial)
    .flatMap(({ inputs }) => inputs.alias_prefix ?? []);
  const listed = listedName(ledger, record)?.label;
  const labels = [(listed ?? record.label) || record.id || 'unnamed'];
  if (listed === undefined && record.certificateLabel !== undefined) labels.push(record.certificateLabel);
  const earlier = listed === undefined ? [newKey.locator, ...ledger.names.formerNames(record.locator)] : [];
  for (const { label } of earlier.filter((each) => ![record.locator.label, ''].includes(each.label))) {
    // Applications follow a label that has passed to another old key.
    const heirs = await context.indexOf(old.bound.role).withPart('label', { ...record.locator, label });
    if (heirs.length === 0) labels.push(labelText(label) ?? label);
  }
  return labels.map((label) => prefix + plainLabel(label));
}

/** Returns a key from elsewhere that has a label or an id which the new key has given up, or null. */
export async function rivalOfGivenName(context: GateContext, old: OldKey, key: NewKey): Promise<Rival | null> {
  // Applications know such a key by its alias, or by an id that never changes.
  if (key.on.bound.description.capabilities.needsKeyIds) return null;
  for (const part of ['label', 'id'] as const)
    for (const name of new Set(givenNames(context, old, key, part))) {
      if (name === '' || name === key.locator[part]) continue;
      for (const found of await key.on.withPart(part, { ...key.locator, [part]: name }))
        if (await isStranger(context, old, key, { found, part }))
          return { by: `given-${part}`, key: found, own: key.locator };
    }
  return null;
}

async function isStranger(
  context: GateContext,
  old: OldKey,
  { kind, on }: NewKey,
  { found, part }: { readonly found: Locator; readonly part: Part },
): Promise<boolean> {
  const own = old.record.locator;
  const origin = await oldKeyOf(found, context.indexOf(old.bound.role), context.ledger);
  if (origin !== undefined && locatorName(origin) !== locatorName(own)) {
    // The two keys share this name on the old device, or the old key has passed it on there too.
    const isPassedOn = origin[part] === found[part] && chosenName(context.ledger, old.record)[part] !== found[part];
    if (origin[part] === own[part] || isPassedOn) return false;
  }
  return kind === 'successor' || (await old.compare(on.bound, found))?.isSame !== true;
}
