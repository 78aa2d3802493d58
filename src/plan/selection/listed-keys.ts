/** Matches the rows of a list with the keys of a device. A row that does not name exactly one key blocks the plan. */

import { hasFixedUses } from '../../device/properties/working-key.ts';
import type { DecisionKind } from '../../playbook/answers/decision-kinds.ts';
import type { Migration } from '../../playbook/migration-file.ts';
import type { Playbook } from '../../playbook/model.ts';
import { halvesAmong } from '../../primitives/keys/halves.ts';
import {
  formsOfKey,
  formsOfName,
  formsOfShownLabel,
  furtherForms,
  GIVE_A_NAME,
} from '../../primitives/keys/key-name.ts';
import {
  isObjectClass,
  type KeyRecord,
  type Locator,
  labelText,
  locatorName,
} from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { nearest } from '../../primitives/schema/nearest.ts';
import { Decisions } from '../../records/decisions/decisions.ts';
import type { Names } from '../../records/identity/names.ts';
import {
  answersIn,
  type Decision,
  decisionsIn,
  fieldsIn,
  listedUsageIn,
  withDecisions,
} from '../../records/plans/decision.ts';
import {
  type KeyList,
  type KeyRow,
  type Listing,
  type NamedObject,
  namedKey,
  namedSuccessorIn,
  ownerIn,
  preparedCellIn,
} from '../../records/plans/key-list.ts';
import { isInWave } from './read-key-list.ts';
import { LISTED_CLASSES } from './vendor-spellings.ts';

/** A list with thousands of wrong rows has one cause, which the first rows show. */
const MAX_PROBLEMS = 10;

export interface ListedKeys {
  /** The keys of the list's wave, by their `locatorName`. The public key of a listed pair is listed too. */
  readonly found: ReadonlyMap<string, Listing>;
  /** True for a public key that `found` has only because the public key of a listed pair has the same name. */
  readonly isOfOtherPair?: (key: Locator) => boolean;
  /** The mistakes in the rows of all waves. */
  readonly problems: readonly string[];
  /** True if a row names no secret or private key, so that it may name another object. */
  readonly hasOtherRows: boolean;
}

/** The name under which `found` has an object that is no key. Objects with one name share their row. */
export const listedName = ({ class: kind, id, label }: NamedObject): string => [kind, id, label].join('/');

/** Takes a `listedName` apart. Returns null for a `locatorName`, which has more parts. */
export function objectIn(name: string): NamedObject | null {
  const [kind = '', id = '', label = '', ...more] = name.split('/');
  return more.length === 0 ? { class: kind, id, label } : null;
}

interface Matching {
  readonly device: string;
  readonly names?: Names | undefined;
  /** The keys that were destroyed, or that no migration takes, such as login keys. A row may name them. */
  readonly formerKeys?: readonly Locator[];
  /**
   * Only for a migration: the objects that do not move together with a key. A row matches such an object only if the
   * row matches no key.
   */
  readonly objects?: readonly NamedObject[];
}

type PresentKey = Pick<KeyRecord, 'locator' | 'versionOf' | 'versions' | 'aliases' | 'isCertificate'> &
  Partial<Pick<KeyRecord, 'attributes' | 'isOnFixedDevice'>>;

