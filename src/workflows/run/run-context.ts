/**
 * Everything that a process needs to work on one run. It is created once, and all parts of the engine receive this
 * object.
 */
import { hostname, userInfo } from 'node:os';
import type { ActionCall, BoundDevice, Device } from '../../device/adapter.ts';
import { withFiles } from '../../device/files/adapter.ts';
import type { Journal } from '../../journal/journal.ts';
import type { OwnedRun } from '../../journal/owned-run.ts';
import { clockError } from '../../journal/shared-work.ts';
import { Gate } from '../../ledger/gate/gate.ts';
import { judgeRetirement } from '../../ledger/gate/waiting-time.ts';
import { Ledger } from '../../ledger/ledger.ts';
import type { PlanHead } from '../../plan-model/model.ts';
import type { Playbook } from '../../playbook/model.ts';
import type { Creation } from '../cleanup/late-calls.ts';
import { LeftoverList } from '../cleanup/leftovers.ts';
import { OwnObjects } from '../cleanup/own-objects.ts';
import type { LaterCopies } from '../cleanup/rollback.ts';
import { WrittenFiles } from '../cleanup/written-files.ts';
import { type CallClock, systemClock } from '../clock.ts';
import type { RunObserver, RunOptions } from '../engine.ts';
import { ContestedKeys } from '../step/contested-keys.ts';
import { CreatedKeys } from '../step/created-keys.ts';
import { RateLimiter } from '../step/quotas.ts';
import { ApprovalGate } from './approval-gate.ts';
import { ItemWaits } from './item-waits.ts';
import { Suspension } from './run.machine.ts';
import { StopSwitch } from './stop-switch.ts';
import { FileBytes } from './work-rate.ts';

export class RunContext {
  readonly id: string;
  readonly owned: OwnedRun;
  readonly store: RunOptions['store'];
  readonly journal: Journal;
  readonly plan: PlanHead;
  readonly playbook: Playbook;
  /** Maps roles in the playbook to open devices. */
  readonly devices: ReadonlyMap<string, BoundDevice>;
  /** Everything that a step can name as its target: these devices, and the files of the run. */
  readonly targets: ReadonlyMap<string, BoundDevice<Device>>;
  /** Values of all inputs, including the secret ones. */
  readonly inputs: Readonly<Record<string, unknown>>;
  readonly observer: RunObserver;
  /** Version of keyferry in this process. */
  readonly version: string;
  readonly clock: CallClock;
  /** Salt of the fingerprints, from the plan. */
  readonly salt: Uint8Array;
  readonly generation: number;
  readonly concurrency: number;
  readonly laterCopies: LaterCopies;
  readonly gate: Gate;
  readonly contestedKeys: ContestedKeys;
  /** False in the process that started the run. */
  readonly isResumed: boolean;
  /** True if another machine owns the run. */
  readonly isHelper: boolean;
  readonly stop = new StopSwitch();
  readonly limiter: RateLimiter;
  readonly waits: ItemWaits;
  readonly leftovers: LeftoverList;
  readonly createdKeys: CreatedKeys;
  readonly fileBytes: FileBytes;
  readonly approvals: ApprovalGate;
  readonly ownObjects: OwnObjects;
  readonly options: RunOptions;
  /** The last call for each item that creates an object. Only if several machines can work on the run. */
  readonly creations = new Map<number | null, Creation>();
  /** Calls without an answer whose object the device did not show in time, so that they were repeated. */
  readonly unseenCreations: Omit<Creation, 'outputs'>[] = [];

  constructor(
    options: RunOptions,
    owned: OwnedRun,
    {
      generation,
      isResumed,
      isHelper = false,
    }: Pick<RunContext, 'generation' | 'isResumed'> & Partial<Pick<RunContext, 'isHelper'>>,
  ) {
    const { journal } = owned;
    this.id = journal.run;
    this.options = options;
    this.owned = owned;
    this.store = options.store;
    this.journal = journal;
    this.plan = journal.head().plan as PlanHead;
    this.playbook = options.playbook;
    this.devices = options.devices;
    this.inputs = { ...options.inputs, ...options.secretInputs };
    this.observer = options.observer;
    this.version = options.version;
    this.clock = options.clock ?? systemClock();
    this.fileBytes = new FileBytes(this.clock);
    this.salt = new Uint8Array(Buffer.from(this.plan.salt, 'hex'));
    this.generation = generation;
    this.concurrency = options.concurrency ?? options.playbook.policy.concurrency;
    this.laterCopies = options.laterCopies ?? new Map();
    const { ledger = new Ledger(), devices, openFolders } = options;
    this.gate = new Gate({ ledger, devices, openFolders, salt: this.plan.salt, now: () => this.clock.now() });
    this.targets = withFiles({
      devices: options.devices,
      writtenFiles: new WrittenFiles(journal),
      progress: this.fileBytes,
      notice: (text) => this.observer.notice(text),
      requireRunning: () => {
        if (this.stop.isInterrupted) throw new Suspension('stopped', null);
      },
      judgeRetirement: (key, days) => judgeRetirement(key, { ledger, days, now: this.clock.now() }),
    });
    this.isResumed = isResumed;
    this.isHelper = isHelper;
    this.limiter = new RateLimiter(this.clock, this.stop.interruption);
    this.waits = new ItemWaits(this);
    this.leftovers = new LeftoverList(journal);
    this.createdKeys = new CreatedKeys(this);
    this.approvals = new ApprovalGate(this, options.wait ?? false);
    this.ownObjects = new OwnObjects(this);
    this.contestedKeys = new ContestedKeys(this);
    owned.sharedWork?.onOutage((text) => this.observer.notice(text));
    owned.sharedWork?.onLost((machine) => {
      this.observer.notice(`${machine.host} gives no sign of life any more. Other machines take its keys.`);
      this.journal.note({ kind: 'helper', event: 'lost', ...machine, reason: null });
    });
    void this.stop.interruption.then(() => owned.sharedWork?.stopWaiting());
  }

  /** Describes this process for the journal. Warns the operator if its entries will have a wrong time. */
  introduce() {
    const { sharedWork } = this.owned;
    const by = { pid: process.pid, host: hostname(), operator: operatorName(), version: this.version };
    if (sharedWork === undefined) return by;
    const { clockAheadMs } = sharedWork;
    const error = clockError(clockAheadMs);
    if (error !== null)
      this.observer.notice(
        `The clock of this machine is ${error}. Correct the wrong clock: the report shows its times.`,
      );
    return { ...by, clockAheadMs };
  }

  /** If several machines can work on the run, the device refuses the call when another one may have taken over. */
  inTime(call: ActionCall): ActionCall {
    const { sharedWork } = this.owned;
    return sharedWork === undefined ? call : { ...call, until: sharedWork.heldUntil };
  }
}

/** In containers, the user id often has no user name. */
function operatorName(): string {
  try {
    return userInfo().username;
  } catch {
    return `user ${process.getuid?.() ?? 'without a name'}`;
  }
}
