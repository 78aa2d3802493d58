/** All actions of devices behind PKCS#11. */
import { specsOf, tableOf } from '../../../device/kit/action.ts';
import { compareSealed } from '../jobs/backups/compare-sealed.ts';
import { markBackupPair } from '../jobs/backups/mark-backup-pair.ts';
import { tryKey } from '../jobs/backups/try-key.ts';
import { wrapCopies } from '../jobs/backups/wrap-copies.ts';
import { checkRewrap, rewrapKey } from '../jobs/data/rewrap-key.ts';
import { exportKey } from '../jobs/plaintext/export-key.ts';
import { importKey } from '../jobs/plaintext/import-key.ts';
import { restoreUsage, stopDecrypting, stopEncrypting } from '../jobs/retirement/key-usage.ts';
import { requireSuccessor } from '../jobs/retirement/require-successor.ts';
import { expectRefusal } from '../jobs/single-keys/expect-refusal.ts';
import { findKey } from '../jobs/single-keys/find-key.ts';
import { getAttributes } from '../jobs/single-keys/get-attributes.ts';
import { setAttribute } from '../jobs/single-keys/set-attribute.ts';
import { generateMaterial } from '../jobs/successors/generate-material.ts';
import { generateSuccessor } from '../jobs/successors/generate-successor.ts';
import { generateSuccessorPair } from '../jobs/successors/generate-successor-pair.ts';
import { requestCertificate } from '../jobs/successors/request-certificate.ts';
import { storeCertificate } from '../jobs/successors/store-certificate.ts';
import type { Token } from '../token.ts';
import { deleteCertificates, exportCertificates, importCertificates, reportCertificates } from './certificates.ts';
import { deleteKey } from './delete-key.ts';
import { exportDataObject, exportObject, openDataObject } from './export-object.ts';
import { exportPublicKey } from './export-public-key.ts';
import { findKeys } from './find-keys.ts';
import { generateEcKeyPair } from './generate-ec-key-pair.ts';
import { generateKey } from './generate-key.ts';
import { generateRsaKeyPair } from './generate-rsa-key-pair.ts';
import { deleteObject, importObject } from './import-object.ts';
import { importPublicHalf } from './import-public-half.ts';
import { importPublicKey } from './import-public-key.ts';
import { requireAttribute } from './require-attribute.ts';
import { unwrapKey } from './unwrap-key.ts';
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
