/**
 * Computes the public key of an EC private key from its signatures (SEC 1 §4.1.6). Devices do not show the public point
 * of an EC private key, and some programs delete the public key of a pair. OpenSSL multiplies the points; only the
 * last addition happens here, on public numbers.
 */
import { createECDH, createHash, createPublicKey, ECDH, verify } from 'node:crypto';
import { contentOf, elementsOf } from '../encoding/der.ts';
import { bigintOf, bytesOf, inverse } from './big-numbers.ts';
import { spkiFromPoint } from './curve.ts';
import type { NamedCurve } from './key-record.ts';
import { CURVE_PARAMETERS } from './key-types.ts';
import { newKeyPair } from './new-key-pair.ts';

/** A signature over the digest of `data`: r and s one after the other. */
export interface EcdsaSignature {
  readonly data: Uint8Array;
  readonly signature: Uint8Array;
  /** Default: sha256. */
  readonly hash?: string;
}

interface Field {
  /** The name of the curve in OpenSSL. */
  readonly name: string;
  readonly prime: bigint;
  readonly order: bigint;
}

const FIELDS = new Map<NamedCurve, Field>();

/**
 * OpenSSL writes the numbers of a curve into a key with explicit parameters: version, field, curve, base point, order
 * (RFC 3279 §2.3.5).
 */
function fieldOf(curve: NamedCurve): Field {
  const known = FIELDS.get(curve);
  if (known !== undefined) return known;
  const named = newKeyPair({ namedCurve: curve }).publicKey;
  const explicit = newKeyPair({ namedCurve: curve, paramEncoding: 'explicit' }).publicKey;
  const [algorithm = new Uint8Array(0)] = elementsOf(explicit.export({ type: 'spki', format: 'der' }));
  const [, parameters = algorithm] = elementsOf(algorithm);
  const [, field = algorithm, , , order = algorithm] = elementsOf(parameters);
  const [, prime = algorithm] = elementsOf(field);
  const result = {
    name: named.asymmetricKeyDetails?.namedCurve ?? curve,
    prime: bigintOf(contentOf(prime)),
    order: bigintOf(contentOf(order)),
  };
  FIELDS.set(curve, result);
  return result;
}

const modulo = (number: bigint, by: bigint): bigint => ((number % by) + by) % by;

/**
 * Returns the public key (SPKI, DER) that both signatures belong to, or null if there is none. The second signature
 * chooses between two candidates.
 */
export function recoverPublicKey(curve: NamedCurve, first: EcdsaSignature, second: EcdsaSignature): Uint8Array | null {
  for (const point of candidates(curve, first)) {
    const spki = spkiFromPoint(curve, point);
    const key = createPublicKey({ key: Buffer.from(spki), format: 'der', type: 'spki' });
    const isSigner = ({ data, signature, hash = 'sha256' }: EcdsaSignature): boolean =>
      verify(hash, data, { key, dsaEncoding: 'ieee-p1363' }, signature);
    if (isSigner(first) && isSigner(second)) return spki;
  }
  return null;
}

/**
 * Q = r⁻¹(s·R − e·G), where r is the x coordinate of R. The sign of its y coordinate is not known, so there are two
 * candidates for Q.
 */
function candidates(curve: NamedCurve, { data, signature, hash = 'sha256' }: EcdsaSignature): Uint8Array[] {
  const { name, prime, order } = fieldOf(curve);
  const { fieldBytes } = CURVE_PARAMETERS[curve];
  const half = signature.length / 2;
  const [r, s] = [bigintOf(signature.subarray(0, half)), bigintOf(signature.subarray(half))];
  const digest = createHash(hash).update(data).digest();
  const surplusBits = Math.max(0, 8 * digest.length - order.toString(2).length);
  const e = bigintOf(digest) >> BigInt(surplusBits);
  const multiplier = (factor: bigint) => {
    const ecdh = createECDH(name);
    ecdh.setPrivateKey(
      bytesOf(modulo(factor * (inverse(r, order) ?? 0n), order), Math.ceil(order.toString(16).length / 2)),
    );
    return ecdh;
  };
  const pointWithX = (x: Uint8Array): readonly [bigint, bigint] => {
    const point = Buffer.from(ECDH.convertKey(Buffer.from([2, ...x]), name, undefined, undefined, 'uncompressed'));
    return [bigintOf(point.subarray(1, 1 + fieldBytes)), bigintOf(point.subarray(1 + fieldBytes))];
  };
  try {
    const signed = multiplier(s).computeSecret(Buffer.from([2, ...bytesOf(r, fieldBytes)]));
    const [x, y] = pointWithX(signed);
    const base = multiplier(-e).getPublicKey();
    const [baseX, baseY] = [bigintOf(base.subarray(1, 1 + fieldBytes)), bigintOf(base.subarray(1 + fieldBytes))];
    return [y, prime - y].map((eitherY) => {
      const slope = modulo((baseY - eitherY) * (inverse(baseX - x, prime) ?? 0n), prime);
      const sumX = modulo(slope * slope - x - baseX, prime);
      const sumY = modulo(slope * (x - sumX) - eitherY, prime);
      return Buffer.concat([Buffer.of(4), bytesOf(sumX, fieldBytes), bytesOf(sumY, fieldBytes)]);
    });
  } catch {
    // OpenSSL refuses numbers that do not belong to this curve, so the signature is not one.
    return [];
  }
}
