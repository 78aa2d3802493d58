/**
 * The questions that people answer about particular keys. Each is a column of the list of keys, and a field of an entry
 * under `decisions` in a migration.
 */

import { KMS_USAGES, readKmsUsage } from '../../device/services/kms-usage.ts';
import { LOSS_NAMES, LOSSES_PATTERN, lossesIn } from '../../primitives/keys/allowed-losses.ts';
import { KMS_HASHES, readHash } from '../../primitives/keys/hmac-hash.ts';
import { FIXED_ANSWERS, type StatementKind, whyNoStatement } from './statement.ts';

export const DISPOSITIONS = ['move', 'replace', 'leave', 'destroy'] as const;

interface Kind {
  readonly description: string;
  /** Returns the value in the spelling in which it is compared, or undefined if the text is no such value. */
  readonly read: (text: string) => string | undefined;
  /** The values that a new key can have, if `read` accepts more. */
  readonly choices?: readonly string[];
  /** Says what is wrong with a text that is no value. A statement has none: its question just stays open. */
  readonly mistake?: (text: string) => Mistake;
  /** The input of the playbooks that the decision sets for its keys. */
  readonly input?: string;
}

export interface Mistake {
  readonly problem: string;
  readonly hint: string;
}

const statement =
  (subject: string): Kind['read'] =>
  (text) =>
    whyNoStatement(text, subject) === null ? text : undefined;

const unknownLoss = (text: string): string | undefined =>
  lossesIn(text).find((word) => !new RegExp(LOSSES_PATTERN).test(word));

const KINDS = {
  disposition: {
    description: 'what becomes of the keys: move, replace, leave or destroy',
    read: (text) => DISPOSITIONS.find((each) => each === text.toLowerCase()),
    mistake: (text) => ({
      problem: `keyferry knows no disposition ${text}`,
      hint: `write one of these: ${DISPOSITIONS.join(', ')}`,
    }),
  },
  elsewhere: {
    description: 'none if no unlisted data needs the old keys, or expendable if such data may be lost',
    read: statement('elsewhere'),
  },
  'trust-statement': {
    description: 'confirmed if nobody needs signatures of the old keys any more',
    read: statement('trust'),
  },
  unused: {
    description: 'for keys that cannot be disabled: confirmed if no application uses them',
    read: statement('unused'),
    input: 'unused',
  },
  'allow-lost': {
    description: 'the key usages and restrictions that the new keys may lack, with commas between them',
    read: (text) => (unknownLoss(text) === undefined ? lossesIn(text).join(',') : undefined),
    mistake: (text) => ({
      problem: `keyferry knows no key usage or restriction ${unknownLoss(text)}`,
      hint: `choose among: ${LOSS_NAMES.join(', ')}, user:NAME`,
    }),
    input: 'allow_lost',
  },
  extractable: {
    description: 'true makes the copies or successors of these keys exportable, and false locks them for ever',
    read: (text) => ['true', 'false'].find((each) => each === text.toLowerCase()),
    mistake: (text) => ({ problem: `extractable cannot be ${text}`, hint: 'write true or false' }),
    input: 'extractable',
  },
  'hmac-hash': {
    description: 'the hash that the applications use with these HMAC keys, such as sha256',
    read: readHash,
    choices: KMS_HASHES,
    mistake: (text) => ({ problem: `keyferry knows no hash ${text}`, hint: 'write a name such as sha256' }),
  },
  'kms-usage': {
    description: 'the one usage that the keys get in AWS KMS',
    read: readKmsUsage,
    mistake: (text) => ({
      problem: `AWS KMS has no usage ${text}`,
      hint: `write one of these: ${KMS_USAGES.join(', ')}`,
    }),
  },
  subject: {
    description: 'for key pairs without a certificate: the subject of their CSRs, by default CN={label}',
    read: (text) => text,
    input: 'subject',
  },
} as const satisfies Readonly<Record<string, Kind>>;

export type DecisionKind = keyof typeof KINDS;
export const DECISION_KINDS: Readonly<Record<DecisionKind, Kind>> = KINDS;
export const KIND_NAMES = Object.keys(KINDS) as readonly DecisionKind[];

export const isStatementKind = (kind: DecisionField): kind is StatementKind => Object.hasOwn(FIXED_ANSWERS, kind);

/** Statements change nothing that a stage of `migrate` does. */
export const PLANNED_KINDS = KIND_NAMES.filter((kind) => !isStatementKind(kind));

/** A key for which one of these does not count gets no route. A consent that does not count is only left out. */
export const ROUTING_KINDS = PLANNED_KINDS.filter((kind) => kind !== 'allow-lost');

/** A key that is left behind or destroyed needs these two beside its disposition. */
export const JUSTIFICATION = {
  'decided-by': 'who has decided that; leave and destroy need it',
  'decision-reason': 'why; leave and destroy need it',
} as const;

export type DecisionField = DecisionKind | keyof typeof JUSTIFICATION;
export const DECISION_FIELDS = [...KIND_NAMES, ...Object.keys(JUSTIFICATION)] as readonly DecisionField[];

/** The cells of a row, or the fields of an entry. */
export type DecisionFields = Readonly<Partial<Record<DecisionField, string | undefined>>>;

const FIELDS_BY_LETTERS = new Map(DECISION_FIELDS.map((field) => [field.replace('-', ''), field]));

/** Every row of a list has the same few titles. */
const FIELDS_BY_TITLE = new Map<string, DecisionField | undefined>();

/** People vary the case and the separators of a title. */
export function decisionFieldOf(title: string): DecisionField | undefined {
  if (!FIELDS_BY_TITLE.has(title))
    FIELDS_BY_TITLE.set(title, FIELDS_BY_LETTERS.get(title.toLowerCase().replaceAll(/[\s_-]/g, '')));
  return FIELDS_BY_TITLE.get(title);
}

/** Returns the field with whose name a title begins, as `disposition (move/leave)` does. */
export function fieldAtStartOf(title: string): DecisionField | undefined {
  const letters = title.toLowerCase().replaceAll(/[^\p{L}\p{N}]/gu, '');
  return [...FIELDS_BY_LETTERS].find(([name]) => letters.startsWith(name))?.[1];
}

export const givesUpKey = (disposition: string | undefined): boolean =>
  disposition === 'leave' || disposition === 'destroy';

/** Returns the mistakes of one row or entry, each with the field at which it shows. */
export function* mistakesIn(fields: DecisionFields): Iterable<Mistake & { readonly field: DecisionField }> {
  for (const field of KIND_NAMES) {
    const [text, { read, mistake }] = [fields[field], DECISION_KINDS[field]];
    if (text && mistake !== undefined && read(text) === undefined) yield { field, ...mistake(text) };
  }
  // Whoever has filled in these fields has decided something, probably in a place that keyferry does not read.
  const stray = (['decided-by', 'decision-reason'] as const).find((field) => fields[field]);
  if (stray !== undefined && KIND_NAMES.every((kind) => !fields[kind]))
    yield {
      field: stray,
      problem: `${stray} is filled in, but nothing is decided`,
      hint: 'write the decision under its exact name, such as disposition',
    };
  const disposition = KINDS.disposition.read(fields.disposition ?? '');
  for (const field of givesUpKey(disposition) ? (['decided-by', 'decision-reason'] as const) : []) {
    const why = fields[field] ? whyNoStatement(fields[field]) : 'it is missing';
    if (why === null) continue;
    const hint = 'write who has decided that into decided-by, and why into decision-reason';
    yield { field: 'disposition', problem: `${disposition} needs ${field}, but ${why}`, hint };
  }
}
