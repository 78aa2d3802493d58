/** The result of the search for a substitute for an old key: a copy, a successor, a receipt, or none of them. */
import { isKind } from '../../device/adapter.ts';
import type { KeyRecord, Locator } from '../../keys/key-record.ts';
import type { DeviceIndex } from './device-index.ts';
import type { Finding } from './findings.ts';

/** Says how the gate knows that a key is the copy or successor. Only `seen` needs no record. */
export type Basis =
  | 'seen'
  | 'recorded-comparison'
  | 'check-value'
  | 'import-comparison'
  | 'weak-verification'
  | 'recorded-successor'
  | 'receipt'
  | 'left-to-run';

interface Judged {
  readonly finding: Finding;
  /** The end of a sentence about the old key. */
  readonly reason: string;
}

interface Found extends Judged {
  readonly basis: Basis;
  /** The device that has the copy, the successor or the receipt. */
  readonly on: DeviceIndex;
}

/** A key that works, whatever uses or restrictions it lacks. */
interface FoundKey extends Found {
  /** Absent if the basis is `left-to-run`. */
  readonly locator?: Locator;
  /** The uses, users and restrictions that it lacks with consent. */
  readonly waived?: readonly string[];
  /** Set if the key is fine, except that it lacks these uses. People can consent to each name in `allow_lost`. */
  readonly lost?: readonly string[] | undefined;
  /** The key, if `lost` names users with whom it is not shared. */
  readonly unshared?: Locator | undefined;
}

export interface CopyWay extends FoundKey {
  readonly kind: 'copy';
  /** The copy as it was read just now. Absent in a plan that may use no key. */
  readonly record?: KeyRecord;
  /** Set if the copy is usable and was compared. Its fingerprint is the one that was compared. */
  readonly copy?: Locator;
  /** The salt of that fingerprint, in hex. */
  readonly salt?: string;
  /** True if a key service has the copy, which gives no material back. */
  readonly isService: boolean;
  /** True if several copies have the uses of the old key between them. */
  readonly isShared?: true;
}

export interface SuccessorWay extends FoundKey {
  readonly kind: 'successor';
}

export interface ReceiptWay extends Found {
  readonly kind: 'receipt';
}

export interface NoWay extends Judged {
  readonly kind: 'none';
}

export type Substitute = CopyWay | SuccessorWay | ReceiptWay;
export type Way = Substitute | NoWay;

export const noWay = (finding: Finding, reason: string): NoWay => ({ kind: 'none', finding, reason });

export const isKeyWay = (way: Way): way is CopyWay | SuccessorWay => way.kind === 'copy' || way.kind === 'successor';

/** True if the material of the key is somewhere else, whatever else is wrong there. */
export const hasCopy = (way: Way): way is CopyWay | ReceiptWay => way.kind === 'copy' || way.kind === 'receipt';

export const isServiceCopy = (way: Way): boolean => way.kind === 'copy' && way.isService;

/** True if that copy has all uses, and is not in a key service. */
export const hasCopyOnHsm = (way: Way): boolean => hasCopy(way) && !isServiceCopy(way) && way.finding !== 'lost-use';

export const recordOfCopy = (way: Way): KeyRecord | undefined => (way.kind === 'copy' ? way.record : undefined);

/** AWS KMS gives no material out, so a key that it shares with another device was imported. */
export const isImportedCopy = (way: Way): boolean =>
  way.kind === 'copy' && isKind(way.on.bound.settings, 'kms') && way.record?.attributes.local === false;
