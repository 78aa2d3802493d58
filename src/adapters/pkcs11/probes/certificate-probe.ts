/** Finds out before a run whether a device stores certificates, and whether more of them fit. */
import { sign } from 'node:crypto';
import type { Finding } from '../../../device/adapter.ts';
import { type CertificateRoom, certificateOverflow } from '../../../device/certificate-room.ts';
import { note } from '../../../device/kit/action.ts';
import { certificateToSign } from '../../../formats/certificates/sample-certificate.ts';
import { withSignature } from '../../../formats/certificates/x509-parts.ts';
import { labelHex } from '../../../keys/key-record.ts';
import { newKeyPair } from '../../../keys/new-key-pair.ts';
import { boolAttribute } from '../module/attribute-codec.ts';
import { hadNoEffect } from '../module/ckr-errors.ts';
import { CKA } from '../module/constants.ts';
import { CryptokiError } from '../module/cryptoki.ts';
import { allCertificates, certificateTemplate } from '../objects/certificates.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';
import { discard } from './wrap-probe.ts';

const REFUSALS = new Answers<string | null>();

/** Returns the reason for the plan if the device stores no certificates, or else null. Throws CryptokiError. */
export function certificateRefusal(token: Token): Promise<string | null> {
  return REFUSALS.get(token, 'certificates', () => findRefusal(token));
}

/** `needed` names the certificates that a call would create. Throws CryptokiError. */
export async function roomFindings(
  token: Token,
  needed: readonly string[],
  isKey: boolean,
): Promise<readonly Finding[]> {
  const limit = token.profile.certificateLimit;
  if (limit === undefined) return [];
  const stored = [...(await allCertificates(token, true)).values()].flat().length;
  const certificateRoom: CertificateRoom = { limit, stored, needed };
  return [certificateOverflow(token.name, certificateRoom, { isKey }) ?? { ...note(''), outputs: { certificateRoom } }];
}

async function findRefusal(token: Token): Promise<string | null> {
  const { name, storesCertificates, profile } = token;
  if (storesCertificates === false) return `${name} stores no certificates`;
  if (storesCertificates === true || (await allCertificates(token)).size > 0 || (await takesCertificate(token)))
    return null;
  const advice = profile.certificateAdvice ?? 'if it stores them nevertheless';
  return `${name} has no certificate and refuses a temporary one (${advice}, set capabilities: { certificates: true } in the devices file)`;
}

/** False only if the device refuses a certificate as a session object. */
async function takesCertificate(token: Token): Promise<boolean> {
  if (!token.isProbing) return true;
  const template = certificateTemplate({ der: sampleCertificate(), label: labelHex(LABEL) }, '00').map((attribute) =>
    attribute.type === CKA.TOKEN ? boolAttribute(CKA.TOKEN, false) : attribute,
  );
  try {
    await discard(token, await token.pool.use((session) => token.module.C_CreateObject(session, template)));
    return true;
  } catch (error) {
    if (!(error instanceof CryptokiError)) throw error;
    return !hadNoEffect(error);
  }
}

const LABEL = 'keyferry-probe';

function sampleCertificate(): Uint8Array {
  const { publicKey, privateKey } = newKeyPair({ namedCurve: 'P-256' });
  const algorithm = { type: 'ec', hash: 'sha256' } as const;
  const spki = publicKey.export({ type: 'spki', format: 'der' });
  const toSign = certificateToSign({ label: LABEL, spki, algorithm, now: new Date() });
  const signature = sign('sha256', toSign, { key: privateKey, dsaEncoding: 'ieee-p1363' });
  return withSignature(toSign, { ...algorithm, signature });
}
