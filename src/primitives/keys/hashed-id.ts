/**
 * Some ids stand for one public key. NSS and OpenSC use a hash of that key. GnuTLS and Knot DNS choose 20 random bytes,
 * which nobody can tell from a hash, and Knot stores the public key under them. If a successor had such an id, Knot
 * would sign with it, and publish the old public key.
 */
import { hash } from 'node:crypto';
import { contentOf, elementsOf } from '../encoding/der.ts';
import { ecFromSpki } from './curve.ts';

const HASHES = ['sha1', 'sha256', 'sha384', 'sha512'];

/** Some programs cut the hash short. A shorter id could fit by chance. */
const MIN_BYTES = 8;
const SHA1_BYTES = 20;
const SHA256_BYTES = 32;

/** `id` is in hex, here and below. */
export const mayBeHash = (id: string): boolean => id.length >= 2 * MIN_BYTES;

/** An id of letters and digits is a name that a person has chosen. */
const isRandomOf = (bytes: number, id: string): boolean =>
  id.length === 2 * bytes && !/^[ -~]*$/.test(Buffer.from(id, 'hex').toString('latin1'));

/** For a pair whose public key cannot be read. */
export const looksLikeHash = (id: string): boolean => isRandomOf(SHA1_BYTES, id) || isRandomOf(SHA256_BYTES, id);

export const standsForKey = (id: string, spki: Uint8Array): boolean => isRandomOf(SHA1_BYTES, id) || isHashOf(id, spki);

/** `spki` is the public key as SubjectPublicKeyInfo (DER). The id may also be the hash written as hex digits. */
function isHashOf(id: string, spki: Uint8Array): boolean {
  if (!mayBeHash(id)) return false;
  const asText = Buffer.from(id, 'hex').toString('latin1').toLowerCase();
  const forms = mayBeHash(asText) ? [id, asText] : [id];
  const digests = encodingsOf(spki).flatMap((bytes) => HASHES.map((name) => hash(name, bytes)));
  return digests.some((digest) => forms.some((form) => digest.startsWith(form)));
}

/** Programs hash the whole structure, the key inside it, the point as PKCS#11 stores it, or only the modulus. */
function encodingsOf(spki: Uint8Array): readonly Uint8Array[] {
  const [, bitString = new Uint8Array()] = elementsOf(spki);
  const key = contentOf(bitString).subarray(1);
  const ec = ecFromSpki(spki);
  if (ec !== null) return [spki, key, ec.point];
  const [integer] = elementsOf(key);
  const modulus = integer === undefined ? key : contentOf(integer);
  return [spki, key, modulus, modulus[0] === 0 ? modulus.subarray(1) : modulus];
}

/**
 * Returns the id for the successor of a pair whose own id stands for its key, or is empty. It depends only on the old
 * key, so every run and every state directory finds the same successor. This function must never change.
 */
export function idOfSuccessor(oldId: string, spki: Uint8Array): string {
  const digest = hash('sha256', Buffer.concat([Buffer.from('keyferry successor id\0'), spki]));
  return digest.slice(0, oldId === '' ? 2 * SHA1_BYTES : oldId.length);
}
