/**
 * Decides whom a key belongs to if the process of this run ended while it worked on the key. Another run may have moved
 * the key since. Then the key counts for the other run, and this run never deletes it.
 */

import { mayRun, previewArguments } from '../../plan/steps/preview-arguments.ts';
import { makesCopy } from '../../plan/steps/routes.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { storedReason } from '../../records/plans/causes.ts';
import { namedSuccessorIn } from '../../records/plans/key-list.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import { withRetry } from '../calls/retry.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import { boundDevice } from '../calls/run-devices.ts';
import { type ItemRun, itemContext } from './item-context.ts';

type ContestedRun = ItemRun & Pick<RunBasis, 'journal'>;

type IsTaken = (item: PlanItem) => Promise<boolean>;

/** How many keys that this run never began are searched on the device. Other runs move keys in the same order. */
const SAMPLE = 16;

const TAKEN = 'another run worked on this key while this run was interrupted, so the key counts for that run';
const FOREIGN = 'somebody else moved keys while this run was interrupted, so keyferry cannot tell who moved this one';

export class ContestedKeys {
  readonly #run: ContestedRun;
  readonly #isTaken: IsTaken;
  #foreignKeys: Promise<boolean> | null = null;

  constructor(run: ContestedRun, isTaken: IsTaken = async () => false) {
    this.#isTaken = isTaken;
    this.#run = run;
  }

  /** Returns why the key of an item may belong to another run, or null if it belongs to this one. */
  async doubt(item: PlanItem): Promise<string | null> {
    if (await this.#isTaken(item)) return storedReason('already-there', TAKEN);
    // A run on another computer leaves no trace here. But if keys that this run never began are on the device now,
    // somebody else brought them.
    this.#foreignKeys ??= this.#hasForeignKeys();
    return (await this.#foreignKeys) ? storedReason('already-there', FOREIGN) : null;
  }

  async #hasForeignKeys(): Promise<boolean> {
    const earlier = this.#begunItems();
    const sample: PlanItem[] = [];
    for await (const { item, isRetried } of this.#run.journal.items(['pending'])) {
      if (item.action !== 'move' || isRetried || earlier.has(item.index)) continue;
      sample.push(item);
      if (sample.length === SAMPLE) break;
    }
    const existing = await Promise.all(sample.map((item) => this.#isForeign(item)));
    // This process may have moved some of them in the meantime. It records each call before it makes it.
    const begun = this.#begunItems();
    return sample.some(({ index }, at) => existing[at] === true && !begun.has(index));
  }

  #begunItems(): ReadonlySet<number | null> {
    const items = new Set<number | null>();
    for (const { entry } of this.#run.journal.entries({ kinds: ['intent'], scopes: ['each'] }))
      if (entry.kind === 'intent') items.add(entry.call.item);
    return items;
  }

  /** True if the device has the key of this item, and no run that keyferry knows of has moved it. */
  async #isForeign(item: PlanItem): Promise<boolean> {
    const { playbook, devices, salt, clock } = this.#run;
    const { values } = itemContext(this.#run, item, { prepared: {} });
    const step = playbook.each.find((each) => makesCopy(each, playbook) && mayRun(each, values));
    if (step === undefined || item.source.kind !== 'key') return false;
    // A successor that the list names was on the device before this run began.
    if (namedSuccessorIn(item.source) !== undefined) return false;
    const { fingerprint } = item.source.record.locator;
    const call = { action: step.action, args: previewArguments(step, values), salt };
    const source = fingerprint === null || step.spec.role?.kind !== 'unwrap' ? null : { fingerprint, salt };
    try {
      const { already } = await withRetry(clock, () => boundDevice(devices, step.target).device.expect(call, source));
      return already !== null && !(await this.#isTaken(item));
    } catch (error) {
      if (error instanceof KeyferryError && error.scope === 'item') return false;
      throw error;
    }
  }
}
