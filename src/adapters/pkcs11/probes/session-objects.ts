/**
 * Creates the plainest session objects of each class. They show whether a refusal concerns one template, or whether
 * the device has no such session objects at all.
 */
import { type KeyObject, sign } from 'node:crypto';
import { certificateToSign } from '../../../primitives/formats/certificates/sample-certificate.ts';
import { withSignature } from '../../../primitives/formats/certificates/x509-parts.ts';
import { ecFromSpki, parametersOf } from '../../../primitives/keys/curve.ts';
import { type KeyClass, type KeyRecord, labelHex } from '../../../primitives/keys/key-record.ts';
import { newKeyPair } from '../../../primitives/keys/new-key-pair.ts';
import { boolAttribute, ckkOf, KEY_GENERATION, sessionKeyTemplate, ulongAttribute } from '../module/attribute-codec.ts';
import { hadNoEffect, isNotLoggedIn } from '../module/ckr-errors.ts';
import { CKA, CKK, CKM, CKO } from '../module/constants.ts';
import type { Attribute, CryptokiError, Handle } from '../module/cryptoki.ts';
import { attempt, discard } from '../module/optional-calls.ts';
import { certificateTemplate } from '../objects/certificate-template.ts';
import type { TokenCalls } from '../token-calls.ts';
import { probePair } from './probe-pair.ts';

const LABEL = 'keyferry-probe';
const IN_SESSION = boolAttribute(CKA.TOKEN, false);

const create = async (token: TokenCalls, template: readonly Attribute[]): Promise<readonly Handle[]> => [
  await token.pool.use((session) => token.module.C_CreateObject(session, template)),
];

/** The template of a session object with an RSA public key that only wraps. */
export function wrappingKeyTemplate(publicKey: KeyObject): readonly Attribute[] {
  const { n = '', e = '' } = publicKey.export({ format: 'jwk' });
  return [
    ...sessionKeyTemplate(CKO.PUBLIC_KEY, CKK.RSA, { WRAP: true }),
    { type: CKA.MODULUS, value: new Uint8Array(Buffer.from(n, 'base64url')) },
    { type: CKA.PUBLIC_EXPONENT, value: new Uint8Array(Buffer.from(e, 'base64url')) },
  ];
}

/**
 * Creates the public key of the probe pair as a session object. The caller destroys it, and may lend its own session.
 * Throws CryptokiError.
 */
export async function importProbeKey(token: TokenCalls, ownSession?: Handle): Promise<Handle> {
  const template = wrappingKeyTemplate((await probePair()).publicKey);
  const createIn = (session: Handle) => token.module.C_CreateObject(session, template);
  return await (ownSession === undefined ? token.pool.use(createIn) : createIn(ownSession));
}

/** Returns the new session objects. The first one has the attributes. Empty: this device cannot generate such keys. */
export async function temporaryKey(
  token: TokenCalls,
  kind: Pick<KeyRecord, 'class' | 'type'>,
  more: readonly Attribute[],
): Promise<readonly Handle[]> {
  const { module, pool, mechanisms, profile } = token;
  const protections = [CKA.PRIVATE, CKA.SENSITIVE].filter((type) => !more.some((each) => each.type === type));
  const own = [boolAttribute(CKA.TOKEN, false), ...protections.map((type) => boolAttribute(type, true)), ...more];
  const secretType = KEY_GENERATION[kind.type];
  if (kind.class === 'secret') {
    if (secretType === undefined || !mechanisms.has(secretType)) return [];
    const kindAttributes = [
      ulongAttribute(CKA.CLASS, CKO.SECRET_KEY),
      ulongAttribute(CKA.KEY_TYPE, ckkOf(kind.type) ?? 0),
      ...(kind.type === 'des3' ? [] : [ulongAttribute(CKA.VALUE_LEN, 32)]),
    ];
    return [
      await pool.use((session) => module.C_GenerateKey(session, { type: secretType }, [...kindAttributes, ...own])),
    ];
  }
  const pairType =
    kind.type === 'rsa' ? profile.rsaKeyPairGen.find((type) => mechanisms.has(type)) : CKM.EC_KEY_PAIR_GEN;
  if (kind.class !== 'private' || pairType === undefined || !mechanisms.has(pairType)) return [];
  const domain =
    kind.type === 'rsa'
      ? [ulongAttribute(CKA.MODULUS_BITS, 2048), { type: CKA.PUBLIC_EXPONENT, value: new Uint8Array([1, 0, 1]) }]
      : [{ type: CKA.EC_PARAMS, value: parametersOf('P-256') }];
  const { publicKey, privateKey } = await pool.use((session) =>
    module.C_GenerateKeyPair(session, { type: pairType }, [boolAttribute(CKA.TOKEN, false), ...domain], own),
  );
  return [privateKey, publicKey];
}

