/**
 * Names the wrapping keys that a playbook has created and not deleted. Whoever has recorded a wrapped key can unwrap it
 * as long as they exist.
 */

import { createsTransportKey, isAlwaysDeleted, keyRemovals } from '../../plan/steps/own-keys.ts';
import { quoted } from '../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { isKeyRef, type KeyRef, labelText } from '../../primitives/keys/key-record.ts';
import { describeObject, type LeftoverList } from '../calls/leftovers.ts';
import { withRetry } from '../calls/retry.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import { boundDevice } from '../calls/run-devices.ts';

type Run = Pick<RunBasis, 'playbook' | 'inputs' | 'journal' | 'devices' | 'clock'> & {
  readonly leftovers: LeftoverList;
};

export async function reportTransportKeys(run: Run): Promise<void> {
  for (const key of await createdTransportKeys(run)) {
    const state = await stateOf(run, key);
    if (state === 'deleted') continue;
    const command = deletionCommand(run, key);
    const remedy = state === 'has-other-uses' ? { command: null, search: command } : { command };
    const way = remedy.command === null ? "the vendor's tool" : `keyferry ${command}`;
    const reason = `a wrapping key that the playbook has not deleted; delete it with ${way}`;
    run.leftovers.add(key.device, describeObject(key), reason, { locator: key.locator, ...remedy });
  }
}

function deletionCommand({ devices }: Run, { device, locator }: KeyRef): string {
  const holder = quoted(`holder=${boundDevice(devices, device).settings.name}`);
  const label = quoted(`label=${labelText(locator.label) ?? locator.label}`);
  return `run delete-wrapping-key --device ${holder} -i ${label} -i ${quoted(`id=${locator.id}`)}`;
}

async function createdTransportKeys({ playbook, inputs, journal }: Run): Promise<readonly KeyRef[]> {
  const steps = [...playbook.prepare, ...playbook.each].filter(
    (step) => createsTransportKey(step, playbook) && !isAlwaysDeleted(step, playbook, inputs),
  );
  if (steps.length === 0) return [];
  await journal.flush();
  const keys: KeyRef[] = [];
  for (const { entry } of journal.entries({ kinds: ['outcome'] })) {
    if (entry.kind !== 'outcome') continue;
    const removals = steps.filter(({ id }) => id === entry.call.step).flatMap(keyRemovals);
    const outputs: readonly unknown[] = removals.map(({ output }) => entry.outputs?.[output]);
    keys.push(...outputs.filter(isKeyRef));
  }
  return keys;
}

/** The playbook delete-wrapping-key selects no key with one of these uses. */
const OTHER_USES = ['sign', 'verify', 'encrypt', 'decrypt', 'derive'] as const;

async function stateOf({ devices, clock }: Run, key: KeyRef): Promise<'deleted' | 'may-exist' | 'has-other-uses'> {
  try {
    const { attributes } = await withRetry(clock, () => boundDevice(devices, key.device).device.read(key));
    return OTHER_USES.some((use) => attributes[use] === true) ? 'has-other-uses' : 'may-exist';
  } catch (error) {
    if (!(error instanceof KeyferryError)) throw error;
    return error.code === 'key-not-found' ? 'deleted' : 'may-exist';
  }
}
