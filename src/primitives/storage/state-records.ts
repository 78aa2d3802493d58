/**
 * The catalogue of the state directory. It gives each kind of record its path and format, and says what happens to the
 * record if computers share a database, or if the folder is copied or lost. No other module names a path in the state
 * directory. The manual's page about the state directory is generated from this table.
 */
import { join, posix } from 'node:path';

/**
 * Says how a database of the journals treats a record:
 * - `journal`: the database holds the record itself, and the state directory has at most a copy.
 * - `merged`: every computer gets every version, and the reader combines them.
 * - `per-computer`: as `merged`, but a version belongs to its computer, even if another one has the same bytes.
 * - `local`: the record stays on its computer.
 */
export type Sharing = 'journal' | 'merged' | 'per-computer' | 'local';

export interface StateRecord {
  /** Relative to the state directory. Each `*` stands for a part that the writer chooses. */
  readonly path: string;
  readonly holds: string;
  readonly format: 'SQLite' | 'JSON' | 'JSON lines' | 'text' | 'lock';
  /** The newest version of the format. Absent if the files name none. */
  readonly version?: number;
  readonly shared: Sharing;
  readonly ifCopied: string;
  readonly ifLost: string;
  /** True if the record shows that work has begun. Other records show only that a command has opened a device. */
  readonly isHistory?: true;
}

const VALID = 'It is valid in the copy too.';
const NO_EFFECT = 'Nothing is lost.';
const EARLIER_ANSWERS = 'A decision that no later release has recorded applies to the objects that it selects now.';

const lock = <const Path extends string>(path: Path, holds: string) =>
  ({ path, holds, format: 'lock', shared: 'local', ifCopied: 'It locks nothing there.', ifLost: NO_EFFECT }) as const;

/** The files of the ledger have one version, so that a release can recognise a newer file of any kind. */
const LEDGER = { format: 'JSON lines', version: 1, shared: 'merged', ifCopied: VALID, isHistory: true } as const;

