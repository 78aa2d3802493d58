/**
 * Signs data with a private key on a token. Devices know different mechanisms, so the hash is computed in the device or
 * here.
 */
import { createHash, randomBytes } from 'node:crypto';
import type { SignatureHash } from '../../../primitives/formats/certificates/x509-parts.ts';
import type { EcdsaSignature } from '../../../primitives/keys/public-key-recovery.ts';
import { CKF_MECHANISM, CKG, CKM } from '../module/constants.ts';
import type { Handle } from '../module/cryptoki.ts';
import { firstAnswer } from '../module/optional-calls.ts';
import type { KeyFacts } from '../objects/key-facts.ts';
import type { Token } from '../token.ts';

/** DigestInfo before each digest (RFC 8017 §9.2), which CKM_RSA_PKCS does not add itself. */
const DIGEST_INFO: Readonly<Record<SignatureHash, string>> = {
  sha256: '3031300d060960864801650304020105000420',
  sha384: '3041300d060960864801650304020205000430',
  sha512: '3051300d060960864801650304020305000440',
};

const ECDSA_WITH_HASH: Readonly<Record<SignatureHash, number>> = {
  sha256: CKM.ECDSA_SHA256,
  sha384: CKM.ECDSA_SHA384,
  sha512: CKM.ECDSA_SHA512,
};

const RSA_WITH_HASH: Readonly<Record<SignatureHash, number>> = {
  sha256: CKM.SHA256_RSA_PKCS,
  sha384: CKM.SHA384_RSA_PKCS,
  sha512: CKM.SHA512_RSA_PKCS,
};

/** CloudHSM in FIPS mode refuses ECDSA with a hash that is weaker than the curve (user guide, `ki-all`). */
export function hashFor({ type, bits }: Pick<KeyFacts, 'type' | 'bits'>): SignatureHash {
  if (type !== 'ec' || bits <= 256) return 'sha256';
  return bits <= 384 ? 'sha384' : 'sha512';
}

/**
 * Returns the signature as the device gives it: PKCS#1 v1.5 for RSA, r and s one after the other for ECDSA, and RFC
 * 8032 for Ed25519. Throws CryptokiError.
 */
export async function sign(
  token: Token,
  { handle, type }: { readonly handle: Handle; readonly type: string },
  data: Uint8Array,
  hash: SignatureHash = 'sha256',
): Promise<Uint8Array> {
  const use = (mechanism: number, input: Uint8Array) =>
    token.pool.use((session) => token.module.sign(session, { type: mechanism }, handle, input));
  if (type === 'other') return await use(CKM.EDDSA, data);
  const digest = createHash(hash).update(data).digest();
  const inputs: readonly (readonly [mechanism: number, input: Uint8Array])[] =
    type === 'rsa'
      ? [
          [CKM.RSA_PKCS, Buffer.concat([Buffer.from(DIGEST_INFO[hash], 'hex'), digest])],
          [RSA_WITH_HASH[hash], data],
        ]
      : [
          [ECDSA_WITH_HASH[hash], data],
          [CKM.ECDSA, digest],
        ];
  const listed = inputs.filter(([mechanism]) => token.mechanisms.has(mechanism));
  const ways = (listed.length > 0 ? listed : inputs).map(
    ([mechanism, input]) =>
      () =>
        use(mechanism, input),
  );
  return await firstAnswer(token, `sign ${type} with ${hash}`, ways);
}

const PSS = { kind: 'pss', hash: CKM.SHA256, mgf: CKG.MGF1_SHA256, saltBytes: 32 } as const;

/** For RSA keys that refuse PKCS#1 v1.5. The hash is SHA-256, and the salt is equally long. Throws CryptokiError. */
export function signWithPss(token: Token, handle: Handle, data: Uint8Array): Promise<Uint8Array> {
  const use = (type: number, input: Uint8Array) => () =>
    token.pool.use((session) => token.module.sign(session, { type, parameter: PSS }, handle, input));
  const digest = createHash('sha256').update(data).digest();
  return firstAnswer(token, 'sign rsa with pss', [use(CKM.SHA256_RSA_PKCS_PSS, data), use(CKM.RSA_PKCS_PSS, digest)]);
}

/** Signs random data. Some devices and keys allow only SHA-256 on every curve. Throws CryptokiError. */
export function signRandomData(
  token: Token,
  key: Pick<KeyFacts, 'handle' | 'type' | 'bits'>,
): Promise<Required<EcdsaSignature>> {
  const data = randomBytes(32);
  const hashes = new Set<SignatureHash>([hashFor(key), 'sha256']);
  const ways = [...hashes].map((hash) => async () => ({ data, hash, signature: await sign(token, key, data, hash) }));
  return firstAnswer(token, `prove ${key.type} ${key.bits}`, ways);
}

/** Whether `sign` can work with keys of this type on the token. Throws CryptokiError. */
export async function canSign(token: Token, type: 'rsa' | 'ec' | 'other'): Promise<boolean> {
  const mechanisms = {
    rsa: [CKM.RSA_PKCS, CKM.SHA256_RSA_PKCS],
    ec: [CKM.ECDSA, CKM.ECDSA_SHA256],
    other: [CKM.EDDSA],
  }[type];
  for (const mechanism of mechanisms.filter((each) => token.mechanisms.has(each))) {
    const info = await token.mechanismInfo(mechanism);
    if (info === null || (info.flags & CKF_MECHANISM.SIGN) !== 0) return true;
  }
  return false;
}
