/**
 * A decision is the answer of a person about particular keys. records/decisions reads them from a migration.
 * A plan keeps those of each key in the columns of its listing, so that approvers sign them, and runs follow them.
 */

import { type KmsUsage, readKmsUsage } from '../../device/services/kms-usage.ts';
import {
  DECISION_KINDS,
  type DecisionField,
  type DecisionFields,
  type DecisionKind,
  decisionFieldOf,
  givesUpKey,
  isStatementKind,
  KIND_NAMES,
} from '../../playbook/answers/decision-kinds.ts';
import { isFixedAnswer } from '../../playbook/answers/statement.ts';
import { lossesIn } from '../../primitives/keys/allowed-losses.ts';
import type { Listing } from './key-list.ts';

export interface Decision {
  readonly kind: DecisionKind;
  readonly value: string;
  /** Only for the dispositions `leave` and `destroy`, and for a fixed answer: who has decided that. */
  readonly by?: string | undefined;
  readonly reason?: string | undefined;
  /** Where it is written, for example `keys.csv:12`. A plan does not keep that. */
  readonly place?: string | undefined;
  /** The label or id by which it selects its key. */
  readonly name?: string | undefined;
  /** For a row under `leave`, and for a row that shares a name with another one: all that it says about its object. */
  readonly row?: string | undefined;
  /** Set in place of `name` if it selects all keys of a wave or an owner, for example `wave pilot`. */
  readonly group?: string | undefined;
}

/** Returns the decisions in a row or an entry. A statement with a placeholder is none. */
export function decisionsOf(fields: DecisionFields, origin: Partial<Decision> = {}): readonly Decision[] {
  return KIND_NAMES.flatMap((kind) => {
    const text = fields[kind];
    const value = text ? DECISION_KINDS[kind].read(text) : undefined;
    if (!value) return [];
    const [by, reason] = [fields['decided-by'], fields['decision-reason']];
    if (kind === 'disposition' && givesUpKey(value)) return { kind, value, by, reason, ...origin };
    // Beside such a disposition, the name is that of its author.
    const isOwn = by && isFixedAnswer(value, kind) && !givesUpKey(fields.disposition?.toLowerCase());
    return isOwn ? { kind, value, by, ...origin } : { kind, value, ...origin };
  });
}

/**
 * Like `decisionsOf`, for a row or an entry of a migration. A text that is no statement stays, because it keeps its
 * question open. Each other decision gets the reason, so that people can give it again for another key.
 */
export function answersIn(fields: DecisionFields, origin: Partial<Decision> = {}): readonly Decision[] {
  const [decisions, reason] = [decisionsOf(fields, origin), fields['decision-reason']];
  const refused = KIND_NAMES.filter(isStatementKind).flatMap((kind) => {
    const value = fields[kind] ?? '';
    return /[\p{L}\p{N}?]/u.test(value) && decisions.every((each) => each.kind !== kind)
      ? { kind, value, ...origin }
      : [];
  });
  return [...decisions.map((each) => (reason && !isStatementKind(each.kind) ? { ...each, reason } : each)), ...refused];
}

export function fieldsIn({ columns = {} }: Listing): DecisionFields {
  const fields: Partial<Record<DecisionField, string>> = {};
  for (const title in columns) {
    const field = decisionFieldOf(title);
    if (field !== undefined) fields[field] ??= columns[title] ?? '';
  }
  return fields;
}

/** Returns the decisions about a key of a plan, or those in a row of a list. */
export const decisionsIn = (listing: Listing): readonly Decision[] =>
  listing.columns === undefined ? [] : decisionsOf(fieldsIn(listing));

export const decidedIn = (listing: Listing, kind: DecisionKind): string | undefined =>
  valueAmong(decisionsIn(listing), kind);

export const listedHashIn = (listing: Listing): string | undefined => decidedIn(listing, 'hmac-hash');
export const listedUsageIn = (listing: Listing): KmsUsage | undefined => readKmsUsage(decidedIn(listing, 'kms-usage'));

/** The words of `allow-lost` add up. For another kind, different values are a mistake, and none of them counts. */
export function valueAmong(decisions: readonly Decision[], kind: DecisionKind): string | undefined {
  if (decisions.length === 0) return undefined;
  const values = decisions.flatMap((each) => (each.kind === kind ? each.value : []));
  if (kind === 'allow-lost') return [...new Set(values.flatMap(lossesIn))].join(',') || undefined;
  return values.every((value) => value === values[0]) ? values[0] : undefined;
}

/** Returns the listing with these decisions in place of its own cells of these kinds. */
export function withDecisions(
  listing: Listing,
  decisions: readonly Decision[],
  kinds: readonly DecisionKind[],
): Listing {
  const own = decisionsIn(listing);
  const changed = kinds.filter((kind) => valueAmong(own, kind) !== valueAmong(decisions, kind));
  if (changed.length === 0) return listing;
  const cells: Partial<Record<DecisionField, string | undefined>> = {};
  for (const kind of changed) cells[kind] = valueAmong(decisions, kind);
  if (changed.includes('disposition')) {
    const { by, reason } = (cells.disposition && decisions.find(({ kind }) => kind === 'disposition')) || {};
    Object.assign(cells, { 'decided-by': by, 'decision-reason': by && reason });
  }
  if (changed.some(isStatementKind) && !givesUpKey(valueAmong(decisions, 'disposition'))) {
    const authors = new Set(decisions.flatMap(({ kind, value, by }) => (isFixedAnswer(value, kind) ? [by] : [])));
    cells['decided-by'] = authors.size === 1 ? [...authors][0] : undefined;
  }
  const kept = Object.entries(listing.columns ?? {}).filter(([title]) => !((decisionFieldOf(title) ?? '') in cells));
  const added = Object.entries(cells).filter((cell): cell is [string, string] => cell[1] !== undefined);
  return { ...listing, columns: Object.fromEntries([...kept, ...added]) };
}

type Inputs = Readonly<Record<string, unknown>>;

/** Returns the inputs of a run as they count for one key. A decision about the key takes precedence. */
export function inputsFor(inputs: Inputs, listing: Listing): Inputs {
  let own = inputs;
  for (const { kind, value } of decisionsIn(listing)) {
    // The playbooks for Vault have another name for this input. No decision makes a copy there exportable.
    if (kind === 'extractable' && value === 'false' && inputs.exportable === true) own = { ...own, exportable: false };
    const name = kind === 'disposition' && value === 'destroy' ? 'without_successor' : DECISION_KINDS[kind].input;
    if (name === undefined || !Object.hasOwn(inputs, name)) continue;
    const words = kind === 'allow-lost' ? [...new Set([inputs[name], value].flatMap(lossesIn))].join(',') : value;
    const isFlag = typeof inputs[name] === 'boolean';
    own = { ...own, [name]: kind === 'disposition' || (isFlag ? value === 'true' : words) };
    // Somebody who names the subject of a key wants its CSR.
    if (kind === 'subject' && inputs.without_csr === true) own = { ...own, without_csr: false };
  }
  return own;
}

/** Returns for example `destroy, decided by Security office: test keys from 2019`, or `allow-lost: sign`. */
export function decisionInWords({ kind, value, by, reason }: Decision): string {
  if (by === undefined) return `${kind}: ${value}`;
  return kind === 'disposition' ? `${value}, decided by ${by}: ${reason}` : `${kind}: ${value}, says ${by}`;
}
