/**
 * Deletes objects that appeared after another call had replaced them, because the device was slow or a process was
 * stopped.
 *
 * A process that was stopped inside a call may have lost its work meanwhile. Another machine may have looked at the
 * device before the call created its object, and created another one. This process then removes its own object, and
 * keeps what the journal names.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { adoptOutputs } from '../../plan/selection/sources.ts';
import type { Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { isKeyRef, type KeyRef, locatorName } from '../../primitives/keys/key-record.ts';
import { targetKeyOf } from '../../records/journal/journal.ts';
import type { OwnedRun, RunStore } from '../../records/journal/owned-run.ts';
import type { CreatedKeys } from '../calls/created-keys.ts';
import { type DeletingRun, deleteObject } from '../calls/delete-object.ts';
import type { LeftoverList } from '../calls/leftovers.ts';
import { describeObject } from '../calls/leftovers.ts';
import { withRetry } from '../calls/retry.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import { boundDevice } from '../calls/run-devices.ts';
import type { StopSwitch } from '../calls/stop-switch.ts';
import { reportRepeatedKeys, type SearchingRun } from '../checks/repeated-keys.ts';
import { type Creation, withChallengedResult } from '../step/device-call.ts';

interface CleaningRun extends DeletingRun, SearchingRun, Pick<RunBasis, 'id'> {
  readonly leftovers: LeftoverList;
  readonly createdKeys: CreatedKeys;
  readonly unseenCreations: Omit<Creation, 'outputs'>[];
}

interface LostRun extends Pick<RunBasis, 'id'> {
  readonly store: Pick<RunStore, 'help'>;
  readonly stop: StopSwitch;
  readonly creations: ReadonlyMap<number | null, Creation>;
  reopened(owned: OwnedRun): CleaningRun;
}

const LOOK_MS = 5_000;
/**
 * After so many searches, this process gives up. The owner of the run reports keys that exist twice when the run ends.
 */
const MAX_LOOKS = 12;

/**
 * `lost`: the run as this process had it, closed. Resolves when nothing is left to remove, after a minute, or when this
 * process is interrupted.
 */
export async function removeLateObjects(lost: LostRun): Promise<void> {
  const creations = [...lost.creations.values()];
  for (let look = 1; creations.length > 0 && look <= MAX_LOOKS && !lost.stop.isInterrupted; look += 1) {
    if (look > 1) await Promise.race([sleep(LOOK_MS), lost.stop.interruption]);
    const owned = await openAgain(lost);
    try {
      const run = lost.reopened(owned);
      await run.createdKeys.tellDevices();
      const ended = await endedItems(run);
      let isClear = true;
      for (const creation of creations.splice(0)) {
        const known = recordedKeys(run, creation);
        if (known.size === 0 && !ended.has(creation.item)) {
          // If nobody has reconciled the call yet, the next machine finds the object and goes on with it. One may be
          // looking at this moment.
          if (look === 1 || !isOpen(run, creation)) creations.push(creation);
          continue;
        }
        if (!(await removeUnlessKnown(run, creation, new Set([...known, ...(ended.get(creation.item) ?? [])]))))
          isClear = false;
      }
      // Two copies with the same label, id and value cannot be told apart. So people have to decide. Until the last
      // item has ended, the owner of the run reports such copies.
      if (!isClear && run.journal.counts().pending === 0) await reportRepeatedKeys(run);
      await run.journal.flush();
    } finally {
      await owned.close();
    }
  }
}

/**
 * The database can be restarting at this moment. Late objects must not be forgotten for that, so this tries as often as
 * `removeLateObjects` looks.
 */
async function openAgain({ store, id, stop }: LostRun): Promise<OwnedRun> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await store.help(id);
    } catch (error) {
      const isPassing = error instanceof KeyferryError && error.scope === 'transient';
      if (!isPassing || attempt === MAX_LOOKS || stop.isInterrupted) throw error;
      await Promise.race([sleep(LOOK_MS), stop.interruption]);
    }
  }
}

/** True if no machine has reconciled this call. */
function isOpen({ journal }: CleaningRun, { step, item, request }: Creation): boolean {
  const expectation = JSON.stringify(request.expectation ?? null);
  for (const { entry } of journal.openIntents())
    if (entry.kind === 'intent' && entry.call.item === item && entry.call.step === step.id)
      return JSON.stringify(entry.expectation) === expectation;
  return false;
}

