/** Some types of keys have uses for which keyferry reads no attribute, such as CKA_DECAPSULATE of an ML-KEM key. */
import type { KeyRecord } from './key-record.ts';

/** True if the key may have more uses than its attributes show. `ckk-…` names a type by its number in PKCS#11. */
export function hasUnknownUses({ type, algorithm }: Pick<KeyRecord, 'type' | 'algorithm'>): boolean {
  if (type !== 'other') return false;
  return algorithm === undefined || algorithm === 'ml-kem' || algorithm.startsWith('ckk-');
}