/** `objectClass` is a CKO_… number. Empty: keyferry cannot create such an object here. Throws CryptokiError. */
export async function sessionObjectsOf(token: TokenCalls, objectClass: number): Promise<readonly Handle[]> {
  switch (objectClass) {
    case CKO.SECRET_KEY:
      return await temporaryKey(token, { class: 'secret', type: 'aes' }, []);
    case CKO.PRIVATE_KEY:
      return await temporaryKey(token, { class: 'private', type: 'ec' }, []);
    case CKO.PUBLIC_KEY:
      return [await importProbeKey(token)];
    case CKO.CERTIFICATE: {
      const template = certificateTemplate({ der: sampleCertificate(), label: labelHex(LABEL) }, '00');
      return await create(
        token,
        template.map((attribute) => (attribute.type === CKA.TOKEN ? IN_SESSION : attribute)),
      );
    }
    case CKO.DATA:
      return await create(token, [
        ulongAttribute(CKA.CLASS, CKO.DATA),
        IN_SESSION,
        { type: CKA.VALUE, value: Buffer.from(LABEL) },
      ]);
    default:
      return [];
  }
}

function sampleCertificate(): Uint8Array {
  const { publicKey, privateKey } = newKeyPair({ namedCurve: 'P-256' });
  const algorithm = { type: 'ec', hash: 'sha256' } as const;
  const spki = publicKey.export({ type: 'spki', format: 'der' });
  const toSign = certificateToSign({ label: LABEL, spki, algorithm, now: new Date() });
  const signature = sign('sha256', toSign, { key: privateKey, dsaEncoding: 'ieee-p1363' });
  return withSignature(toSign, { ...algorithm, signature });
}

/** Each class has keys of two types, because the device may refuse one type altogether. */
function plainKeys(token: TokenCalls, keyClass: KeyClass): readonly (() => Promise<readonly Handle[]>)[] {
  if (keyClass === 'public') {
    const spki = newKeyPair({ namedCurve: 'P-256' }).publicKey.export({ type: 'spki', format: 'der' });
    const ecKey = [
      ...sessionKeyTemplate(CKO.PUBLIC_KEY, CKK.EC),
      { type: CKA.EC_PARAMS, value: parametersOf('P-256') },
      { type: CKA.EC_POINT, value: ecFromSpki(spki)?.point ?? new Uint8Array() },
    ];
    return [() => sessionObjectsOf(token, CKO.PUBLIC_KEY), () => create(token, ecKey)];
  }
  const types = keyClass === 'secret' ? (['aes', 'generic-secret'] as const) : (['ec', 'rsa'] as const);
  return types.map((type) => () => temporaryKey(token, { class: keyClass, type }, []));
}

async function hasSessionKeys(token: TokenCalls, keyClass: KeyClass): Promise<boolean> {
  for (const createKey of plainKeys(token, keyClass)) {
    const handles = (await attempt(createKey)) ?? [];
    await discard(token, ...handles);
    if (handles.length > 0) return true;
  }
  return false;
}

/**
 * True if a trial has failed with `refusal` only because the device has no session keys of this class. The same call
 * may then work for a token object. In all other cases, a failed trial promises nothing.
 */
export async function lacksSessionKeys(
  token: TokenCalls,
  keyClass: KeyClass,
  refusal: CryptokiError,
): Promise<boolean> {
  if (isNotLoggedIn(refusal) || (await hasSessionKeys(token, keyClass))) return false;
  if (hadNoEffect(refusal)) return true;
  // If everything fails without a reason, the cause may be an attribute that token objects have too.
  return await hasSessionKeys(token, keyClass === 'secret' ? 'private' : 'secret');
}
