/**
 * Enforces `channel_binding=require` like libpq: the login must be SCRAM-SHA-256-PLUS, which ties the password to the
 * TLS connection (https://www.postgresql.org/docs/current/libpq-connect.html). The client library only prefers it.
 */
import type { Client } from 'pg';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';

export function requiresChannelBinding(url: URL, fromEnvironment: string | undefined): boolean {
  const mode = url.searchParams.get('channel_binding') ?? (fromEnvironment || 'prefer');
  if (['disable', 'prefer', 'require'].includes(mode)) return mode === 'require';
  throw new KeyferryError('usage', 'channel_binding of the journal must be disable, prefer or require.');
}

/** Both methods throw `journal-unreachable`. */
export interface LoginWatch {
  /** Call it before the password is used. */
  requireOffered(): void;
  /** Call it after the login, because a server can accept a client without any proof. */
  requireCompleted(): void;
}

/** `client` must not be connected yet. */
export function watchChannelBinding(client: Client): LoginWatch {
  let [isOffered, isCompleted] = [false, false];
  client.connection.on('authenticationSASL', ({ mechanisms }: { readonly mechanisms: readonly string[] }) => {
    isOffered = mechanisms.includes('SCRAM-SHA-256-PLUS');
  });
  for (const request of ['authenticationCleartextPassword', 'authenticationMD5Password'])
    client.connection.on(request, () => {
      isOffered = false;
    });
  // The client library checks the signature in this message.
  client.connection.on('authenticationSASLFinal', () => {
    isCompleted = isOffered;
  });
  const demand = (isBound: boolean): void => {
    if (isBound) return;
    const message = `The database at ${client.host} has not used channel binding, which channel_binding=require demands. Nothing was stored.`;
    const hint = 'Enable TLS in the server, and give this user the method scram-sha-256 in pg_hba.conf.';
    throw new KeyferryError('journal-unreachable', message, { scope: 'run', hint });
  };
  return { requireOffered: () => demand(isOffered), requireCompleted: () => demand(isCompleted) };
}
