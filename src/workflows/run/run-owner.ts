/**
 * Works on one run in this process: drives the state machine of the run, carries out its effects, and returns the
 * result.
 */

import { hostname } from 'node:os';
import { allOf } from '../../device/in-parallel.ts';
import { writesFile } from '../../plan/steps/file-steps.ts';
import { lockedDevices } from '../../plan/steps/routes.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { RunEnding } from '../../records/journal/entry.ts';
import type { InboxMessage } from '../../records/journal/owned-run.ts';
import { momentsOf, noteRun } from '../../records/ledger/run-moments.ts';
import { verbsOf } from '../../records/plans/work.ts';
import type { GateKeeper } from '../calls/approval-gate.ts';
import { Suspension, suspensionOf } from '../calls/suspension.ts';
import { removeCanary, sendCanary } from '../checks/canary.ts';
import { reportRepeatedKeys } from '../checks/repeated-keys.ts';
import { guardWrappingKeys } from '../checks/wrapping-guard.ts';
import { parkItem, undoItems } from '../cleanup/cancel.ts';
import { removeUnseenObjects } from '../cleanup/late-calls.ts';
import { rollBack } from '../cleanup/rollback.ts';
import { findStraySharedKeys, listStrayWrappingKeys } from '../cleanup/stray-keys.ts';
import { reportTransportKeys } from '../cleanup/transport-keys.ts';
import { itemMover } from './move-item.ts';
import { Mover, moveRanges } from './mover.ts';
import {
  ENDING_EVENTS,
  ENDINGS,
  nextRunState,
  publicState,
  type RunEffect,
  type RunEvent,
  takesEvent,
  workingState,
} from './run.machine.ts';
import type { RunContext } from './run-context.ts';
import type { Progress, RunHandle, RunResult } from './run-interface.ts';
import { resultOf } from './run-result.ts';
import { isToMove } from './second-plan.ts';
import { SharedObjects } from './shared-objects.ts';
import { SlidingRate } from './work-rate.ts';

const PROGRESS_MS = 100;
const INBOX_MS = 500;
/** The exit code of all errors that say why a device cannot be used. */
const DEVICE_EXIT_CODE = 7;

const stopped = { kind: 'owner', event: 'stopped', pid: process.pid, host: hostname() } as const;
const STOPPED_WORKER = 'its worker was stopped';

export class RunOwner {
  readonly #run: RunContext;
  readonly #shared: SharedObjects;
  readonly #rate = new SlidingRate();
  readonly #begunAt: number;
  #state = 'planned';
  #error: KeyferryError | null = null;
  #isCancelled = false;
  #abort: (() => void) | null = null;
  #reading: Promise<void> | null = null;

