/**
 * Decides how the connection to a database is protected (https://www.postgresql.org/docs/current/libpq-ssl.html).
 * keyferry verifies every server on another host, unless the operator has disabled TLS.
 */
import { existsSync } from 'node:fs';
import { isLocalHost } from '../../../primitives/encoding/local-host.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';

const MODES = ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full'];

/** The client library ignores a misspelt parameter, and has parameters of its own that disable the checks. */
const PARAMETERS = `host port user application_name fallback_application_name client_encoding options connect_timeout
  keepalives keepalives_idle keepalives_interval keepalives_count target_session_attrs channel_binding require_auth
  gssencmode sslmode sslrootcert sslcert sslkey sslcrl sslcrldir sslnegotiation`.split(/\s+/);

const refusal = (problem: string, hint: string): KeyferryError =>
  new KeyferryError('usage', `${problem}, so keyferry has not connected to the database of the journal.`, { hint });

/** Returns the mode that the operator has given. Throws `usage` for an unknown mode, and for a doubtful parameter. */
export function givenMode({ searchParams }: URL): string | undefined {
  for (const name of searchParams.keys()) {
    if (!PARAMETERS.includes(name))
      throw refusal(
        `The address has the unknown parameter ${name}`,
        `Leave it out, or write one of: ${PARAMETERS.join(', ')}`,
      );
    if (searchParams.getAll(name).length > 1) throw refusal(`The address has ${name} twice`, 'Delete one of them.');
  }
  const mode = searchParams.get('sslmode') ?? process.env.PGSSLMODE;
  if (mode === undefined || MODES.includes(mode)) return mode;
  const place = searchParams.has('sslmode') ? 'sslmode' : 'PGSSLMODE';
  throw refusal(`${place} has the unknown value "${mode}"`, `Write verify-full, or leave ${place} out.`);
}

/** In the order in which the client library looks for the host. */
const hostOf = ({ searchParams, hostname }: URL): string =>
  searchParams.get('host') || hostname.replace(/^%2f/i, '/') || process.env.PGHOST || 'localhost';

const isSocket = (url: URL): boolean => hostOf(url).startsWith('/');

/**
 * Writes the decision into the address: `disable`, or `verify-full` with the files that the environment names. Only a
 * server on this computer can be left without a mode.
 */
export function applyMode(url: URL, given: string | undefined): void {
  const { searchParams } = url;
  const { PGSSLROOTCERT, PGSSLCERT, PGSSLKEY } = process.env;
  // As in libpq, a socket never has TLS.
  const isOff = given === 'disable' || isSocket(url);
  const namesRoots = searchParams.has('sslrootcert') || PGSSLROOTCERT === 'system';
  if (!isOff && given === undefined && !namesRoots && isLocalHost(hostOf(url))) return;
  searchParams.set('sslmode', isOff ? 'disable' : 'verify-full');
  // As in libpq, only the modes that verify the server insist on this file.
  const hasRoots = PGSSLROOTCERT && (given?.startsWith('verify-') || existsSync(PGSSLROOTCERT));
  if (!isOff && hasRoots && !searchParams.has('sslrootcert')) searchParams.set('sslrootcert', PGSSLROOTCERT);
  if (!isOff && PGSSLROOTCERT === 'system' && !searchParams.has('sslrootcert'))
    searchParams.set('sslrootcert', 'system');
  for (const [name, file] of Object.entries({ sslcert: PGSSLCERT, sslkey: PGSSLKEY }))
    if (!isOff && file && existsSync(file) && !searchParams.has(name)) searchParams.set(name, file);
}
