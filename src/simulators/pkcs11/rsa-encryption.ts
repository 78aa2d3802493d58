/** RSA encryption with OAEP and PKCS#1 v1.5, to wrap keys and to encrypt data. */
import { constants, publicEncrypt } from 'node:crypto';
import { CKG, CKM } from '../../adapters/pkcs11/module/constants.ts';
import type { Mechanism } from '../../adapters/pkcs11/module/cryptoki.ts';
import { refuse } from './direct-cryptoki.ts';
import type { MechanismRow } from './mechanism-table.ts';
import { asymmetricKey, type SimulatedObject } from './simulated-object.ts';

type OaepHash = 'sha1' | 'sha224' | 'sha256' | 'sha384' | 'sha512';

const HASHES: Readonly<Record<number, { readonly name: OaepHash; readonly mgf: number; readonly bytes: number }>> = {
  [CKM.SHA_1]: { name: 'sha1', mgf: CKG.MGF1_SHA1, bytes: 20 },
  [CKM.SHA224]: { name: 'sha224', mgf: CKG.MGF1_SHA224, bytes: 28 },
  [CKM.SHA256]: { name: 'sha256', mgf: CKG.MGF1_SHA256, bytes: 32 },
  [CKM.SHA384]: { name: 'sha384', mgf: CKG.MGF1_SHA384, bytes: 48 },
  [CKM.SHA512]: { name: 'sha512', mgf: CKG.MGF1_SHA512, bytes: 64 },
};

const SHA1_ONLY = { hashes: [CKM.SHA_1] } as const;

/**
 * node:crypto uses one hash for the label and the MGF. Parameters with two different hashes are therefore refused even
 * if the device would allow them.
 */
export function oaepHash(
  row: MechanismRow,
  mechanism: Mechanism,
  refusal: number,
): { readonly name: OaepHash; readonly bytes: number } {
  const { parameter } = mechanism;
  const hash = parameter?.kind === 'oaep' ? HASHES[parameter.hash] : undefined;
  if (parameter?.kind !== 'oaep' || hash === undefined) refuse(refusal);
  const allowed = row.oaep ?? SHA1_ONLY;
  if (!allowed.hashes.includes(parameter.hash) || parameter.mgf !== hash.mgf) refuse(refusal);
  return hash;
}

export const modulusBytes = (object: SimulatedObject): number =>
  Math.ceil((asymmetricKey(object).asymmetricKeyDetails?.modulusLength ?? 0) / 8);

export function oaepEncrypt(
  object: SimulatedObject,
  hash: { readonly name: OaepHash; readonly bytes: number },
  payload: Uint8Array,
): Buffer | null {
  if (payload.length > modulusBytes(object) - 2 * hash.bytes - 2) return null;
  return publicEncrypt(
    { key: asymmetricKey(object), padding: constants.RSA_PKCS1_OAEP_PADDING, oaepHash: hash.name },
    payload,
  );
}

export function pkcs1Encrypt(object: SimulatedObject, payload: Uint8Array): Buffer | null {
  if (payload.length > modulusBytes(object) - 11) return null;
  return publicEncrypt({ key: asymmetricKey(object), padding: constants.RSA_PKCS1_PADDING }, payload);
}
