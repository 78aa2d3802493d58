/**
 * The list of all actions of a YubiHSM. Some actions are in it twice: under keyferry's general name and under Yubico's
 * name.
 */

import { specsOf, tableOf } from '../../../device/kit/action.ts';
import { sourceCompanions, targetCompanions } from '../../../device/kit/companions.ts';
import { findKeyAmong, neverRewrapsInside } from '../../../device/kit/kek-actions.ts';
import { unusedActions } from '../../../device/kit/unused-actions.ts';
import { ownedCertificates } from '../objects/certificates.ts';
import { keysNamed } from '../objects/data-keys.ts';
import { requestCertificate, storeCertificate } from '../successors/certificates.ts';
import { generateSuccessor, generateSuccessorPair } from '../successors/generate-successor.ts';
import { writePublicKey } from '../successors/write-public-key.ts';
import type { YubiHsm } from '../yubihsm.ts';
import { attest } from './attest.ts';
import { deleteKey, deleteObject } from './delete-key.ts';
import { deviceInfo } from './device-info.ts';
import { exportKey, wrapSecretKey } from './export-key.ts';
import { findObjects } from './find-objects.ts';
import { generateKey } from './generate-key.ts';
import { generateEcKeyPair, generateRsaKeyPair } from './generate-pair.ts';
import { getRandom } from './get-random.ts';
import { importCertificates } from './import-certificates.ts';
import { importKey, putSymmetricKey } from './import-key.ts';
import { importRsaWrapped, importWrapped } from './import-wrapped.ts';
import { getOpaque, putOpaque } from './opaque.ts';
import { importPublicKey, putPublicWrapKey } from './put-public-wrap-key.ts';
import { putWrapKey } from './put-wrap-key.ts';
import { exportPublicKey, findKeys, getAttributes, getPublicKey, requireAttribute } from './read-actions.ts';
import { acknowledgeLog, readLog } from './read-log.ts';
import { requireSuccessor } from './require-successor.ts';
import { unwrapKey } from './unwrap-key.ts';
import { exportRsaWrapped, exportWrapped, wrapKey } from './wrap-key.ts';

export const YUBIHSM_ACTIONS = tableOf<YubiHsm>([
  deviceInfo,
  findKeyAmong(keysNamed),
  neverRewrapsInside(),
  findKeys,
  findObjects,
  requireAttribute,
  requireSuccessor,
  getAttributes,
  generateKey,
  generateRsaKeyPair,
  generateEcKeyPair,
  exportPublicKey,
  getPublicKey,
  importPublicKey,
  putPublicWrapKey,
  putWrapKey,
  wrapKey,
  exportWrapped,
  exportRsaWrapped,
  unwrapKey,
  importWrapped,
  importRsaWrapped,
  importKey,
  putSymmetricKey,
  exportKey,
  wrapSecretKey,
  putOpaque,
  getOpaque,
  getRandom,
  attest,
  readLog,
  acknowledgeLog,
  ...unusedActions<YubiHsm>(),
  deleteKey,
  deleteObject,
  generateSuccessor,
  generateSuccessorPair,
  requestCertificate,
  writePublicKey,
  storeCertificate,
  ...sourceCompanions<YubiHsm>({ read: ownedCertificates }),
  ...targetCompanions<YubiHsm>().filter(({ spec }) => spec.name !== importCertificates.spec.name),
  importCertificates,
]);

export const YUBIHSM_ACTION_SPECS = specsOf(YUBIHSM_ACTIONS);
