/**
 * The list of all actions of AWS KMS. There is no delete-key: on other devices, delete-key deletes a key at once, which
 * KMS does not allow.
 */

import { specsOf, tableOf } from '../../../device/kit/action.ts';
import { sourceCompanions } from '../../../device/kit/companions.ts';
import { neverRewrapsInside } from '../../../device/kit/kek-actions.ts';
import type { KmsConnection } from '../connection.ts';
import { findKey } from '../data-keys.ts';
import { requestCertificate, storeCertificate } from '../successors/certificates.ts';
import { generateSuccessor, generateSuccessorPair } from '../successors/generate-successor.ts';
import { inheritSettings, restoreAliases } from '../successors/inherit-settings.ts';
import { writePublicKey } from '../successors/write-public-key.ts';
import { checkEnvelopeUse } from './check-envelope-use.ts';
import { checkUsable } from './check-usable.ts';
import { confirmClearMaterial, confirmMaterial } from './confirm-material.ts';
import { createAlias } from './create-alias.ts';
import { createKey } from './create-key.ts';
import { deleteAlias } from './delete-alias.ts';
import { deleteImportedMaterial } from './delete-imported-material.ts';
import { deleteNewMaterial } from './delete-new-material.ts';
import { describeKmsKey } from './describe-key.ts';
import { disableKey, enableKey } from './enable-key.ts';
import { findKeys } from './find-keys.ts';
import { getAttributes } from './get-attributes.ts';
import { getImportParameters } from './get-import-parameters.ts';
import { getPublicKey } from './get-public-key.ts';
import { getReplicaParameters } from './get-replica-parameters.ts';
import { importClearMaterial } from './import-clear-material.ts';
import { importIntoReplicas } from './import-into-replicas.ts';
import { importKeyMaterial } from './import-key-material.ts';
import { importNewMaterial } from './import-new-material.ts';
import { pointAlias } from './point-alias.ts';
import { refuseOtherMaterial } from './refuse-other-material.ts';
import { replicateKey } from './replicate-key.ts';
import { requireAttribute } from './require-attribute.ts';
import { requireNotDisabled } from './require-not-disabled.ts';
import { requireSuccessor } from './require-successor.ts';
import { restoreAlias } from './restore-alias.ts';
import { rotateKey } from './rotate-key.ts';
import { scheduleDeletion } from './schedule-deletion.ts';

export const KMS_ACTIONS = tableOf<KmsConnection>([
  findKeys,
  findKey,
  neverRewrapsInside(),
  requireAttribute,
  requireNotDisabled,
  requireSuccessor,
  getAttributes,
  describeKmsKey,
  getPublicKey,
  createKey,
  replicateKey,
  getImportParameters,
  importKeyMaterial,
  importClearMaterial,
  importNewMaterial,
  getReplicaParameters,
  importIntoReplicas,
  rotateKey,
  deleteNewMaterial,
  confirmMaterial,
  confirmClearMaterial,
  refuseOtherMaterial,
  checkUsable,
  checkEnvelopeUse,
  createAlias,
  pointAlias,
  restoreAlias,
  deleteAlias,
  enableKey,
  disableKey,
  deleteImportedMaterial,
  scheduleDeletion,
  generateSuccessor,
  generateSuccessorPair,
  inheritSettings,
  restoreAliases,
  requestCertificate,
  writePublicKey,
  storeCertificate,
  ...sourceCompanions<KmsConnection>(),
]);

export const KMS_ACTION_SPECS = specsOf(KMS_ACTIONS);
