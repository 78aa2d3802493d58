/**
 * Encrypts and decrypts data with a key of the token. Each piece is one C_Encrypt or C_Decrypt of its own, so any
 * session can take the next one, and no device has to keep a state. This works for CBC because the last encrypted block
 * of a piece is the IV of the next piece.
 */

import type { CryptRequest, CryptResult } from '../../../../device/adapter.ts';
import { allOf } from '../../../../device/in-parallel.ts';
import { bulkBytes, discardBytes } from '../../../../device/kit/bulk-bytes.ts';
import { DATA_CIPHERS, GCM_TAG_BYTES } from '../../../../primitives/formats/encrypted-data/data-cipher.ts';
import { isUnexplained } from '../../module/ckr-errors.ts';
import { confirmed } from '../../module/confirmed-failure.ts';
import { CKM, CKR, ckrName } from '../../module/constants.ts';
import { CryptokiError, type Handle, type Mechanism } from '../../module/cryptoki.ts';
import { DATA_MECHANISMS } from '../../operations/data-ciphers.ts';
import type { Token } from '../../token.ts';

/**
 * SoftHSM 2.6.1 needs two to four times as long for each byte if a call has a megabyte, because its memory is locked
 * and wiped.
 */
export const CALL_BYTES = 128 * 1024;

export async function cryptData(token: Token, key: Handle, request: CryptRequest): Promise<CryptResult> {
  if (!token.mechanisms.has(DATA_MECHANISMS[request.algorithm]))
    throw token.fail('capability-missing', `the device does not have ${request.algorithm}.`);
  try {
    return await confirmed(token, 'keys', async () =>
      request.algorithm === 'aes-gcm'
        ? await cryptGcm(token, key, request)
        : { iv: request.iv, data: await cryptCbc(token, key, request) },
    );
  } catch (error) {
    if (request.direction === 'decrypt' && isWrongData(error))
      throw token.fail(
        'data-invalid',
        `${request.algorithm}: the device cannot decrypt the data with this key and IV${isUnexplained(error) ? ` (${error.call} returns ${ckrName(error.value)})` : ''}.`,
      );
    throw error;
  }
}

const WRONG_DATA: ReadonlySet<number> = new Set([
  CKR.ENCRYPTED_DATA_INVALID,
  CKR.ENCRYPTED_DATA_LEN_RANGE,
  CKR.AEAD_DECRYPT_FAILED,
]);

/** Devices have several errors for a wrong GCM tag. SoftHSM 2.6.1 returns CKR_GENERAL_ERROR. */
function isWrongData(error: unknown): boolean {
  if (!(error instanceof CryptokiError) || error.call !== 'C_Decrypt') return false;
  return WRONG_DATA.has(error.value) || isUnexplained(error);
}

async function cryptGcm(token: Token, key: Handle, { direction, iv, aad, data }: CryptRequest): Promise<CryptResult> {
  const tagBits = 8 * GCM_TAG_BYTES;
  const { ownGcm } = token.profile;
  if (direction === 'encrypt' && ownGcm !== undefined && token.mechanisms.has(ownGcm.mechanism)) {
    const mechanism: Mechanism = { type: ownGcm.mechanism, parameter: { kind: 'gcm', aad, tagBits } };
    const output = await token.pool.use((session) => token.module.encrypt(session, mechanism, key, data));
    return { iv: output.subarray(0, ownGcm.ivBytes), data: output.subarray(ownGcm.ivBytes) };
  }
  const useIv = (given?: Uint8Array): Promise<Uint8Array> => {
    const mechanism: Mechanism = { type: CKM.AES_GCM, parameter: { kind: 'gcm', iv: given, aad, tagBits } };
    return token.pool.use((session) => token.module[direction](session, mechanism, key, data));
  };
  if (direction === 'decrypt') return { iv, data: await useIv(iv) };
  let isIvRefused = false;
  const output = await useIv(iv).catch((error: unknown) => {
    isIvRefused = error instanceof CryptokiError && IV_REFUSED.has(error.value);
    if (!isIvRefused) throw error;
    return useIv();
  });
  // A Luna in FIPS mode and ProtectServer create the IV themselves and put it after the tag (thalesdocs.com,
  // CKM_AES_GCM and CKM_AES_GCM_OLD).
  const end = data.length + GCM_TAG_BYTES;
  if (isIvRefused && output.length <= end)
    throw token.fail(
      'capability-missing',
      'aes-gcm: the device accepts no IV, and does not return the one that it has created.',
    );
  return output.length > end ? { iv: output.subarray(end), data: output.subarray(0, end) } : { iv, data: output };
}

/** With these errors, a device may say that it accepts no IV, because it creates the IV itself. */
const IV_REFUSED: ReadonlySet<number> = new Set([CKR.MECHANISM_PARAM_INVALID, CKR.ARGUMENTS_BAD]);

async function cryptCbc(
  token: Token,
  key: Handle,
  { direction, algorithm, iv, data }: CryptRequest,
): Promise<Uint8Array> {
  const type = DATA_MECHANISMS[algorithm];
  const { block } = DATA_CIPHERS[algorithm];
  const atOnce = token.profile.callBytes?.[algorithm] ?? CALL_BYTES;
  const cryptPiece = (piece: Uint8Array, value: Uint8Array): Promise<Uint8Array> =>
    token.pool.use((session) =>
      token.module[direction](session, { type, parameter: { kind: 'bytes', value } }, key, piece),
    );
  if (data.length <= atOnce) return await cryptPiece(data, iv);
  const output = bulkBytes(data.length);
  const encrypted = direction === 'decrypt' ? data : output;
  const cryptAt = async (start: number): Promise<void> => {
    const piece = data.subarray(start, start + atOnce);
    const result = await cryptPiece(piece, start === 0 ? iv : encrypted.subarray(start - block, start));
    const { length } = result;
    if (length === piece.length) output.set(result, start);
    discardBytes(result);
    if (length !== piece.length)
      throw token.fail('device-refused', `${algorithm}: the device has returned ${length} bytes for ${piece.length}.`);
  };
  const starts = Array.from({ length: Math.ceil(data.length / atOnce) }, (_, index) => index * atOnce);
  if (direction === 'encrypt') for (const start of starts) await cryptAt(start);
  else {
    // All encrypted blocks are known when data is decrypted, so the sessions can work at the same time. The caller may
    // free the data after a failure, so no call must still be waiting then.
    await allOf(starts.map(cryptAt)).catch((error: unknown) => {
      discardBytes(output);
      throw error;
    });
  }
  return output;
}