/** `keys` are all objects of the device. */
export function listedKeys(
  list: KeyList,
  keys: readonly PresentKey[],
  { device, names: history, formerKeys = [], objects }: Matching,
): ListedKeys {
  const present = keys.map(namedKey);
  if ('found' in list) {
    const isLeftOut = ({ locator, attributes = {}, isOnFixedDevice }: PresentKey): boolean =>
      locator.class === 'public' && hasFixedUses({ attributes, isOnFixedDevice });
    const taken = list.skipsFixedHalves ? keys.filter((key) => !isLeftOut(key)).map(namedKey) : present;
    return { ...withHalves(list.found, taken), problems: [], hasOtherRows: false };
  }
  const [index, former, others] = [indexOf(present, history), indexOf(formerKeys, history), indexOf(objects ?? [])];
  const certificates = new Set(present.filter((_key, at) => keys[at]?.isCertificate));
  const isAboutKeys = present.every((key) => !isObjectClass(key.class));
  let hasOtherRows = false;
  const found = new Map<string, Listing>();
  const rowsByName = new Map<string, KeyRow>();
  /** Maps the label of a key with versions to the row that names the whole key. */
  const wholeKeys = new Map<string, KeyRow>();
  const problems: string[] = [];
  let mistakes = 0;
  const refuse = (row: KeyRow, problem: () => string): void => {
    mistakes += 1;
    if (mistakes <= MAX_PROBLEMS) problems.push(`${row.place}: ${problem()}`);
  };
  for (const row of list.rows) {
    // A YubiHSM lists the certificate of a key among its keys, often with the same label and id.
    const namesakes = matchesOf(row, index);
    const keysOnly = namesakes.filter((each) => !certificates.has(each));
    const matches = keysOnly.length > 0 ? keysOnly : namesakes;
    const names = new Set(matches.map(locatorName));
    const [key] = matches;
    const { newName, wave, columns } = row;
    if (objects !== undefined && (key === undefined || key.class === 'public')) {
      hasOtherRows = true;
      const isDestroyed = matchesOf(row, former).length > 0;
      const named = isDestroyed
        ? []
        : matchesOf(row.class === 'public' ? { ...row, class: 'public-key' } : row, others);
      for (const object of isInWave(row, list.wave) ? named : [])
        found.set(listedName(object), { newName, wave, columns });
      // Public keys and certificates go with their private keys.
      const owner = { ...row, class: 'private' };
      const isOwned = row.class === 'certificate' && [index, former].some((all) => matchesOf(owner, all).length > 0);
      if (named.length > 0 || row.class === 'public' || isOwned) continue;
    }
    if (key === undefined) {
      // The list from a survey also has rows for objects that a playbook over keys never reads.
      if (objects === undefined && isAboutKeys && (row.class === 'certificate' || row.class === 'data')) continue;
      if (matchesOf(row, former).length === 0) refuse(row, () => noMatch(row, present, device));
      continue;
    }
    if (names.size > 1) {
      const ids = matches.slice(0, 3).map(({ type, id }) => `${type} with ${id === '' ? 'no id' : `id ${id}`}`);
      refuse(
        row,
        () =>
          `${names.size} keys on ${device} are ${inWords(row)} (${ids.join(', ')}); give the row a label, an id and a class`,
      );
      continue;
    }
    const name = locatorName(key);
    const newLabel = newName?.label === undefined ? null : `new ${key.class} ${newName.label}`;
    const [same, rival] = [rowsByName.get(name), rowsByName.get(newLabel ?? '')];
    if (same !== undefined && matches.length > 1)
      refuse(
        row,
        () =>
          `${matches.length} keys on ${device} are ${inWords(row)}, and ${same.place} names them too; ${GIVE_A_NAME}`,
      );
    else if (same !== undefined) refuse(row, () => `the row names the same key as ${same.place}; delete one of them`);
    else if (rival !== undefined) refuse(row, () => `${rival.place} has the new label "${newName?.label}" too`);
    rowsByName.set(name, same ?? row);
    if (newLabel !== null) rowsByName.set(newLabel, rival ?? row);
    if (isInWave(row, list.wave)) found.set(name, withPlace(row, { newName, wave, columns }));
    if (key.versions !== undefined && namesLabel(row, key.label)) wholeKeys.set(labelText(key.label) ?? '', row);
  }
  for (const key of wholeKeys.size === 0 ? [] : present) {
    const row = wholeKeys.get(key.versionOf ?? '');
    if (row === undefined || key.versionOf === undefined || rowsByName.has(locatorName(key))) continue;
    const label = row.newName?.label?.concat((labelText(key.label) ?? '').slice(key.versionOf.length));
    const rival = rowsByName.get(`new ${key.class} ${label}`);
    if (label !== undefined && rival !== undefined)
      refuse(rival, () => `a later version of the key in ${row.place} gets the new label "${label}" too`);
    const { wave, columns } = row;
    if (isInWave(row, list.wave))
      found.set(
        locatorName(key),
        withPlace(row, { newName: label === undefined ? undefined : { label }, wave, columns }),
      );
  }
  if (mistakes > MAX_PROBLEMS) problems.push(`${mistakes - MAX_PROBLEMS} more rows of ${list.file} have mistakes`);
  return { ...withHalves(found, present), problems, hasOtherRows };
}

const withPlace = (row: KeyRow, listing: Listing): Listing =>
  (listedUsageIn(row) ?? preparedCellIn(row)) === undefined ? listing : Object.assign(listing, { place: row.place });

/** True if the row has the label, in hex. A row with only an id, or with `LABEL:v1`, names a single version. */
const namesLabel = ({ name, label = name }: KeyRow, hex: string): boolean =>
  label !== undefined && formsOfName(label)[0] === formsOfKey({ label: hex, id: '' })[0];