export const STATE_RECORDS = {
  journal: {
    path: 'runs/*/journal.db',
    holds: 'The plan of a run, and each intent and outcome.',
    format: 'SQLite',
    version: 2,
    shared: 'journal',
    ifCopied: 'It is valid in the copy too. Without a database, neither folder learns what the other does later.',
    ifLost: 'The run cannot be resumed or rolled back. keyferry forgets its successors, files and switch-offs.',
    isHistory: true,
  },
  'new-journal': {
    path: 'runs/*/journal.db.partial',
    holds: 'A journal while it is created.',
    format: 'SQLite',
    shared: 'local',
    ifCopied: 'It is no run.',
    ifLost: NO_EFFECT,
  },
  'run-lock': lock('runs/*/lock.db', 'The lock of the process that works on a run.'),
  inbox: {
    path: 'runs/*/inbox.db',
    holds: 'Signatures and cancellations that the run has not handled yet.',
    format: 'SQLite',
    version: 1,
    shared: 'journal',
    ifCopied: 'The run handles them in the folder in which it continues.',
    ifLost: 'Repeat `approve` or `cancel`.',
  },
  'run-database': {
    path: 'runs/*/shared.json',
    holds: 'The address of the database that has the journal of a run.',
    format: 'JSON',
    shared: 'local',
    ifCopied: 'The copy uses the same database.',
    ifLost: 'Name the database with `--journal`.',
  },
  inventory: {
    ...LEDGER,
    path: 'ledger/inventory-*.jsonl',
    holds: 'The objects that the newest run has seen on a device.',
    ifLost: 'The next run or check lists the device again.',
  },
  check: {
    ...LEDGER,
    path: 'ledger/check-*.jsonl',
    holds: 'The newest check of a device, with its objections.',
    shared: 'per-computer',
    ifCopied: 'With a database, the copy is another computer, and cannot take back the objections of the original.',
    ifLost: 'Check again. With a database, the objections stay in force.',
  },
  refusal: {
    ...LEDGER,
    path: 'ledger/refusal-*.jsonl',
    holds:
      'Copies that a blocked run has found lost, proofs of EC keys, and copies of destroyed keys that no run has made.',
    ifLost:
      'The next check finds the lost copies again. An EC key that is disabled may have no proof, and the mapping may lack a row.',
  },
  'cut-over': {
    ...LEDGER,
    path: 'ledger/cut-over-*.jsonl',
    holds: 'The keys whose applications have changed to their successors.',
    ifLost: 'Repeat `migrate --cut-over`.',
  },
  renames: {
    ...LEDGER,
    path: 'ledger/renames-*.jsonl',
    holds:
      'The keys that have proven to be recorded keys under a new name or serial number, or other keys under a recorded name.',
    ifLost: 'The next check recognises a key again, unless a run has worked on it under its new name.',
  },
  listing: {
    ...LEDGER,
    path: 'ledger/listing-*.jsonl',
    holds: 'The names in an earlier inventory or check, if some of its keys have vanished since.',
    ifLost: 'A key can be taken for a deleted one with the same material.',
  },
  answers: {
    ...LEDGER,
    path: 'ledger/answers-*.jsonl',
    holds: 'The objects and routes for which people have given their decisions, and the withdrawals of decisions.',
    ifLost: 'A decision applies to the objects that it selects at the next check, with the routes that they have then.',
  },
  'row-statements': {
    ...LEDGER,
    path: 'ledger/row-statements-*.jsonl',
    holds: 'From releases up to 0.8.0: the key that each statement in a row has named at its first check.',
    ifLost: EARLIER_ANSWERS,
  },
  decisions: {
    ...LEDGER,
    path: 'ledger/decisions-*.jsonl',
    holds: 'From releases up to 0.8.0: the objects that each row of `leave` has named at its first check.',
    ifLost: EARLIER_ANSWERS,
  },
  statement: {
    ...LEDGER,
    path: 'ledger/statement-*.jsonl',
    holds: 'From releases up to 0.8.0: the keys that a statement covers.',
    ifLost: EARLIER_ANSWERS,
  },
  usage: {
    ...LEDGER,
    path: 'ledger/usage-*.jsonl',
    holds: 'The uses of keys that the audit log of an old device has shown.',
    ifLost: 'Repeat `retire --step 2`, which starts the waiting time again.',
  },
  'usage-lock': lock('ledger/usage-*.lock', 'The lock of the record of an audit log.'),
  migration: {
    path: 'migrations/*.json',
    holds: 'The place of a migration file, relative to the state directory.',
    format: 'JSON',
    version: 1,
    shared: 'local',
    ifCopied: 'It names the file at the same place in the copied project.',
    ifLost: 'keyferry knows only the migration that a command names, or that lies beside the state directory.',
    isHistory: true,
  },
  'plan-approval': {
    path: 'plan-approvals/*/*.json',
    holds: 'A request to approve a saved plan, or one signature of it.',
    format: 'JSON',
    version: 1,
    shared: 'local',
    ifCopied: VALID,
    ifLost: 'Request and sign the approval again.',
    isHistory: true,
  },
  'plan-salts': {
    path: 'plan-salts.txt',
    holds: 'The salts that saved plans leave out, because people could guess their secrets.',
    format: 'text',
    shared: 'local',
    ifCopied: VALID,
    ifLost: 'Make such a plan again.',
  },
  'database-address': {
    path: 'shared/address',
    holds: 'The address of the database with which every command exchanges records.',
    format: 'text',
    shared: 'local',
    ifCopied: 'The copy uses the same database.',
    ifLost: 'keyferry learns nothing new from other computers until a command has `--journal`.',
  },
  'shared-index': {
    path: 'shared/index.json',
    holds: 'The versions of the records of all computers.',
    format: 'JSON',
    version: 1,
    shared: 'local',
    ifCopied: VALID,
    ifLost: 'The next command with `--journal` writes it again.',
  },
  'shared-copy': {
    path: 'shared/ledger/*.jsonl',
    holds: 'One version of a record of any computer.',
    format: 'JSON lines',
    shared: 'local',
    ifCopied: VALID,
    ifLost: 'The next command fetches it from the database.',
  },
  'exchange-lock': lock('shared/exchange.lock', 'The lock of the exchange with the database.'),
  'parcel-answers': {
    path: 'parcels/answers.txt',
    holds: 'The times of the receipts and denials that this side has read.',
    format: 'text',
    shared: 'per-computer',
    ifCopied: VALID,
    ifLost: 'An older copy of the folder can show a receipt that the other site has taken back. Ask again.',
  },
  'parcel-fingerprints': {
    path: 'parcels/*.fingerprints.txt',
    holds: 'The fingerprints of packed secrets that people could guess.',
    format: 'text',
    shared: 'local',
    ifCopied: VALID,
    ifLost: 'No receipt is accepted for such a secret until you pack it again.',
  },
  'parcel-question': {
    path: 'parcels/*.question.txt',
    holds: 'The newest question to the other site.',
    format: 'text',
    shared: 'local',
    ifCopied: VALID,
    ifLost: 'No receipt is recent enough. Ask again.',
  },
  'parcel-files': {
    path: 'parcels/*.txt',
    holds: 'The digests of the files that this side has written into a parcel.',
    format: 'text',
    shared: 'local',
    ifCopied: VALID,
    ifLost: 'keyferry does not sign those files as its own.',
  },
  'distinct-tokens': {
    path: 'distinct-tokens.txt',
    holds: 'Tokens with equal serial numbers that their objects have told apart.',
    format: 'text',
    shared: 'local',
    ifCopied: VALID,
    ifLost: 'A command that opens both tokens must tell them apart again.',
  },
  'lost-restrictions': {
    path: 'lost-restrictions.txt',
    holds: 'Restrictions that a token has not given to a new key.',
    format: 'text',
    shared: 'local',
    ifCopied: VALID,
    ifLost: 'The next run tries such keys again.',
  },
  'seedless-keys': {
    path: 'seedless-keys.txt',
    holds: 'The Ed25519 keys of a YubiHSM that were restored without their seed.',
    format: 'text',
    shared: 'local',
    ifCopied: VALID,
    ifLost: 'The next run tries to export such keys again.',
  },
  'refused-pins': {
    path: 'refused-pins.json',
    holds: 'Eight bits of the hash of each PIN that a device has refused.',
    format: 'JSON',
    version: 2,
    shared: 'local',
    ifCopied: 'It is valid in the copy too, but neither folder learns of later refusals in the other.',
    ifLost: 'keyferry may try a refused PIN once more, which brings the token closer to locking.',
  },
  'refused-pins-lock': lock('refused-pins.lock.db', 'The lock of the refused PINs.'),
  'login-lock': lock('login-*.lock.db', 'The lock that lets one process at a time try a PIN on a token.'),
  claim: {
    path: 'targets/*',
    holds: 'The keys and files that running processes use, as locks and salted digests.',
    format: 'lock',
    shared: 'local',
    ifCopied: 'It locks nothing there.',
    ifLost: 'Nothing is lost, unless a process is running.',
  },
  'device-host': {
    path: 'device-hosts/*.json',
    holds: 'A process that calls a PKCS#11 module for keyferry.',
    format: 'JSON',
    shared: 'local',
    ifCopied: 'It is valid only while that process lives on this computer.',
    ifLost: 'After a kill, keyferry does not wait for the last call of that process.',
  },
  'remote-process': {
    path: 'far-processes/*.json',
    holds: 'A process that calls a device for keyferry on another host.',
    format: 'JSON',
    shared: 'local',
    ifCopied: 'The copy ends that process too, once the command that started it has ended.',
    ifLost: 'After a lost connection, keyferry does not end that process before it opens the device again.',
  },
  'device-test': {
    path: 'device-tests/*.mark',
    holds: 'The mark of the keys that `devices --test` creates on a device.',
    format: 'text',
    shared: 'local',
    ifCopied: VALID,
    ifLost: 'The next test does not delete the keys of a test that was killed.',
  },
  'device-test-lock': lock('device-tests/*.lock', 'The lock of the test of a device.'),
  'shown-notes': {
    path: 'shown-notes.txt',
    holds: 'Only from releases up to 0.8.0: digests of notes that a terminal has shown.',
    format: 'text',
    shared: 'local',
    ifCopied: VALID,
    ifLost: 'Nothing reads this file.',
  },
} as const satisfies Readonly<Record<string, StateRecord>>;

