/**
 * The values of a run that stay the same while a process works on it. Each part of the engine declares an interface
 * that picks from these values and adds the other parts that it calls. The run's context satisfies all of them.
 */

import type { BoundDevice, Device } from '../../device/adapter.ts';
import type { MovedFiles } from '../../device/built-in/moved-files.ts';
import type { Playbook } from '../../playbook/model.ts';
import type { Journal } from '../../records/journal/journal.ts';
import type { PlanHead } from '../../records/plans/model.ts';
import type { CallClock } from '../clock.ts';

export interface RunBasis {
  readonly id: string;
  readonly journal: Journal;
  readonly plan: PlanHead;
  readonly playbook: Playbook;
  /** Maps roles in the playbook to open devices. */
  readonly devices: ReadonlyMap<string, BoundDevice>;
  /** Everything that a step can name as its target: these devices, and the files of the run. */
  readonly targets: ReadonlyMap<string, BoundDevice<Device>>;
  /** Set if the files of the run are no longer at the paths of its plan. */
  readonly moved?: MovedFiles | undefined;
  /** Values of all inputs, including the secret ones. */
  readonly inputs: Readonly<Record<string, unknown>>;
  /** Salt of the fingerprints, from the plan. */
  readonly salt: Uint8Array;
  readonly generation: number;
  /** False in the process that started the run. */
  readonly isResumed: boolean;
  /** True if several machines can work on the run. */
  readonly isShared: boolean;
  readonly clock: CallClock;
  readonly observer: { notice(text: string, kind?: 'routine'): void };
}
