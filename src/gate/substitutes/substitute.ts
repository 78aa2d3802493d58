/** The result of the search for a substitute for an old key: a copy, a successor, a receipt, or none of them. */

import { conventionsOf } from '../../device/conventions.ts';
import type { ExaminedCopy } from '../../device/receipts.ts';
import type { KeyRecord, KeyRef, Locator, Usage } from '../../primitives/keys/key-record.ts';
import type { Finding } from '../../records/ledger/findings.ts';
import type { KeyCause } from '../../records/plans/causes.ts';
import type { DeviceIndex } from './device-index.ts';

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
  readonly cause?: KeyCause;
}

interface Found extends Judged {
  readonly basis: Basis;
  /** The device that has the copy, the successor or the receipt. */
  readonly on: DeviceIndex;
}

/** A key that works, whatever uses or restrictions it lacks. */
interface FoundKey extends Found {
  /** Absent if the basis is `left-to-run` or `receipt`. */
  readonly locator?: Locator;
  /** The key as it was read just now, and how it was found. Absent where `locator` is absent. */
  readonly record?: KeyRecord;
  readonly key?: KeyRef;
  /** The uses, users and restrictions that it lacks with consent. */
  readonly waived?: readonly string[];
  /** The uses that it lacks because the `attributes` of its playbook have disabled them. That is no consent. */
  readonly taken?: readonly Usage[];
  /** Set if the key is fine, except that it lacks these uses. People can consent to each name in `allow_lost`. */
  readonly lost?: readonly string[] | undefined;
  /** The key, if `lost` names users with whom it is not shared. */
  readonly unshared?: Locator | undefined;
}

export interface FoundCopy extends FoundKey {
  readonly kind: 'copy';
  /** Set if the copy is usable and was compared. Its fingerprint is the one that was compared. */
  readonly copy?: Locator;
  /** The salt of that fingerprint, in hex. */
  readonly salt?: string;
  /** True if a key service has the copy, which gives no material back. */
  readonly isService: boolean;
  /** True if several copies have the uses of the old key between them. */
  readonly isShared?: true;
}

export interface FoundSuccessor extends FoundKey {
  readonly kind: 'successor';
}

/** A copy that was examined at another site. */
export interface FoundReceipt extends FoundKey {
  readonly kind: 'receipt';
  /** Undefined for a receipt of release 0.5.0 or earlier. The search returns one only for the loss of a use. */
  readonly examined: ExaminedCopy | undefined;
  /** When the other site has seen the copy, in milliseconds since the epoch. */
  readonly seenAt: number;
}

export interface NoSubstitute extends Judged {
  readonly kind: 'none';
}

export type FoundSubstitute = FoundCopy | FoundSuccessor | FoundReceipt;
export type Substitute = FoundSubstitute | NoSubstitute;

export const noSubstitute = (finding: Finding, reason: string): NoSubstitute => ({ kind: 'none', finding, reason });

/** True if the material of the key is somewhere else, whatever else is wrong there. */
export const hasCopy = (substitute: Substitute): substitute is FoundCopy | FoundReceipt =>
  substitute.kind === 'copy' || substitute.kind === 'receipt';

export const takenFrom = (substitute: Substitute): readonly Usage[] =>
  (substitute.kind === 'none' ? undefined : substitute.taken) ?? [];

export const isServiceCopy = (substitute: Substitute): boolean => substitute.kind === 'copy' && substitute.isService;

/** True if that copy has all uses, and is not in a key service. */
export const hasCopyOnHsm = (substitute: Substitute): boolean =>
  hasCopy(substitute) && !isServiceCopy(substitute) && substitute.finding !== 'lost-use';

export const recordOfCopy = (substitute: Substitute): KeyRecord | undefined =>
  substitute.kind === 'copy' ? substitute.record : undefined;

/** Such a service gives no material out, so a key that it shares with another device was imported. */
export const isImportedCopy = (substitute: Substitute): boolean =>
  substitute.kind === 'copy' &&
  conventionsOf(substitute.on.bound.settings).mayLoseImports === true &&
  substitute.record?.attributes.local === false;
