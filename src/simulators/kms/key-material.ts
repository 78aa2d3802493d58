/**
 * Key material: checks imported material, and generates material for keys of origin AWS_KMS. Imported private keys are
 * unencrypted PKCS#8 DER. KMS derives the public key from them.
 */
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPair,
  type KeyObject,
  type KeyPairKeyObjectResult,
  randomBytes,
  sign,
  verify,
} from 'node:crypto';
import { promisify } from 'node:util';
import type { AccountRegion } from './arn.ts';
import { bytesOf, type KeyRecord, type Material } from './key-record.ts';
import { type KeySpec, type KeySpecRules, materialBytesOf, rulesOf } from './key-specs.ts';
import { refuse } from './service-error.ts';

const generate = promisify(generateKeyPair);

/**
 * The id of key material. It is not published how the real service derives the id. As in the real service, the id
 * differs for each key, and nobody outside the service can compute it.
 */
export const materialId = (secret: Buffer, keyId: string, material: Uint8Array): string =>
  createHash('sha256').update(secret).update(keyId).update(material).digest('hex');

export const newMaterial = (id: string, bytes: Buffer): Material => ({
  id,
  state: 'CURRENT',
  bytes: bytes.toString('base64'),
  expirationModel: null,
  validToMs: null,
  description: null,
  rotatedMs: null,
});

export async function generateMaterial(spec: KeySpec, place: AccountRegion): Promise<Buffer> {
  const rules = rulesOf(spec) ?? refuse('UnsupportedOperationException');
  const [least] = materialBytesOf(spec, place) ?? [];
  if (least !== undefined) return randomBytes(least);
  return (await generatePair(rules)).privateKey.export({ type: 'pkcs8', format: 'der' });
}

/** For RSA and EC keys. */
export async function generatePair({ curve, bits = 2048 }: KeySpecRules): Promise<KeyPairKeyObjectResult> {
  if (curve === undefined) return await generate('rsa', { modulusLength: bits });
  return await (curve === 'ed25519' ? generate(curve) : generate('ec', { namedCurve: curve }));
}

const incorrect = (message: string): never => refuse('IncorrectKeyMaterialException', message);

/**
 * Throws ServiceError `IncorrectKeyMaterialException` if the material has the wrong length or is not a private key of
 * this key spec.
 */
export function requireFitting(spec: KeySpec, material: Buffer, place: AccountRegion): void {
  const rules = rulesOf(spec) ?? refuse('UnsupportedOperationException');
  const lengths = materialBytesOf(spec, place);
  if (lengths === undefined) {
    if (!isPrivateKey(rules, material))
      incorrect(`The key material is not an unencrypted DER-encoded PKCS#8 private key of key spec ${spec}.`);
    return;
  }
  const [least, most] = lengths;
  const expected = least === most ? `${least}` : `${least} to ${most}`;
  if (material.length < least || material.length > most)
    incorrect(`The key material has ${material.length} bytes; a key of key spec ${spec} has ${expected}.`);
}

function isPrivateKey(rules: KeySpecRules, material: Buffer): boolean {
  let key: KeyObject;
  try {
    key = createPrivateKey({ key: material, format: 'der', type: 'pkcs8' });
  } catch {
    return false;
  }
  const details = key.asymmetricKeyDetails;
  const fits =
    rules.curve === undefined
      ? key.asymmetricKeyType === 'rsa' && details?.modulusLength === rules.bits
      : rules.curve === (key.asymmetricKeyType === 'ec' ? details?.namedCurve : key.asymmetricKeyType);
  // Bytes after the DER structure are refused. They would change the material id, although the key is the same.
  return fits && isWholeDer(material) && isConsistent(key);
}

/** True if the bytes are one DER SEQUENCE and nothing else. */
function isWholeDer(der: Buffer): boolean {
  if (der[0] !== 0x30) return false;
  const first = der[1] ?? 0;
  if (first < 0x80) return der.length === 2 + first;
  const count = first & 0x7f;
  return count >= 1 && count <= 4 && der.length === 2 + count + der.readUIntBE(2, count);
}

/** OpenSSL accepts private keys whose parts do not belong together. A test signature detects them. */
function isConsistent(key: KeyObject): boolean {
  const probe = Buffer.from('keyferry simulated AWS KMS');
  const hash = key.asymmetricKeyType === 'ed25519' ? null : 'sha256';
  try {
    return verify(hash, probe, createPublicKey(key), sign(hash, probe, key));
  } catch {
    return false;
  }
}

/** Private keys by their PKCS#8 in base64. Parsing a key takes longer than using it. */
const parsed = new Map<string, KeyObject>();
const PARSED_MAX = 10_000;

/** `pkcs8`: DER in base64. */
export function parsePrivateKey(pkcs8: string): KeyObject {
  const parsedKey = parsed.get(pkcs8);
  if (parsedKey !== undefined) return parsedKey;
  const key = createPrivateKey({ key: Buffer.from(pkcs8, 'base64'), format: 'der', type: 'pkcs8' });
  if (parsed.size >= PARSED_MAX) parsed.clear();
  parsed.set(pkcs8, key);
  return key;
}

export const privateKeyOf = (material: Material | undefined): KeyObject =>
  parsePrivateKey(bytesOf(material).toString('base64'));

/** The public key as SPKI in DER. */
export const publicKeyOf = (key: KeyRecord): Buffer =>
  createPublicKey(privateKeyOf(key.materials[0])).export({ type: 'spki', format: 'der' });
