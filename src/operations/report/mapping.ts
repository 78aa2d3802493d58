/**
 * Lists the old and the new place of each key, for people who have to change the applications. The formats are CSV,
 * JSON and variables (.env). Only keys that are on the target are listed. The column `outcome` says `replaced` if a
 * successor is there, which cannot decrypt the data of the old key. The column `request` has the path of the
 * CSR for a new key. The columns from `owner` on have the facts that the page of a migration shows for each owner.
 */

import { assess } from '../../gate/assessment/assessed-key.ts';
import { compactLocator } from '../../primitives/keys/compact-record.ts';
import { type Locator, labelText, readable } from '../../primitives/keys/key-record.ts';
import { isAlreadyThere, type StoredItem } from '../../records/journal/journal.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { plannedMoment } from '../../records/ledger/run-moments.ts';
import { type Moment, rankOf } from '../../records/order/moment.ts';
import { maintainsMaterial } from '../../records/plans/work.ts';
import type { FilteredRecord } from '../status/filtered-view.ts';
import { arrivalOf, isOtherSuccessor, type KeyArrival } from '../status/key-arrival.ts';
import { outcomeOf, type RunRecord } from '../status/run-record.ts';
import type { SuccessorFiles } from '../status/successor-files.ts';
import type { FilterNotice } from '../status/view-filter.ts';
import { csvCell } from './csv.ts';
import { filterField } from './json.ts';
import { keyLocation } from './key-location.ts';
import { listed } from './migration-plan-lines.ts';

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
  'owner',
  'old_location',
  'new_location',
  'same_key',
  'public_key',
  'certificate',
  'old_pkcs11_label',
  'old_pkcs11_id',
  'lost',
] as const;
export type Mapping = Readonly<Record<(typeof MAPPING_COLUMNS)[number], string>>;

/** The keys that one run, or several runs together, brought to their targets. */
export interface Mappings {
  readonly runs: readonly string[];
  readonly keys: Iterable<Mapping> | AsyncIterable<Mapping>;
  readonly filter?: FilterNotice | undefined;
}

/** A key that a run has left on a target. Its row is written only when it is needed, because URIs take much memory. */
export interface MappedKey {
  readonly names: Omit<Mapping, 'old_location' | 'new_location' | 'same_key' | 'certificate'>;
  /** `shownAs` is the present name of the old key, if another key has taken the one in `locator`. */
  readonly old: Pick<KeyArrival, 'device' | 'locator'> & { readonly shownAs?: Locator };
  readonly arrival: KeyArrival;
  /** True if the target had the key or its successor before the run. */
  readonly isFound: boolean;
  /** When the key had this name. */
  readonly arrived: Moment;
}

/** The run that brought the key there knows its alias and its CSR. A later run that only found it does not. */
export const supersedes = (later: MappedKey, earlier: MappedKey): boolean =>
  !later.isFound || isOtherSuccessor(later.arrival, earlier.arrival);

export const mappingsOf = (record: FilteredRecord): Mappings => ({
  runs: [record.run],
  keys: rowsOf(record),
  filter: record.filter,
});

/** `old` has the name that the key had at this moment. `planned` are the losses that the run of that time foresaw. */
export function lossesOf(ledger: Ledger, old: Locator, moment: Moment, planned: readonly string[] = []): string[] {
  const seen = assess(ledger, { locator: ledger.names.presentName(old, rankOf(moment)) })?.lacks ?? [];
  return [...new Set([...planned, ...seen])];
}

async function* rowsOf(record: RunRecord): AsyncIterable<Mapping> {
  for await (const key of mappedKeysOf(record)) yield mappingOf(key);
}

export async function* mappedKeysOf(record: RunRecord): AsyncIterable<MappedKey> {
  if (maintainsMaterial(record.plan)) return;
  for await (const stored of record.items()) {
    const key = mappedKeyOf(record, stored);
    if (key !== null) yield key;
  }
}

