/** Says in a plan, and in the text that approvers sign, which of its keys cannot be disabled. */

import type { BoundDevice } from '../../device/adapter.ts';
import { refOn } from '../../device/proof/material.ts';
import { NO_WARNING } from '../../device/properties/working-key.ts';
import { logPositionOf } from '../../gate/assessment/recorded.ts';
import type { Playbook } from '../../playbook/model.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { firstNames } from '../../primitives/encoding/wording.ts';
import { type KeyRecord, shownName } from '../../primitives/keys/key-record.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { doubtsAbout, useAmong, usesSinceStep2 } from '../../records/ledger/usage-record.ts';
import type { PlanHead, PlanItem } from '../../records/plans/model.ts';
import { retiredNoun } from '../../records/plans/work.ts';

const NAMED = 3;

interface Planning {
  readonly playbook: Playbook;
  readonly devices: ReadonlyMap<string, BoundDevice>;
  readonly ledger: Ledger;
}

/** `items` are those that the plan retires on a statement. */
export async function workingKeysIn(
  items: readonly PlanItem[],
  { playbook: { over, each }, devices, ledger }: Planning,
): Promise<NonNullable<PlanHead['workingKeys']>> {
  const isStating = each.some(({ spec }) => spec.establishes === 'unused');
  const statements = [...groupBy(items, ({ unused }) => unused)].map(([text, group]) => {
    const names = recordsOf(group).map(shownName);
    const [keeps, has] = names.length === 1 ? ['keeps', 'has'] : ['keep', 'have'];
    const fate = isStating ? `${keeps} working, so ${NO_WARNING}` : `${has} worked until now`;
    return `${quantity(names.length, retiredNoun(names.length, countData(group)))} (${firstNames(names, NAMED)}) cannot be disabled, and ${fate}. The operator says that no application uses ${names.length === 1 ? 'it' : 'them'}: "${text}"`;
  });
  const source = over?.kind === 'keys' ? devices.get(over.from) : undefined;
  const doubts = source === undefined ? [] : await logNotes(source, isStating ? [] : recordsOf(items), ledger);
  const uses = source === undefined ? [] : await loggedUses(source, recordsOf(items), ledger);
  const dataObjects = countData(items);
  return {
    count: items.length,
    ...(dataObjects > 0 && { dataObjects }),
    sentences: [...statements, ...uses, ...doubts],
  };
}

/** A new statement has answered these uses, but the data that they have produced may still exist. */
async function loggedUses(source: BoundDevice, keys: readonly KeyRecord[], ledger: Ledger): Promise<readonly string[]> {
  const record = await ledger.project.readUsage(source.device);
  const uses = record === null ? [] : usesSinceStep2(record, ledger.loggedStatementsOf(source.description.serial));
  const sentences: string[] = [];
  for (const key of uses.length === 0 ? [] : keys) {
    const { handle } = await source.device.read(refOn(source, { ...key.locator, fingerprint: null }), { kcv: false });
    const use = useAmong(uses, handle, ledger.names.allNames(key.locator));
    if (use !== undefined)
      sentences.push(`${shownName(key)} was in use after an earlier step 2: the audit log shows that ${use.text}.`);
  }
  return sentences;
}

const recordsOf = (items: readonly PlanItem[]): readonly KeyRecord[] =>
  items.flatMap(({ source }) => (source.kind === 'key' ? source.record : []));

const countData = (items: readonly PlanItem[]): number =>
  recordsOf(items).filter((each) => each.class === 'data').length;

/** Says what the audit log cannot show since step 2 of these keys. Without keys, it speaks of the log as it is now. */
export async function logNotes(
  { device, settings }: BoundDevice,
  keys: readonly Pick<KeyRecord, 'locator' | 'kcv'>[],
  ledger: Ledger,
): Promise<readonly string[]> {
  const record = await ledger.project.readUsage(device);
  if (record === null) return [];
  const positions = keys.map((key) => logPositionOf(ledger, key) ?? 0);
  return doubtsAbout(settings.name, record, Math.min(record.position, ...positions));
}