/** Maps the items that have ended to the names of the keys that they ended with. */
async function endedItems({ journal }: CleaningRun): Promise<ReadonlyMap<number | null, readonly string[]>> {
  const ended = new Map<number | null, readonly string[]>();
  for await (const stored of journal.items())
    if (stored.state !== 'pending') ended.set(stored.item.index, keysIn([targetKeyOf(stored)]));
  return ended;
}

const keysIn = (values: readonly unknown[]): readonly string[] =>
  values.filter(isKeyRef).map(({ locator }) => locatorName(locator));

/** The keys that the step has created for the item, according to the journal. */
function recordedKeys({ journal }: CleaningRun, { step, item }: Creation): ReadonlySet<string> {
  const names = new Set<string>();
  for (const { entry } of journal.entries({ kinds: ['outcome'], item: item ?? undefined })) {
    if (entry.kind !== 'outcome' || entry.result !== 'applied') continue;
    if (entry.call.step !== step.id || entry.call.item !== item) continue;
    for (const name of keysIn(Object.values(entry.outputs ?? {}))) names.add(name);
  }
  return names;
}

/** Returns false if the object has the name of one in the journal. It may be the same object, or a copy. */
async function removeUnlessKnown(run: CleaningRun, creation: Creation, known: ReadonlySet<string>): Promise<boolean> {
  const { step, item, request, source } = creation;
  const { device } = boundDevice(run.targets, step.target);
  if (creation.outputs === null) {
    const answer = await withRetry(run.clock, async () =>
      withChallengedResult(run, step, request.args, await device.reconcile(request, source)),
    );
    if (answer.state === 'absent') return true;
    if (answer.state === 'ambiguous') return false;
    creation.outputs = adoptOutputs(answer.outputs, step.target);
  }
  const keys = Object.values(creation.outputs).filter(isKeyRef);
  if (keys.some(({ locator }) => known.has(locatorName(locator)))) return false;
  for (const undo of step.spec.undo ?? []) {
    const key = creation.outputs[undo.output];
    if (isKeyRef(key)) await remove(run, { step, item, key, undo });
  }
  return true;
}

/**
 * Looks once more for the objects that the devices did not show in time. `keyferry verify` finds those that appear even
 * later.
 */
export async function removeUnseenObjects(run: CleaningRun): Promise<void> {
  const creations = run.unseenCreations.splice(0);
  if (creations.length === 0) return;
  const ended = await endedItems(run);
  for (const { step, item, request } of creations) {
    const { expectation } = request;
    const undo = step.spec.undo?.find(({ output }) => step.spec.outputs[output]?.type === 'key');
    if (expectation?.kind !== 'marker' || undo === undefined) continue;
    const { device, settings } = boundDevice(run.devices, step.target);
    try {
      // The object may have appeared just before the call was repeated. The run has then used it.
      for (const key of await withRetry(run.clock, () => device.marked(expectation.id)))
        if (!ended.get(item)?.includes(locatorName(key.locator)))
          await remove(
            run,
            { step, item, key, undo },
            'a second copy, which the device showed only after several minutes',
          );
    } catch (error) {
      // The run must be able to end without this search.
      if (!(error instanceof KeyferryError)) throw error;
      run.observer.notice(
        `keyferry could not look for a late result of ${step.action} on ${settings.name}. Look again later: keyferry verify ${run.id}`,
      );
    }
  }
}

async function remove(
  run: CleaningRun,
  {
    step,
    item,
    key,
    undo,
  }: Pick<Creation, 'step' | 'item'> & {
    readonly key: KeyRef;
    readonly undo: NonNullable<Step['spec']['undo']>[number];
  },
  what = 'a second copy, created by a machine that was stopped',
): Promise<void> {
  // The name of a step would mean that the object in the journal was deleted.
  const name = { scope: 'undo', item, step: `late object ${key.locator.id}` } as const;
  const request = { action: undo.action, args: { ...undo.with, ...undo.late, [undo.argument]: key }, salt: run.salt };
  const failure = await deleteObject(run, name, step.target, request);
  if (failure !== null)
    run.leftovers.add(step.target, describeObject(key), `${what}; it was not deleted: ${failure.message}`);
}
