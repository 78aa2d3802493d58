/** The formats in which the stores encrypt data, in Node's own cryptography. Keys and IVs are in hex. */
import { constants, createCipheriv, createDecipheriv, type KeyObject, privateDecrypt, randomBytes } from 'node:crypto';

export type Cipher =
  'aes-cbc' | 'aes-cbc-nopad' | 'aes-gcm' | 'vault-transit' | 'aws-kms' | 'rsa-pkcs1' | 'rsa-oaep-sha256';

const NONCE_BYTES = 12;
const TAG_BYTES = 16;
/** The simulated AWS KMS begins a ciphertext with a mark, the id of the key, and the id of its material. */
const KMS_HEAD_BYTES = 74;
const EMPTY_KMS_CONTEXT = Buffer.from('[]');

const bytesOf = (hex: string): Buffer => Buffer.from(hex, 'hex');

export function encrypt(cipher: Exclude<Cipher, 'aws-kms'>, key: string, iv: string, content: string): Buffer {
  if (cipher === 'vault-transit') {
    const nonce = randomBytes(NONCE_BYTES);
    const sealed = Buffer.concat([nonce, encrypt('aes-gcm', key, nonce.toString('hex'), content)]);
    return Buffer.from(`vault:v1:${sealed.toString('base64')}`);
  }
  if (cipher === 'aes-gcm') {
    const gcm = createCipheriv('aes-256-gcm', bytesOf(key), bytesOf(iv));
    return Buffer.concat([gcm.update(content), gcm.final(), gcm.getAuthTag()]);
  }
  const cbc = createCipheriv('aes-256-cbc', bytesOf(key), bytesOf(iv)).setAutoPadding(cipher === 'aes-cbc');
  return Buffer.concat([cbc.update(content), cbc.final()]);
}

/** Returns null if the padding, the tag or the length shows that the key or the format is wrong. */
export function decrypt(cipher: Cipher, key: string | KeyObject, iv: string, bytes: Buffer): string | null {
  try {
    return String(
      typeof key === 'string' ? open(cipher, bytesOf(key), bytesOf(iv), bytes) : openRsa(cipher, key, bytes),
    );
  } catch {
    return null;
  }
}

function open(cipher: Cipher, key: Buffer, iv: Buffer, bytes: Buffer): Buffer {
  if (cipher === 'aes-gcm') return openGcm(key, iv, bytes);
  if (cipher === 'vault-transit') {
    const sealed = Buffer.from(bytes.toString().split(':')[2] ?? '', 'base64');
    return openGcm(key, sealed.subarray(0, NONCE_BYTES), sealed.subarray(NONCE_BYTES));
  }
  if (cipher === 'aws-kms') {
    const aad = Buffer.concat([bytes.subarray(0, KMS_HEAD_BYTES), EMPTY_KMS_CONTEXT]);
    const sealed = bytes.subarray(KMS_HEAD_BYTES);
    return openGcm(key, sealed.subarray(0, NONCE_BYTES), sealed.subarray(NONCE_BYTES), aad);
  }
  const cbc = createDecipheriv('aes-256-cbc', key, iv).setAutoPadding(cipher === 'aes-cbc');
  return Buffer.concat([cbc.update(bytes), cbc.final()]);
}

/** Node.js 20 does not remove the padding of PKCS#1 v1.5. */
function openRsa(cipher: Cipher, key: KeyObject, bytes: Buffer): Buffer {
  if (cipher !== 'rsa-pkcs1') return privateDecrypt({ key, oaepHash: 'sha256' }, bytes);
  const block = privateDecrypt({ key, padding: constants.RSA_NO_PADDING }, bytes);
  return block.subarray(block.indexOf(0, 2) + 1);
}

function openGcm(key: Buffer, iv: Buffer, bytes: Buffer, aad = Buffer.alloc(0)): Buffer {
  const gcm = createDecipheriv('aes-256-gcm', key, iv).setAAD(aad).setAuthTag(bytes.subarray(-TAG_BYTES));
  return Buffer.concat([gcm.update(bytes.subarray(0, -TAG_BYTES)), gcm.final()]);
}
