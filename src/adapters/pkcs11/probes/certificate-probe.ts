/** Finds out before a run whether a device stores certificates, and whether more of them fit. */
import type { Finding } from '../../../device/adapter.ts';
import { type CertificateRoom, certificateOverflow } from '../../../device/certificate-room.ts';
import { note } from '../../../device/kit/action.ts';
import { CKA, CKO } from '../module/constants.ts';
import { CryptokiError } from '../module/cryptoki.ts';
import { answerOrRefusal, discard } from '../module/optional-calls.ts';
import { allCertificates } from '../objects/certificates.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';
import { sessionObjectsOf } from './session-objects.ts';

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
  return `${name} has no certificate and refuses a temporary one (C_CreateObject; ${advice}, set capabilities: { certificates: true } in the devices file)`;
}

/** CloudHSM without certificate storage answers CKR_FUNCTION_FAILED, so a refusal needs no reason. */
async function takesCertificate(token: Token): Promise<boolean> {
  if (!token.isProbing) return true;
  const handles = await answerOrRefusal(() => sessionObjectsOf(token, CKO.CERTIFICATE));
  if (handles instanceof CryptokiError) return false;
  try {
    // The run reads each new certificate back.
    for (const handle of handles) await token.read(handle, [CKA.VALUE]);
    return true;
  } finally {
    await discard(token, ...handles);
  }
}
