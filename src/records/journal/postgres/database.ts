/**
 * Connects to the PostgreSQL database with the journals. Creates the tables if they are missing. Errors say whether the
 * database is gone, or has refused a statement.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client, QueryResult } from 'pg';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { SCHEMA_VERSION } from '../sqlite/schema.ts';
import { connect, isRefusedLogin, lacksTls } from './connect.ts';
import { certificateAdvice, NO_TLS_ADVICE, withDifference } from './tls-advice.ts';
import { applyMode, givenMode } from './tls-mode.ts';

/**
 * - `targets`: the serial numbers of the devices that the run changes.
 * - `next_item`: the first item that no machine has taken yet, or null while only the owner works.
 * - `ranges`: items that a machine has taken and not finished.
 * - `ticket`: the number that the writer gave to the entry before it knew its place.
 * - `until`: when a process seems to be dead if it gives no sign of life.
 * - `version`: the version of the newest journal, and of these tables (SCHEMA_VERSION or RECORDS_VERSION).
 * - `is_doubted`: the process has seemed to be dead, and got time for one more sign of life.
 */
const CREATE_TABLES = `
  CREATE TABLE keyferry.runs (run text PRIMARY KEY, last_seq bigint NOT NULL, items integer NOT NULL, next_item integer,
    targets text[]);
  CREATE TABLE keyferry.holders (
    run text REFERENCES keyferry.runs ON DELETE CASCADE, id text, name text NOT NULL, is_owner boolean NOT NULL, until timestamptz NOT NULL,
    lease interval NOT NULL, is_doubted boolean NOT NULL DEFAULT false, PRIMARY KEY (run, id)
  );
  CREATE TABLE keyferry.ranges (
    run text REFERENCES keyferry.runs ON DELETE CASCADE, first integer, last integer NOT NULL, holder text NOT NULL, PRIMARY KEY (run, first)
  );
  CREATE TABLE keyferry.items (
    run text REFERENCES keyferry.runs ON DELETE CASCADE, idx integer, line text NOT NULL, PRIMARY KEY (run, idx)
  );
  CREATE TABLE keyferry.entries (
    run text REFERENCES keyferry.runs ON DELETE CASCADE, seq bigint, at bigint NOT NULL, hash bytea NOT NULL, payload text NOT NULL,
    writer text NOT NULL, ticket bigint NOT NULL, PRIMARY KEY (run, seq)
  );
  CREATE TABLE keyferry.messages (
    id bigserial PRIMARY KEY, run text REFERENCES keyferry.runs ON DELETE CASCADE, message text NOT NULL
  );
  CREATE TABLE keyferry.version (version integer NOT NULL);
  INSERT INTO keyferry.version VALUES (${SCHEMA_VERSION});
`;

/**
 * The version of a database that has records of the ledger; see shared-records.ts. Releases up to 0.5.0 would destroy
 * keys without a look at these records, and refuse this version. The next version of journals must be higher.
 */
export const RECORDS_VERSION = 3;

/** The number only has to be the same for all processes that create tables. */
export const LOCK_TABLES = 'SELECT pg_advisory_xact_lock(1264937318)';

export type Query = (text: string, values?: readonly unknown[]) => Promise<QueryResult>;

/** How long a process keeps its work after its last sign of life. The URL parameter `keyferry_lease` changes it. */
const LEASE_SECONDS = 15;
/** How long a run waits for a database that is gone. Afterwards it stops, and can be resumed. */
const OUTAGE_MS = 300_000;
const RETRY_MS = 1_000;
const ANSWER_MS = 30_000;
const IDLE_MS = 5_000;

/**
 * Errors that pass: the connection was lost (08), transactions disturbed each other (40), the disk is full or there are
 * too many connections (53), the server starts, stops or has a damaged disk (57, 58), this process was stopped within a
 * transaction (25P03), or another server is about to take over (25006). Other codes of five characters mean that the
 * server has refused a statement. 08P01 names an error of the protocol, but PgBouncer also reports an outage with it
 * (https://github.com/pgbouncer/pgbouncer, src/proto.c).
 */
const PASSING = /^(08|40|53|57|58|25P03|25006)/;

export const INSUFFICIENT_PRIVILEGE = '42501';
const LOGIN_ADVICE =
  'Check the user of the address, its password in ~/.pgpass or PGPASSWORD, and its line in pg_hba.conf. A run goes on with: keyferry resume';
const SCHEMA_ADVICE =
  'Ask the owner of the database to run: CREATE SCHEMA keyferry AUTHORIZATION "USER", with the user of the address.';

