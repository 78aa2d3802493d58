/**
 * The workflow of one migration. Temporal replays it from its history, so a change to the order of its commands, here
 * or in transitions.ts, needs the SDK's `patched`.
 *
 * It stays open when the migration is done or cancelled. Temporal deletes a closed workflow after some days, and the
 * next `start` would then begin the migration again.
 */
import {
  ActivityCancellationType,
  CancellationScope,
  condition,
  defineQuery,
  defineSignal,
  makeContinueAsNewFunc,
  proxyActivities,
  setHandler,
  upsertMemo,
  workflowInfo,
} from '@temporalio/workflow';
import type { Activities, Job, Outcome, Standing, Task } from './protocol.ts';
import { afterApproval, afterCancel, afterContinue, afterLook, afterOutcome } from './transitions.ts';

/** A migration without trouble needs fewer than 100 events. Retries of an activity add none. */
const MAX_EVENTS = 120;

const isHistoryLong = (): boolean => workflowInfo().continueAsNewSuggested || workflowInfo().historyLength > MAX_EVENTS;

export async function keyferryMigration(job: Job, initial: Standing): Promise<never> {
  let standing = initial;
  let activity: CancellationScope | undefined;
  setHandler(defineQuery<Standing>('standing'), () => standing);
  setHandler(defineSignal<[unknown]>('approve'), (step) => {
    standing = afterApproval(standing, step);
  });
  setHandler(defineSignal<[unknown]>('continue'), (consents) => {
    standing = afterContinue(standing, consents);
  });
  // Stored histories have `continue` signals without an effect in the waiting time, so this signal has its own name.
  setHandler(defineSignal('look'), () => {
    standing = afterLook(standing);
  });
  setHandler(defineSignal('cancel'), () => {
    standing = afterCancel(standing);
    activity?.cancel();
  });

  for (;;) {
    // No activity runs at this point.
    if (standing.state === 'cancelling') standing = { state: 'cancelled' };
    // The memo is passed on, so that it is right before a worker has taken up the new history.
    if (isHistoryLong())
      await makeContinueAsNewFunc<typeof keyferryMigration>({ memo: { job, standing } })(job, standing);
    const current = standing;
    upsertMemo({ standing });
    const hasChanged = (): boolean => standing !== current || isHistoryLong();

    if (current.state === 'working') {
      activity = new CancellationScope();
      const outcome = activity.run(() => perform(job, current.task));
      // After a `cancel`, the status must say "cancelling" until the activity has really ended.
      await Promise.race([outcome, condition(() => standing !== current)]);
      if (standing !== current) upsertMemo({ standing });
      const result = await outcome;
      if (standing === current) standing = afterOutcome(job, current.task, result);
    } else if (current.state === 'waiting-time') {
      const remainingMs = Date.parse(current.until) - Date.now();
      if (remainingMs > 0) await condition(hasChanged, remainingMs);
      if (!hasChanged()) standing = { state: 'ready', step: 3 };
    } else await condition(hasChanged);
  }
}

/** An activity fails only with errors that can pass by themselves. It returns all other errors as its outcome. */
function perform(job: Job, task: Task): Promise<Outcome> {
  const activities = proxyActivities<Activities>({
    // Only missing heartbeats may end an attempt, because nobody knows how long a large device takes.
    startToCloseTimeout: '365 days',
    heartbeatTimeout: job.heartbeatTimeoutMs,
    retry: { initialInterval: '1 second', maximumInterval: '5 minutes' },
    cancellationType: ActivityCancellationType.WAIT_CANCELLATION_COMPLETED,
  });
  return activities[task.call](job, task).catch(() => ({ kind: 'attention', code: 'internal' }));
}
