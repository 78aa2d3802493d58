/** write-public-key writes the public key of a pair as a PEM file, for the people who verify or encrypt with it. */
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { orError } from '../../../primitives/errors/or-error.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import { pemFromSpki, spkiFromPem } from '../../../primitives/keys/public-key.ts';
import { nameProblem } from '../../../primitives/storage/write-file.ts';
import type { ActingConnection } from '../acting-device.ts';
import { ABSENT, type Action, actionsOver, applied, block, done } from '../action.ts';
import { WRITE_PUBLIC_KEY } from '../successor-contract.ts';
import { isSame, PublicFiles } from './public-file.ts';

function spkiIn(text: string): Uint8Array | null {
  // Node.js would also take the public key out of a certificate.
  if (!text.includes('-----BEGIN PUBLIC KEY-----')) return null;
  const spki = orError(() => spkiFromPem(text));
  return spki instanceof KeyferryError ? null : spki;
}

const FILES = new PublicFiles('public key', spkiIn);

const taken = (file: string): string =>
  `${file} already exists, but is not the public key of this key; rename that file`;

/** `spkiOf` returns the public key of a private key on the device (SPKI, DER). */
export const writePublicKeyBy = <Connection extends ActingConnection>(
  spkiOf: (connection: Connection, ref: KeyRef) => Promise<Uint8Array>,
): Action<Connection> =>
  actionsOver<Connection>()({
    spec: WRITE_PUBLIC_KEY,
    async preview(connection, { key, path: file }) {
      if (file === undefined) return [];
      const problem = nameProblem(file);
      if (problem !== null) return [block(problem)];
      const existing = await FILES.read(file);
      if (existing === null)
        return key === undefined ? [] : [{ level: 'missing', reason: 'the file with its public key is missing' }];
      const isOwn = key !== undefined && isSame(existing, await spkiOf(connection, key));
      return isOwn ? [] : [block(taken(file))];
    },
    async perform(connection, { args: { key, path: file } }) {
      const spki = await spkiOf(connection, key);
      if ((await FILES.read(file)) === null) await FILES.write(file, pemFromSpki(spki));
      // Another run may have written to the same temporary file.
      if (!isSame(await FILES.read(file), spki))
        throw new KeyferryError('file-unreadable', taken(file), { scope: 'item' });
      return done({ public_key_file: file });
    },
    async reconcile(connection, { args: { key, path: file } }) {
      const spki = await spkiOf(connection, key);
      await FILES.removeUnfinished(file);
      return isSame(await FILES.read(file), spki) ? applied(done({ public_key_file: file })) : ABSENT;
    },
  });
