/** Elliptic curve keys of the simulated device: curves, key forms, ECDH, and ECDSA over a digest. */
import { createECDH, createPrivateKey, ECDH, type KeyObject } from 'node:crypto';
import { ALGORITHM, ecCoordinateBytes } from '../../adapters/yubihsm/wire/algorithms.ts';
import { decodeEcBody, encodeEcBody } from '../../adapters/yubihsm/wire/wrapped-object.ts';
import { contentOf, derElement, derInteger, elementsOf, TAG } from '../../primitives/encoding/der.ts';
import { bigintOf, bytesOf } from '../../primitives/keys/big-numbers.ts';
import { type CurveName, signEcdsa } from '../ecdsa-signatures.ts';

interface Curve {
  readonly name: CurveName;
  /** Contents of the object identifier, in hex (SEC 2 v2 §A.2, RFC 5639 §4.1). */
  readonly oid: string;
  readonly coordinateBytes: number;
}

const curve = (algorithm: number, name: CurveName, oid: string): [number, Curve] => [
  algorithm,
  { name, oid, coordinateBytes: ecCoordinateBytes(algorithm) ?? 0 },
];

const CURVES: ReadonlyMap<number, Curve> = new Map([
  curve(ALGORITHM.ecp224, 'secp224r1', '2b81040021'),
  curve(ALGORITHM.ecp256, 'prime256v1', '2a8648ce3d030107'),
  curve(ALGORITHM.ecp384, 'secp384r1', '2b81040022'),
  curve(ALGORITHM.ecp521, 'secp521r1', '2b81040023'),
  curve(ALGORITHM.eck256, 'secp256k1', '2b8104000a'),
  curve(ALGORITHM.ecbp256, 'brainpoolP256r1', '2b2403030208010107'),
  curve(ALGORITHM.ecbp384, 'brainpoolP384r1', '2b240303020801010b'),
  curve(ALGORITHM.ecbp512, 'brainpoolP512r1', '2b240303020801010d'),
]);

function requireCurve(algorithm: number): Curve {
  const curve = CURVES.get(algorithm);
  if (curve === undefined) throw new Error(`algorithm ${algorithm} is not a curve`);
  return curve;
}

/**
 * Returns the key material for a private scalar. Null if the scalar has the wrong length, is 0, or is not smaller than
 * the order of the group.
 */
export function ecFromScalar(algorithm: number, scalar: Uint8Array): Uint8Array | null {
  const { name, coordinateBytes } = requireCurve(algorithm);
  if (scalar.length !== coordinateBytes) return null;
  const ecdh = createECDH(name);
  try {
    ecdh.setPrivateKey(scalar);
  } catch {
    return null;
  }
  const point = ecdh.getPublicKey();
  const x = point.subarray(1, 1 + coordinateBytes);
  return encodeEcBody(algorithm, { d: scalar, x, y: point.subarray(1 + coordinateBytes) });
}

export function generateEc(algorithm: number): Uint8Array {
  const { name, coordinateBytes } = requireCurve(algorithm);
  const ecdh = createECDH(name);
  ecdh.generateKeys();
  // OpenSSL leaves out zeros at the beginning.
  const material = ecFromScalar(algorithm, bytesOf(bigintOf(ecdh.getPrivateKey()), coordinateBytes));
  if (material === null) throw new Error('OpenSSL made an EC key that it does not accept');
  return material;
}

/** Returns the public point as X|Y. */
export function ecPoint(algorithm: number, material: Uint8Array): Uint8Array {
  const { x, y } = decodeEcBody(algorithm, material);
  return new Uint8Array(Buffer.concat([x, y]));
}

/** `point` has the form X|Y. */
export function isOnCurve(algorithm: number, point: Uint8Array): boolean {
  const curve = requireCurve(algorithm);
  if (point.length !== 2 * curve.coordinateBytes) return false;
  try {
    ECDH.convertKey(Buffer.concat([Uint8Array.of(4), point]), curve.name);
    return true;
  } catch {
    return false;
  }
}

/** The key goes to Node.js as ECPrivateKey (RFC 5915), because JSON Web Keys do not have all of these curves. */
export function ecPrivateKey(algorithm: number, material: Uint8Array): KeyObject {
  const { d, x, y } = decodeEcBody(algorithm, material);
  const der = derElement(
    TAG.SEQUENCE,
    derInteger(Uint8Array.of(1)),
    derElement(TAG.OCTET_STRING, d),
    derElement(0xa0, derElement(TAG.OID, Buffer.from(requireCurve(algorithm).oid, 'hex'))),
    derElement(0xa1, derElement(TAG.BIT_STRING, Uint8Array.of(0, 4), x, y)),
  );
  return createPrivateKey({ key: Buffer.from(der), format: 'der', type: 'sec1' });
}

/** Null if the key is on another curve. */
export function ecFromKey(algorithm: number, key: KeyObject): Uint8Array | null {
  const curve = requireCurve(algorithm);
  if (key.asymmetricKeyDetails?.namedCurve !== curve.name) return null;
  const [, scalar] = elementsOf(key.export({ format: 'der', type: 'sec1' }));
  return scalar === undefined
    ? null
    : ecFromScalar(algorithm, bytesOf(bigintOf(contentOf(scalar)), curve.coordinateBytes));
}

/** Returns the X coordinate of the shared point. Null if `point` (04|X|Y) is not on the curve. */
export function ecdh(algorithm: number, material: Uint8Array, point: Uint8Array): Uint8Array | null {
  const exchange = createECDH(requireCurve(algorithm).name);
  exchange.setPrivateKey(decodeEcBody(algorithm, material).d);
  try {
    return new Uint8Array(exchange.computeSecret(point));
  } catch {
    return null;
  }
}

/** Returns r and s in DER. */
export const signDigest = (algorithm: number, material: Uint8Array, digest: Uint8Array): Uint8Array =>
  signEcdsa({ curve: requireCurve(algorithm).name, scalar: decodeEcBody(algorithm, material).d }, digest);
