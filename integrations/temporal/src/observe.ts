/** Asks the server where a migration stands. It needs no worker, so it also works while a site is down. */
import { type Client, defaultPayloadConverter, WorkflowNotFoundError } from '@temporalio/client';
import { type Counts, type Job, type Memo, taskQueueOf, WORKFLOW_TYPE, workflowIdOf } from './protocol.ts';
import { withTimeout } from './server.ts';

export interface Observation extends Memo {
  readonly runId: string;
  /** False if somebody has ended the workflow with Temporal's own tools. */
  readonly isOpen: boolean;
  /** True if a signal, a timer or a result waits for a worker. The standing is then out of date. */
  readonly hasNews: boolean;
  readonly isRunning: boolean;
  readonly counts: Counts | undefined;
  /** Why the last attempt of the activity has failed. */
  readonly retryReason: string | undefined;
}

/** Values of the enums PendingActivityState and TaskQueueType in Temporal's API. */
const ACTIVITY_STARTED = 2;
const WORKFLOW_QUEUE = 1;

/** A worker asks again at least every minute, and the server lists it for five minutes. */
const MAX_POLL_AGE_MS = 120_000;

/** Returns undefined if the migration was never started. */
export async function observe(client: Client, job: Pick<Job, 'fleet' | 'name'>): Promise<Observation | undefined> {
  const handle = client.workflow.getHandle(workflowIdOf(job));
  const description = await withTimeout(client, () => handle.describe()).catch((error: unknown) => {
    if (error instanceof WorkflowNotFoundError) return undefined;
    throw error;
  });
  if (description === undefined) return undefined;
  const { memo, runId, status, raw } = description;
  const [activity] = raw.pendingActivities ?? [];
  const [heartbeat] = activity?.heartbeatDetails?.payloads ?? [];
  const failure = activity?.lastFailure;
  return {
    ...(memo as unknown as Memo),
    runId,
    isOpen: status.name === 'RUNNING',
    hasNews: Boolean(raw.pendingWorkflowTask),
    isRunning: activity?.state === ACTIVITY_STARTED,
    counts: heartbeat && defaultPayloadConverter.fromPayload<Counts | undefined>(heartbeat),
    retryReason: failure ? (failure.applicationFailureInfo?.type ?? 'a lost worker') : undefined,
  };
}

export async function hasWorker(client: Client, job: Pick<Job, 'fleet' | 'site'>): Promise<boolean> {
  const { pollers } = await withTimeout(client, () =>
    client.workflowService.describeTaskQueue({
      namespace: client.options.namespace,
      taskQueue: { name: taskQueueOf(job) },
      taskQueueType: WORKFLOW_QUEUE,
    }),
  );
  return pollers.some(({ lastAccessTime }) => Date.now() - 1000 * Number(lastAccessTime?.seconds) < MAX_POLL_AGE_MS);
}

/** The names of all open workflows of the fleet. The server's index can be some seconds behind. */
export function startedNames(client: Client, fleet: string): Promise<readonly string[]> {
  const prefix = workflowIdOf({ fleet, name: '' });
  const query = `WorkflowType = '${WORKFLOW_TYPE}' AND ExecutionStatus = 'Running'`;
  return withTimeout(client, async () => {
    const names: string[] = [];
    for await (const { workflowId } of client.workflow.list({ query }))
      if (workflowId.startsWith(prefix)) names.push(workflowId.slice(prefix.length));
    return names;
  });
}
