/** Declares what the planner is given. */
import type { BoundDevice } from '../device/adapter.ts';
import type { FileStates } from '../device/built-in/file-states.ts';
import type { OpenFolders } from '../gate/backups/folder-pairs.ts';
import type { Playbook } from '../playbook/model.ts';
import type { KeyRecord } from '../primitives/keys/key-record.ts';
import type { Ledger } from '../records/ledger/ledger.ts';
import type { KeyList } from '../records/plans/key-list.ts';
import type { PlanFindings } from './plan-findings.ts';
import type { Limits, PlanProgress } from './plan-items.ts';
import type { Pin } from './saved/pin.ts';
import type { Leak } from './steps/simulator-leaks.ts';
import type { TrialMemory } from './wrapping/trials.ts';

export interface MakePlanOptions {
  readonly playbook: Playbook;
  /** The resolved inputs, without secrets. */
  readonly inputs: Readonly<Record<string, unknown>>;
  /** Maps roles to open devices. */
  readonly devices: ReadonlyMap<string, BoundDevice>;
  /** Maps names to the SHA-256 of the approver's public key (SPKI), in hex. */
  readonly approvers: Readonly<Record<string, string>>;
  /** False: no key is used, so there are neither fingerprints nor check values (KCV). */
  readonly fingerprint: boolean;
  readonly version: string;
  /** The results of earlier runs. Default: nothing. */
  readonly ledger?: Ledger;
  /** Narrows the playbook to these keys. */
  readonly keyList?: KeyList | undefined;
  readonly migration?: string | undefined;
  /** The name of a device on which the plan must not disable or destroy any key. */
  readonly keepsKeysOn?: string | undefined;
  /** Set if the plan may only do what a saved one has promised. */
  readonly pin?: Pin | undefined;
  readonly hold?: Limits['hold'];
  readonly certificates?: Limits['certificates'];
  /** The reason with which the operator overrides the gate. */
  readonly override?: string | undefined;
  /** Gets all keys of the source device, also those that the playbook does not select. */
  readonly onInventory?: (keys: readonly KeyRecord[]) => void;
  readonly openFolders?: OpenFolders;
  readonly escrows?: readonly BoundDevice[];
  readonly readers?: ReadonlyMap<string, BoundDevice> | undefined;
  /** The steps that would let a simulator read a real secret. */
  readonly leaks?: readonly Leak[];
  /** Looks at devices that the playbook does not name. Default: nothing. */
  readonly lookAround?: () => Promise<PlanFindings>;
  /** The results of the trials that earlier plans of the same command have made. */
  readonly trials?: TrialMemory | undefined;
  readonly fileStates?: FileStates | undefined;
  /** True if keys will probably move, so that it pays to prepare their trials before they are known. */
  readonly expectsMoves?: boolean;
  /** True if the plan only finds the routes of the keys for a migration. */
  readonly isSurvey?: boolean;
  /** Only for a survey. The other keys get the route that the previews expect, which no stage relies on. */
  readonly needsTrial?: ((key: KeyRecord) => boolean) | undefined;
  /** True if the stored plan of the pin has tried the routes. */
  readonly skipsTrials?: boolean | undefined;
  /** True if the run of the pin is under way, so that the devices have the objects of its block `prepare`. */
  readonly isRunning?: boolean;
  readonly onDuplicate?: Limits['onDuplicate'];
  readonly now?: () => Date;
  /** Default: 16 random bytes. */
  readonly salt?: Uint8Array;
  readonly onProgress?: PlanProgress;
}