  constructor(run: RunContext) {
    this.#run = run;
    this.#shared = new SharedObjects(run);
    this.#begunAt = run.clock.now();
    run.approvals.keep(this.#keeper());
  }

  /**
   * Starts the run. `ending` is set if the run had already begun to end, or if it must be cancelled. If `ending` is
   * null, the run starts from the beginning.
   */
  start(ending: RunEnding | null): RunHandle {
    const aborted = new Promise<'aborted'>((resolve) => {
      this.#abort = () => resolve('aborted');
    });
    const { stop, owned, journal, options } = this.#run;
    // The operator stops the run, and not only this machine. Device calls in flight may take long, so the others are
    // told now.
    const isForAll = owned.sharedWork !== undefined && options.isWorker !== true;
    const result = Promise.race([this.#walk(ending), aborted]).then((end) =>
      end === 'aborted' ? this.#result() : end,
    );
    return {
      run: this.#run.id,
      result,
      interrupt: () => {
        stop.interrupt();
        if (isForAll) void owned.sharedWork?.shut(() => false).catch(() => undefined);
      },
      abort: () => {
        stop.interrupt();
        owned.sharedWork?.endInCalls();
        // Without this entry, a worker would think that this machine has died, and would continue the run.
        if (isForAll) journal.note(stopped);
        else if (owned.sharedWork !== undefined) journal.note({ ...stopped, handover: STOPPED_WORKER });
        this.#abort?.();
      },
    };
  }

  async #walk(ending: RunEnding | null): Promise<RunResult> {
    const ticker = setInterval(() => this.#run.observer.progress(this.#progress()), PROGRESS_MS);
    const inbox = setInterval(() => void this.#readInbox(), INBOX_MS);
    try {
      await this.#recordStart();
      this.#isCancelled = ending?.state === 'cancelled';
      if (ending?.error) this.#error = KeyferryError.fromRecord(ending.error);
      // The previous owner may have ended before it read its messages.
      await this.#readInbox();
      const end = ending?.state ?? (this.#isCancelled ? 'cancelled' : null);
      let next = nextRunState(this.#state, { type: end === null ? 'begin' : ENDING_EVENTS[end] });
      for (;;) {
        if (next.state === 'paused' && (await this.#handsOver(this.#error))) {
          await this.#run.journal.append({ ...stopped, handover: this.#error?.message ?? STOPPED_WORKER });
          this.#run.observer.notice('other machines can continue this run now');
          this.#state = next.state;
          break;
        }
        await this.#enter(next.state);
        // Only the final states have no effect.
        if (next.effect === 'none') {
          await this.#run.journal.append(stopped);
          break;
        }
        const event = await this.#carryOut(next.effect);
        next = nextRunState(this.#state, event);
      }
    } catch (error) {
      // The journal failed. Nothing more can be recorded, so the run must not do anything more.
      if (!(error instanceof KeyferryError)) throw error;
      this.#error = error;
      this.#state = 'paused';
    } finally {
      clearInterval(ticker);
      clearInterval(inbox);
    }
    this.#run.observer.progress(this.#progress());
    return this.#result();
  }

  /**
   * True if this machine cannot go on, but others can: its device is lost, or the operator has stopped a worker and not
   * the run.
   */
  async #handsOver(error: KeyferryError | null): Promise<boolean> {
    const { sharedWork } = this.#run.owned;
    const { isWorker = false } = this.#run.options;
    if (sharedWork === undefined) return false;
    if (error === null) return isWorker && this.#run.stop.isInterrupted;
    return error.exitCode === DEVICE_EXIT_CODE && (isWorker || (await sharedWork.hasHelpers()));
  }

  async #recordStart(): Promise<void> {
    const { journal, targets, options } = this.#run;
    const file = options.devicesFile === undefined ? {} : { devicesFile: options.devicesFile };
    const models = [...targets].map(([role, { description }]) => {
      const { manufacturer, model, firmware } = description;
      return { role, manufacturer, model, firmware };
    });
    const { positions } = options.ledger;
    // The ledger may lack the plan, or the last work of another machine on this run.
    noteRun(positions, momentsOf(journal));
    const session = { ...this.#run.introduce(), devices: models, ...file, position: positions.next().position };
    await journal.append({ kind: 'owner', event: 'started', ...session });
  }

  async #enter(state: string, why = this.#error?.message ?? null): Promise<void> {
    const from = publicState(this.#state);
    this.#state = state;
    const to = publicState(state);
    if (from === to) return;
    const ending = ENDINGS[state];
    await this.#run.journal.append({
      kind: 'phase',
      generation: this.#run.generation,
      from,
      to,
      reason: why,
      ...(ending === undefined ? {} : { ending: { state: ending, error: this.#error?.toRecord() ?? null } }),
    });
    this.#run.observer.progress(this.#progress());
  }

  #keeper(): GateKeeper {
    // Several items can wait at the same time, so the run may be in the wanted state already.
    const send = async (event: RunEvent, reason?: string): Promise<void> => {
      if (takesEvent(this.#state, event)) await this.#enter(nextRunState(this.#state, event).state, reason);
    };
    return {
      readInbox: () => this.#readInbox(),
      waiting: (reason) => send({ type: 'approval.awaited' }, reason),
      passed: async () => {
        await send({ type: 'approval.given' });
        this.#run.secondPlan.expire();
        // A run that cleans up must be able to end.
        if (!(workingState(this.#state) in ENDINGS)) await this.#run.secondPlan.requireSteps();
      },
    };
  }

  /** Carries out an effect and returns the next event for the state machine. */
  async #carryOut(effect: Exclude<RunEffect, 'none'>): Promise<RunEvent> {
    try {
      if (effect === 'prepare' || effect === 'roll-back') await this.#claimTargets();
      switch (effect) {
        case 'prepare':
          if (this.#run.isResumed && (await this.#hasKeys())) await this.#run.secondPlan.requireSteps();
          if (this.#run.isResumed) await this.#run.ownObjects.removeUnknown();
          await this.#shared.prepare(await this.#hasKeys());
          return { type: this.#isCancelled ? 'cancel' : 'prepared' };
        case 'prove':
          if (await this.#hasKeys()) await this.#prove();
          return { type: this.#isCancelled ? 'cancel' : 'proved' };
        case 'move':
          await this.#move(null);
          // The inbox is read twice a second. A cancellation that was posted since then counts too.
          await this.#readInbox();
          return { type: this.#isCancelled ? 'cancel' : 'moved' };
        case 'finish':
          await this.#finish();
          return { type: 'finished' };
        case 'roll-back':
          await rollBack(this.#run);
          await this.#shared.rewriteManifests();
          return { type: 'finished' };
      }
    } catch (error) {
      const suspension = error instanceof KeyferryError ? suspensionOf(error) : error;
      if (!(suspension instanceof Suspension)) throw error;
      if (suspension.error !== null) this.#error = suspension.error;
      return { type: suspension.event };
    }
  }

  /**
   * Keeps runs of different machines apart. The locks in the state directory only keep the runs of one machine apart.
   */
  async #claimTargets(): Promise<void> {
    const { playbook, devices, owned } = this.#run;
    await owned.sharedWork?.claimTargets(lockedDevices(playbook, devices).map(({ description }) => description.serial));
  }

  /**
   * Returns true if there is work left. This is always the case for a playbook without `over`, because its steps are
   * the work.
   */
  async #hasKeys(): Promise<boolean> {
    if (this.#run.playbook.over === null) return true;
    const { each, afterEach } = this.#run.playbook;
    const hasItems = this.#run.plan.summary.move > 0 || [...each, ...afterEach].some(writesFile);
    if (!hasItems && !this.#run.isResumed) return false;
    for await (const stored of this.#run.journal.items(['pending'])) if (isToMove(stored)) return true;
    return false;
  }

  async #prove(): Promise<void> {
    const { each, afterEach, over } = this.#run.playbook;
    // The approvals count for all items, so they are requested once, before the canary and the first item.
    if (over !== null) await this.#run.approvals.pass([...each, ...afterEach]);
    await guardWrappingKeys(this.#run, this.#shared.steps);
    await sendCanary(this.#run, this.#shared.steps);
  }

  async #move(only: ReadonlySet<number> | null): Promise<void> {
    if (this.#run.playbook.each.length === 0) return;
    const moveItem = itemMover(this.#run, this.#shared.steps);
    const { stop, owned, journal } = this.#run;
    const { sharedWork } = owned;
    const mayWait = (): boolean => !stop.isInterrupted;
    if (sharedWork === undefined) await this.#countFileBytes();
    const mover = new Mover(this.#run, moveItem, ({ source }) => {
      this.#rate.finished(this.#run.clock.now());
      if (source.kind === 'file') this.#run.fileBytes.finish(source.path, source.size);
      this.#run.observer.itemEnded?.();
    });
    if (sharedWork === undefined || only !== null) return await mover.move({ only });
    // If the last owner died, other machines still work on their items, and they have shown already that the route
    // works.
    if (!(await sharedWork.isOpen())) {
      await sharedWork.shut(mayWait);
      await mover.move({ isFirstBatches: true });
      await sharedWork.open();
    }
    try {
      await moveRanges(this.#run, mover);
    } catch (error) {
      const isStaying = !(error instanceof Suspension && (await this.#handsOver(error.error).catch(() => false)));
      if (isStaying) await sharedWork.shut(() => false).catch(() => undefined);
      throw error;
    }
    await sharedWork.shut(mayWait);
    // Other machines have left the keys that they could not move, and those for which the plan is no longer true.
    this.#run.secondPlan.expire();
    await mover.move({ range: { first: 0, last: journal.counts().total } });
  }

  /**
   * If several machines work on a run, none of them knows the bytes of the others, so people see only the number of
   * files.
   */
  async #countFileBytes(): Promise<void> {
    const { playbook, journal, fileBytes } = this.#run;
    if (!playbook.each.some(({ spec }) => spec.readsContent === true)) return;
    for await (const { item, state } of journal.items()) {
      if (item.source.kind !== 'file' || item.action !== 'move') continue;
      fileBytes.expect(item.source.size);
      if (state !== 'pending') fileBytes.finish(item.source.path, item.source.size);
    }
  }

  async #finish(): Promise<void> {
    this.#run.stop.clearDrain();
    // Other machines may still use the shared objects, for example if the last owner died and this one cancels the run.
    await this.#run.owned.sharedWork?.shut(() => !this.#run.stop.isInterrupted);
    if (this.#run.stop.isInterrupted) throw new Suspension('stopped', null);
    const isRecalled = !this.#shared.isBegun;
    if (isRecalled) {
      await this.#shared.recall();
      if (this.#isCancelled) await this.#undoItems();
    }
    await this.#shared.finish(isRecalled && workingState(this.#state) === 'finishing');
    if (workingState(this.#state) === 'cancelling') await this.#shared.undoResults();
    const [, strays] = await allOf([this.#run.ownObjects.removeAll(), findStraySharedKeys(this.#run)]);
    await removeUnseenObjects(this.#run);
    await listStrayWrappingKeys(this.#run, strays);
    await reportTransportKeys(this.#run);
    await reportRepeatedKeys(this.#run);
    await this.#run.ownObjects.reportUnnamed();
    if (workingState(this.#state) !== 'finishing') this.#shared.reportResults();
  }

  /**
   * Runs when the run is cancelled. Keys that have arrived are finished. Everything else that was begun, including the
   * canary, is undone.
   */
  async #undoItems(): Promise<void> {
    await removeCanary(this.#run, this.#shared.steps);
    const arrivals = await undoItems(this.#run, this.#shared.steps);
    if (arrivals.size === 0) return;
    try {
      const { each, afterEach } = this.#run.playbook;
      const failure = await this.#shared.readFor([...each, ...afterEach]);
      if (failure !== null) throw failure;
      await guardWrappingKeys(this.#run, this.#shared.steps);
    } catch (error) {
      // Without the wrapping keys no item can be finished. The run must still be able to end.
      const isFinal =
        error instanceof KeyferryError && (error.scope === 'item' || suspensionOf(error).event === 'refused');
      if (!isFinal) throw error;
      for (const item of arrivals) await parkItem(this.#run, item, error.message, error);
      return;
    }
    await this.#move(arrivals);
  }

  /** Only one read at a time. Otherwise two reads would handle the same message. */
  #readInbox(): Promise<void> {
    this.#reading ??= this.#run.owned
      .readInbox((message) => this.#handleMessage(message))
      // The message is still in the inbox. This process reads it again in half a second, or the next owner reads it.
      .catch(() => undefined)
      .finally(() => {
        this.#reading = null;
      });
    return this.#reading;
  }

  async #handleMessage(message: InboxMessage): Promise<void> {
    if (message.kind === 'approve') return await this.#run.approvals.take(message);
    if (this.#isCancelled) return;
    // The operator wants to keep the remaining keys. The rollback stops here, and `keyferry resume` can continue it.
    if (workingState(this.#state) === 'rolling-back') return this.#run.stop.interrupt();
    // If the journal cannot record the cancellation, the message stays in the inbox for the next owner.
    await this.#run.journal.append({ kind: 'cancel', by: message.by });
    this.#isCancelled = true;
    this.#run.stop.drain();
    this.#run.approvals.wake();
    this.#run.observer.notice(`cancelled by ${message.by}: items in flight are finished, then the run cleans up`);
  }

  #progress(): Progress {
    const counts = this.#run.journal.counts();
    const bytes = this.#run.fileBytes.progress();
    const rate = bytes === null ? this.#rate.rate(this.#run.clock.now()) : bytes.rate;
    const waiting = this.#run.waits.progress();
    const left = bytes === null ? counts.pending : bytes.total - bytes.done;
    return {
      state: publicState(this.#state),
      work: verbsOf(this.#run.plan).now,
      counts,
      ...(bytes === null ? {} : { bytes }),
      rate,
      etaSeconds: rate === null || rate === 0 ? null : Math.round(left / rate),
      ...(waiting === undefined ? {} : { waiting }),
    };
  }

  #result(): Promise<RunResult> {
    const state = publicState(this.#state);
    const isOver = state in ENDING_EVENTS;
    return resultOf(this.#run, {
      state,
      // Somebody may have set the clock back.
      seconds: Math.max(0, this.#run.clock.now() - this.#begunAt) / 1000,
      error: this.#error,
      sharedObjects: isOver ? [] : this.#shared.list(),
    });
  }
}
