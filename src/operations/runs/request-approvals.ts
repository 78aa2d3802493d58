/** Returns the texts that the approvers of a run must sign, and renews an expired request. */

import { setTimeout as wait } from 'node:timers/promises';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { suggestion } from '../../primitives/schema/nearest.ts';
import {
  currentApprovals,
  isUnsigned,
  readApprovals,
  requestApproval,
  withPresentApprovers,
} from '../../records/approvals/state.ts';
import { type ApprovalRecord, statementText } from '../../records/approvals/statement.ts';
import { openRunStore } from '../../records/journal/run-store.ts';
import type { PlanHead } from '../../records/plans/model.ts';
import type { SessionOptions } from '../caller.ts';
import { readRun } from '../project/read-run.ts';
import { mayStillSign } from '../report/approval-json.ts';
import { planOfOpenRun } from './approve-run.ts';
import { pinnedPlaybook } from './bound-playbook.ts';
import { presentKeysOf } from './present-approvers.ts';

/** If another process owns the run, that process has this long to replace an expired request. */
const RENEWAL_MS = 10_000;
const LOOK_MS = 200;

export interface RunStatement {
  readonly approver: string;
  readonly record: ApprovalRecord;
  readonly text: string;
}

/** `as` names the only approver whose statements are wanted. The returned plan lacks the approvers who have left. */
export async function requestApprovals(
  run: string,
  options: SessionOptions & { readonly as?: string | undefined },
): Promise<{ readonly plan: PlanHead; readonly statements: readonly RunStatement[] }> {
  const plan = await planOfOpenRun(options.home, run);
  const { as } = options;
  if (as !== undefined && !Object.hasOwn(plan.approvers, as)) {
    const hint = suggestion(as, Object.keys(plan.approvers));
    throw new KeyferryError('approval-refused', `The plan of run ${run} has no approver ${as}.`, { hint });
  }
  const { approvers } = withPresentApprovers(plan, await presentKeysOf(run, options));
  const statements = (await openRecords(run, plan, options)).flatMap((record) =>
    mayStillSign(record, { approvers })
      .filter((approver) => (as ?? approver) === approver)
      .map((approver) => ({
        approver,
        record,
        text: statementText({ run, digest: plan.digest, approver, request: record.request }),
      })),
  );
  if (statements.length > 0) return { plan: { ...plan, approvers }, statements };
  const gone = Object.keys(plan.approvers).find((name) => !Object.hasOwn(approvers, name) && (as ?? name) === name);
  if (gone !== undefined)
    throw new KeyferryError(
      'approval-refused',
      `The devices file no longer has the key that run ${run} knows for ${gone}, so a signature with it would not count.`,
      {
        hint: `Ask another approver of the run. If none is left, end the run and start it again: keyferry cancel ${run}`,
      },
    );
  throw new KeyferryError('approval-refused', `${as ?? 'Every approver'} has already signed for run ${run}.`);
}

/** Returns the requests that still need signatures. Rejects with `approval-refused` if there are none. */
async function openRecords(run: string, plan: PlanHead, options: SessionOptions): Promise<readonly ApprovalRecord[]> {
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

async function renew(run: string, plan: PlanHead, options: SessionOptions): Promise<void> {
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
