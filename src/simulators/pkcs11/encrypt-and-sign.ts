/**
 * C_Encrypt, C_Decrypt and C_Sign for each mechanism: ECB, CBC, CMAC, HMAC, RSA and ECDSA. Only single-part operations.
 */
import { constants, createHash, createHmac, privateEncrypt, publicEncrypt, sign } from 'node:crypto';
import { CKG, CKK, CKM, CKO, CKR } from '../../adapters/pkcs11/module/constants.ts';
import type { Mechanism } from '../../adapters/pkcs11/module/cryptoki.ts';
import { decryptGcm, encryptGcm, gcmParameter } from './aes-gcm.ts';
import { BLOCK_BYTES, type Cipher, cbc, cmac, type Direction, ecb, initialisationVector } from './block-cipher.ts';
import type { CryptoPool } from './crypto-pool.ts';
import { refuse } from './direct-cryptoki.ts';
import { type MechanismRow, OPERATION_KEY_TYPE } from './mechanism-table.ts';
import type { Refusals } from './personality.ts';
import { modulusBytes, oaepHash, pkcs1Encrypt } from './rsa-encryption.ts';
import { asymmetricKey, type SimulatedObject } from './simulated-object.ts';

export interface CryptoInput {
  readonly row: MechanismRow;
  readonly mechanism: Mechanism;
  readonly key: SimulatedObject;
  readonly data: Uint8Array;
  readonly refusals: Refusals;
}

/** Refuses with CKR_KEY_TYPE_INCONSISTENT if the class or type of the key does not fit the mechanism. */
export function checkKeyFits({ row, key }: CryptoInput, use: 'ENCRYPT' | 'DECRYPT' | 'SIGN'): void {
  const keyTypes = OPERATION_KEY_TYPE[row.operation];
  const asymmetric = use === 'ENCRYPT' ? CKO.PUBLIC_KEY : CKO.PRIVATE_KEY;
  const isAsymmetric = [CKK.RSA, CKK.EC, CKK.EC_EDWARDS].some((type) => keyTypes.includes(type));
  const keyClass = isAsymmetric ? asymmetric : CKO.SECRET_KEY;
  if (key.class !== keyClass || !keyTypes.includes(key.keyType)) refuse(CKR.KEY_TYPE_INCONSISTENT);
}

function checkWholeBlocks(cipher: Cipher, direction: Direction, data: Uint8Array): void {
  if (data.length % BLOCK_BYTES[cipher] === 0) return;
  refuse(direction === 'encrypt' ? CKR.DATA_LEN_RANGE : CKR.ENCRYPTED_DATA_LEN_RANGE);
}

/** Null if the operation is not a block cipher. */
function blockCipher(input: CryptoInput, direction: Direction): Uint8Array | null {
  const { row, mechanism, key, data } = input;
  switch (row.operation) {
    case 'aes-ecb':
    case 'des3-ecb': {
      const cipher = row.operation === 'aes-ecb' ? 'aes' : 'des3';
      checkWholeBlocks(cipher, direction, data);
      return ecb(cipher, direction, key.material, data);
    }
    case 'aes-cbc':
    case 'des3-cbc': {
      const cipher = row.operation === 'aes-cbc' ? 'aes' : 'des3';
      const iv = initialisationVector(mechanism, BLOCK_BYTES[cipher]);
      checkWholeBlocks(cipher, direction, data);
      return cbc(cipher, direction, { key: key.material, iv, data, isPadded: false });
    }
    case 'aes-cbc-pad': {
      const iv = initialisationVector(mechanism, BLOCK_BYTES.aes);
      if (direction === 'decrypt') checkWholeBlocks('aes', direction, data);
      return paddedCbc(key, direction, iv, data);
    }
    default:
      return null;
  }
}

function paddedCbc(key: SimulatedObject, direction: Direction, iv: Uint8Array, data: Uint8Array): Uint8Array {
  try {
    return cbc('aes', direction, { key: key.material, iv, data, isPadded: true });
  } catch {
    return refuse(CKR.ENCRYPTED_DATA_INVALID);
  }
}

const isGcm = ({ operation }: MechanismRow): boolean => operation === 'aes-gcm' || operation === 'aes-gcm-with-iv';

