/** All actions on parcels. */
import { specsOf, tableOf } from '../../../device/kit/action.ts';
import { checkAddress, checkCustodiansAddress, readAddress } from './address.ts';
import { checkVersion } from './check-version.ts';
import { checkContents, writeList } from './contents.ts';
import { putObject, removeObject, takeObject } from './objects.ts';
import { putKey, removeKey } from './put-key.ts';
import { askAgain, confirmKey, readReceipt, requireSuccessor, withdrawReceipt } from './receipts.ts';
import { takeKey } from './take-key.ts';
import { writeReadme } from './write-readme.ts';

export const PARCEL_ACTIONS = tableOf([
  checkAddress,
  checkCustodiansAddress,
  readAddress,
  putKey,
  removeKey,
  checkContents,
  checkVersion,
  takeKey,
  putObject,
  removeObject,
  takeObject,
  writeList,
  writeReadme,
  confirmKey,
  withdrawReceipt,
  readReceipt,
  requireSuccessor,
  askAgain,
]);

export const PARCEL_ACTION_SPECS = specsOf(PARCEL_ACTIONS);
