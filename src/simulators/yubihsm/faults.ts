/** Carries out planned faults in the simulated YubiHSM and its connection. */

import { COMMAND } from '../../adapters/yubihsm/wire/frame.ts';
import { optional, required } from '../../primitives/schema/shape.ts';
import { FaultChooser, type FaultPlan, faultsSetting, type PlannedFault } from '../planned-faults.ts';

/**
 * lose-reply: does the work, stores it, and never answers. drop-before: does nothing and never answers. Inside a
 * session, the MAC chains of the two sides then differ, so the session cannot continue. delay: answers `ms` later.
 * corrupt-reply: does the work and changes one bit of the answer. outer-error: does nothing, answers with an error in
 * plaintext and ends the session. log-full: refuses the command as if the log were full. busy-sessions: refuses a new
 * session as if all 16 were in use.
 */
export const YUBIHSM_FAULT_KINDS = [
  'lose-reply',
  'drop-before',
  'delay',
  'corrupt-reply',
  'outer-error',
  'log-full',
  'busy-sessions',
] as const;
export type YubiHsmFaultKind = (typeof YUBIHSM_FAULT_KINDS)[number];

export interface YubiHsmFault extends PlannedFault {
  /** Name of the command, inside or outside a session, such as `put-opaque` or `create-session`. `*`: every command. */
  readonly command: string;
  readonly kind: YubiHsmFaultKind;
  /** Milliseconds for `delay`. Default: 10. */
  readonly ms?: number;
  /** Error code for `outer-error`. Default: 06, session failed. */
  readonly error?: number;
}

export type YubiHsmFaultPlan = FaultPlan<YubiHsmFault>;

/** All commands except session-message, which only carries other commands, and error, which is an answer. */
const FAULT_COMMANDS: readonly string[] = [
  '*',
  ...Object.keys(COMMAND).filter((name) => name !== 'session-message' && name !== 'error'),
];

export const YUBIHSM_FAULTS_SHAPE = faultsSetting({
  command: required({ kind: 'enum', values: FAULT_COMMANDS }),
  kind: required({ kind: 'enum', values: YUBIHSM_FAULT_KINDS }),
  error: optional({ kind: 'integer', minimum: 1, maximum: 255 }),
});

/** The device or its connection gave no answer. The device may have carried out the command. */
export class DroppedReply extends Error {
  override readonly name = 'DroppedReply';

  constructor() {
    super('the simulated YubiHSM gave no answer');
  }
}

export class FaultPlanner {
  readonly #chooser: FaultChooser<YubiHsmFault>;

  constructor(plan: YubiHsmFaultPlan | undefined) {
    this.#chooser = new FaultChooser(plan, ({ command }) => command);
  }

  /** Counts the command and returns the first fault that is planned for it. */
  next(command: string): YubiHsmFault | undefined {
    return this.#chooser.first(command);
  }

  /** Returns the reply as it leaves the device after the command. Throws DroppedReply if the reply is lost. */
  after(fault: YubiHsmFault | undefined, reply: Uint8Array): Uint8Array {
    if (fault?.kind === 'lose-reply') throw new DroppedReply();
    return fault?.kind === 'corrupt-reply' ? this.#corrupted(reply) : reply;
  }

  /** Changes one random bit after the type byte. A MAC or a parser must detect it. */
  #corrupted(reply: Uint8Array): Uint8Array {
    const copy = reply.slice();
    const at = 1 + Math.floor(this.#chooser.random() * (copy.length - 1));
    copy[at] = (copy[at] ?? 0) ^ (1 << Math.floor(this.#chooser.random() * 8));
    return copy;
  }
}

const DEFAULT_DELAY_MS = 10;

/** Applies the faults that happen before the command runs: waits, or throws DroppedReply. */
export async function beforeActing(fault: YubiHsmFault | undefined): Promise<void> {
  if (fault?.kind === 'drop-before') throw new DroppedReply();
  if (fault?.kind === 'delay') await new Promise((resolve) => setTimeout(resolve, fault.ms ?? DEFAULT_DELAY_MS));
}
