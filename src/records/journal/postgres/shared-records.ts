/**
 * Keeps the files of each computer's ledger in the database of the journals. A version of a file never changes. When
 * its computer writes the next version, the row loses its content and stays, so that no other computer brings it back.
 */
import { promisify } from 'node:util';
import { gunzip, gzip } from 'node:zlib';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { RecordVersion } from '../shared-work.ts';
import { type Database, INSUFFICIENT_PRIVILEGE, LOCK_TABLES, type Query, RECORDS_VERSION } from './database.ts';

const CREATE_TABLE = `CREATE TABLE keyferry.records (
  digest text PRIMARY KEY, name text NOT NULL, host text NOT NULL, home text NOT NULL, content bytea
)`;

/** Each computer can have a database user of its own. All users get the rights that they have on the table of runs. */
const SELECT_GRANTS = `SELECT format('GRANT %s ON keyferry.records TO %s', privilege_type,
    CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END) AS statement
  FROM pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner))) WHERE oid = 'keyferry.runs'::regclass`;

async function hasTable(query: Query): Promise<boolean> {
  return (await query("SELECT FROM pg_tables WHERE schemaname = 'keyferry' AND tablename = 'records'")).rowCount === 1;
}

const isForbidden = (error: unknown): error is KeyferryError =>
  error instanceof KeyferryError && Object(error.cause).code === INSUFFICIENT_PRIVILEGE;

export class SharedRecords {
  readonly #database: Database;

  constructor(database: Database) {
    this.#database = database;
  }

  /** Adds the table to a database that lacks it. Call this before the other methods. */
  async list(): Promise<readonly RecordVersion[]> {
    const { query } = this.#database;
    if (!(await hasTable(query))) await this.#createTable().catch(withAdvice);
    const select = 'SELECT digest, name, host, home, content IS NULL AS "isReplaced" FROM keyferry.records';
    return (await query(`${select} ORDER BY digest`).catch(withAdvice)).rows;
  }

  /** Returns null if the version has been replaced since it was listed. */
  async read({ digest }: RecordVersion): Promise<Uint8Array | null> {
    const { rows } = await this.#database.query('SELECT content FROM keyferry.records WHERE digest = $1', [digest]);
    const content: Uint8Array | null = rows[0]?.content ?? null;
    return content && (await promisify(gunzip)(content));
  }

  /** `content` is null for a replaced version. Releases that ignore records refuse the database from then on. */
  async write({ digest, name, host, home }: RecordVersion, content: Uint8Array | null): Promise<void> {
    const packed = content && (await promisify(gzip)(content));
    const insert = async (query: Query): Promise<void> => {
      await query(
        `INSERT INTO keyferry.records VALUES ($1, $2, $3, $4, $5)
          ON CONFLICT (digest) DO UPDATE SET content = NULL WHERE excluded.content IS NULL`,
        [digest, name, host, home, packed],
      );
      await query('UPDATE keyferry.version SET version = $1 WHERE version < $1', [RECORDS_VERSION]);
    };
    await this.#database.transaction(insert).catch(withAdvice);
  }

  #createTable(): Promise<void> {
    return this.#database.transaction(async (query) => {
      await query(LOCK_TABLES);
      if (await hasTable(query)) return;
      await query(CREATE_TABLE);
      for (const { statement } of (await query(SELECT_GRANTS)).rows) await query(statement);
    });
  }
}

function withAdvice(error: unknown): never {
  if (!isForbidden(error)) throw error;
  throw new KeyferryError('journal-unreachable', error.message, {
    scope: 'run',
    hint: 'Run any command once with the owner of the schema in --journal, which creates the table keyferry.records. Your user needs SELECT, INSERT and UPDATE on that table, and UPDATE on keyferry.version.',
  });
}
