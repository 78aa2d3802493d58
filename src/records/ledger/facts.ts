/** The facts about a key, each with its moment and with the run or check that has established it. */

import type { Fingerprint } from '../../primitives/keys/fingerprint.ts';
import type { Locator } from '../../primitives/keys/key-record.ts';
import type { Moment } from '../order/moment.ts';
import type { PlanDevice } from '../plans/model.ts';

export type NamedDevice = Pick<PlanDevice, 'name' | 'adapter' | 'serial'>;

/** A run or a check. All facts that it has established share this object. */
export interface Witness {
  /** Null for a check. */
  readonly run: string | null;
  /** Only for a run: when its plan has seen the devices. */
  readonly planned?: Moment;
  /** The salt of its fingerprints, in hex. */
  readonly salt: string;
  readonly devices: readonly NamedDevice[];
  /** The beginning of the labels that the run selected. */
  readonly prefix?: string;
  /** The uses and restrictions that its copies may lack on purpose. */
  readonly differs: readonly string[];
  /** True if the playbook accepted keys that cannot be compared, with `verify: weak`. */
  readonly isWeak: boolean;
  /** True for the stage `escrow` of a migration. No application uses its copies. */
  readonly isEscrow?: boolean;
  /** The inputs of a run, as text. */
  readonly inputs?: Readonly<Record<string, string>>;
  /** Only for a run of a migration: the names of the inputs that have not come from its file. */
  readonly typedInputs?: readonly string[] | undefined;
  /** The hash that the operator has named for the HMAC keys of a run. */
  readonly hmacHash?: string | undefined;
  /**
   * Only for a run of a migration: the new labels of its copies in AWS KMS, by the ids of their sources. Such a label
   * becomes an alias, so the locator of the copy does not have it.
   */
  readonly aliasLabels?: Map<number, string> | undefined;
  /** Only for a run of a migration: the decisions `extractable` that it has followed, by the ids of their keys. */
  readonly exportDecisions?: Map<number, string> | undefined;
  /** Only for a run that sets aliases: maps the id of each new key to its alias. */
  readonly aliases?: Map<string, string> | undefined;
}

export interface Dated extends Moment {
  readonly by: Witness;
}

/** Says whether the successor of a key still lacks its certificate. */
export interface CertificateState extends Dated {
  readonly isMissing: boolean;
}

export const isMissing = (certificate: CertificateState): boolean => certificate.isMissing;

/** A fingerprint of the old key, with the salt of its witness. */
export interface Mark extends Dated {
  readonly fingerprint: Fingerprint;
}

/** A key on another device: the copy of the old key, or its successor. */
export interface Arrival extends Dated {
  readonly kind: 'copy' | 'service-copy' | 'successor';
  /** Has the fingerprint of the new key, if the witness could compute one. */
  readonly locator: Locator;
  /** The fingerprint that the old key had then. */
  readonly source: Fingerprint | null;
  /** True if the witness compared the material by a strong method. */
  readonly isCompared: boolean;
  /** lost: somebody saw that the key is missing, different or unusable. deleted: a rollback deleted it. */
  readonly state: 'holds' | 'lost' | 'deleted';
}

/** The run that disabled a group of uses, or found it disabled. */
export interface SwitchOff extends Dated {
  /** found: the uses were off already. restored: they are on again. */
  readonly state: 'off' | 'found' | 'restored';
  /** False if the run can still be resumed or cancelled. */
  readonly isOver: boolean;
}

/** A statement `unused`, with its place in the record of the audit log; see usage-record.ts. */
export interface LoggedStatement {
  readonly text: string;
  /** Undefined if the device has no audit log. */
  readonly logPosition: number | undefined;
  /** The position at which that record begins. Runs of version 0.4.0 lack it. */
  readonly logStart: number | undefined;
}

/** The run that has recorded the statement that no application uses a key which cannot be disabled. */
export interface UnusedStatement extends Dated, LoggedStatement {
  /** The fingerprint that the key had then, with the salt of the run. */
  readonly fingerprint: Fingerprint | undefined;
  /** True if the text came from the file of a migration, and people have removed it there. */
  readonly isRemoved: () => boolean;
  /** True after a rollback. */
  readonly isWithdrawn: boolean;
  /** False if the run can still be resumed or cancelled. */
  readonly isOver: boolean;
}

/** How the newest run between some devices ended for the key. */
export interface Outcome extends Dated {
  /** The id of the item in the plan. */
  readonly item: string;
  readonly state: 'done' | 'open' | 'left-out' | 'failed';
  readonly reason: string | null;
}
