/**
 * Runs a private PostgreSQL server for tests: its own data folder, its own loopback port, and no connection with a
 * server of this machine. Tests look at tables with the `pg` client, without keyferry's code.
 */
import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { chownSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import pg from 'pg';
import { PROGRAMS } from '../../../scripts/test-programs.mjs';

const PLACES = PROGRAMS.find(({ debianPackage }) => debianPackage === 'postgresql')?.places ?? [];

/** May do everything in the server. Like all users except the next one, it needs no password. */
const OWNER = 'keyferry';
/** May do everything too, with its password. */
export const GUARDED = { user: 'guarded', password: 'pg-password-58203417' };

/** PostgreSQL takes the first line that fits. */
const ACCESS = `local all all scram-sha-256
host all ${GUARDED.user} 127.0.0.1/32 scram-sha-256
host all all 127.0.0.1/32 trust
`;

/** Tests need no data after a power failure. */
const SETTINGS = {
  listen_addresses: '127.0.0.1',
  fsync: 'off',
  shared_buffers: '16MB',
  max_connections: '60',
};

/**
 * Systems take the ports of outgoing connections from 32768 on. While the server is down, nothing else gets a port
 * below.
 */
const PORTS = [20_000, 32_000] as const;
const PORT_ATTEMPTS = 10;

const POLL_MS = 50;

/**
 * `fast` ends all connections and writes everything down. `crash` ends the server as if it had failed; it recovers when
 * it starts again.
 */
const SIGNALS = { fast: 'SIGINT', crash: 'SIGQUIT' } as const;
export type Shutdown = keyof typeof SIGNALS;

type Row = Readonly<Record<string, unknown>>;

export interface TestDatabase {
  readonly name: string;
  /** For `--journal`. `parameters` are added behind a question mark. */
  url(parameters?: Readonly<Record<string, string | number>>): string;
  query(sql: string, values?: readonly unknown[]): Promise<readonly Row[]>;
  /** Runs a file that `pg_dump` has written. */
  load(dump: string): Promise<void>;
  /** Repeats the query until it returns a row. The pauses leave the processor to the process that writes the row. */
  untilRow(sql: string): Promise<void>;
  /** The number of rows of every table that is not PostgreSQL's own, by name. */
  countRows(): Promise<Readonly<Record<string, number>>>;
}

export class PostgresServer {
  readonly #dir: string;
  readonly #data: string;
  readonly #user: Identity;
  #port = 0;
  #running: { readonly child: ChildProcess; readonly ended: Promise<void> } | null = null;
  #databases = 0;

  private constructor() {
    this.#user = unprivilegedUser();
    // The other user cannot enter the tests' own temporary folder.
    const parent = this.#user.uid !== undefined && existsSync('/dev/shm') ? '/dev/shm' : tmpdir();
    this.#dir = mkdtempSync(join(parent, 'keyferry-postgres-'));
    this.#data = join(this.#dir, 'data');
    if (this.#user.uid !== undefined) chownSync(this.#dir, this.#user.uid, this.#user.gid ?? 0);
  }

  /** Takes about two seconds, so start one server for a test file, and make a database for each test. */
  static async start(): Promise<PostgresServer> {
    const server = new PostgresServer();
    try {
      const options = ['--auth=trust', `--username=${OWNER}`, '--encoding=UTF8', '--no-locale', '--no-sync'];
      await promisify(execFile)(program('initdb'), [...options, '-D', server.#data], server.#surroundings());
      writeFileSync(join(server.#data, 'pg_hba.conf'), ACCESS);
      await server.#startOnFreePort();
      const { user, password } = GUARDED;
      await server.#query('postgres', `CREATE ROLE ${user} LOGIN SUPERUSER PASSWORD '${password}'`);
      return server;
    } catch (error) {
      await server.close();
      throw error;
    }
  }

  get port(): number {
    return this.#port;
  }

  /** Through the socket in this folder, every user needs a password. */
  get socketFolder(): string {
    return this.#dir;
  }

  async createDatabase(): Promise<TestDatabase> {
    this.#databases += 1;
    const name = `test_${this.#databases}`;
    await this.#query('postgres', `CREATE DATABASE ${name}`);
    const query: TestDatabase['query'] = (sql, values) => this.#query(name, sql, values);
    return {
      name,
      query,
      url: (parameters = {}) => {
        const url = new URL(`postgres://${OWNER}@127.0.0.1:${this.#port}/${name}`);
        for (const [key, value] of Object.entries(parameters)) url.searchParams.set(key, String(value));
        return url.href;
      },
      load: async (dump) => {
        const connection = ['--host=127.0.0.1', `--port=${this.#port}`, `--username=${OWNER}`, `--dbname=${name}`];
        await promisify(execFile)(program('psql'), [...connection, '--no-psqlrc', '--set=ON_ERROR_STOP=1', '-f', dump]);
      },
      untilRow: async (sql) => {
        while ((await query(sql)).length === 0) await sleep(POLL_MS);
      },
      countRows: async () => {
        const tables = await query(
          `SELECT format('%I.%I', schemaname, tablename) AS path, tablename AS name FROM pg_tables
            WHERE schemaname NOT IN ('pg_catalog', 'information_schema')`,
        );
        const counts: Record<string, number> = {};
        for (const table of tables) {
          const [row] = await query(`SELECT count(*)::int AS rows FROM ${table.path}`);
          counts[String(table.name)] = Number(row?.rows);
        }
        return counts;
      },
    };
  }

  /**
   * From now on, clients may use TLS. Returns the path of the server's certificate, which is for 127.0.0.1 and has
   * signed itself.
   */
  async useTls(issuer: readonly string[] = []): Promise<string> {
    const [certificate, key] = ['server.crt', 'server.key'].map((name) => join(this.#data, name)) as [string, string];
    const request = ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-days', '1', '-subj', '/CN=localhost'];
    const names = ['-addext', 'subjectAltName=IP:127.0.0.1'];
    execFileSync('openssl', [...request, ...names, ...issuer, '-out', certificate, '-keyout', key], {
      ...this.#surroundings(),
      stdio: 'ignore',
    });
    await this.#query('postgres', 'ALTER SYSTEM SET ssl = on');
    await this.stop();
    await this.startAgain();
    return certificate;
  }

  /**
   * Like `useTls`, but an authority issues the certificate. Returns the path of the authority's certificate.
   * OpenSSL 3.6 does not look for a self-signed certificate in a revocation list.
   */
  async useIssuedTls(): Promise<string> {
    const options = { ...this.#surroundings(), cwd: this.#data, stdio: 'ignore' } as const;
    const request = ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-days', '1'];
    execFileSync('openssl', [...request, '-subj', '/CN=Authority', '-out', 'ca.crt', '-keyout', 'ca.key'], options);
    await this.useTls(['-CA', join(this.#data, 'ca.crt'), '-CAkey', join(this.#data, 'ca.key')]);
    return join(this.#data, 'ca.crt');
  }

  /** Call it after `useIssuedTls`. Returns the path of a new revocation list of the authority. */
  revocationList(isRevoked: boolean): string {
    const stem = join(this.#data, isRevoked ? 'revoked' : 'valid');
    const options = { ...this.#surroundings(), cwd: this.#data, stdio: 'ignore' } as const;
    writeFileSync(`${stem}.txt`, '');
    writeFileSync(`${stem}.cnf`, `[ca]\ndefault_ca = own\n[own]\ndatabase = ${stem}.txt\ndefault_md = sha256\n`);
    const authority = ['ca', '-config', `${stem}.cnf`, '-cert', 'ca.crt', '-keyfile', 'ca.key'];
    if (isRevoked) execFileSync('openssl', [...authority, '-revoke', 'server.crt'], options);
    execFileSync('openssl', [...authority, '-gencrl', '-crldays', '1', '-out', `${stem}.crl`], options);
    return `${stem}.crl`;
  }

  /** True if psql can connect with this address and these variables. */
  acceptsPsql(url: string, env: Readonly<Record<string, string>>): Promise<boolean> {
    const options = { env: { HOME: this.#dir, PATH: process.env.PATH, ...env } };
    return new Promise((resolve) =>
      execFile(program('psql'), ['--no-psqlrc', '--no-password', '-c', 'SELECT 1', url], options, (error) =>
        resolve(error === null),
      ),
    );
  }

  /** Resolves when the process has ended. */
  async stop(how: Shutdown = 'fast'): Promise<void> {
    if (this.#running === null) return;
    const { child, ended } = this.#running;
    child.kill(SIGNALS[how]);
    await ended;
  }

  /** On the same port, with the same data. Resolves when the server accepts connections. */
  async startAgain(): Promise<void> {
    if (this.#running !== null) throw new Error('the server is running');
    await this.#start();
  }

  /** Stops the server and deletes its data. */
  async close(): Promise<void> {
    await this.stop('crash');
    rmSync(this.#dir, { recursive: true, force: true });
  }

  async #startOnFreePort(): Promise<void> {
    for (let attempt = 1; ; attempt += 1) {
      this.#port = randomInt(...PORTS);
      try {
        await this.#start();
        return;
      } catch (error) {
        if (attempt === PORT_ATTEMPTS || !String(error).includes('could not bind')) throw error;
      }
    }
  }

  #start(): Promise<void> {
    const settings = Object.entries({
      ...SETTINGS,
      port: this.#port,
      unix_socket_directories: this.socketFolder,
    }).flatMap(([name, value]) => ['-c', `${name}=${value}`]);
    const child = spawn(program('postgres'), ['-D', this.#data, ...settings], {
      ...this.#surroundings(),
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    // A test process that ends without `close` leaves no server behind.
    const killWithUs = (): unknown => child.kill('SIGQUIT');
    process.once('exit', killWithUs);
    return new Promise((resolve, reject) => {
      let log = '';
      const ended = new Promise<void>((end) => {
        const settle = (cause: string): void => {
          process.removeListener('exit', killWithUs);
          this.#running = null;
          reject(new Error(`PostgreSQL ended before it was ready: ${cause}\n${log}`));
          end();
        };
        child.once('error', (error) => settle(error.message));
        child.once('close', (code, signal) => settle(String(code ?? signal)));
      });
      this.#running = { child, ended };
      child.stderr.setEncoding('utf8').on('data', (text: string) => {
        log = `${log}${text}`.slice(-10_000);
        if (log.includes('ready to accept connections')) resolve();
      });
    });
  }

  /** A connection for each query, because the server may have restarted since the last one. */
  async #query(database: string, sql: string, values: readonly unknown[] = []): Promise<readonly Row[]> {
    const client = new pg.Client({ host: '127.0.0.1', port: this.#port, user: OWNER, database });
    await client.connect();
    try {
      return (await client.query(sql, [...values])).rows;
    } finally {
      await client.end();
    }
  }

  #surroundings() {
    return { ...this.#user, cwd: this.#dir, env: { PATH: process.env.PATH ?? '', LC_ALL: 'C', TZ: 'UTC' } };
  }
}

interface Identity {
  readonly uid?: number;
  readonly gid?: number;
}

/** PostgreSQL refuses to run as root. */
function unprivilegedUser(): Identity {
  if (process.getuid?.() !== 0) return {};
  const [uid, gid] = ['-u', '-g'].map((option) => Number(execFileSync('id', [option, 'nobody'], { encoding: 'utf8' })));
  return { uid, gid };
}

function program(name: string): string {
  const place = PLACES.find((path) => existsSync(path));
  if (place === undefined) throw new Error(`none of ${PLACES.join(', ')} is there: install postgresql`);
  return join(dirname(place), name);
}
