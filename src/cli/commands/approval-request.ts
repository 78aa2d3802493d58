/**
 * The command `approval-request`: writes the files that approvers have to sign. It replaces expired requests with new
 * ones.
 */

import { join, resolve } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { currentApprovals, isUnsigned, readApprovals, requestApproval } from '../../approvals/state.ts';
import { type ApprovalRecord, writeStatement } from '../../approvals/statement.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { openRunStore } from '../../journal/run-store.ts';
import type { PlanHead } from '../../plan-model/model.ts';
import { mayStillSign } from '../../report/approval-json.ts';
import { isOver } from '../../report/run-record.ts';
import { suggestion } from '../../schema/nearest.ts';
import { pinnedPlaybook } from '../../session/bound-playbook.ts';
import { findRun } from '../../session/find-run.ts';
import { readRun, recordOf } from '../../session/read-run.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { createScreen } from '../terminal/screen.ts';
import { ApprovalView, type WrittenStatement } from '../views/approval-view.ts';

export interface ApprovalRequestOptions {
  readonly as?: string;
  readonly out: string;
}

/** If another process owns the run, that process has this long to replace an expired request. */
const RENEWAL_MS = 10_000;
const LOOK_MS = 200;

export async function approvalRequest(
  shell: Shell,
  requestedRun: string | undefined,
  options: CommonOptions & ApprovalRequestOptions,
): Promise<number> {
  const run = await findRun(options.home, requestedRun);
  const { plan, state } = await recordOf(options.home, run);
  if (isOver(state))
    throw new KeyferryError('run-finished', `Run ${run} is over (${state}), so it waits for no signatures.`);
  const { as } = options;
  if (as !== undefined && !Object.hasOwn(plan.approvers, as)) {
    const hint = suggestion(as, Object.keys(plan.approvers));
    throw new KeyferryError('approval-refused', `The plan of run ${run} has no approver ${as}.`, {
      hint,
    });
  }
  const waiting = await openRecords(run, plan, options);
  const statements: WrittenStatement[] = [];
  for (const record of waiting) {
    for (const approver of mayStillSign(record, plan)) {
      if (as !== undefined && as !== approver) continue;
      const file = join(options.out, `approval-${run}-${record.request.step}-${approver}.txt`);
      const facts = { run, digest: plan.digest, approver, request: record.request };
      statements.push({ approver, record, file, sha256: await writeStatement(resolve(file), facts) });
    }
  }
  if (statements.length === 0)
    throw new KeyferryError('approval-refused', `${as ?? 'Every approver'} has already signed for run ${run}.`);
  await new ApprovalView(createScreen(shell.io), options.json).written(run, plan, statements);
  return 0;
}

/** Returns the requests that still need signatures. Rejects with `approval-refused` if there are none. */
async function openRecords(run: string, plan: PlanHead, options: CommonOptions): Promise<readonly ApprovalRecord[]> {
  const { home } = options;
  const read = (): Promise<readonly ApprovalRecord[]> =>
    readRun(home, run, async (journal) => currentApprovals(readApprovals(journal, Date.now())).filter(isUnsigned));
  let open = await read();
  if (open.some(({ state }) => state === 'expired')) {
    await renew(run, plan, options);
    open = await read();
  }
  if (open.length > 0) return open;
  throw new KeyferryError('approval-refused', `Run ${run} does not wait for an approval now.`, {
    hint: `See what it does: keyferry status ${run}`,
  });
}

async function renew(run: string, plan: PlanHead, options: CommonOptions): Promise<void> {
  const { home } = options;
  const store = await openRunStore(home);
  const owned = await store.open(run).catch((error: unknown) => {
    if (error instanceof KeyferryError && error.code === 'run-held') return null;
    throw error;
  });
  if (owned === null) return await waitForOwnerToRenew(run, home);
  try {
    const { prepare, each, afterEach, finally: last } = await pinnedPlaybook(plan, options);
    const { journal } = owned;
    for (const { state, request } of currentApprovals(readApprovals(journal, Date.now()))) {
      if (state !== 'expired') continue;
      const step = [...prepare, ...each, ...afterEach, ...last].find(({ id }) => id === request.step);
      if (step === undefined) throw new Error(`the pinned playbook has no step ${request.step}`);
      await requestApproval(step, { journal, generation: request.generation, now: Date.now() });
    }
  } finally {
    await owned.close();
  }
}

/**
 * Waits until the process that owns the run has replaced its expired requests. Rejects with `run-held` if that takes
 * too long.
 */
async function waitForOwnerToRenew(run: string, home: string): Promise<void> {
  const end = Date.now() + RENEWAL_MS;
  for (;;) {
    const hasExpired = await readRun(home, run, async (journal) =>
      currentApprovals(readApprovals(journal, Date.now())).some(({ state }) => state === 'expired'),
    );
    if (!hasExpired) return;
    if (Date.now() > end) {
      throw new KeyferryError(
        'run-held',
        `The approval request of run ${run} has expired, and the process that owns the run has not made a new one.`,
      );
    }
    await wait(LOOK_MS);
  }
}