/**
 * The databases in which this process has seen the tables. If they are missing later, or the whole database (3D000),
 * somebody is restoring a backup. This needs an empty database.
 */
const prepared = new Set<string>();

export class Database {
  readonly leaseMs: number;
  /**
   * How many milliseconds the clock of this machine is ahead of the clock of the database. Measured with each
   * connection. The time until the answer came is not counted as a difference.
   */
  clockAheadMs = 0;
  readonly #url: URL;
  /** As the operator has given it. */
  readonly #sslMode: string | undefined;
  #client: Promise<Client> | null = null;
  #begin = 'BEGIN';
  #outageMs = OUTAGE_MS;
  #isGone = false;
  /** A refused login is not repeated, because a directory behind the server may lock the user. */
  #refusedLogin: KeyferryError | undefined;
  /** Called once for each time that the database is gone while somebody waits for it. */
  onOutage: (text: string) => void = () => undefined;
  /** One transaction at a time, because all of them use the same connection. */
  #last: Promise<unknown> = Promise.resolve();

  /**
   * Throws `usage` if the text is no such URL, or if it contains a password, which other users could see in the list of
   * processes.
   */
  constructor(text: string) {
    const url = URL.canParse(text) ? new URL(text) : null;
    if (/^postgres(ql)?:\/\/[^/?]*,/.test(text))
      throw new KeyferryError('usage', 'The address of the journal names several hosts, but keyferry uses one.', {
        hint: 'Use a name that always leads to the server that accepts changes.',
      });
    if (url === null || !/^postgres(ql)?:$/.test(url.protocol))
      throw new KeyferryError('usage', 'The journal needs an address such as postgres://USER@HOST/DATABASE.');
    if (url.password !== '' || url.searchParams.has('password'))
      throw new KeyferryError('usage', 'The address of the journal contains a password, which other users could see.', {
        hint: 'Put the password into the file ~/.pgpass or the variable PGPASSWORD, and leave it out here.',
      });
    const seconds = Number(url.searchParams.get('keyferry_lease') ?? LEASE_SECONDS);
    if (!(seconds >= 1 && seconds <= 3_600))
      throw new KeyferryError('usage', 'keyferry_lease must be a number of seconds from 1 to 3600.');
    this.leaseMs = 1_000 * seconds;
    url.searchParams.delete('keyferry_lease');
    this.#sslMode = givenMode(url);
    applyMode(url, this.#sslMode);
    this.#url = url;
  }

  readonly query: Query = (text, values) => this.#inTurn((query) => query(text, values));

  transaction<T>(work: (query: Query) => Promise<T>): Promise<T> {
    return this.#inTurn(async (query) => {
      await query(this.#begin);
      try {
        const result = await work(query);
        await query('COMMIT');
        return result;
      } catch (error) {
        await query('ROLLBACK').catch(() => undefined);
        throw error;
      }
    });
  }

