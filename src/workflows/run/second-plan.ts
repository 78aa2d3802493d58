/**
 * Lets the planner plan the waiting items of a run again, shortly before their turn. It does so in batches that grow,
 * so that a large run begins at once, and reads its target only a few times.
 */

import type { Objection, Objections } from '../../plan/saved/plan-again.ts';
import { deletesOnlyTemporaryObjects, isKept } from '../../plan/steps/routes.ts';
import { keys } from '../../primitives/encoding/quantities.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { StoredItem } from '../../records/journal/journal.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import { nounOf } from '../../records/plans/work.ts';
import { withRetry } from '../calls/retry.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import type { StopSwitch } from '../calls/stop-switch.ts';
import { Suspension } from '../calls/suspension.ts';
import type { Planner } from './run-interface.ts';

const FIRST_BATCH = 256;
const GROWTH = 8;
/** Two plans of so many keys fit into the memory beside a run of 100,000. */
const MAX_BATCH = 20_000;

interface WaitingRun extends Pick<RunBasis, 'journal' | 'plan' | 'playbook' | 'clock' | 'observer' | 'isResumed'> {
  readonly stop: StopSwitch;
  readonly isHelper: boolean;
}

/**
 * The plan does not move keys that the target already has. But if `keyferry verify` finds that such a key is missing
 * now, the item needs attention, and a retry moves the key. A skipped item can still have steps that write files.
 */
export const isToMove = ({ item, isRetried }: StoredItem): boolean =>
  item.action === 'move' || item.fileSteps !== undefined || isRetried;

export class SecondPlan {
  readonly #run: WaitingRun;
  readonly #planner: Planner | undefined;
  /** The ids of the steps that leave something behind. */
  readonly #lastingSteps: ReadonlySet<string>;
  /** Has the indexes of the items that have been planned again. Null as long as the first plan is fresh. */
  #answers: Map<number, Objection | null> | null;
  #batchSize = FIRST_BATCH;

  constructor(run: WaitingRun, planner: Planner | undefined) {
    const { playbook } = run;
    this.#run = run;
    this.#planner = planner;
    this.#answers = run.isResumed ? new Map() : null;
    const lasting = [...playbook.each, ...playbook.afterEach].filter((step) =>
      step.spec.effect === 'destroy' ? !deletesOnlyTemporaryObjects(step, playbook) : isKept(step, playbook),
    );
    this.#lastingSteps = new Set(lasting.map(({ id }) => id));
  }

  /** Call this when the run has waited, so that the devices may have changed. */
  expire(): void {
    this.#answers = new Map();
    this.#batchSize = FIRST_BATCH;
    this.#planner?.forgetDevices();
  }

  /** Rejects with `plan-blocked` if the run has changed nothing yet, and a new plan would be blocked as a whole. */
  async requireSteps(): Promise<void> {
    const planner = this.#planner;
    const { journal, clock } = this.#run;
    await planner?.readFiles();
    const [intent] = journal.entries({ kinds: ['intent'] });
    if (planner === undefined || intent !== undefined) return;
    const blocks = await withRetry(clock, () => planner.blocks());
    if (blocks.length === 0) return;
    throw new KeyferryError('plan-blocked', `The plan is no longer true; nothing was changed: ${blocks.join('; ')}`, {
      hint: `Solve that and resume the run, or end it: keyferry cancel ${journal.run}`,
    });
  }

  /** Returns null if the item is to run. `settle` resolves when no other item is at work. */
  async objectionTo(stored: StoredItem, settle: () => Promise<void>): Promise<Objection | null> {
    const planner = this.#planner;
    if (planner === undefined) return null;
    // People can edit the files while the planner works.
    for (;;) {
      const reason = await planner.whyWithdrawn(stored.item);
      if (reason !== null) return { reason, isWithdrawn: true };
      if (planner.takeEdit()) this.expire();
      const answers = this.#answers;
      const answer = answers === null ? null : answers.get(stored.item.index);
      if (answers === null || answer !== undefined) return answer ?? null;
      await settle();
      await this.#planFrom(stored, planner, answers);
    }
  }

  /** Begun items get a batch of their own, so that they have ended when the planner looks at the others. */
  async #planFrom(first: StoredItem, planner: Planner, answers: Map<number, Objection | null>): Promise<void> {
    const { journal, clock, observer, plan, isHelper } = this.#run;
    await journal.flush();
    const isBegun = this.#isBegun(first.item);
    const batch = [first];
    const range = { first: first.item.index + 1, last: journal.counts().total };
    for await (const stored of journal.items(['pending'], 'plan', range)) {
      if (batch.length === this.#batchSize) break;
      if (!isToMove(stored) || answers.has(stored.item.index)) continue;
      if (this.#isBegun(stored.item) === isBegun) batch.push(stored);
      else if (isBegun) break;
    }
    const items = batch.map(({ item }) => item);
    if (!isBegun) this.#batchSize = Math.min(this.#batchSize * GROWTH, MAX_BATCH);
    if (items.length > FIRST_BATCH) observer.notice(`planning the next ${keys(items.length, nounOf(plan))} again`);
    const ask = (asked: readonly PlanItem[], readsLedger: boolean): Promise<Objections> =>
      withRetry(clock, () => planner.plan(asked, { isBegun, readsLedger, onProgress: () => this.#requireRunning() }));
    let objections = await ask(items, false);
    // The ledger of a run may lack the runs that explain a key on the target, such as this run itself.
    if (objections.size > 0 && !isBegun && !isHelper) {
      const doubtful = objections;
      objections = await ask(
        items.filter(({ index }) => doubtful.has(index)),
        true,
      );
    }
    for (const { item, isRetried } of batch) {
      const objection = objections.get(item.index) ?? null;
      // A retry compares the copy that somebody has brought, and so finishes the item.
      const isFinished = isRetried && objection !== null && 'copy' in objection && objection.copy.key !== null;
      answers.set(item.index, isFinished ? null : objection);
    }
  }

  #requireRunning(): void {
    if (this.#run.stop.isInterrupted) throw new Suspension('stopped', null);
  }

  /** True if a lasting step may have worked for the item, in any generation, and has not been undone. */
  #isBegun({ index }: PlanItem): boolean {
    const begun = new Set<string>();
    const filter = { kinds: ['intent', 'outcome'], scopes: ['each', 'after-each', 'undo'], item: index } as const;
    for (const { entry } of this.#run.journal.entries(filter)) {
      if (entry.kind !== 'intent' && entry.kind !== 'outcome') continue;
      const [id = ''] = entry.call.step.split('.');
      const isUndo = entry.call.scope === 'undo';
      if (entry.kind === 'outcome' && entry.result === (isUndo ? 'applied' : 'not-applied')) begun.delete(id);
      else if (!isUndo && this.#lastingSteps.has(id)) begun.add(id);
    }
    return begun.size > 0;
  }
}
