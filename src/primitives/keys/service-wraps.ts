/**
 * The mechanisms under which a key service imports a kind of key.
 * https://docs.aws.amazon.com/kms/latest/developerguide/importing-keys-get-public-key-and-token.html#select-wrapping-algorithm
 */
import type { KeyRecord } from './key-record.ts';

export type KeyKind = Pick<KeyRecord, 'class' | 'type' | 'curve'>;

const OAEP = ['rsa-oaep-sha256', 'rsa-oaep-sha1'];
const RSA_AES = ['rsa-aes-kwp-sha256', 'rsa-aes-kwp-sha1'];

/** The best two come first. They differ only in their hash. */
export function serviceWrapsFor(kind: KeyKind): readonly string[] {
  if (kind.class !== 'private') return OAEP;
  return kind.type === 'rsa' ? RSA_AES : [...RSA_AES, ...OAEP];
}
