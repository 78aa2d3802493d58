/**
 * Lists wrapping keys and throw-away keys of other runs that are still on the devices when a run ends. keyferry never
 * deletes them, because the other run may still be active.
 */

import { allOf } from '../../device/in-parallel.ts';
import { markOfRun } from '../../device/names/run-mark.ts';
import { isDeletedAgain } from '../../plan/steps/routes.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { carriesMark, isKeyRef, type KeyRef, labelText } from '../../primitives/keys/key-record.ts';
import type { RunStore } from '../../records/journal/owned-run.ts';
import type { LeftoverList } from '../calls/leftovers.ts';
import { describeObject } from '../calls/leftovers.ts';
import { withRetry } from '../calls/retry.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import { boundDevice } from '../calls/run-devices.ts';

interface EndingRun extends Pick<RunBasis, 'playbook' | 'devices' | 'clock' | 'observer'> {
  readonly store: Pick<RunStore, 'listRuns'>;
  readonly leftovers: LeftoverList;
}

interface StrayKey {
  readonly role: string;
  readonly key: KeyRef;
}

/**
 * Lists wrapping keys that carry a label from the playbook. The run has already deleted its own. `shared` is the result
 * of `findStraySharedKeys`.
 */
export async function listStrayWrappingKeys(run: EndingRun, shared: readonly StrayKey[]): Promise<void> {
  for (const { role, key } of shared) run.leftovers.add(role, describeObject(key), STRAY);
  const { each, afterEach } = run.playbook;
  for (const step of each) {
    const label = step.with.label?.kind === 'literal' ? step.with.label.value : null;
    const isPassing = step.spec.effect === 'create' && isDeletedAgain(step, [...each, ...afterEach]);
    if (!isPassing || typeof label !== 'string' || label === '') continue;
    const { device } = boundDevice(run.devices, step.target);
    const search = { action: 'find-keys', args: { 'label-prefix': label } };
    const find = async (): Promise<readonly KeyRef[]> => {
      const { keys } = (await device.perform(search)).outputs;
      return Array.isArray(keys) ? keys.filter(isKeyRef) : [];
    };
    for (const key of await namesakes(run, [label], find)) {
      run.leftovers.add(step.target, describeObject(key), STRAY);
    }
  }
}

const STRAY = 'another run created this key for its own use; that run may have left it behind, or may still use it';

/**
 * Finds wrapping keys and throw-away keys that a run from another state directory created once for all its keys. Runs
 * from this state directory are left out: they delete these keys when they end, and until then their own status lists
 * them. So this search need not wait until the run has deleted its own keys.
 */
export async function findStraySharedKeys(run: EndingRun): Promise<readonly StrayKey[]> {
  const { prepare, canary, finally: last } = run.playbook;
  const steps = prepare.filter((step) => step.spec.effect === 'create' && isDeletedAgain(step, last));
  if (canary !== null) steps.push(canary);
  const named = steps.flatMap(({ with: { label } }) => (label?.kind === 'literal' ? [label.value] : []));
  const labels = [...new Set(named)].flatMap((label) => (typeof label === 'string' && label !== '' ? label : []));
  if (labels.length === 0) return [];
  // A copy of a wrapping key has the label of the key in `like`, so each device is searched for all labels.
  const searches = [...new Set(steps.map(({ target }) => target))].map(async (role) => {
    const { device } = boundDevice(run.devices, role);
    // This search reads only objects that are new to keyferry. `find-keys` would read every key again.
    return (await namesakes(run, labels, () => device.marked(...labels))).map((key) => ({ role, key }));
  });
  const found = (await allOf(searches)).flat();
  const marks = (await run.store.listRuns()).map(markOfRun);
  return found.filter(({ key }) => !marks.some((mark) => carriesMark(key.locator, mark)));
}

async function namesakes(
  { clock, observer }: EndingRun,
  labels: readonly string[],
  find: () => Promise<readonly KeyRef[]>,
): Promise<readonly KeyRef[]> {
  try {
    const keys = await withRetry(clock, find);
    // On devices with short ids, the label can continue after a space.
    return keys.filter(({ locator }) => labels.some((label) => `${labelText(locator.label)} `.startsWith(`${label} `)));
  } catch (error) {
    if (!(error instanceof KeyferryError)) throw error;
    // An error in this search must not keep the run from ending.
    observer.notice(`keyferry could not check whether other runs have left temporary keys: ${error.message}`);
    return [];
  }
}
