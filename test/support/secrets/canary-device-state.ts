/** Reads the objects of a simulated PKCS#11 device directly from its state folder, without opening the device. */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { openSqlite } from '../../../src/primitives/storage/sqlite.ts';
import { PackedObject } from '../../../src/simulators/pkcs11/packed-object.ts';

interface StoredObject {
  /** Grows with every change on the token. */
  readonly version: number;
  readonly bytes: Buffer;
}

function storedObjects(stateDir: string): readonly StoredObject[] {
  if (!existsSync(stateDir)) return [];
  return readdirSync(stateDir)
    .filter((name) => name.endsWith('.db'))
    .flatMap((name) => {
      const database = openSqlite({ path: join(stateDir, name), busyTimeoutMs: 5_000 });
      try {
        // PINs and the users of a cluster are stored as text.
        const rows = database.prepare("SELECT * FROM records WHERE typeof(value) = 'blob' ORDER BY version").all();
        return rows.map(({ version, value }) => ({
          version: Number(version),
          bytes: Buffer.from(value as Uint8Array),
        }));
      } finally {
        database.close();
      }
    });
}

/** Every object that the device ever had, in the order of its last change. */
export const objectsIn = (stateDir: string): readonly PackedObject[] =>
  storedObjects(stateDir).map(({ bytes }) => new PackedObject(bytes));

/**
 * One line for each object that was ever created. If the lines are equal before and after, no object was created,
 * changed or deleted.
 */
export const objectHistory = (stateDir: string): readonly string[] =>
  storedObjects(stateDir).map(({ version, bytes }) => `${version} ${createHash('sha256').update(bytes).digest('hex')}`);
