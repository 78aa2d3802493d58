/** Says which ciphers for the content of files a token has. */

import { DATA_CIPHERS, type DataCipherName } from '../../../primitives/formats/encrypted-data/data-cipher.ts';
import { CKM } from '../module/constants.ts';
import type { Token } from '../token.ts';

export const DATA_MECHANISMS: Readonly<Record<DataCipherName, number>> = {
  'aes-gcm': CKM.AES_GCM,
  'aes-cbc': CKM.AES_CBC,
  'des3-cbc': CKM.DES3_CBC,
};

/** GCM data is in memory as a whole, on this computer too. */
export const MAX_GCM_BYTES = 64 * 1024 * 1024;

/** Returns how many bytes of data fit into one file, for each algorithm that the token has. Null: any number. */
export function dataCiphers(
  token: Pick<Token, 'mechanisms' | 'profile'>,
): Partial<Record<DataCipherName, number | null>> {
  const names = Object.keys(DATA_MECHANISMS) as DataCipherName[];
  const limit = token.profile.callBytes?.['aes-gcm'] ?? MAX_GCM_BYTES;
  return Object.fromEntries(
    names
      .filter((name) => token.mechanisms.has(DATA_MECHANISMS[name]))
      .map((name) => [name, DATA_CIPHERS[name].block === 0 ? limit : null]),
  );
}
