/**
 * export-public-key returns the public key of an RSA or EC key as PEM, and its SHA-256 so that people can compare it.
 */
import type { KeyRef } from '../../primitives/keys/key-record.ts';
import { type HalfName, pemFromSpki, spkiSha256 } from '../../primitives/keys/public-key.ts';
import type { Traits } from '../../primitives/keys/traits.ts';
import { object } from '../../primitives/schema/shape.ts';
import type { Finding, Outputs } from '../adapter.ts';
import { type Action, actionsOver, done } from './action.ts';
import { key } from './arguments.ts';

export interface ShownKey {
  /** A public key, or the public key of a private key, as SubjectPublicKeyInfo (DER). */
  readonly spki: Uint8Array;
  /** The name of the public key, if the device stores it as an object of its own. */
  readonly name?: HalfName;
  readonly traits?: Traits;
}

export const publicKeyOutputs = ({ spki, ...object }: ShownKey): Outputs => ({
  pem: { kind: 'public-key', pem: pemFromSpki(spki), ...object },
  spki_sha256: spkiSha256(spki),
});

export const EXPORT_PUBLIC_KEY = {
  name: 'export-public-key',
  summary: 'Read a public key from the device',
  effect: 'read',
  input: object({ key: key('A public key, or the private key of the same pair') }),
  outputs: {
    pem: { type: 'artifact', lifetime: 'run', description: 'The public key (PEM, SubjectPublicKeyInfo)' },
    spki_sha256: { type: 'string', lifetime: 'run', description: 'SHA-256 of the public key (SPKI), hex' },
  },
} as const;

export function exportPublicKeyBy<Connection>(
  read: (connection: Connection, key: KeyRef) => Promise<ShownKey>,
  preview?: (connection: Connection, key: KeyRef) => Promise<readonly Finding[]>,
): Action<Connection> {
  return actionsOver<Connection>()({
    spec: EXPORT_PUBLIC_KEY,
    preview: async (connection, args) =>
      args.key === undefined || preview === undefined ? [] : await preview(connection, args.key),
    perform: async (connection, { args }) => done(publicKeyOutputs(await read(connection, args.key))),
  });
}
