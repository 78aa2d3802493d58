/**
 * Connects to a PostgreSQL server like psql. Without `sslmode` in the address, the connection is encrypted if the
 * server can do that, but nobody checks who the server is (https://www.postgresql.org/docs/current/libpq-ssl.html).
 */
import type { Client } from 'pg';
import { passwordFor, takePassword } from './password.ts';

export async function connect(url: URL, answerMs: number): Promise<Client> {
  takePassword();
  const isOpen = sslModeOf(url) === undefined;
  if (!isOpen || isSocket(url)) return await open(url, answerMs);
  try {
    return await open(url, answerMs, { rejectUnauthorized: false });
  } catch (error) {
    if (!wantsClearText(error)) throw error;
    return await open(url, answerMs, false);
  }
}

const isSocket = (url: URL): boolean => (url.searchParams.get('host') ?? '').startsWith('/');

/**
 * The server has no certificate, or does not allow this user to encrypt (28000: pg_hba.conf has no line for the
 * connection).
 */
const wantsClearText = (error: unknown): boolean =>
  lacksTls(error) || (error instanceof Error && 'code' in error && error.code === '28000');

/** The client gives this error no code. */
export const lacksTls = (error: unknown): boolean =>
  error instanceof Error && error.message.includes('does not support SSL');

export const sslModeOf = (url: URL): string | undefined => url.searchParams.get('sslmode') ?? process.env.PGSSLMODE;

async function open(url: URL, answerMs: number, ssl?: false | { readonly rejectUnauthorized: false }): Promise<Client> {
  const { default: pg } = await import('pg');
  const client = new pg.Client({
    connectionString: url.href,
    application_name: 'keyferry',
    keepAlive: true,
    connectionTimeoutMillis: answerMs,
    query_timeout: answerMs,
    ...(ssl === undefined ? {} : { ssl }),
  });
  // The client calls this when the server asks for a password. It ignores the option `password` if there is an address.
  Object.assign(client, { password: passwordFor });
  // Without a listener, a lost connection would end the process. The next query reports it.
  client.on('error', () => undefined);
  try {
    await client.connect();
    return client;
  } catch (error) {
    await client.end().catch(() => undefined);
    throw error;
  }
}
