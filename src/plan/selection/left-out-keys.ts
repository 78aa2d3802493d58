/**
 * Says which keys of the source device a playbook leaves out, and what the operator can change if it was not meant to.
 */

import type { Expression, Playbook, Scope } from '../../playbook/model.ts';
import { count } from '../../primitives/encoding/quantities.ts';
import { quoted } from '../../primitives/encoding/shell-word.ts';
import { firstNames, namesAndMore } from '../../primitives/encoding/wording.ts';
import { shownName } from '../../primitives/keys/key-record.ts';
import type { Warning } from '../../records/plans/causes.ts';
import { losesKeys } from '../plan-findings.ts';
import { keyScope, type OverKeys, type SourceKey } from './sources.ts';

interface KeyChoice {
  /** The device's name in the devices file. */
  readonly device: string;
  readonly keys: readonly SourceKey[];
  readonly over: OverKeys;
  readonly playbook: Playbook;
  readonly inputs: Scope['inputs'];
}

export function leftOutWarnings(choice: KeyChoice): readonly Warning[] {
  const { device, keys } = choice;
  const chosen = keys.filter(({ isChosen }) => isChosen);
  const leftOut = keys.length - chosen.length;
  const unclear = unclearWarning(device, keys);
  const nouns = choice.over.isObjects ? 'objects besides keys' : 'keys';
  if (keys.length === 0) return [`${device} has no ${nouns}`];
  if (leftOut === 0) return unclear;
  const total = count(keys.length);
  const fact =
    chosen.length === 0
      ? `the playbook selects none of the ${nouns} on ${device} (${total})`
      : `the playbook leaves out ${count(leftOut)} of ${total} ${nouns} on ${device}`;
  if (choice.over.isObjects) return [fact, ...unclear];
  const labels = chosen.length === 0 ? otherLabels(choice) : '';
  const halves = countPublicHalves(keys);
  const text = fact + halvesInWords(halves, leftOut) + nearMisses(choice) + labels;
  return [halves === leftOut ? { text, cause: { code: 'public-halves' } } : text, ...unclear];
}

/** An empty selection shows no absence, because `where` can have further conditions. */
export function lacksNamedKey({ keys, over, inputs }: Pick<KeyChoice, 'keys' | 'over' | 'inputs'>): boolean {
  const { label, id } = inputs;
  if (over.isObjects || typeof label !== 'string' || typeof id !== 'string') return false;
  return !keys.some(({ record, isUnclear }) => isUnclear || (record.label === label && record.id === id));
}

/** For a plan with a list. `listed` are the keys that the list names, and `total` counts those of the device. */
export function unselectedWarnings(listed: readonly SourceKey[], device: string, total: number): readonly string[] {
  const keys = listed.filter(({ record }) => record.class !== 'public');
  const others = keys.filter(({ isChosen }) => !isChosen).map(({ record }) => shownName(record));
  const examples = firstNames(others, 3);
  return [
    ...(keys.length < total ? [`the list names ${count(keys.length)} of the ${count(total)} keys on ${device}`] : []),
    ...(others.length > 0 ? [`the playbook leaves out ${count(others.length)} of the listed keys: ${examples}`] : []),
  ];
}

/** Public keys of selected pairs are no loss, because their private keys contain them. */
function countPublicHalves(keys: readonly SourceKey[]): number {
  const pairs = new Set(
    keys.flatMap(({ isChosen, record }) => (isChosen && record.class === 'private' ? record.id : [])),
  );
  return keys.filter(({ isChosen, record }) => !isChosen && record.class === 'public' && pairs.has(record.id)).length;
}

function halvesInWords(halves: number, leftOut: number): string {
  if (halves === 0) return '';
  if (leftOut === 1) return '; it is the public key of a selected pair';
  const many = halves === leftOut ? 'all' : count(halves);
  return `; ${many} of them ${halves === 1 ? 'is the public key' : 'are public keys'} of selected pairs`;
}

/**
 * If `where` selects keys by their label, the operator may expect every key with a matching label to move. This
 * function counts the matching keys that another condition leaves out, and names that condition.
 */