function indexOf<Key extends NamedObject>(keys: readonly Key[], names?: Names): ReadonlyMap<string, readonly Key[]> {
  const index = new Map<string, Key[]>();
  for (const key of keys)
    for (const name of [key, ...(names?.underFormerNames(key) ?? [])]) {
      for (const form of [...formsOfKey(name), ...furtherForms(name)]) addTo(index, form, key);
      // Many keys can have one label or one id, and a row with both must not search through them.
      addTo(index, formsOfKey(name).join(), key);
      for (const form of shownNames(name)) addTo(index, `shown ${form}`, key);
    }
  return index;
}

/** Returns the forms of the rows that have the id of the key, and its label as a survey shows it. */
const shownNames = ({ label, id }: Pick<NamedObject, 'label' | 'id'>): readonly string[] =>
  id === '' ? [] : formsOfShownLabel({ label }).map((form) => [form, ...formsOfKey({ label: '', id })].join());

function formsOfRow({ name, label, id }: KeyRow): readonly string[] {
  if (name !== undefined) return formsOfName(name);
  return [[...(label === undefined ? [] : formsOfName(label).slice(0, 1)), ...(id ? [`id ${id}`] : [])].join()];
}

export interface FoundRow {
  /** Empty if the row has no wave. */
  readonly wave: string;
  /** Empty if the row has no owner. */
  readonly owner: string;
  readonly newName: Listing['newName'];
  readonly namedSuccessor: string | undefined;
  readonly preparedCell: string | undefined;
  readonly decisions: readonly Decision[];
}

const NO_DECISIONS: readonly Decision[] = [];

const answersOf = (row: KeyRow): readonly Decision[] =>
  row.columns === undefined ? NO_DECISIONS : answersIn(fieldsIn(row));

function decisionsInRow(row: KeyRow, sharesName: (row: KeyRow) => boolean): readonly Decision[] {
  const all = answersOf(row);
  if (all.length === 0) return NO_DECISIONS;
  // Equal words in two rows with one label are two answers, each about the key with the id of its row.
  const whole = sharesName(row) && { row: wholeName(row) };
  return all.map((decision) => ({ ...decision, place: row.place, name: nameInRow(row, decision), ...whole }));
}

const wholeName = (row: KeyRow): string => [...formsOfRow(row), row.class].join();

/** Returns a test for the rows whose label or id another row has too. The halves of a pair are one key. */
function sharedNameTest(rows: readonly KeyRow[]): (row: KeyRow) => boolean {
  const repeated = (field: 'label' | 'id'): ReadonlySet<string | undefined> => {
    const [seen, shared] = [new Set<string>(), new Set<string>()];
    for (const { [field]: name, class: keyClass, columns } of rows)
      if (name && columns !== undefined && keyClass !== 'public') (seen.has(name) ? shared : seen).add(name);
    return shared;
  };
  const [labels, ids] = [repeated('label'), repeated('id')];
  return ({ label, id }) => labels.has(label) || ids.has(id);
}

/** The records bind a statement under this name, so it must not change. */
function nameInRow(row: KeyRow, { kind }: Decision): string {
  if (kind === 'trust-statement') return row.id ?? row.label ?? row.name ?? '';
  if (kind !== 'elsewhere') return wholeName(row);
  return (row.label === undefined ? formsOfRow(row) : formsOfName(row.label))[0] ?? '';
}

export type RowFinder = (key: NamedObject, names?: Names) => FoundRow | undefined;

/** `rowOf` is the finder for this list, if the caller has one already. */
export function readDecisions(
  migration: Migration,
  list: KeyList | undefined,
  names: Names,
  rowOf?: RowFinder,
): Decisions {
  if (list === undefined || !('rows' in list)) return new Decisions(migration, names);
  const kinds = new Set<DecisionKind>();
  for (const row of list.rows) for (const { kind } of answersOf(row)) kinds.add(kind);
  const isNeeded = kinds.size > 0 || migration.decisions?.some(({ keys }) => keys === undefined);
  return new Decisions(migration, names, isNeeded ? { kinds, rowOf: rowOf ?? rowFinder(list, names) } : undefined);
}

