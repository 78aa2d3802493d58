/**
 * request-certificate lets a KMS key sign its CSR. KMS stores no certificates, so store-certificate only finds the key
 * that a certificate belongs to.
 */
import { createHash } from 'node:crypto';
import type { KeyMetadata, SigningAlgorithmSpec } from '@aws-sdk/client-kms';
import { inParallel } from '../../../device/in-parallel.ts';
import { storeNoCertificate } from '../../../device/kit/successors/certificate-file.ts';
import { requestCertificateBy } from '../../../device/kit/successors/request-certificate.ts';
import type { SignatureHash } from '../../../primitives/formats/certificates/x509-parts.ts';
import { labelText } from '../../../primitives/keys/key-record.ts';
import { spkiSha256 } from '../../../primitives/keys/public-key.ts';
import type { KmsConnection } from '../connection.ts';
import { isDenied } from '../errors.ts';
import { NOT_READY, publicKeyOf } from '../fingerprints.ts';
import type { KeyCatalog } from '../key-catalog.ts';
import { attributesOf, modelOf } from '../key-model.ts';
import { describeKey, inWords } from '../locate.ts';

/** KMS takes messages of at most 4096 bytes, so it gets the digest. Only Ed25519 needs the message itself. */
function signingInput(metadata: KeyMetadata, data: Uint8Array, hash: SignatureHash) {
  const { type } = modelOf(metadata);
  if (type === 'other') return { SigningAlgorithm: 'ED25519_SHA_512', MessageType: 'RAW', Message: data } as const;
  const algorithm = `${type === 'rsa' ? 'RSASSA_PKCS1_V1_5' : 'ECDSA'}_SHA_${hash.slice('sha'.length)}`;
  const Message = createHash(hash).update(data).digest();
  return { SigningAlgorithm: algorithm as SigningAlgorithmSpec, MessageType: 'DIGEST', Message } as const;
}

export const requestCertificate = requestCertificateBy<KmsConnection>({
  async keyOf(kms, ref) {
    const metadata = await describeKey(kms, ref);
    const { KeyId = '', KeyUsage: usage } = metadata;
    const key = inWords(ref.locator);
    if (usage !== 'SIGN_VERIFY')
      throw kms.fail('argument-invalid', `the ${key} is for ${usage}, so it cannot sign a CSR; use -i usage=${usage}.`);
    return {
      label: labelText(ref.locator.label) ?? '',
      attributes: attributesOf(metadata),
      spki: await publicKeyOf(kms, KeyId, `read the public key of the ${key}`),
      async sign(data, hash) {
        const input = { KeyId, ...signingInput(metadata, data, hash) };
        return (
          (await kms.callSeen('Sign', input, `sign a CSR with the ${key}`, NOT_READY)).Signature ?? new Uint8Array()
        );
      },
    };
  },
});

type KeysBySpki = ReadonlyMap<string, KeyMetadata>;

/** All files of a plan share one reading of the public keys. It lasts as long as the catalog of the connection. */
const readings = new WeakMap<KeyCatalog, Promise<KeysBySpki>>();

/** Call this when the account gets a new key pair. */
export function forgetPublicKeys({ catalog }: KmsConnection): void {
  readings.delete(catalog);
}

async function readPublicKeys(kms: KmsConnection): Promise<KeysBySpki> {
  const keys = new Map<string, KeyMetadata>();
  for await (const page of kms.catalog.everyKey()) {
    const pairs = page.filter(
      ({ metadata }) => metadata.KeyState === 'Enabled' && /^(RSA|ECC)_/.test(metadata.KeySpec ?? ''),
    );
    await inParallel(pairs, kms.parallel, async ({ metadata }) => {
      const { KeyId: id = '' } = metadata;
      try {
        keys.set(spkiSha256(await publicKeyOf(kms, id, `read the public key of the key ${id}`)), metadata);
      } catch (error) {
        // The keys of other teams may be closed to the caller.
        if (!isDenied(error)) throw error;
      }
    });
  }
  return keys;
}

export const storeCertificate = storeNoCertificate<KmsConnection>(async (kms, spki) => {
  const reading =
    readings.get(kms.catalog) ??
    readPublicKeys(kms).catch((error: unknown) => {
      forgetPublicKeys(kms);
      throw error;
    });
  readings.set(kms.catalog, reading);
  return (await reading).get(spkiSha256(spki)) ?? null;
});