export function encryptData(input: CryptoInput): Uint8Array {
  const { row, mechanism, key, data, refusals } = input;
  if (data.length > (row.maxDataBytes ?? data.length)) refuse(CKR.DATA_LEN_RANGE);
  if (isGcm(row)) return encryptGcm(key.material, gcmParameter(row, mechanism), data);
  if (row.operation === 'rsa-pkcs') return pkcs1Encrypt(key, data) ?? refuse(CKR.DATA_LEN_RANGE);
  if (row.operation === 'rsa-oaep') {
    const hash = oaepHash(row, mechanism, refusals.oaepParameter);
    if (data.length > modulusBytes(key) - 2 * hash.bytes - 2) refuse(CKR.DATA_LEN_RANGE);
    return publicEncrypt(
      { key: asymmetricKey(key), padding: constants.RSA_PKCS1_OAEP_PADDING, oaepHash: hash.name },
      data,
    );
  }
  return blockCipher(input, 'encrypt') ?? refuse(CKR.MECHANISM_INVALID);
}

export async function decryptData(input: CryptoInput, pool: CryptoPool): Promise<Uint8Array> {
  const { row, mechanism, key, data, refusals } = input;
  if (data.length > (row.maxDataBytes ?? data.length)) refuse(CKR.ENCRYPTED_DATA_LEN_RANGE);
  if (isGcm(row)) {
    return decryptGcm(key.material, gcmParameter(row, mechanism), data) ?? refuse(CKR.ENCRYPTED_DATA_INVALID);
  }
  if (row.operation !== 'rsa-pkcs' && row.operation !== 'rsa-oaep') {
    return blockCipher(input, 'decrypt') ?? refuse(CKR.MECHANISM_INVALID);
  }
  const hash = row.operation === 'rsa-oaep' ? oaepHash(row, mechanism, refusals.oaepParameter).name : null;
  if (data.length !== modulusBytes(key)) refuse(CKR.ENCRYPTED_DATA_LEN_RANGE);
  const clear = await pool.decrypt(
    asymmetricKey(key),
    hash === null ? { kind: 'pkcs1' } : { kind: 'oaep', hash },
    data,
  );
  return clear ?? refuse(CKR.ENCRYPTED_DATA_INVALID);
}

const HMAC_KEY_TYPE = {
  sha1: CKK.SHA_1_HMAC,
  sha224: CKK.SHA224_HMAC,
  sha256: CKK.SHA256_HMAC,
  sha384: CKK.SHA384_HMAC,
  sha512: CKK.SHA512_HMAC,
} as const;

/** Each half of a signature is as long as the curve. SHA-512 is strong enough for P-521 too. */
const isHashWeaker = ({ hash = 'sha512' }: MechanismRow, signature: Uint8Array): boolean =>
  hash !== 'sha512' && createHash(hash).digest().length < signature.length / 2;

export function signData({ row, mechanism: { parameter }, key, data }: CryptoInput): Uint8Array {
  switch (row.operation) {
    case 'aes-cmac':
      return cmac('aes', key.material, data);
    case 'des3-cmac':
      return cmac('des3', key.material, data);
    case 'hmac':
      // A key with a type of its own works with one hash only.
      if (key.keyType !== CKK.GENERIC_SECRET && key.keyType !== HMAC_KEY_TYPE[row.hash ?? 'sha256'])
        refuse(CKR.KEY_TYPE_INCONSISTENT);
      return createHmac(row.hash ?? 'sha256', key.material)
        .update(data)
        .digest();
    case 'rsa-pkcs':
      if (data.length > modulusBytes(key) - 11) refuse(CKR.DATA_LEN_RANGE);
      return privateEncrypt({ key: asymmetricKey(key), padding: constants.RSA_PKCS1_PADDING }, data);
    case 'rsa-pss': {
      if (parameter?.kind !== 'pss' || parameter.hash !== CKM.SHA256 || parameter.mgf !== CKG.MGF1_SHA256)
        refuse(CKR.MECHANISM_PARAM_INVALID);
      const padding = constants.RSA_PKCS1_PSS_PADDING;
      return sign('sha256', data, { key: asymmetricKey(key), padding, saltLength: parameter.saltBytes });
    }
    case 'eddsa':
      return sign(null, data, asymmetricKey(key));
    case 'ecdsa': {
      const signature = sign(row.hash, data, { key: asymmetricKey(key), dsaEncoding: 'ieee-p1363' });
      if (row.weakHashRefusal !== undefined && isHashWeaker(row, signature)) refuse(row.weakHashRefusal);
      return signature;
    }
    default:
      return refuse(CKR.MECHANISM_INVALID);
  }
}
