/**
 * Computes the AES key wraps for data keys in plaintext. Most devices offer these only for keys, and only for some
 * lengths and paddings. So the device encrypts or decrypts the single blocks, if the key may do that.
 */
import { withoutPadding } from '../../../../primitives/formats/encrypted-data/data-cipher.ts';
import { CKM } from '../../module/constants.ts';
import type { Handle } from '../../module/cryptoki.ts';
import { unwrapBlocks, wrapBlocks } from '../../probes/key-wrap-format.ts';
import { KWP_IV } from '../../probes/wrap-probe.ts';
import type { Token } from '../../token.ts';

/** RFC 3394 §2.2.3.1. */
const KW_IV = 'a6a6a6a6a6a6a6a6';

/** RFC 5649 §3: the length of the key follows a constant. */
const kwpIv = (length: number): string => KWP_IV.toString('hex') + length.toString(16).padStart(8, '0');

export const cryptBlocks = (
  token: Token,
  direction: 'encrypt' | 'decrypt',
  key: Handle,
  blocks: Uint8Array,
): Promise<Uint8Array> =>
  token.pool.use((session) => token.module[direction](session, { type: CKM.AES_ECB }, key, blocks));

/** Adds the padding of PKCS#7. The caller wipes the result. */
export function withPadding(dataKey: Uint8Array, block: number): Buffer {
  const count = block - (dataKey.length % block);
  return Buffer.concat([dataKey, Buffer.alloc(count, count)]);
}

export async function wrapByBlocks(
  token: Token,
  key: Handle,
  algorithm: string,
  dataKey: Uint8Array,
): Promise<Uint8Array> {
  const encrypt = (block: Uint8Array): Promise<Uint8Array> => cryptBlocks(token, 'encrypt', key, block);
  const iv = algorithm === 'aes-kwp' ? kwpIv(dataKey.length) : KW_IV;
  const data =
    algorithm === 'aes-kw-pkcs5'
      ? withPadding(dataKey, 8)
      : Buffer.concat([dataKey], 8 * Math.ceil(dataKey.length / 8));
  try {
    // RFC 5649 §4.1: a single block is encrypted together with the IV.
    if (data.length === 8) return await encrypt(Buffer.concat([Buffer.from(iv, 'hex'), data]));
    return await wrapBlocks(data, encrypt, iv);
  } finally {
    data.fill(0);
  }
}

/** Returns null if the integrity check fails. */
export async function unwrapByBlocks(
  token: Token,
  key: Handle,
  algorithm: string,
  wrapped: Uint8Array,
): Promise<Uint8Array | null> {
  const decrypt = (block: Uint8Array): Promise<Uint8Array> => cryptBlocks(token, 'decrypt', key, block);
  const single = wrapped.length === 16 ? await decrypt(wrapped) : null;
  const { check, plain } =
    single === null
      ? // `unwrapBlocks` would write the plaintext into a Buffer that it is given.
        await unwrapBlocks(Uint8Array.from(wrapped), decrypt)
      : { check: Buffer.from(single.subarray(0, 8)).toString('hex'), plain: single.subarray(8) };
  if (algorithm !== 'aes-kwp' && check === KW_IV) return algorithm === 'aes-kw' ? plain : withoutPadding(plain, 8);
  const length = Number.parseInt(check.slice(8), 16);
  const isPadded = Math.ceil(length / 8) === plain.length / 8 && plain.subarray(length).every((byte) => byte === 0);
  if (algorithm === 'aes-kwp' && check === kwpIv(length) && isPadded) return plain.subarray(0, length);
  plain.fill(0);
  return null;
}
