/**
 * Fits the playbooks of steps 2 and 3 to keys that cannot be switched off. These keys take the same playbooks as all
 * others, so an edited quorum or waiting time counts for them too.
 */
import { canSwitchOffKeys } from '../device/migration-abilities.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import type { Playbook, Step } from '../playbook/model.ts';
import type { OpenMigration } from './progress.ts';
import { type Fields, withDocument, withSteps } from './stage.ts';

const isStating = ({ spec }: Step): boolean => spec.establishes === 'unused';
const isSwitching = (step: Step): boolean => step.spec.role?.kind === 'retire' && !isStating(step);

/** Throws `usage` for a copy of step 2 from a release that did not know such keys. */
export async function withStatement(work: OpenMigration, playbook: Playbook, onlyStates: boolean): Promise<Playbook> {
  const { each, name, file, document } = playbook;
  if (!each.some(isStating))
    throw new KeyferryError(
      'usage',
      `${file ?? name} has no step record-unused for the keys that cannot be switched off; nothing was done.`,
      { hint: 'Copy that step and the input unused from the playbook of step 2 that comes with keyferry.' },
    );
  // The canary tests the switching off, which a device may refuse although no key needs it.
  const { canary: _canary, ...withoutCanary } = document as Fields;
  const fields = onlyStates ? withoutCanary : (document as Fields);
  // The usual title says that the keys can no longer decrypt, and reports show it.
  return await withDocument(work, playbook, { ...fields, title: 'Retire old keys, step 2 of 3' });
}

/** On a device that can switch off no key, the playbook loses that step and its canary. */
export async function forOldDevice(work: OpenMigration, playbook: Playbook): Promise<Playbook> {
  const { over, each } = playbook;
  if (canSwitchOffKeys(work.from) || over?.kind !== 'keys') return playbook;
  let approval: Fields[string] | undefined;
  const withoutSwitch = await withSteps(work, playbook, 'each', (step, at) => {
    if (!each.slice(at, at + 1).some(isSwitching)) return step;
    approval ??= step.approval;
    return null;
  });
  const stating = await withSteps(work, withoutSwitch, 'each', (step, at) => {
    if (!withoutSwitch.each.slice(at, at + 1).some(isStating)) return step;
    const { when: _when, ...always } = step;
    // The people who would have approved the switching off approve the statement instead.
    return approval === undefined ? always : { approval, ...always };
  });
  const { canary: _canary, ...document } = stating.document as Fields;
  return await withDocument(work, stating, {
    ...document,
    devices: { ...stating.devices, [over.from]: work.from.adapter },
  });
}
