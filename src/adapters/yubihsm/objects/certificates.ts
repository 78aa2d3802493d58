/**
 * The certificate of an asymmetric key is an opaque X.509 object with the id of the key, where Yubico's PKCS#11 module
 * shows it under the same CKA_ID. The device does not connect the two, so the public keys are compared here.
 */
import { X509Certificate } from 'node:crypto';
import type { OtherObject } from '../../../device/adapter.ts';
import { listedObject } from '../../../device/kit/listed-object.ts';
import { certificateFields } from '../../../formats/certificates/certificate-fields.ts';
import type { Certificate, Certificates } from '../../../formats/certificates/certificates.ts';
import type { KeyRecord, KeyRef } from '../../../keys/key-record.ts';
import { getOpaque, unpackedCertificate } from '../commands/objects.ts';
import { ALGORITHM } from '../wire/algorithms.ts';
import { idHex, objectName } from '../wire/object-names.ts';
import { OBJECT_TYPE, type ObjectInfo } from '../wire/objects.ts';
import { isNamed, type YubiHsm } from '../yubihsm.ts';
import { spkiOf } from './fingerprints.ts';
import { type HsmObject, labelHexOf, objectInWords, whyNotExportable } from './key-model.ts';
import { locate } from './locate.ts';
import { sessionLacks } from './request-checks.ts';

export const X509 = ALGORITHM['opaque-x509-certificate'];

/** The device stores any bytes under this algorithm. Returns null if they are no certificate. */
function parsed(stored: Uint8Array): { readonly der: Uint8Array; readonly spki: Uint8Array } | null {
  try {
    const der = new X509Certificate(unpackedCertificate(stored)).raw;
    return { der, spki: certificateFields(der).publicKey };
  } catch {
    return null;
  }
}

/** Returns null if the object is no certificate, or if this session cannot read it. */
async function readCertificate(hsm: YubiHsm, info: ObjectInfo): Promise<ReturnType<typeof parsed>> {
  if (info.algorithm !== X509 || sessionLacks(hsm, 'get-opaque') !== null) return null;
  const what = `read the ${objectInWords(info)}`;
  const stored = await hsm.call(getOpaque, { id: info.id }, what).catch((error: unknown) => {
    if (isNamed(error, 'insufficient-permissions')) return null;
    throw error;
  });
  return stored && parsed(stored);
}

/** Returns null if the key has no certificate that this session can read. */
export async function certificateOf(hsm: YubiHsm, key: HsmObject): Promise<Certificate | null> {
  const { id, type } = key.info;
  if (type !== OBJECT_TYPE['asymmetric-key'] || sessionLacks(hsm, 'get-opaque') !== null) return null;
  const info = await hsm.info({ id, type: OBJECT_TYPE.opaque });
  if (info === null) return null;
  const found = await readCertificate(hsm, info);
  const isOwn = found !== null && Buffer.compare(found.spki, await spkiOf(hsm, key)) === 0;
  return isOwn ? { der: found.der, label: labelHexOf(info) } : null;
}

/**
 * The inventory has every opaque object, and it moves in a backup of its own. So a key takes no certificate along. Only
 * a non-exportable key owns its certificate, because the successor needs one like it.
 */
const ownsCertificate = (key: HsmObject): boolean => whyNotExportable(key) !== null;

/** For export-certificates. */
export async function ownedCertificates(hsm: YubiHsm, ref: KeyRef): Promise<Certificates> {
  const key = ref.locator.class === 'private' ? await locate(hsm, ref) : null;
  const certificate = key !== null && ownsCertificate(key) ? await certificateOf(hsm, key) : null;
  return { kind: 'certificates', certificates: certificate === null ? [] : [certificate] };
}

async function keyWithId(hsm: YubiHsm, id: number): Promise<HsmObject | null> {
  const info = await hsm.info({ id, type: OBJECT_TYPE['asymmetric-key'] });
  return info && { info, isHalf: false };
}

/** Says whether an object of the inventory is the certificate of a key, or a certificate without a key. */
export async function certificateMarks(
  hsm: YubiHsm,
  info: ObjectInfo,
): Promise<Pick<KeyRecord, 'isCertificate' | 'isLoneCertificate'>> {
  if (info.algorithm !== X509) return {};
  const key = await keyWithId(hsm, info.id);
  if (key === null) return (await readCertificate(hsm, info)) === null ? {} : { isLoneCertificate: true };
  return ownsCertificate(key) && (await certificateOf(hsm, key)) !== null ? { isCertificate: true } : {};
}

/** A certificate that no key owns has its opaque object as the owner, so that it does not count twice. */
export async function listedCertificates(hsm: YubiHsm): Promise<readonly OtherObject[]> {
  const objects: OtherObject[] = [];
  for (const opaque of await hsm.list({ type: OBJECT_TYPE.opaque, algorithm: X509 })) {
    const key = await keyWithId(hsm, opaque.id);
    const certificate = key && (await certificateOf(hsm, key));
    if (key === null || certificate === null) continue;
    const id = idHex(opaque.id);
    const owners = [ownsCertificate(key) ? id : objectName(opaque)];
    objects.push(listedObject({ kind: 'certificate', id, label: certificate.label, owners }, certificate.der, null));
  }
  return objects;
}
