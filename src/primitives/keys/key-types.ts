/**
 * Describes the types of keys without any vendor: their lengths, curves, object identifiers and uses. key-record.ts has
 * the names that records store. Each adapter maps these names to the numbers of its device.
 */
import { type Curve, type KeyRecord, NAMED_CURVES, type NamedCurve, type Usage } from './key-record.ts';

/** The lengths in bytes of the secret keys that cannot have any length. */
export const SECRET_BYTES: Readonly<Record<'aes' | 'des3', readonly number[]>> = { aes: [16, 24, 32], des3: [24] };

type CurveFamily = 'ec' | 'edwards' | 'montgomery';

interface CurveParameters {
  readonly family: CurveFamily;
  readonly bits: number;
  /** Length of one coordinate in bytes. */
  readonly fieldBytes: number;
  /** DER of the object identifier, in hex (RFC 5480 §2.1.1, RFC 5639 §4.1, RFC 8410 §3). */
  readonly oid: string;
  /** A private key on this curve can have these uses. */
  readonly uses: readonly Usage[];
  /** The name in RFC 7748. PKCS#11 3.0 (§2.3.5, §2.3.7) allows it in place of the object identifier. */
  readonly rfcName: string | undefined;
}

function curvesOf(family: CurveFamily, uses: readonly Usage[]) {
  return (bits: number, oid: string, rfcName?: string): CurveParameters => {
    return { family, bits, fieldBytes: Math.ceil(bits / 8), oid, uses, rfcName };
  };
}
const ec = curvesOf('ec', ['sign', 'derive']);
const edwards = curvesOf('edwards', ['sign']);
const montgomery = curvesOf('montgomery', ['derive']);

export const CURVE_PARAMETERS: Readonly<Record<NamedCurve, CurveParameters>> = {
  'P-256': ec(256, '06082a8648ce3d030107'),
  'P-384': ec(384, '06052b81040022'),
  'P-521': ec(521, '06052b81040023'),
  secp256k1: ec(256, '06052b8104000a'),
  'P-192': ec(192, '06082a8648ce3d030101'),
  'P-224': ec(224, '06052b81040021'),
  brainpoolP224r1: ec(224, '06092b2403030208010105'),
  brainpoolP256r1: ec(256, '06092b2403030208010107'),
  brainpoolP320r1: ec(320, '06092b2403030208010109'),
  brainpoolP384r1: ec(384, '06092b240303020801010b'),
  brainpoolP512r1: ec(512, '06092b240303020801010d'),
  Ed25519: edwards(256, '06032b6570', 'edwards25519'),
  // RFC 8032 §5.2: the sign of the point takes a byte of its own.
  Ed448: { ...edwards(448, '06032b6571', 'edwards448'), fieldBytes: 57 },
  X25519: montgomery(256, '06032b656e', 'curve25519'),
  X448: montgomery(448, '06032b656f', 'curve448'),
};

/** A length does not determine the curve, but keys of 256 bits are on P-256 far more often than on secp256k1. */
export const CURVE_BY_BITS: Readonly<Record<number, Curve>> = { 256: 'P-256', 384: 'P-384', 521: 'P-521' };

/** PKCS#11 has own types for Edwards and Montgomery keys. Their `type` is `other`, and `algorithm` names the curve. */
export function kindOnCurve(curve: NamedCurve): Pick<KeyRecord, 'type' | 'bits' | 'algorithm' | 'curve'> {
  const { family, bits } = CURVE_PARAMETERS[curve];
  return family === 'ec' ? { type: 'ec', bits, curve } : { type: 'other', bits, algorithm: curve.toLowerCase(), curve };
}

/** Has the Edwards and Montgomery curves. Node.js uses the same names for the types of their keys. */
export const CURVE_BY_ALGORITHM: ReadonlyMap<string, NamedCurve> = new Map(
  NAMED_CURVES.filter((curve) => CURVE_PARAMETERS[curve].family !== 'ec').map((curve) => [curve.toLowerCase(), curve]),
);