function mappedKeyOf({ plan, textsOf }: RunRecord, stored: StoredItem): MappedKey | null {
  const { source, index } = stored.item;
  const arrival = arrivalOf(stored, plan);
  if (source.kind !== 'key' || arrival === null) return null;
  const { label, class: keyClass, type, locator } = source.record;
  const device = plan.devices.find(({ serial }) => serial === locator.serial);
  const { arn = '', alias = '', request = '', publicKey = '' } = textsOf(index);
  const { pkcs11Name: other } = source.record;
  const known =
    other && !other.isUnreadable ? { label: other.label ?? locator.label, id: other.id ?? locator.id } : undefined;
  const names = {
    label,
    class: keyClass,
    type,
    arn,
    alias,
    request,
    old_device: device?.name ?? '',
    old_id: locator.id,
    new_device: arrival.device?.name ?? '',
    new_id: arrival.locator.id,
    new_label: labelText(arrival.locator.label) ?? arrival.locator.label,
    new_type: arrival.locator.type,
    outcome: arrival.sameKey === 'no' ? 'replaced' : outcomeOf(stored),
    owner: listed(source).owner,
    public_key: publicKey,
    old_pkcs11_label: known === undefined ? '' : (labelText(known.label) ?? known.label),
    old_pkcs11_id: known?.id ?? '',
    lost: stored.item.lacks?.join(',') ?? '',
  };
  return {
    names,
    old: { device, locator: compactLocator(locator) },
    arrival: { device: arrival.device, locator: compactLocator(arrival.locator), sameKey: arrival.sameKey },
    isFound: isAlreadyThere(stored),
    arrived: plannedMoment(plan),
  };
}

/** `files` has the files that other runs have written or stored. */
export function mappingOf({ names, old, arrival }: MappedKey, files?: SuccessorFiles): Mapping {
  const { publicKey = '', certificate = '' } = files?.of(arrival.locator) ?? {};
  const location = keyLocation(arrival.device, arrival.locator);
  return Object.assign({}, names, {
    // A run that only finishes a KMS key has no step that returns its ARN.
    arn: names.arn || (location.startsWith('arn:') ? location : ''),
    old_location: keyLocation(old.device, old.shownAs ?? old.locator),
    new_location: location,
    same_key: arrival.sameKey,
    public_key: publicKey || names.public_key,
    certificate,
  });
}

export const MAPPING_START = MAPPING_COLUMNS.slice(0, 3).join(',');

export async function* mappingCsv({ keys }: Mappings): AsyncIterable<string> {
  yield `${MAPPING_COLUMNS.join(',')}\r`;
  for await (const mapping of keys) yield `${MAPPING_COLUMNS.map((name) => csvCell(mapping[name])).join(',')}\r`;
}

/** One line with 100,000 keys would need several hundred megabytes. */
const KEYS_PER_LINE = 10_000;

export async function* mappingJson({ runs, keys, filter }: Mappings): AsyncIterable<string> {
  const head = runs.length === 1 ? `"run":${JSON.stringify(runs[0])}` : `"runs":${JSON.stringify(runs)}`;
  let start = `{${head},${filterField(filter)}"keys":[`;
  let rows: string[] = [];
  for await (const mapping of keys) {
    if (rows.length === KEYS_PER_LINE) {
      yield `${start}${rows.join(',')},`;
      [start, rows] = ['', []];
    }
    rows.push(JSON.stringify(mapping));
  }
  yield `${start}${rows.join(',')}]}`;
}

export const ENV_START = '# keyferry ';

/** Linux cannot start a program with a much longer variable, and Windows has this limit. */
const MAX_NAME = 32_000;

/**
 * Writes one variable for each key. Its value is the name that applications use for the key: its alias, its ARN, or its
 * id on the device. If several labels give one name, the later keys get a number, and `onRenamed` is called for them.
 */
export async function* mappingEnv(
  { runs, keys, filter }: Mappings,
  onRenamed?: (label: string, name: string, shared: string) => void,
): AsyncIterable<string> {
  yield `${ENV_START}run ${runs.join(', ')}`;
  if (filter !== undefined) yield `# ${readable(filter.sentence)}`;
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
