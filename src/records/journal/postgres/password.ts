/**
 * The password for the database. It comes from PGPASSWORD, or from the password file that psql uses too
 * (https://www.postgresql.org/docs/current/libpq-pgpass.html). Only a server that asks for a password gets one.
 */

import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { hideFromPrograms } from '../../../primitives/storage/program-environment.ts';
import { readNamedFile, textFrom } from '../../../primitives/storage/read-file.ts';
import { requireTrustworthy } from '../../../primitives/storage/trusted-file.ts';

export interface DatabaseAccount {
  readonly host: string;
  readonly port: number;
  readonly database: string;
  readonly user: string;
}

/** Hiding the variable from other programs may delete it, so its value is kept here. */
let fromEnvironment: string | undefined;

export function takePassword(): void {
  fromEnvironment = process.env.PGPASSWORD ?? fromEnvironment;
  hideFromPrograms(['PGPASSWORD']);
}

/** Throws `journal-unreachable` if nobody has stored a password, and `file-unsafe` if others can read the file. */
export function passwordFor(place: DatabaseAccount): string {
  if (fromEnvironment !== undefined && fromEnvironment !== '') return fromEnvironment;
  const path = process.env.PGPASSFILE ?? join(homedir(), '.pgpass');
  const password = existsSync(path) ? storedPassword(path, place) : undefined;
  if (password !== undefined) return password;
  const { host, port, database, user } = place;
  throw new KeyferryError('journal-unreachable', `The database ${host}/${database} asks for the password of ${user}.`, {
    scope: 'run',
    hint: `Write this line into ${path}, with the password at its end: ${[host, port, database, user].join(':')}:`,
  });
}

/**
 * For its default socket folder, libpq looks for lines with the host `localhost`. That folder is chosen when libpq is
 * built: PostgreSQL itself has /tmp, and the distributions of Linux have one of the others.
 */
const DEFAULT_SOCKET_FOLDERS: readonly string[] = ['/tmp', '/var/run/postgresql', '/run/postgresql'];

function storedPassword(path: string, { host, port, database, user }: DatabaseAccount): string | undefined {
  requireTrustworthy(path, { isSecret: true });
  const wanted = [
    DEFAULT_SOCKET_FOLDERS.includes(host) ? [host, 'localhost'] : [host],
    [String(port)],
    [database],
    [user],
  ];
  for (const line of textFrom(readNamedFile(path, 'The password file')).split(/\r?\n/)) {
    if (line.startsWith('#')) continue;
    const fields = [...line.matchAll(FIELD)].map(([, field = '']) => field);
    const [, , , , password] = fields;
    const isMeant = wanted.every((values, index) => fields[index] === '*' || values.includes(unescaped(fields[index])));
    if (isMeant && password !== undefined) return unescaped(password);
  }
  return undefined;
}

/** A colon or backslash inside a field has a backslash before it. */
const FIELD = /((?:\\.|[^:\\])*)(?::|$)/gy;
const unescaped = (field = ''): string => field.replace(/\\(.)/g, '$1');
