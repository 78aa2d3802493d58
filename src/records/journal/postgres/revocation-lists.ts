/**
 * Lets TLS refuse an untrusted certificate of the server, and a revoked one, as `sslcrl` and `sslcrldir` do in libpq
 * (https://www.postgresql.org/docs/current/libpq-connect.html). The client library does not know these settings.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Client } from 'pg';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';

type Variables = Readonly<Record<'PGSSLCRL' | 'PGSSLCRLDIR', string | undefined>>;

const PEM_LIST = /-----BEGIN X509 CRL-----[^-]+-----END X509 CRL-----/g;

/** `client` must not be connected yet. As in libpq, a list that does not exist has no effect. */
export function completeVerification(client: Client, url: URL, environment: Variables): void {
  const connection = client.connection as unknown as { ssl: boolean | { rejectUnauthorized?: boolean } };
  const { ssl } = connection;
  if (ssl === false || (ssl !== true && ssl.rejectUnauthorized === false)) return;
  const [file, folder] = [
    url.searchParams.get('sslcrl') ?? environment.PGSSLCRL,
    url.searchParams.get('sslcrldir') ?? environment.PGSSLCRLDIR,
  ].map((path) => (path && existsSync(path) ? path : undefined));
  const crl = [...(file ? listsIn(file, () => [file]) : []), ...(folder ? listsIn(folder, filesIn) : [])];
  // The client library hides the private key in this object from a spread.
  const options = Object.assign(ssl === true ? {} : ssl, crl.length > 0 ? { crl } : {});
  // NODE_TLS_REJECT_UNAUTHORIZED must not disable the check.
  connection.ssl = Object.assign(options, { rejectUnauthorized: true });
}

/** `openssl rehash` gives each list such a name. */
const filesIn = (folder: string): readonly string[] =>
  readdirSync(folder).flatMap((name) => (/\.r\d+$/.test(name) ? join(folder, name) : []));

/** Node.js reads only the first list of a text. */
function listsIn(path: string, filesOf: (path: string) => readonly string[]): readonly string[] {
  const refusal = (why: string): KeyferryError =>
    new KeyferryError('usage', `The revocation lists of the journal in ${path} ${why}. Nothing was stored.`, {
      hint: 'Name a file in the format PEM with sslcrl, or a folder that openssl rehash has prepared with sslcrldir.',
    });
  let lists: readonly string[];
  try {
    lists = filesOf(path).flatMap((file) => readFileSync(file, 'latin1').match(PEM_LIST) ?? []);
  } catch (error) {
    throw refusal(`cannot be read (${(error as NodeJS.ErrnoException).code})`);
  }
  if (lists.length === 0) throw refusal('are missing');
  return lists;
}
