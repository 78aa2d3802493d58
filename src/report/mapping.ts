/**
 * Lists the old and the new place of each key, for people who have to change the applications. The formats are CSV,
 * JSON and variables (.env). Only keys that are on the target are listed. The column `outcome` says `replaced` if a
 * successor is there, which cannot decrypt the data of the old key. The column `request` has the path of the
 * CSR for a new key.
 */
import type { StoredItem } from '../journal/journal.ts';
import { type KeyRef, labelText } from '../keys/key-record.ts';
import { outcomeOf, type RunRecord, targetOf } from '../standing/run-record.ts';
import { csvCell } from './csv.ts';

export const MAPPING_COLUMNS = [
  'label',
  'class',
  'type',
  'old_device',
  'old_id',
  'new_device',
  'new_id',
  'new_label',
  'arn',
  'alias',
  'new_type',
  'outcome',
  'request',
] as const;
export type Mapping = Readonly<Record<(typeof MAPPING_COLUMNS)[number], string>>;

/** The keys that one run, or several runs together, brought to their targets. */
export interface Mappings {
  readonly runs: readonly string[];
  readonly keys: Iterable<Mapping> | AsyncIterable<Mapping>;
}

export const mappingsOf = (record: RunRecord): Mappings => ({ runs: [record.run], keys: keysOf(record) });

function mappingOf(record: RunRecord, stored: StoredItem): Mapping | null {
  const { item, state } = stored;
  if (item.source.kind !== 'key' || !['migrated', 'replaced', 'skipped'].includes(state) || targetOf(stored) === null)
    return null;
  const target = stored.target as Pick<KeyRef, 'device' | 'locator'>;
  const { label, class: keyClass, type, locator } = item.source.record;
  const nameOf = (isWanted: (device: RunRecord['devices'][number]) => boolean): string =>
    record.devices.find(isWanted)?.name ?? '';
  const { arn = '', alias = '', request = '' } = record.textsOf(item.index);
  return {
    ...{ label, class: keyClass, type, arn, alias, request },
    old_device: nameOf(({ serial }) => serial === locator.serial),
    old_id: locator.id,
    new_device: nameOf(({ role }) => role === target.device),
    new_id: target.locator.id,
    new_label: labelText(target.locator.label) ?? target.locator.label,
    new_type: target.locator.type,
    outcome: outcomeOf(stored),
  };
}

async function* keysOf(record: RunRecord): AsyncIterable<Mapping> {
  for await (const stored of record.items()) {
    const mapping = mappingOf(record, stored);
    if (mapping !== null) yield mapping;
  }
}

export const MAPPING_START = MAPPING_COLUMNS.slice(0, 3).join(',');

export async function* mappingCsv({ keys }: Mappings): AsyncIterable<string> {
  yield `${MAPPING_COLUMNS.join(',')}\r`;
  for await (const mapping of keys) yield `${MAPPING_COLUMNS.map((name) => csvCell(mapping[name])).join(',')}\r`;
}

export async function* mappingJson({ runs, keys }: Mappings): AsyncIterable<string> {
  const listed: Mapping[] = [];
  for await (const mapping of keys) listed.push(mapping);
  yield JSON.stringify({ ...(runs.length === 1 ? { run: runs[0] } : { runs }), keys: listed });
}

export const ENV_START = '# keyferry ';

/** Linux cannot start a program with a much longer variable, and Windows has this limit. */
const MAX_NAME = 32_000;

/**
 * Writes one variable for each key. Its value is the name that applications use for the key: its alias, its ARN, or its
 * id on the device. If several labels give one name, the later keys get a number, and `onRenamed` is called for them.
 */
export async function* mappingEnv(
  { runs, keys }: Mappings,
  onRenamed?: (label: string, name: string, shared: string) => void,
): AsyncIterable<string> {
  yield `${ENV_START}run ${runs.join(', ')}`;
  const counts = new Map<string, number>();
  const variables = [];
  for await (const { label, alias, arn, new_id } of keys) {
    const stem = `KEY_${label.toUpperCase().replace(/[^A-Z0-9]+/g, '_')}`.slice(0, MAX_NAME);
    const number = (counts.get(stem) ?? 0) + 1;
    counts.set(stem, number);
    variables.push({ label, stem, number, value: alias || arn || new_id });
  }
  // A name that follows from a label belongs to that label. A key whose number would give this name takes a later one.
  const ownNames = new Set(counts.keys());
  for (const { label, stem, number, value } of variables) {
    let name = number === 1 ? stem : `${stem}_${number}`;
    while (number > 1 && ownNames.has(name)) {
      const later = (counts.get(stem) ?? 0) + 1;
      counts.set(stem, later);
      name = `${stem}_${later}`;
    }
    if (number > 1) onRenamed?.(label, name, stem);
    yield `${name}=${value}`;
  }
}
