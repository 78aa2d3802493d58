/**
 * Generates sample keys on a simulated device with the device's own functions. Key pairs get a self-signed certificate.
 */

import { randomBytes } from 'node:crypto';
import type { FillRequest, PairType } from '../../../device/adapter.ts';
import { inParallel } from '../../../device/in-parallel.ts';
import { certificateToSign } from '../../../primitives/formats/certificates/sample-certificate.ts';
import { withSignature } from '../../../primitives/formats/certificates/x509-parts.ts';
import { type KeyType, labelHex } from '../../../primitives/keys/key-record.ts';
import { NO_USAGE } from '../actions/generate-key.ts';
import { ecKind, generatePair, type NewPair, pairAttributes, pairGenerator, rsaKind } from '../actions/key-pair.ts';
import { ulongAttribute } from '../module/attribute-codec.ts';
import { CKA, CKM } from '../module/constants.ts';
import { CryptokiError } from '../module/cryptoki.ts';
import { createCertificate } from '../objects/certificates.ts';
import { spkiAt } from '../objects/public-half.ts';
import { templateOf } from '../objects/template.ts';
import { canSign, hashFor, sign } from '../operations/signature.ts';
import type { Token } from '../token.ts';

type SecretType = Exclude<FillRequest['type'], PairType>;

const SECRETS: Readonly<
  Record<SecretType, { readonly type: KeyType; readonly mechanism: number; readonly bytes: number }>
> = {
  'aes-128': { type: 'aes', mechanism: CKM.AES_KEY_GEN, bytes: 16 },
  'aes-192': { type: 'aes', mechanism: CKM.AES_KEY_GEN, bytes: 24 },
  'aes-256': { type: 'aes', mechanism: CKM.AES_KEY_GEN, bytes: 32 },
  des3: { type: 'des3', mechanism: CKM.DES3_KEY_GEN, bytes: 24 },
  'hmac-256': { type: 'generic-secret', mechanism: CKM.GENERIC_SECRET_KEY_GEN, bytes: 32 },
  'hmac-384': { type: 'generic-secret', mechanism: CKM.GENERIC_SECRET_KEY_GEN, bytes: 48 },
  'hmac-512': { type: 'generic-secret', mechanism: CKM.GENERIC_SECRET_KEY_GEN, bytes: 64 },
};

const PAIRS: Readonly<Record<PairType, NewPair['kind']>> = {
  'rsa-2048': rsaKind(2048),
  'rsa-3072': rsaKind(3072),
  'rsa-4096': rsaKind(4096),
  'ec-p256': ecKind('P-256'),
  'ec-p384': ecKind('P-384'),
  'ec-p521': ecKind('P-521'),
};

interface Sample {
  readonly text: string;
  /** 16 random bytes, in hex. */
  readonly id: string;
  readonly extractable: boolean;
}

const isSecret = (type: FillRequest['type']): type is SecretType => Object.hasOwn(SECRETS, type);

/** Returns the number of new keys. The keys that are not extractable are spread evenly. */
export async function fillToken(token: Token, request: FillRequest): Promise<number> {
  await token.ensureIndexed();
  const { type } = request;
  const share = Math.min(1, Math.max(0, request.nonextractableShare));
  const width = Math.max(4, String(request.count).length);
  const generate = isSecret(type) ? secretMaker(token, type) : await pairMaker(token, type, request);
  const generateKey = (number: number): Promise<void> =>
    generate({
      text: `${request.prefix}${String(number).padStart(width, '0')}`,
      id: randomBytes(16).toString('hex'),
      extractable: Math.floor(number * share) === Math.floor((number - 1) * share),
    });
  await inParallel(
    Array.from({ length: request.count }, (_, index) => index + 1),
    token.parallel,
    generateKey,
  );
  return request.count;
}

function secretMaker(token: Token, name: SecretType): (sample: Sample) => Promise<void> {
  const { type, mechanism, bytes } = SECRETS[name];
  const more = type === 'des3' ? [] : [ulongAttribute(CKA.VALUE_LEN, bytes)];
  // Uses that are on by default could not be disabled through PKCS#11.
  const unused = token.profile.canSetAttributes ? {} : { sign: false, verify: false };
  const cipherUses = { encrypt: true, decrypt: true, wrap: true, unwrap: true, ...unused };
  return async ({ text, id, extractable }) => {
    const label = labelHex(text);
    const { required, optional } = templateOf(token, {
      class: 'secret',
      type,
      id,
      label,
      more,
      attributes: {
        private: true,
        sensitive: true,
        extractable,
        ...(type === 'generic-secret' ? { ...NO_USAGE, sign: true, verify: true } : cipherUses),
      },
    });
    const handle = await token.pool.use((session) =>
      token.module.C_GenerateKey(session, { type: mechanism }, [...required, ...optional]),
    );
    token.index.add({ class: 'secret', type, id, label }, handle);
  };
}

/** Throws `capability-missing` if the token cannot generate such a pair, or cannot give it a requested certificate. */
async function pairMaker(
  token: Token,
  name: PairType,
  { certificates }: FillRequest,
): Promise<(sample: Sample) => Promise<void>> {
  const kind = PAIRS[name];
  const mechanism = await pairGenerator(token, kind);
  if (typeof mechanism === 'string') throw token.fail('capability-missing', `${mechanism}.`);
  const { type } = kind;
  let hasCertificates = (certificates ?? !token.profile.hasBareSamples) && (await canSign(token, type));
  if (certificates && (!hasCertificates || token.storesCertificates === false))
    throw token.fail(
      'capability-missing',
      'this simulated device cannot give its pairs certificates, so no key was generated. Leave out --certificates, or give the device the setting certificate-storage: true.',
    );
  return async ({ text, id, extractable }) => {
    const label = labelHex(text);
    const pair = { kind, label, attributes: pairAttributes('signing', extractable) };
    const { publicKey, privateKey } = await generatePair(token, pair, id, mechanism);
    token.index.add({ class: 'public', type, id, label }, publicKey);
    token.index.add({ class: 'private', type, id, label }, privateKey);
    if (!hasCertificates) return;
    const algorithm = { type: type === 'other' ? 'ed25519' : type, hash: hashFor(kind) } as const;
    const spki = await spkiAt(token, publicKey, 'public');
    const toSign = certificateToSign({ label: text, spki, algorithm, now: new Date() });
    const signature = await sign(token, { handle: privateKey, type }, toSign, algorithm.hash);
    const certificate = { der: withSignature(toSign, { ...algorithm, signature }), label };
    try {
      await createCertificate(token, certificate, id);
    } catch (error) {
      // Not every simulated device stores certificates.
      if (!(error instanceof CryptokiError)) throw error;
      if (certificates)
        throw token.fail(
          'device-refused',
          `the pair "${text}" was generated, but the device has refused its certificate (${error.message}).`,
        );
      hasCertificates = false;
    }
  };
}