  /** Repeats work that may happen twice until the database answers. */
  async withRetry<T>(work: () => Promise<T>): Promise<T> {
    for (const start = performance.now(); ; ) {
      try {
        const result = await work();
        this.#isGone = false;
        return result;
      } catch (error) {
        const isPassing = error instanceof KeyferryError && error.scope === 'transient';
        if (!isPassing || performance.now() - start > this.#outageMs) throw error;
        if (!this.#isGone) this.onOutage(`${error.message} The run waits up to ${OUTAGE_MS / 60_000} minutes for it.`);
        this.#isGone = true;
        await sleep(RETRY_MS);
      }
    }
  }

  /** Like `transaction`, for work that may happen twice. */
  transactionWithRetry<T>(work: (query: Query) => Promise<T>): Promise<T> {
    return this.withRetry(() => this.transaction(work));
  }

  stopWaiting(): void {
    this.#outageMs = 0;
  }

  async close(): Promise<void> {
    const client = this.#client;
    this.#client = null;
    await (await client?.catch(() => null))?.end().catch(() => undefined);
  }

  #inTurn<T>(work: (query: Query) => Promise<T>): Promise<T> {
    const turn = this.#last.then(async () => {
      if (this.#refusedLogin !== undefined) throw this.#refusedLogin;
      this.#client ??= this.#connect().catch((error: unknown) => {
        this.#client = null;
        throw error;
      });
      try {
        const client = await this.#client;
        return await work((text, values = []) => client.query(text, [...values]));
      } catch (cause) {
        if (cause instanceof KeyferryError) throw cause;
        const code = cause instanceof Error && 'code' in cause ? String(cause.code) : '';
        const isBeingRestored = code === '3D000' && prepared.has(this.#place);
        // Codes of the system, such as EPIPE, can look like an SQLSTATE. Only errors of the server have a severity.
        const isRefused = cause instanceof Error && 'severity' in cause && !PASSING.test(code) && !isBeingRestored;
        await this.close();
        const text = cause instanceof Error ? cause.message || code : String(cause);
        // The client says this when the connection was lost between two queries.
        const reason = text.includes('not queryable') ? 'the connection was lost' : text;
        const error = new KeyferryError(
          'journal-unreachable',
          `The database ${this.#place} cannot be used: ${reason}.`,
          {
            cause,
            scope: isRefused || isRefusedLogin(cause) ? 'run' : 'transient',
            hint: this.#adviceFor(cause, code),
          },
        );
        if (isRefusedLogin(cause)) this.#refusedLogin = error;
        throw error;
      }
    });
    this.#last = turn.catch(() => undefined);
    return turn;
  }

  #adviceFor(cause: unknown, code: string): string | undefined {
    if (code === INSUFFICIENT_PRIVILEGE) return SCHEMA_ADVICE;
    if (isRefusedLogin(cause)) return LOGIN_ADVICE;
    const advice = lacksTls(cause) ? NO_TLS_ADVICE : certificateAdvice(code, this.#url);
    return advice && withDifference(advice, this.#sslMode);
  }

  async #connect(): Promise<Client> {
    const client = await connect(this.#url, ANSWER_MS);
    try {
      // Another connection of this process may create the tables while this one asks for them.
      const wasPrepared = prepared.has(this.#place);
      // to_regclass would remember that the table is missing, even after another process has created it.
      const isThere = async (): Promise<boolean> =>
        (await client.query("SELECT FROM pg_tables WHERE schemaname = 'keyferry' AND tablename = 'version'"))
          .rowCount === 1;
      if (!(await isThere())) {
        if (wasPrepared)
          throw new KeyferryError('journal-unreachable', `The database ${this.#place} has lost its tables.`, {
            scope: 'transient',
          });
        await client.query('BEGIN');
        await client.query(LOCK_TABLES);
        if (!(await isThere())) await createTables(client);
        await client.query('COMMIT');
      }
      const before = Date.now();
      const { rows } = await client.query(
        `SELECT version, floor(extract(epoch FROM clock_timestamp()) * 1000) AS now, current_setting('synchronous_commit') AS sync
          FROM keyferry.version`,
      );
      this.clockAheadMs = Math.max(0, before - Number(rows[0]?.now)) + Math.min(0, Date.now() - Number(rows[0]?.now));
      // A process that is stopped within a transaction would otherwise keep the run locked for all machines. These
      // settings end with their transaction, because PgBouncer may give the next one to another connection.
      this.#begin = `BEGIN; SET LOCAL idle_in_transaction_session_timeout = ${Math.min(this.leaseMs, IDLE_MS)}`;
      // An entry counts only when it is on disk, and an administrator can disable that for a user.
      if (rows[0]?.sync === 'off') this.#begin += '; SET LOCAL synchronous_commit = on';
      prepared.add(this.#place);
      if (Number(rows[0]?.version) <= Math.max(SCHEMA_VERSION, RECORDS_VERSION)) return client;
      throw new KeyferryError('journal-newer', `A newer version of keyferry uses the database ${this.#place}.`);
    } catch (error) {
      await client.end().catch(() => undefined);
      throw error;
    }
  }

  /** The address without the user. A socket is a folder in the parameter `host`. */
  get #place(): string {
    return `${this.#url.host || (this.#url.searchParams.get('host') ?? '')}${this.#url.pathname}`;
  }
}

/** An administrator may have created the schema, because only the owner of a database has the right to do that. */
async function createTables(client: Client): Promise<void> {
  const { rows } = await client.query(
    `SELECT current_setting('server_encoding') AS encoding,
      EXISTS (SELECT FROM pg_namespace WHERE nspname = 'keyferry') AS has_schema`,
  );
  if (rows[0]?.encoding !== 'UTF8')
    throw new KeyferryError(
      'journal-unreachable',
      `The database has the encoding ${rows[0]?.encoding}, which cannot store every label. Nothing was changed.`,
      { scope: 'run', hint: "Create one with: CREATE DATABASE keyferry ENCODING 'UTF8' TEMPLATE template0" },
    );
  if (rows[0].has_schema !== true) await client.query('CREATE SCHEMA keyferry');
  await client.query(CREATE_TABLES);
}
