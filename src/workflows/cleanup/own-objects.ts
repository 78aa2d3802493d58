/**
 * Tracks the objects that a run creates for its own use: wrapping key pairs, their public keys, transit keys and the
 * canary. Each object carries a mark that is computed from the id of the run. With the mark, keyferry finds these
 * objects on the devices even if the journal does not list them. This happens after an older copy of the state
 * directory was restored, or after a power failure that lost the newest entries.
 */

import type { Mark } from '../../device/adapter.ts';
import { allOf } from '../../device/in-parallel.ts';
import { markText } from '../../device/names/run-mark.ts';
import { isAlwaysDeleted, keyRemovals } from '../../plan/steps/own-keys.ts';
import { namedSteps } from '../../plan/steps/preview-arguments.ts';
import type { Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { carriesMark, isKeyRef, type KeyRef, locatorName } from '../../primitives/keys/key-record.ts';
import { CANARY_ITEM } from '../../records/journal/entry.ts';
import { type DeletingRun, deleteObject } from '../calls/delete-object.ts';
import type { LeftoverList } from '../calls/leftovers.ts';
import { describeObject } from '../calls/leftovers.ts';
import { withRetry } from '../calls/retry.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import type { EarlierCall } from '../step/earlier-calls.ts';

interface OwningRun extends DeletingRun, Pick<RunBasis, 'id' | 'playbook' | 'inputs' | 'isResumed' | 'isShared'> {
  readonly leftovers: LeftoverList;
}

/**
 * run: created once and deleted by the run. item: created and deleted for each key. result: created by the `prepare`
 * block to stay.
 */
type Purpose = 'run' | 'item' | 'result';

type Removal = NonNullable<Step['spec']['undo']>[number];

/**
 * Journal entries for these deletions have this text in place of a step id. Step ids contain no space, so it cannot be
 * the id of a real step.
 */
const REMOVAL = 'own object';

const runTagOf = (run: string, purpose: Purpose): Mark => ({
  text: markText(run, purpose),
  isTemporary: purpose !== 'result',
});

interface MarkedObject {
  readonly role: string;
  readonly key: KeyRef;
  readonly removal: Removal;
}

export class OwnObjects {
  readonly #run: OwningRun;
  readonly #marks: Readonly<Record<Purpose, Mark>>;
  /** Maps step ids to the purpose of the key that the step creates. */
  readonly #purposes = new Map<string, Purpose>();
  #isSomethingLeft = false;
  /** Set if the answer to a call was lost. Such a call may have left an empty object. */
  #hasLostCalls = false;

  constructor(run: OwningRun) {
    this.#run = run;
    const { id, playbook } = run;
    this.#marks = { run: runTagOf(id, 'run'), item: runTagOf(id, 'item'), result: runTagOf(id, 'result') };
    for (const step of [...playbook.prepare, ...playbook.each]) {
      if (removalOf(step) === undefined) continue;
      if (isAlwaysDeleted(step, playbook, run.inputs))
        this.#purposes.set(step.id, step.block === 'prepare' ? 'run' : 'item');
      else if (step.block === 'prepare') this.#purposes.set(step.id, 'result');
    }
  }

  /** True if an object of the run may still be on a device. */
  get isSomethingLeft(): boolean {
    return this.#isSomethingLeft;
  }

  /** Returns the mark for the object that this step creates. */
  markFor(step: Step, item: number | null): Mark | undefined {
    const purpose = item === CANARY_ITEM ? 'run' : this.#purposes.get(step.id);
    return purpose === undefined ? undefined : this.#marks[purpose];
  }

  /**
   * Runs before a run continues. Deletes the run's own objects that the journal does not know. The steps that created
   * them run again.
   */
  async removeUnknown(): Promise<void> {
    const isKnown = this.#knownKeyFilter();
    await this.#remove((await this.#find('run')).filter(({ key }) => !isKnown(key)));
  }

  /**
   * Removes calls from the map if the objects that they created no longer exist, and also all calls that depend on
   * these objects. This is needed because an earlier process may have deleted the objects without recording it in the
   * journal. `root`: the step whose key all other steps use, if there is one.
   */
  async forgetDeleted(earlierCalls: Map<string, EarlierCall>, steps: readonly Step[], root?: Step): Promise<void> {
    if (!this.#run.isResumed || earlierCalls.size === 0) return;
    const mark = this.#marks.run.text;
    const objectsOnDevices = new Map(
      (await this.#find('run')).map((object) => [locatorName(object.key.locator), object]),
    );
    const forgotten = new Set<string>();
    const objectsToDelete: MarkedObject[] = [];
    for (const step of steps) {
      const call = earlierCalls.get(step.id);
      const createdKeys = call?.state === 'applied' ? Object.values(call.outputs).filter(isKeyRef) : [];
      const remainingObjects = createdKeys.map(({ locator }) =>
        carriesMark(locator, mark) ? objectsOnDevices.get(locatorName(locator)) : null,
      );
      const dependsOnForgotten =
        namedSteps(step).some((name) => forgotten.has(name)) || (root !== undefined && !earlierCalls.has(root.id));
      if (!dependsOnForgotten && !remainingObjects.includes(undefined)) continue;
      forgotten.add(step.id);
      earlierCalls.delete(step.id);
      objectsToDelete.push(...remainingObjects.flatMap((object) => object ?? []));
      // If the open call created an object, that object also carries the mark. It is deleted when the run ends.
      const end = { result: 'unknown', settled: true, outputs: null, error: null } as const;
      if (call?.state === 'open') this.#run.journal.note({ kind: 'outcome', call: call.call, ...end });
    }
    await this.#remove(objectsToDelete);
  }

  /**
   * Runs when a run ends. Deletes all objects that the run created for its own use, even if the journal does not list
   * them.
   */
  async removeAll(): Promise<void> {
    await this.#remove((await allOf([this.#find('run'), this.#find('item')])).flat());
    if (!this.#run.isResumed) return;
    const isKnown = this.#knownKeyFilter();
    for (const { role, key } of await this.#find('result')) {
      if (isKnown(key)) continue;
      this.#leave(
        role,
        describeObject(key),
        'created by this run, but missing in its journal; delete it if nothing needs it',
      );
    }
  }

  /**
   * Runs when a run ends. Nobody can assign an object without a name to a run, so keyferry reports these objects and
   * does not delete them.
   */
  async reportUnnamed(): Promise<void> {
    const { isResumed, isShared, devices, clock } = this.#run;
    // Other machines that work on the run may have lost calls too.
    if (!isResumed && !this.#hasLostCalls && !isShared) return;
    for (const [role, { device }] of devices) {
      try {
        if ((await withRetry(clock, async () => device.hasUnnamed?.())) === true) this.#leaveUnnamed(role);
      } catch (error) {
        // A run can also end without the permission to list objects.
        if (!(error instanceof KeyferryError) || error.scope === 'run') throw error;
      }
    }
  }

  /** `hasUnnamed`: the device has an empty object, which the lost call has left. */
  noteLostCall(role: string, hasUnnamed: boolean): void {
    this.#hasLostCalls = true;
    if (hasUnnamed) this.#leaveUnnamed(role);
  }

  #leaveUnnamed(role: string): void {
    const why = 'left by an interrupted call; they contain no key and are safe to delete';
    this.#leave(role, 'unfinished objects without label and id', why);
  }

  async #remove(objects: readonly MarkedObject[]): Promise<void> {
    this.#closeEarlierRemovals();
    const removed = new Set<string>();
    const refused: { readonly object: MarkedObject; readonly why: KeyferryError }[] = [];
    for (const [index, object] of objects.entries()) {
      const { role, key, removal } = object;
      const name = { scope: 'undo', item: null, step: `${REMOVAL} ${index + 1}` } as const;
      const request = { action: removal.action, args: { ...removal.with, [removal.argument]: key } };
      const why = await deleteObject(this.#run, name, role, request);
      if (why === null) removed.add(locatorName(key.locator));
      else refused.push({ object, why });
    }
    for (const { object, why } of refused) {
      // Two roles can be two users of the same device. If one of them could delete the object, it does not matter that
      // the other one could not.
      if (removed.has(locatorName(object.key.locator))) continue;
      this.#leave(object.role, describeObject(object.key), `could not be deleted: ${why.message}`);
    }
  }

  /**
   * Records an end for removals that were interrupted. Nobody has to ask the devices about them, because the search has
   * just shown which objects still exist.
   */
  #closeEarlierRemovals(): void {
    const { journal } = this.#run;
    for (const { entry } of [...journal.openIntents()]) {
      if (entry.kind !== 'intent' || !entry.call.step.startsWith(REMOVAL)) continue;
      journal.note({ kind: 'outcome', call: entry.call, result: 'unknown', settled: true, outputs: null, error: null });
    }
  }

  /** Lists an object that the run cannot delete. The exit code is 1 then. */
  #leave(role: string, object: string, reason: string): void {
    this.#isSomethingLeft = true;
    this.#run.leftovers.add(role, object, reason);
  }

  /** Searches all devices at the same time. */
  async #find(purpose: Purpose): Promise<MarkedObject[]> {
    const { devices, clock } = this.#run;
    const searches = [...this.#places(purpose)].map(async ([role, removal]): Promise<MarkedObject[]> => {
      const device = devices.get(role)?.device;
      if (device === undefined) return [];
      try {
        const marked = await withRetry(clock, () => device.marked(this.#marks[purpose].text));
        return marked.map((key) => ({ role, key: { ...key, device: role }, removal }));
      } catch (error) {
        // A run can also end without the permission to list keys.
        if (!(error instanceof KeyferryError) || error.code !== 'permission-missing') throw error;
        this.#leave(role, 'objects that the run may have created', error.message);
        return [];
      }
    });
    return (await allOf(searches)).flat();
  }

  /** Maps the roles of devices that may have objects with this purpose to the call that deletes such an object. */
  #places(purpose: Purpose): Map<string, Removal> {
    const { prepare, canary, each } = this.#run.playbook;
    const steps = [...prepare, ...each].filter(({ id }) => this.#purposes.get(id) === purpose);
    if (purpose === 'run' && canary !== null) steps.push(canary, ...each);
    const places = new Map<string, Removal>();
    for (const step of steps) {
      const removal = removalOf(step);
      if (removal !== undefined) places.set(step.target, removal);
    }
    return places;
  }

  /**
   * Returns a function that tells whether the journal knows a key: as the output of a call, or as the expected result
   * of an open call.
   */
  #knownKeyFilter(): (key: KeyRef) => boolean {
    const { journal } = this.#run;
    const names = new Set<string>();
    const ids = new Set<string>();
    const kinds = ['outcome'] as const;
    for (const filter of [
      { kinds, scopes: ['prepare'] as const },
      { kinds, item: CANARY_ITEM },
    ]) {
      for (const { entry } of journal.entries(filter)) {
        if (entry.kind !== 'outcome') continue;
        for (const output of Object.values(entry.outputs ?? {})) {
          if (isKeyRef(output)) names.add(locatorName(output.locator));
        }
      }
    }
    for (const { entry } of journal.openIntents()) {
      if (entry.kind !== 'intent') continue;
      if (entry.expectation?.kind === 'marker') ids.add(`${entry.device} ${entry.expectation.id}`);
      if (entry.expectation?.kind === 'count') ids.add(`${entry.device} ${entry.expectation.locator.id}`);
    }
    return ({ device, locator }) => names.has(locatorName(locator)) || ids.has(`${device} ${locator.id}`);
  }
}

/** Returns undefined if the step creates no key, or only keys that cannot be deleted. */
const removalOf = (step: Step): Removal | undefined => keyRemovals(step)[0];
