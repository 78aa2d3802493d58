/** Gives the folder of a handover what a run has found out about the copies, for its answers to the other site. */
import { carriesKeys } from '../../device/abilities.ts';
import type { ActionCall } from '../../device/adapter.ts';
import { refOn } from '../../device/proof/material.ts';
import type { Examination } from '../../device/receipts.ts';
import { factOf } from '../../plan/steps/gated-steps.ts';
import { writesReceipt } from '../../plan/steps/routes.ts';
import type { Step } from '../../playbook/model.ts';
import { isKeyRef } from '../../primitives/keys/key-record.ts';
import { isAlreadyThere } from '../../records/journal/journal.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import type { GatedRun } from './pass-gate.ts';

type ExaminingRun = GatedRun & Pick<RunBasis, 'journal'>;

/** True for a step that writes a receipt, and for the steps with which such a run finishes its folder. */
export function needsExamination({ playbook }: ExaminingRun, step: Step): boolean {
  if (step.block !== 'finally') return writesReceipt(step);
  return playbook.each.some((each) => writesReceipt(each) && each.target === step.target);
}

export async function examinationFor(run: ExaminingRun, step: Step, args: ActionCall['args']): Promise<Examination> {
  const { action } = step;
  const { key, arrived } = args;
  if (isKeyRef(key) && isKeyRef(arrived))
    return { action, examined: await run.gate.examine(key.locator, { salt: run.plan.salt, ...arrived }) };
  return { action, unconfirmed: await unconfirmedKeys(run, step) };
}

async function unconfirmedKeys(run: ExaminingRun, step: Step): Promise<NonNullable<Examination['unconfirmed']>> {
  const { journal, playbook } = run;
  const folder = run.devices.get(step.target);
  if (folder === undefined || !carriesKeys(folder.device)) return [];

  const isUnpacking = playbook.each.some((each) => factOf(each, playbook) === 'copy');
  const keys = [];
  await journal.flush();
  for await (const stored of journal.items(['pending', 'skipped', 'failed', 'needs-attention'])) {
    const { source, action } = stored.item;
    const hasFailed = action === 'block' || stored.state === 'failed' || stored.state === 'needs-attention';
    // A run that unpacks leaves out the keys that have arrived before. That says nothing against their receipts.
    if (source.kind !== 'key' || isAlreadyThere(stored) || (isUnpacking && !hasFailed)) continue;
    const reason = stored.error?.message ?? stored.reason ?? 'the run has ended before it reached this key';
    keys.push({ key: refOn(folder, source.record.locator), reason });
  }
  return keys;
}