/** Returns a function that finds the row of a key in any wave, without a device. */
export function rowFinder(list: KeyList, names: Names): RowFinder {
  const rows = new Map<string, FoundRow>();
  /** The rows with a label and an id, by their label. Later versions have other ids. */
  const labelled = new Map<string, FoundRow>();
  const listed = 'rows' in list ? list.rows : [];
  const sharesName = sharedNameTest(listed);
  for (const row of listed) {
    const found = {
      wave: row.wave ?? '',
      owner: ownerIn(row),
      newName: row.newName,
      namedSuccessor: namedSuccessorIn(row),
      preparedCell: preparedCellIn(row),
      decisions: decisionsInRow(row, sharesName),
    };
    for (const form of formsOfRow(row)) rows.set(`${row.class ?? ''}/${form}`, found);
    if (row.label !== undefined && row.id) labelled.set(formsOfName(row.label)[0] ?? '', found);
  }
  const rowOf = (key: NamedObject): FoundRow | undefined => {
    const whole = key.versionOf === undefined ? [] : formsOfName(key.versionOf).slice(0, 1);
    const forms = [formsOfKey(key).join(), ...shownNames(key), ...formsOfKey(key), ...furtherForms(key), ...whole];
    const listedClass = key.class === 'public-key' ? 'public' : key.class;
    const [row] = forms.flatMap((form) => rows.get(`${listedClass}/${form}`) ?? rows.get(`/${form}`) ?? []);
    return row ?? whole.map((form) => labelled.get(form))[0];
  };
  return (key, history = names) => rowOf(key) ?? history.underFormerNames(key).flatMap((name) => rowOf(name) ?? [])[0];
}

/** The two halves of a pair are one key, unless the row asks for the public one. */
function matchesOf<Key extends NamedObject>(row: KeyRow, index: ReadonlyMap<string, readonly Key[]>): readonly Key[] {
  const named = formsOfRow(row).flatMap((form) => index.get(form) ?? index.get(`shown ${form}`) ?? []);
  const all = [...new Set(named)].filter((key) => (row.class ?? key.class) === key.class);
  const others = all.filter((key) => key.class !== 'public');
  return others.length > 0 ? others : all;
}

function withHalves(found: ListedKeys['found'], keys: readonly Locator[]): Pick<ListedKeys, 'found' | 'isOfOtherPair'> {
  const ownersOf = halvesAmong(keys.filter((key) => key.class === 'private' && found.has(locatorName(key))));
  const halves = keys.filter((key) => key.class === 'public' && ownersOf(key).length > 0);
  if (halves.length === 0) return { found };
  const listingOf = (half: Locator): Listing => {
    const [owner, rival] = ownersOf(half);
    const decisions =
      owner === undefined || rival !== undefined ? [] : decisionsIn(found.get(locatorName(owner)) ?? {});
    // A public key shares the fate of its private key, and may lose what that may lose.
    return withDecisions({}, decisions, ['disposition', 'allow-lost']);
  };
  return {
    found: new Map([...halves.map((key) => [locatorName(key), listingOf(key)] as const), ...found]),
    isOfOtherPair: (key) => key.class === 'public' && !found.has(locatorName(key)) && ownersOf(key).length === 0,
  };
}

const inWords = ({ name, label = name, id }: KeyRow): string =>
  [label === undefined ? '' : `"${label}"`, id === undefined ? '' : `id ${id}`].filter(Boolean).join(' with ');

function noMatch(row: KeyRow, keys: readonly Locator[], device: string): string {
  if (row.class !== undefined && !LISTED_CLASSES.includes(row.class))
    return `keyferry knows no class ${row.class}; write one of these, or empty the cell: ${LISTED_CLASSES.join(', ')}`;
  const fact = `${device} has no ${row.class === undefined ? '' : `${row.class} `}key ${inWords(row)}`;
  const withoutZeros = (text: string): string => text.replace(/^0+/, '');
  const label = row.label ?? row.name;
  const labels = keys.flatMap((key) => labelText(key.label) ?? []);
  const padded =
    keys.find(({ id }) => id !== row.id && withoutZeros(id) === withoutZeros(row.id ?? '-'))?.id ??
    labels.find((each) => each !== label && withoutZeros(each) === label);
  if (padded !== undefined) return `${fact}; a spreadsheet may have turned ${padded} into a number`;
  const near = label === undefined ? undefined : nearest(label, labels);
  if (near === undefined) return fact;
  return near === label ? `${fact}; the key with this label has another id or class` : `${fact}; did you mean ${near}?`;
}

/** True if the playbook cannot rename its items. Packed files and receipts identify a key by its name on the source. */
export const keepsNames = ({ each, over }: Playbook): boolean =>
  (over?.kind === 'keys' && over.isObjects === true) ||
  each.some(({ spec }) => spec.establishes === 'packed' || spec.establishes === 'receipt');
