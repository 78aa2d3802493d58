/**
 * The work on devices and runs reaches the program that has asked for it through a Caller. It never prints, and knows
 * no terminal and no signal.
 */

import type { PlanProgress } from '../plan/plan-items.ts';
import type { TrialMemory } from '../plan/wrapping/trials.ts';
import type { Secret } from '../primitives/keys/secret.ts';
import { DEFAULT_SESSIONS, DevicePool } from './devices/device-pool.ts';
import type { KeptHistory } from './project/kept-history.ts';

export interface Caller {
  /** The variables that devices files and inputs can name. */
  readonly env: Readonly<Record<string, string | undefined>>;
  /**
   * Asks for a PIN or another secret. `isRepeated` is true if the answer only confirms the last one. Rejects with
   * `secret-unavailable` if nobody can answer.
   */
  askSecret(label: string, isRepeated?: boolean): Promise<Secret>;
  /** Set by a command with several parts that need devices, so that each device is opened once. */
  readonly pool?: DevicePool;
  /** Set by a command that makes several plans, so that each route is tried once. */
  readonly trials?: TrialMemory;
  /** Gets the references, such as `env:VAR`, of the secret inputs by their names. No plan or run stores them. */
  onSecretInputs(references: Readonly<Record<string, string>>): void;
  /** Passes on a sentence about the work. */
  notice(text: string): Promise<void>;
  /** Like `notice`, for a sentence that only people need. */
  mention(text: string): Promise<void>;
  /** Begins to show how far the reading of a device is. */
  showReading(nouns: 'keys' | 'files' | 'objects'): Promise<ReadingDisplay>;
  /** Registers a function to be called when the work is interrupted. Call the returned function to remove it. */
  onInterrupt(close: () => Promise<void>): () => void;
}

export interface ReadingDisplay {
  readonly show: PlanProgress;
  stop(): void;
}

export interface SessionOptions {
  /** The absolute path of the devices file. */
  readonly devices: string;
  /** False if `devices` is only the default. */
  readonly hasDevices: boolean;
  /** Maps roles in the playbook to names in the devices file. */
  readonly device: Readonly<Record<string, string>>;
  /** Maps names of inputs to their values, as they are written on a command line. */
  readonly input: Readonly<Record<string, string>>;
  /** The absolute path of the state directory. */
  readonly home: string;
  /** False if `home` is only the default of the command line. */
  readonly hasHome?: boolean | undefined;
  /** The file after `--migration`, which suggested commands repeat. */
  readonly namedMigration?: string | undefined;
  /** The folder that has the named migration or the nearest migration.yaml, and the edited playbooks. */
  readonly folder?: string | undefined;
  /** Set if the command names the file of a migration. Those in the state directory count in any case. */
  readonly migrationFile?: string | undefined;
  /** The inputs that the command lays over those of that file. */
  readonly migrationInputs?: Readonly<Record<string, string>>;
  /** Set by a command whose phases each need the ledger. */
  readonly history?: KeptHistory | undefined;
  /** The address of a database. */
  readonly journal?: string;
  readonly retryPin: boolean;
}

/**
 * Gives `work` a caller with a pool, and closes its devices afterwards, also after a failure or an interruption. If the
 * caller has a pool already, `work` shares it.
 */
export async function withDevicePool<Own extends Caller, Result>(
  caller: Own,
  { concurrency = 0 }: { readonly concurrency?: number | undefined },
  work: (caller: Own) => Promise<Result>,
): Promise<Result> {
  if (caller.pool !== undefined) return await work(caller);
  const pool = new DevicePool(Math.max(DEFAULT_SESSIONS, concurrency));
  const release = caller.onInterrupt(() => pool.close());
  try {
    return await work({ ...caller, pool });
  } finally {
    await pool.close();
    release();
  }
}

/** Shows how many items were checked while a view reads them. The display ends before the view prints its result. */
export async function* withProgress<Item>(
  items: AsyncIterable<Item>,
  display: ReadingDisplay,
  total: number,
): AsyncIterable<Item> {
  let done = 0;
  try {
    for await (const item of items) {
      done += 1;
      // A rollback can have several rows for one key.
      display.show(Math.min(done, total), total);
      yield item;
    }
  } finally {
    display.stop();
  }
}
