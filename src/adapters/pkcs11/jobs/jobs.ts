/**
 * The entry to the jobs of PKCS#11 devices: everything that a move of keys does not need. The core reaches this folder
 * only through ../load-jobs.ts.
 */

import { specsOf, tableOf } from '../../../device/kit/action.ts';
import { unusedActions } from '../../../device/kit/unused-actions.ts';
import {
  deleteCertificates,
  exportCertificates,
  importCertificates,
  reportCertificates,
} from '../actions/certificates.ts';
import { deleteKey } from '../actions/delete-key.ts';
import { exportDataObject, exportObject } from '../actions/export-object.ts';
import { exportPublicKey } from '../actions/export-public-key.ts';
import { findKeys } from '../actions/find-keys.ts';
import { generateEcKeyPair } from '../actions/generate-ec-key-pair.ts';
import { generateKey } from '../actions/generate-key.ts';
import { generateRsaKeyPair } from '../actions/generate-rsa-key-pair.ts';
import { deleteObject, importObject } from '../actions/import-object.ts';
import { importPublicHalf } from '../actions/import-public-half.ts';
import { importPublicKey } from '../actions/import-public-key.ts';
import { requireAttribute } from '../actions/require-attribute.ts';
import { unwrapKey } from '../actions/unwrap-key.ts';
import { wrapKey } from '../actions/wrap-key.ts';
import type { Token } from '../token.ts';
import { compareSealed } from './backups/compare-sealed.ts';
import { markBackupPair } from './backups/mark-backup-pair.ts';
import { openDataObject } from './backups/open-data-object.ts';
import { tryKey } from './backups/try-key.ts';
import { wrapCopies } from './backups/wrap-copies.ts';
import { checkRewrap, rewrapKey } from './data/rewrap-key.ts';
import { exportKey } from './plaintext/export-key.ts';
import { importKey } from './plaintext/import-key.ts';
import { USAGE_ACTIONS } from './retirement/key-usage.ts';
import { requireSuccessor } from './retirement/require-successor.ts';
import { expectRefusal } from './single-keys/expect-refusal.ts';
import { findKey } from './single-keys/find-key.ts';
import { getAttributes } from './single-keys/get-attributes.ts';
import { setAttribute } from './single-keys/set-attribute.ts';
import { shareKey } from './single-keys/share-key.ts';
import { generateMaterial } from './successors/generate-material.ts';
import { generateSuccessor } from './successors/generate-successor.ts';
import { generateSuccessorPair } from './successors/generate-successor-pair.ts';
import { requestCertificate } from './successors/request-certificate.ts';
import { storeCertificate } from './successors/store-certificate.ts';
import { writePublicKey } from './successors/write-public-key.ts';

export { cryptPiece } from '../../../device/kit/file-pieces.ts';
export { describeKek, openDataKey, sealDataKey } from './data/clear-data-keys.ts';
export { cryptData } from './data/data-encryption.ts';
export { fillToken } from './fill.ts';

/** The actions of a move and of all jobs, in the order of the help. */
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
  writePublicKey,
  storeCertificate,
  setAttribute,
  shareKey,
  requireSuccessor,
  ...USAGE_ACTIONS,
  ...unusedActions<Token>(),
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