function nearMisses({ keys, over, inputs }: KeyChoice): string {
  const conditions = over.where?.operands?.() ?? [];
  const ofLabel = conditions.filter(({ source }) => /\bkey\.(plain_)?label\b/.test(source));
  const others = conditions.filter((condition) => !ofLabel.includes(condition));
  if (ofLabel.length === 0) return '';
  const counts = new Map<string, number>();
  // Public keys are not counted, because they move together with their private keys.
  for (const { record } of keys.filter((key) => !key.isChosen && key.record.class !== 'public')) {
    const scope = { inputs, steps: {}, key: keyScope(record, over.from) };
    if (!ofLabel.every((condition) => isTrue(condition, scope))) continue;
    const missed = others.find((condition) => !isTrue(condition, scope))?.source ?? '';
    counts.set(missed, (counts.get(missed) ?? 0) + 1);
  }
  return [...counts].map(([missed, many]) => nearMissText(missed, many)).join('');
}

function nearMissText(condition: string, keys: number): string {
  const [, field, value] = /^key\.(class|type) == "(\w+)"$/.exec(condition) ?? [];
  const [, negated] = /^!(key\.\w+)$/.exec(condition) ?? [];
  const fact = negated === undefined ? `${condition} is false` : `${negated} is true`;
  const why = field === undefined ? fact : `${keys === 1 ? 'its' : 'their'} ${field} is not ${value}`;
  return `; ${keys} ${keys === 1 ? 'key has' : 'keys have'} a matching label, but ${why}`;
}

/** If only the beginning of their labels keeps keys from being selected, names the input that selects them. */
function otherLabels({ keys, over, inputs, playbook }: KeyChoice): string {
  if (over.where === null) return '';
  const operands = over.where.operands?.() ?? [];
  const conditions = operands.length === 0 ? [over.where] : operands;
  const prefixOf = ({ source }: Expression): string | undefined =>
    /^key\.(?:plain_)?label\.startsWith\(inputs\.(\w+)\)$/.exec(source)?.[1];
  const input = conditions.flatMap((condition) => prefixOf(condition) ?? [])[0];
  if (input === undefined) return '';
  const others = conditions.filter((condition) => prefixOf(condition) !== input);
  const matching = keys.filter(({ record }) =>
    others.every((condition) => isTrue(condition, { inputs, steps: {}, key: keyScope(record, over.from) })),
  );
  const [largest, ...more] = labelBeginnings(matching.map(({ record }) => record.label));
  if (largest === undefined) return '';
  const fact = `; ${count(matching.length)} ${matching.length === 1 ? 'key has another label' : 'keys have other labels'}`;
  // A command that can be copied must not name keys that the operator has not chosen for destruction.
  if (losesKeys(playbook)) return `${fact}; to select keys, use -i ${input}=TEXT with the beginning of their labels`;
  // Nobody can take a rotation back, so no advice may select all keys.
  if (playbook.each.some(({ spec }) => spec.establishes === 'service-material'))
    return `${fact}; use -i ${input}=TEXT with the beginning of their labels, and name a prepared key without a label in a list, by its id and a new-label`;
  // An empty beginning selects all keys.
  const [text, many] = largest[0] === '' ? (more[0] ?? largest) : largest;
  const wish = `-i ${quoted(`${input}=${text}`)}`;
  return more.length === 0 ? `${fact}; try ${wish}` : `${fact}; try ${wish} (${count(many)}), or -i ${input}= for all`;
}

/**
 * Returns how labels begin, up to their first separator or number, and how many labels begin like this. The most
 * frequent comes first.
 */
export function labelBeginnings(labels: readonly string[]): readonly (readonly [string, number])[] {
  const counts = new Map<string, number>();
  for (const label of labels) {
    const beginning = /^[\p{L}\p{M}]+[-_ .:/]?/u.exec(label)?.[0] ?? '';
    counts.set(beginning, (counts.get(beginning) ?? 0) + 1);
  }
  return [...counts].sort(([, a], [, b]) => b - a);
}

/**
 * Returns false if the condition throws an error. This can happen because an earlier condition, which would prevent the
 * error, is not evaluated here.
 */
function isTrue(condition: Expression, scope: Scope): boolean {
  try {
    return condition.evaluate(scope) === true;
  } catch {
    return false;
  }
}

/** The warning names at most this many keys. */
const NAMED_KEYS = 10;

function unclearWarning(device: string, keys: readonly SourceKey[]): readonly string[] {
  const unclear = keys.filter(({ isChosen, isUnclear }) => isUnclear && !isChosen).map(({ record }) => record);
  const [first] = unclear;
  if (first === undefined) return [];
  const names = unclear.map(({ label, id }) =>
    label === '' && id === '' ? 'one without a name' : `"${label}"${id === '' ? '' : ` (id ${id})`}`,
  );
  return [
    `not selected, although you may want these keys: ${namesAndMore(names, NAMED_KEYS)} on ${device}; the first ${first.reason}`,
  ];
}
