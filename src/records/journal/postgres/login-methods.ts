/**
 * Enforces `require_auth` like libpq 16 (https://www.postgresql.org/docs/current/libpq-connect.html). It keeps a server
 * from asking for the password in a weaker way. The client library does not know this setting.
 */
import type { Client } from 'pg';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { LoginWatch } from './channel-binding.ts';

const METHODS = ['password', 'md5', 'gss', 'sspi', 'scram-sha-256', 'oauth', 'none'];

/** Maps each request that the client library can answer to its method. */
const REQUESTS = {
  authenticationCleartextPassword: 'password',
  authenticationMD5Password: 'md5',
  authenticationSASL: 'scram-sha-256',
};

/** Returns null if every method is allowed. */
export function allowedMethods(url: URL, fromEnvironment: string | undefined): readonly string[] | null {
  const text = url.searchParams.get('require_auth') ?? fromEnvironment;
  if (!text) return null;
  const words = text.split(',');
  if (words.every((word) => METHODS.includes(word))) return words;
  if (words.every((word) => word.startsWith('!') && METHODS.includes(word.slice(1))))
    return METHODS.filter((method) => !words.includes(`!${method}`));
  throw new KeyferryError('usage', 'require_auth of the journal is no list of login methods.', {
    hint: `Choose from ${METHODS.join(', ')}, with commas between them. To forbid methods, put ! before each one.`,
  });
}

/** `client` must not be connected yet. */
export function watchLoginMethod(client: Client, allowed: readonly string[]): LoginWatch {
  let [method, isCompleted] = ['none', true];
  for (const [request, name] of Object.entries(REQUESTS))
    client.connection.on(request, () => {
      [method, isCompleted] = [name, name !== 'scram-sha-256'];
    });
  // The client library checks the signature in this message.
  client.connection.on('authenticationSASLFinal', () => {
    isCompleted = true;
  });
  const demand = (used: string): void => {
    if (allowed.includes(used)) return;
    const message = `The database at ${client.host} has chosen the login method ${used}, which require_auth does not allow. Nothing was stored.`;
    const hint = 'Give this user an allowed method in pg_hba.conf, or correct require_auth or PGREQUIREAUTH.';
    throw new KeyferryError('journal-unreachable', message, { scope: 'run', hint });
  };
  return { requireOffered: () => demand(method), requireCompleted: () => demand(isCompleted ? method : 'none') };
}
