/**
 * Says whether a stored plan and a new one agree about an item. They do if the object, the action, the route and the
 * attributes of the new key are equal. Each function returns the difference in words, or null if there is none.
 */

import { copiesVersions, fixesUsage } from '../../device/action-spec.ts';
import type { Playbook, Step } from '../../playbook/model.ts';
import { lossesIn } from '../../primitives/keys/allowed-losses.ts';
import { isHmacKey } from '../../primitives/keys/hmac-hash.ts';
import {
  ATTRIBUTE_NAMES,
  attributeFromKebab,
  isGuessable,
  isOtherKcv,
  type KeyRecord,
  kebabName,
  USAGE_ATTRIBUTES,
} from '../../primitives/keys/key-record.ts';
import { isCreatedAnew } from '../../primitives/keys/recognise-key.ts';
import { HIDDEN, isAbility, RESTRICTION_NAMES } from '../../primitives/keys/restrictions.ts';
import { hasCause } from '../../records/plans/causes.ts';
import { decidedIn } from '../../records/plans/decision.ts';
import {
  namedSuccessorIn,
  newNameInWords,
  PREPARED_COLUMN,
  preparedCellIn,
  USAGE_COLUMN,
} from '../../records/plans/key-list.ts';
import type { PlanHead, PlanItem } from '../../records/plans/model.ts';

type Source = PlanItem['source'];
type KeySource = Extract<Source, { readonly kind: 'key' }>;
type FileSource = Extract<Source, { readonly kind: 'file' }>;

/** The parts of the stored plan that say which differences matter. */
export interface Terms {
  readonly head: Pick<PlanHead, 'format' | 'inputs'>;
  readonly playbook: Playbook;
}

/** Earlier formats do not say which uses an item gives up. */
const FORMAT_WITH_LOSSES = 5;

const OTHER_KEY = 'another key now has its class, type, id and label';

/** Both items have the same name. `first` may wait for an earlier stage, and has no route of its own then. */
export function disagreement(first: PlanItem, second: PlanItem, terms: Terms): string | null {
  const ofObject = objectDifference(first, second, terms.playbook.each);
  if (ofObject !== null) return ofObject;
  // The run evaluates the conditions of its playbook itself. Plans of earlier releases have not foreseen them.
  if (hasCause(second, 'work-left-out')) return null;
  if (second.action !== 'move') return second.reason ?? 'a new plan leaves it out';
  if (first.fileSteps !== undefined) return 'the playbook no longer leaves it out';
  const ofOrders = orderDifference(first.source, second.source, terms);
  return ofOrders ?? (first.action === 'move' ? resultDifference(first, second, terms) : null);
}

export function objectDifference(first: PlanItem, second: PlanItem, steps: readonly Step[]): string | null {
  const [was, is] = [first.source, second.source];
  if (was.kind === 'file' && is.kind === 'file') return fileDifference(was, is);
  if (was.kind !== 'key' || is.kind !== 'key') return 'it is another kind of item';
  // The key of an item covers its fingerprint, which stays the same as long as the salt and the uses do.
  return keyDifference(was.record, is.record, steps) ?? (first.key === second.key ? null : OTHER_KEY);
}

/** False if nothing shows that another key has taken the place of the planned one. */
export function isOtherKey(planned: KeyRecord, record: KeyRecord): boolean {
  const [was, is] = [planned.locator.fingerprint, record.locator.fingerprint];
  if (was !== null && was.method === is?.method && was.value !== is.value) return true;
  return isCreatedAnew(planned, record) || isOtherKcv(planned.kcv, record.kcv);
}

export function keyDifference(planned: KeyRecord, record: KeyRecord, steps: readonly Step[]): string | null {
  if (isOtherKey(planned, record)) return OTHER_KEY;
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
    // Plans of earlier releases deny the uses about which a key file says nothing.
    const isUnstated = planned.attributes[name] === false && record.attributes[name] === undefined;
    if (!isUnstated || (name !== 'wrap' && name !== 'unwrap'))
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

export function fileDifference(was: FileSource, is: FileSource): string | null {
  if (is.size !== was.size) return `the file had ${was.size} bytes and has ${is.size}`;
  return is.row?.modified === was.row?.modified ? null : `the file was changed at ${is.row?.modified}`;
}

/** Compares what people have ordered for the item. The work of a run changes none of that. */
export function orderDifference(was: Source, is: Source, terms: Terms): string | null {
  if (was.kind === 'key' && is.kind === 'key') return listingDifference(was, is, terms);
  if (was.kind !== 'file' || is.kind !== 'file') return null;
  const columns = Object.keys({ ...is.row?.values, ...was.row?.values });
  const changed = columns.filter((column) => is.row?.values[column] !== was.row?.values[column]);
  return changed.length === 0 ? null : `its row in the manifest has changed: ${changed.join(', ')}`;
}

function listingDifference(was: KeySource, is: KeySource, { head, playbook }: Terms): string | null {
  const { each, inputs } = playbook;
  const cells: [name: string, was: string | undefined, is: string | undefined][] = [
    ['adopt-successor', namedSuccessorIn(was), namedSuccessorIn(is)],
    [USAGE_COLUMN, was.listedUsage, is.listedUsage],
  ];
  if (fixesUsage(each)) cells.push([PREPARED_COLUMN, preparedCellIn(was), preparedCellIn(is)]);
  if (fixesUsage(each) && isHmacKey(was.record))
    cells.push(['hmac-hash', decidedIn(was, 'hmac-hash'), decidedIn(is, 'hmac-hash')]);
  if (was.record.class === 'private' && Object.hasOwn(inputs, 'subject'))
    cells.push(['subject', decidedIn(was, 'subject'), decidedIn(is, 'subject')]);
  if (Object.hasOwn(inputs, 'extractable') || Object.hasOwn(inputs, 'exportable'))
    cells.push(['extractable', decidedIn(was, 'extractable'), decidedIn(is, 'extractable')]);
  const [name, , value] = cells.find(([, before, now]) => before !== now) ?? [];
  if (name !== undefined) return `its ${name} is now ${value ?? 'empty'}`;
  if (newNameInWords(was) !== newNameInWords(is)) return `it now ${newNameInWords(is) ?? 'keeps its name'}`;
  // A copy lacks a use whatever people say, and only the gate asks for that consent.
  const kept = [...[head.inputs.allow_lost, decidedIn(is, 'allow-lost')].flatMap(lossesIn), ...USAGE_ATTRIBUTES];
  const withdrawn = lossesIn(decidedIn(was, 'allow-lost')).find((word) => !kept.includes(word));
  return withdrawn === undefined ? null : `its decision under allow-lost no longer has ${withdrawn}`;
}

/** Compares what the devices would make of the item. */
function resultDifference(first: PlanItem, second: PlanItem, { head }: Terms): string | null {
  const [was, is] = [first.source, second.source];
  if (was.kind === 'file' && is.kind === 'file' && was.row?.newKey !== is.row?.newKey)
    return `its new key is now ${is.row?.newKey ?? is.row?.values.key}`;
  const isUntied = was.kind === 'key' && was.recordedKey === undefined && was.preparedKey === undefined;
  if (isUntied && is.kind === 'key' && is.recordedKey?.isOfTwin)
    return 'another device has brought the same key to the target';
  const lost = head.format < FORMAT_WITH_LOSSES ? [] : second.lacks?.filter((word) => !first.lacks?.includes(word));
  return lost === undefined || lost.length === 0 ? null : `its new key would now lack ${lost.join(', ')}`;
}