export type StateKind = keyof typeof STATE_RECORDS;

/** One text for each `*` of a path. */
type Parts<Path> = Path extends `${string}*${infer Rest}` ? [string, ...Parts<Rest>] : [];
export type KindIn<Folder extends string> = {
  [Kind in StateKind]: (typeof STATE_RECORDS)[Kind]['path'] extends `${Folder}/${string}` ? Kind : never;
}[StateKind];

export const STATE_KINDS = Object.keys(STATE_RECORDS) as readonly StateKind[];

export const stateRecord = (kind: StateKind): StateRecord => STATE_RECORDS[kind];

/** Returns the path of one record. `parts` replace the `*` of its kind. */
export function statePath<Kind extends StateKind>(
  home: string,
  kind: Kind,
  ...parts: Parts<(typeof STATE_RECORDS)[Kind]['path']>
): string {
  const rest: string[] = [...parts];
  return join(
    home,
    stateRecord(kind).path.replaceAll('*', () => rest.shift() ?? ''),
  );
}

/** Returns the innermost folder that has all records of a kind. `names` lead to a file or folder in it. */
export function stateFolder(home: string, kind: StateKind, ...names: readonly string[]): string {
  const [fixed] = stateRecord(kind).path.split('*');
  return join(home, posix.dirname(`${fixed}-`), ...names);
}

/** Returns the name of a record in the folder of its run. */
export const nameInRun = (kind: KindIn<'runs'>): string => posix.basename(stateRecord(kind).path);

/** The kinds that computers exchange through a database. */
export const EXCHANGED_KINDS = STATE_KINDS.filter((kind) =>
  ['merged', 'per-computer'].includes(stateRecord(kind).shared),
);

/** Returns the kind in the name of a file of the ledger. A newer release can have kinds that the table lacks. */
export const ledgerKindOf = (name: string): string | undefined => /^([a-z-]+)-[0-9a-f]{16}\.jsonl$/.exec(name)?.[1];

/** A database has only records in the form of the ledger, so the answers of a computer travel under this name. */
export const SHARED_ANSWERS = 'parcel-answers-0000000000000000.jsonl';

/** True if each computer has its own version of the record with this name. */
export function isPerComputer(name: string): boolean {
  const kind = EXCHANGED_KINDS.find((each) => each === ledgerKindOf(name));
  return kind !== undefined && stateRecord(kind).shared === 'per-computer';
}
