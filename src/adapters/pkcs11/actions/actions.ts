/** All actions of devices behind PKCS#11. */
import { specsOf, tableOf } from '../../../device/kit/action.ts';
import type { Token } from '../token.ts';
import { deleteCertificates, exportCertificates, importCertificates, reportCertificates } from './certificates.ts';
import { compareSealed } from './compare-sealed.ts';
import { deleteKey } from './delete-key.ts';
import { expectRefusal } from './expect-refusal.ts';
import { exportKey } from './export-key.ts';
import { exportDataObject, exportObject, openDataObject } from './export-object.ts';
import { exportPublicKey } from './export-public-key.ts';
import { findKey } from './find-key.ts';
import { findKeys } from './find-keys.ts';
import { generateEcKeyPair } from './generate-ec-key-pair.ts';
import { generateKey } from './generate-key.ts';
import { generateMaterial } from './generate-material.ts';
import { generateRsaKeyPair } from './generate-rsa-key-pair.ts';
import { generateSuccessor } from './generate-successor.ts';
import { generateSuccessorPair } from './generate-successor-pair.ts';
import { getAttributes } from './get-attributes.ts';
import { importKey } from './import-key.ts';
import { deleteObject, importObject } from './import-object.ts';
import { importPublicHalf } from './import-public-half.ts';
import { importPublicKey } from './import-public-key.ts';
import { restoreUsage, stopDecrypting, stopEncrypting } from './key-usage.ts';
import { markBackupPair } from './mark-backup-pair.ts';
import { requestCertificate } from './request-certificate.ts';
import { requireAttribute } from './require-attribute.ts';
import { requireSuccessor } from './require-successor.ts';
import { checkRewrap, rewrapKey } from './rewrap-key.ts';
import { setAttribute } from './set-attribute.ts';
import { storeCertificate } from './store-certificate.ts';
import { tryKey } from './try-key.ts';
import { unwrapKey } from './unwrap-key.ts';
import { wrapCopies } from './wrap-copies.ts';
import { wrapKey } from './wrap-key.ts';

export const PKCS11_ACTIONS = tableOf<Token>([
  findKey,
  findKeys,
  requireAttribute,
  getAttributes,
  generateKey,
  generateRsaKeyPair,
  generateEcKeyPair,
  generateSuccessor,
  generateSuccessorPair,
  generateMaterial,
  exportPublicKey,
  importPublicKey,
  importPublicHalf,
  exportCertificates,
  importCertificates,
  deleteCertificates,
  reportCertificates,
  exportObject,
  exportDataObject,
  openDataObject,
  importObject,
  deleteObject,
  requestCertificate,
  storeCertificate,
  setAttribute,
  requireSuccessor,
  stopEncrypting,
  stopDecrypting,
  restoreUsage,
  wrapKey,
  wrapCopies,
  unwrapKey,
  tryKey,
  compareSealed,
  markBackupPair,
  checkRewrap,
  rewrapKey,
  deleteKey,
  expectRefusal,
  importKey,
  exportKey,
]);

export const PKCS11_ACTION_SPECS = specsOf(PKCS11_ACTIONS);
