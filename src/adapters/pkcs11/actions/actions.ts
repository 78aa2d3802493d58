/** The actions that move keys and other objects, with those of the canary and the clean-up. The others are jobs. */
import { specsOf, tableOf } from '../../../device/kit/action.ts';
import { READING_JOB_ACTIONS } from '../load-jobs.ts';
import type { Token } from '../token.ts';
import { deleteCertificates, exportCertificates, importCertificates, reportCertificates } from './certificates.ts';
import { deleteKey } from './delete-key.ts';
import { exportDataObject, exportObject } from './export-object.ts';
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

export const MOVE_ACTIONS = tableOf<Token>([
  findKeys,
  requireAttribute,
  generateKey,
  generateRsaKeyPair,
  generateEcKeyPair,
  exportPublicKey,
  importPublicKey,
  importPublicHalf,
  exportCertificates,
  importCertificates,
  deleteCertificates,
  reportCertificates,
  exportObject,
  exportDataObject,
  importObject,
  deleteObject,
  wrapKey,
  unwrapKey,
  deleteKey,
]);

export const MOVE_ACTION_SPECS = specsOf(MOVE_ACTIONS);

/** The names of all actions that change nothing on the device. */
export const READ_ACTIONS = Object.values(MOVE_ACTION_SPECS)
  .filter(({ effect }) => effect === 'read')
  .map(({ name }) => name)
  .concat(READING_JOB_ACTIONS);
