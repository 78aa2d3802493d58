/** How keyferry connects to the database of a journal: like psql, as far as its users can see it. */

import { chmodSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { rootCertificates } from 'node:tls';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { Database } from '../../../src/records/journal/postgres/database.ts';
import { passwordFor } from '../../../src/records/journal/postgres/password.ts';
import { startCli } from '../../support/cli/built-cli.ts';
import { runCli } from '../../support/cli/cli-in-process.ts';
import { GUARDED, PostgresServer } from '../../support/hosts/postgres.ts';
import { errorOf } from '../../support/hosts/shared-fixture.ts';
import { temporaryFolder } from '../../support/runner/temporary-folder.ts';

const dir = temporaryFolder();
const passwords = join(dir, 'passwords');
let server: PostgresServer;
beforeAll(async () => {
  server = await PostgresServer.start();
});
afterAll(async () => {
  await server.close();
  rmSync(dir, { recursive: true });
});

const runsIn = (journal: string, env = {}) =>
  runCli(['runs', '--json', '--journal', journal], { cwd: dir, env: { PGPASSFILE: passwords, ...env } });

/** Asks the database through keyferry's own connection. */
async function ask(url: string, sql: string): Promise<unknown> {
  const database = new Database(url);
  try {
    return await database.transaction(async (query) => Object.values((await query(sql)).rows[0] ?? {})[0]);
  } finally {
    await database.close();
  }
}

test('a password comes from the password file, through the network and through a socket', async () => {
  const { name, query } = await server.createDatabase();
  await query(`CREATE ROLE "a:b" LOGIN SUPERUSER PASSWORD 'x\\y:z'`);
  const [tcp, socket] = [
    `127.0.0.1:${server.port}/${name}`,
    `/${name}?host=${server.socketFolder}&port=${server.port}`,
  ];
  const lines = [
    '# comment',
    `other:*:*:*:wrong`,
    '*:*:*:a\\:b:x\\\\y\\:z',
    `*:${server.port}:${name}:guarded:${GUARDED.password}`,
  ];
  writeFileSync(passwords, lines.join('\r\n'), { mode: 0o600 });
  for (const url of [
    `postgres://guarded@${tcp}`,
    `postgres://${socket}&user=guarded`,
    `postgres://${socket}&user=a%3Ab`,
  ])
    expect(await runsIn(url)).toMatchObject({ code: 0, stderr: '' });

  chmodSync(passwords, 0o644);
  expect(errorOf(await runsIn(`postgres://guarded@${tcp}`))).toMatchObject({ code: 'file-unsafe' });
  const missing = errorOf(await runsIn(`postgres://guarded@${tcp}`, { PGPASSFILE: join(dir, 'none') }));
  expect(missing).toMatchObject({
    code: 'journal-unreachable',
    hint: expect.stringContaining(`127.0.0.1:${server.port}:${name}:guarded:`),
  });
});

test('a connection is encrypted as soon as the server can do that', async () => {
  const database = await server.createDatabase();
  const isEncrypted = () => ask(database.url(), 'SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()');
  expect(await isEncrypted()).toBe(false);
  const hintFor = async (url: string) => errorOf(await runsIn(url)).hint;
  expect(await hintFor(database.url({ sslmode: 'prefer' }))).toContain('sslmode=disable');
  const sslrootcert = await server.useTls();
  expect(await isEncrypted()).toBe(true);

  // These modes check less in psql. A refusal says what the address lacks.
  const otherRoot = join(dir, 'other-root.pem');
  writeFileSync(otherRoot, rootCertificates[0] ?? '');
  for (const sslmode of ['prefer', 'require', 'verify-ca']) {
    expect(await hintFor(database.url({ sslmode }))).toMatch(
      new RegExp(`add sslrootcert=FILE.*${sslmode} as verify-full`),
    );
    expect(await hintFor(database.url({ sslmode, sslrootcert: otherRoot }))).toContain(`to ${otherRoot}`);
    const complete = database.url({ sslmode, sslrootcert });
    expect(await hintFor(complete.replace('127.0.0.1', '127.1'))).toMatch(/^Write a host name/);
    expect(await runsIn(complete)).toMatchObject({ code: 0 });
  }
});

test('a server on another host gets nothing before it is verified, unless the address disables TLS', async () => {
  const own = await PostgresServer.start();
  const sent: Buffer[] = [];
  const relay = createServer((client) => {
    const upstream = connect({ port: own.port, host: '127.0.0.1' }).on('error', () => client.destroy());
    client.on('data', (data: Buffer) => sent.push(data)).on('error', () => upstream.destroy());
    client.pipe(upstream).pipe(client);
  });
  await new Promise<void>((resolve) => relay.listen(0, '127.0.0.2', resolve));
  onTestFinished(() => own.close().finally(() => relay.close()));
  const { name } = await own.createDatabase();
  const { port } = relay.address() as AddressInfo;
  const url = `postgres://keyferry@127.0.0.2:${port}/${name}`;
  for (const each of [url, `${url}?sslmode=allow`, `postgres://keyferry@localhost:${port}/${name}?host=127.0.0.2`])
    expect(errorOf(await runsIn(each)).hint).toContain('sslmode=disable');
  await own.useTls();
  expect(errorOf(await runsIn(url)).hint).toContain('sslrootcert=FILE');
  expect(Buffer.concat(sent).includes(name)).toBe(false);
  expect(await runsIn(`${url}?sslmode=disable`)).toMatchObject({ code: 0 });
  const local = `postgres://keyferry@127.0.0.1:${own.port}/${name}`;
  expect(errorOf(await runsIn(`${local}?sslrootcert=system`)).hint).toContain('sslrootcert=FILE');
});

test.each(['sslmode=verify_full', 'sslmode=', 'sslmode=no-verify', 'sslMode=require', 'ssl=0', 'host=a&host=b'])(
  'an address with %s is refused',
  (parameters) => {
    const usage = expect.objectContaining({ code: 'usage' });
    expect(() => new Database(`postgres://me@127.0.0.1/db?${parameters}`)).toThrow(usage);
  },
);

test('an entry is on disk when the database has confirmed it, also if the user has disabled that', async () => {
  const database = await server.createDatabase();
  await database.query(`ALTER DATABASE ${database.name} SET synchronous_commit = off`);
  expect(await ask(database.url(), 'SHOW synchronous_commit')).toBe('on');
  expect(await ask(database.url(), 'SHOW idle_in_transaction_session_timeout')).toBe('5s');
});

test('the first message contains only what PgBouncer accepts', async () => {
  const messages: Buffer[] = [];
  const bouncer = createServer((socket) =>
    socket.on('data', (data) => {
      messages.push(data);
      // The first message asks for encryption.
      if (messages.length === 1) socket.write('N');
      else socket.destroy();
    }),
  );
  await new Promise<void>((resolve) => bouncer.listen(0, '127.0.0.1', resolve));
  const { port } = bouncer.address() as AddressInfo;
  await expect(ask(`postgres://me@127.0.0.1:${port}/db`, 'SELECT 1')).rejects.toThrow();
  bouncer.close();
  const fields = messages.at(-1)?.subarray(8).toString().split('\0') ?? [];
  expect(fields.filter((_, index) => index % 2 === 0 && fields[index] !== '').sort()).toEqual([
    'application_name',
    'client_encoding',
    'database',
    'user',
  ]);
});

test('a user who may not create a schema can use one that an administrator has created', async () => {
  const { name, query } = await server.createDatabase();
  await query('CREATE ROLE guest LOGIN');
  const url = `postgres://guest@127.0.0.1:${server.port}/${name}`;
  const refused = errorOf(await runsIn(url));
  expect(refused).toMatchObject({
    code: 'journal-unreachable',
    hint: expect.stringContaining('CREATE SCHEMA keyferry'),
  });
  await query('CREATE SCHEMA keyferry AUTHORIZATION guest');
  expect(await runsIn(url)).toMatchObject({ code: 0, stderr: '' });
});

test('a database that cannot store every label, and an address with two hosts, are refused', async () => {
  const { query } = await server.createDatabase();
  await query("CREATE DATABASE latin ENCODING 'LATIN1' TEMPLATE template0");
  const latin = errorOf(await runsIn(`postgres://keyferry@127.0.0.1:${server.port}/latin`));
  expect(latin).toMatchObject({ code: 'journal-unreachable', message: expect.stringContaining('LATIN1') });
  for (const hosts of ['one,two', 'one:5432,two:5432'])
    expect(errorOf(await runsIn(`postgres://me@${hosts}/db`))).toMatchObject({
      code: 'usage',
      message: expect.stringContaining('several hosts'),
    });
});

test('an error of the socket is a lost connection, although its code looks like one of the server', async () => {
  const database = new Database((await server.createDatabase()).url());
  const broken = Object.assign(new Error('write EPIPE'), { code: 'EPIPE', syscall: 'write' });
  await expect(database.transaction(() => Promise.reject(broken))).rejects.toMatchObject({ scope: 'transient' });
  await expect(database.transaction((query) => query('SELECT nothing'))).rejects.toMatchObject({ scope: 'run' });
  await database.close();
});

test('a run waits through an outage that PgBouncer reports as an error of the protocol', async () => {
  const database = new Database((await server.createDatabase()).url());
  const statements = ["DO $$ BEGIN RAISE 'query_wait_timeout' USING ERRCODE = '08P01'; END $$", 'SELECT 1'];
  expect(await database.transactionWithRetry((query) => query(statements.shift() ?? ''))).toMatchObject({
    rowCount: 1,
  });
  await database.close();
});

test('a line for localhost counts for the default socket folder, and for no other', () => {
  const path = join(dir, 'local-passwords');
  writeFileSync(path, 'localhost:*:*:admin1:secret\n', { mode: 0o600 });
  vi.stubEnv('PGPASSFILE', path);
  onTestFinished(() => void vi.unstubAllEnvs());
  const place = { port: 5432, database: 'keys', user: 'admin1' };
  expect(passwordFor({ ...place, host: '/var/run/postgresql' })).toBe('secret');
  expect(() => passwordFor({ ...place, host: '/srv/sockets' })).toThrow('asks for the password');
});

test('the variables for TLS and channel binding have the same effect as in psql', async () => {
  const own = await PostgresServer.start();
  onTestFinished(() => own.close());
  const { name } = await own.createDatabase();
  const expectBoth = async (user: string, parameters: string, variables: Record<string, string>, works: boolean) => {
    const url = `postgres://${user}@127.0.0.1:${own.port}/${name}?${parameters}`;
    const env = { PGPASSWORD: GUARDED.password, ...variables };
    const result = await startCli(['runs', '--json', '--journal', url], { cwd: dir, env }).result;
    expect([url, await own.acceptsPsql(url, env), result.code === 0]).toEqual([url, works, works]);
    return result.stderr;
  };
  expect(await expectBoth('guarded', 'channel_binding=require', {}, false)).toContain('channel binding');
  const PGSSLROOTCERT = await own.useIssuedTls();
  await expectBoth('guarded', 'channel_binding=require', {}, true);
  // The server trusts this user without a password.
  expect(await expectBoth('keyferry', '', { PGCHANNELBINDING: 'require' }, false)).toContain('channel binding');
  await expectBoth('guarded', 'sslmode=verify-full', { PGSSLROOTCERT }, true);
  await expectBoth('guarded', '', { PGSSLMODE: 'verify-full', PGSSLROOTCERT }, true);
  await expectBoth('guarded', 'sslmode=disable', { PGSSLROOTCERT }, true);
  // The psql of Debian 12 is too old for this word.
  const ofSystem = `postgres://keyferry@127.0.0.1:${own.port}/${name}?sslrootcert=system`;
  const trusting = startCli(['runs', '--json', '--journal', ofSystem], {
    cwd: dir,
    env: { SSL_CERT_FILE: PGSSLROOTCERT },
  });
  expect(await trusting.result).toMatchObject({ code: 0 });
  const missing = { PGSSLROOTCERT: join(dir, 'no-such-file'), NODE_EXTRA_CA_CERTS: PGSSLROOTCERT };
  await expectBoth('guarded', 'sslmode=require', missing, true);
  await expectBoth('guarded', 'sslmode=verify-full', missing, false);
  await expectBoth('guarded', 'sslmode=verify-full', { NODE_TLS_REJECT_UNAUTHORIZED: '0' }, false);

  const [valid, revoked] = [own.revocationList(false), own.revocationList(true)];
  await expectBoth('guarded', `sslmode=verify-full&sslcrl=${valid}`, { PGSSLROOTCERT }, true);
  await expectBoth('guarded', 'sslmode=verify-full&sslcrl=missing.crl', { PGSSLROOTCERT }, true);
  expect(await expectBoth('guarded', 'sslmode=verify-full', { PGSSLROOTCERT, PGSSLCRL: revoked }, false)).toContain(
    'revoked',
  );
  expect(await expectBoth('guarded', 'gssencmode=require', {}, false)).toContain('GSSAPI');
});

test.each([
  ['guarded', 'scram-sha-256', undefined],
  ['guarded', '!password,!md5', undefined],
  ['keyferry', 'none', undefined],
  ['guarded', 'md5,none', 'journal-unreachable'],
  ['guarded', '!scram-sha-256', 'journal-unreachable'],
  ['keyferry', 'scram-sha-256', 'journal-unreachable'],
  ['keyferry', '!none', 'journal-unreachable'],
  ['keyferry', 'none,!md5', 'usage'],
])('the user %s with require_auth=%s gets the error %s', async (user, methods, code) => {
  const url = `postgres://${user}@127.0.0.1:${server.port}/${(await server.createDatabase()).name}`;
  const env = { PGPASSWORD: GUARDED.password };
  const result = await startCli(['runs', '--json', '--journal', `${url}?require_auth=${methods}`], { cwd: dir, env })
    .result;
  const expected = code && expect.objectContaining({ code, message: expect.stringContaining('require_auth') });
  expect(result.code === 0 ? undefined : errorOf(result)).toEqual(expected);
});

test.each([
  ['08P01', 'SASL authentication failed'],
  ['08P01', 'password authentication failed'],
  ['28P01', 'password authentication failed for user "me"'],
])('a login that is refused with %s "%s" is not repeated', async (code, message) => {
  let logins = 0;
  const pooler = createServer((socket) =>
    socket.once('data', () => {
      logins += 1;
      const fields = Buffer.from(`SFATAL\0C${code}\0M${message}\0\0`);
      socket.end(Buffer.concat([Buffer.from([0x45, 0, 0, 0, fields.length + 4]), fields]));
    }),
  );
  await new Promise<void>((resolve) => pooler.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void pooler.close());
  const database = new Database(`postgres://me@127.0.0.1:${(pooler.address() as AddressInfo).port}/db?sslmode=disable`);
  for (const _attempt of [1, 2])
    await expect(database.transactionWithRetry((query) => query('SELECT 1'))).rejects.toMatchObject({ scope: 'run' });
  expect(logins).toBe(1);
});
