/**
 * The format of a journal file: its tables and the numbers in them. The table `entries` records what happened, and its
 * rows are never changed or deleted. The table `items` contains the items of the plan and never changes. The tables
 * `states` and `open_intents` repeat facts from the entries, so that even a run with millions of entries opens quickly.
 */
import { nameInRun, STATE_RECORDS } from '../../../primitives/storage/state-records.ts';
import type { Entry, EntryScope, ItemState } from '../entry.ts';

export const JOURNAL_FILE = nameInRun('journal');
/**
 * The name of a journal while it is created. The file is renamed when it is complete, so a crash before that leaves no
 * run.
 */
export const PARTIAL_FILE = nameInRun('new-journal');

/** "kfjl" at offset 68 of the file. https://www.sqlite.org/fileformat.html#application_id */
export const APPLICATION_ID = 0x6b666a6c;
/**
 * The version of new journals: the `user_version` of the file, or the number in the table `version` of a database.
 * keyferry refuses journals with a higher version. An older journal gets this version with its next entry.
 */
export const SCHEMA_VERSION: number = STATE_RECORDS.journal.version;

/** The value of the column `item` for entries that belong to no item. The canary has the value -1. */
const OUTSIDE = -2;

export const CREATE_TABLES = `
  CREATE TABLE entries (
    seq INTEGER PRIMARY KEY, at INTEGER NOT NULL, kind INTEGER NOT NULL, scope INTEGER NOT NULL, item INTEGER NOT NULL,
    hash BLOB NOT NULL, payload TEXT NOT NULL
  ) STRICT;
  CREATE INDEX entries_by_item ON entries (item) WHERE item >= 0;
  CREATE INDEX entries_of_run ON entries (seq) WHERE item < 0;
  CREATE TABLE items (idx INTEGER PRIMARY KEY, line TEXT NOT NULL) STRICT;
  CREATE TABLE states (idx INTEGER PRIMARY KEY, state INTEGER NOT NULL, seq INTEGER NOT NULL) STRICT;
  CREATE TABLE open_intents (seq INTEGER PRIMARY KEY) STRICT;
`;
/**
 * This index is created after the items are inserted. Then it is smaller and faster than an index that grows with a
 * million inserts.
 */
export const CREATE_STATE_INDEX = 'CREATE INDEX states_by_state ON states (state)';

/** These numbers are stored in files. Add new ones, and never change or reuse an old one. */
export const KIND_CODES = {
  run: 0,
  owner: 1,
  phase: 2,
  intent: 3,
  outcome: 4,
  item: 5,
  check: 6,
  leftover: 7,
  cancel: 8,
  reset: 9,
  approval: 10,
  helper: 11,
} as const satisfies Record<Entry['kind'], number>;

const NO_SCOPE = 0;
export const SCOPE_CODES = {
  prepare: 1,
  canary: 2,
  each: 3,
  'after-each': 4,
  undo: 5,
  finally: 6,
} as const satisfies Record<EntryScope, number>;

export const STATE_CODES = {
  pending: 0,
  migrated: 1,
  skipped: 2,
  failed: 3,
  'needs-attention': 4,
  'rolled-back': 5,
  replaced: 6,
} as const satisfies Record<ItemState, number>;

const STATES = new Map<number, ItemState>(
  (Object.keys(STATE_CODES) as ItemState[]).map((state) => [STATE_CODES[state], state]),
);

/** Returns undefined if no state has this number. */
export function stateOfCode(code: unknown): ItemState | undefined {
  return STATES.get(Number(code));
}

/** The columns that repeat parts of an entry's payload, so that SQL can filter by them. */
export interface EntryColumns {
  readonly kind: number;
  readonly scope: number;
  readonly item: number;
}

export function columnsOf(entry: Entry): EntryColumns {
  const kind = KIND_CODES[entry.kind];
  switch (entry.kind) {
    case 'intent':
    case 'outcome':
      return { kind, scope: SCOPE_CODES[entry.call.scope], item: entry.call.item ?? OUTSIDE };
    case 'item':
      return { kind, scope: NO_SCOPE, item: entry.item };
    default:
      return { kind, scope: NO_SCOPE, item: OUTSIDE };
  }
}

/**
 * Scopes whose calls never belong to an item of the plan. The index `entries_of_run` holds the intents and outcomes of
 * these scopes.
 */
export const RUN_SCOPES: ReadonlySet<EntryScope> = new Set(['prepare', 'canary', 'finally']);
