/**
 * Runs the main playbook between the devices of a test fixture, with steps that two people must approve. Does not use
 * the command line.
 */

import { makePlan } from '../../../src/plan/make-plan.ts';
import { keyRefOf } from '../../../src/plan/selection/sources.ts';
import { currentApprovals, readApprovals, recordApproval } from '../../../src/records/approvals/state.ts';
import { statementText } from '../../../src/records/approvals/statement.ts';
import type { Entry } from '../../../src/records/journal/entry.ts';
import { openRunStore } from '../../../src/records/journal/run-store.ts';

import type { RunResult } from '../../../src/workflows/engine.ts';
import type { Person } from '../migration/approval-people.ts';
import { type Fixture, openDevices } from './engine-fixture.ts';
import { changed, inputsOf, journalOf, mainPlaybook, type RunOptions, runPlan } from './engine-harness.ts';

export const approvalsAdded = (text: string): string =>
  changed(
    changed(text, '  - id: wrapper\n', '  - id: wrapper\n    approval: { quorum: 2 }\n'),
    '  - id: arrived\n',
    '  - id: arrived\n    approval: { quorum: 2 }\n',
  );

/** Plans with these approvers and runs, up to where it waits. */
export async function runToApproval(
  fixture: Fixture,
  approvers: readonly Person[],
  options: RunOptions & { readonly edit?: (text: string) => string } = {},
): Promise<RunResult> {
  const playbook = mainPlaybook(options.edit ?? approvalsAdded);
  const devices = await openDevices(fixture);
  const plan = await makePlan({
    playbook,
    inputs: await inputsOf(playbook),
    devices: devices.bound,
    approvers: Object.fromEntries(approvers.map(({ name, key }) => [name, key.sha256])),
    fingerprint: true,
    version: '0.0.0',
  });
  await devices.close();
  return await runPlan(fixture, plan, { ...options, playbook });
}

/**
 * Signs everything that the run waits for, as far as these people have not; in a process of its own, like `approve`.
 */
export async function approveAll(
  fixture: Fixture,
  run: string,
  signers: readonly Person[],
  tuning: RunOptions['tuning'] = {},
): Promise<void> {
  const owned = await (await openRunStore(fixture.home, tuning)).open(run);
  try {
    const { journal } = owned;
    const { ground } = readApprovals(journal, Date.now());
    for (const signer of signers) {
      for (const record of currentApprovals(readApprovals(journal, Date.now()))) {
        if (record.state !== 'waiting' || record.approvers.includes(signer.name)) continue;
        const text = statementText({ ...ground, approver: signer.name, request: record.request });
        const handed = { approver: signer.name, key: signer.key, signature: signer.sign(text) };
        await recordApproval(handed, { journal, now: Date.now() });
      }
    }
  } finally {
    await owned.close();
  }
}

/** What the journal says of approvals, in order: `requested wrapper`, `signed wrapper auditor`, … */
export async function approvalsOf(fixture: Fixture, run: string): Promise<string[]> {
  return (await journalOf(fixture, run)).entries.flatMap(({ entry }) =>
    entry.kind === 'approval' ? [told(entry)] : [],
  );
}

function told(entry: Extract<Entry, { kind: 'approval' }>): string {
  return `${entry.event} ${entry.step}${entry.event === 'signed' ? ` ${entry.approver}` : ''}`;
}

/** Deletes a source key behind the run's back, so that its item fails. */
export async function removeSource(fixture: Fixture, label: string): Promise<void> {
  const devices = await openDevices(fixture);
  const { device } = devices.of('classic');
  for await (const batch of device.inventory({})) {
    for (const record of batch.filter((each) => each.label === label)) {
      const salt = new Uint8Array(0);
      await device.perform({ action: 'delete-key', args: { key: keyRefOf(record, 'classic') }, salt });
    }
  }
  await devices.close();
}
