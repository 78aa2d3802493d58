/** The command `start`: gives each migration of the fleet file its workflow, unless it has one. */
import { type Client, WorkflowExecutionAlreadyStartedError, WorkflowNotFoundError } from '@temporalio/client';
import { FleetError } from './fleet-error.ts';
import type { Fleet } from './fleet-file.ts';
import { observe, startedNames } from './observe.ts';
import { type Job, type Memo, taskQueueOf, WORKFLOW_TYPE, workflowIdOf } from './protocol.ts';
import { withTimeout } from './server.ts';
import { isOver } from './status.ts';
import { START } from './transitions.ts';

/** With a name, it starts only that migration, and also if it was cancelled or is done. */
export async function start(client: Client, fleet: Fleet, name: string | undefined): Promise<string> {
  const jobs = fleet.entries.map(({ job }) => job);
  if (name !== undefined && !jobs.some((job) => job.name === name))
    throw new FleetError(`${fleet.path} has no migration ${name}; nothing was started.`, 'Correct the name.');

  // An entry with a new name or site can be the same migration, which must not run twice.
  const problems: string[] = [];
  const due: { readonly job: Job; readonly oldRunId?: string }[] = [];
  for (const each of new Set([...jobs.map((job) => job.name), ...(await startedNames(client, fleet.name))])) {
    const job = jobs.find((other) => other.name === each);
    const seen = await observe(client, { fleet: fleet.name, name: each });
    if (seen !== undefined && !isOver(seen) && seen.job.entry !== job?.entry)
      problems.push(`  ${each} is under way at ${seen.job.site}, and its entry was ${job ? 'changed' : 'removed'}`);
    if (job === undefined || (name !== undefined && name !== each)) continue;
    if (seen === undefined) due.push({ job });
    else if (name !== undefined && isOver(seen)) due.push({ job, oldRunId: seen.isOpen ? seen.runId : undefined });
  }
  if (problems.length > 0)
    throw new FleetError(
      [`${fleet.path} no longer fits the fleet; nothing was started.`, ...problems].join('\n'),
      'Restore these entries. Or run "keyferry-fleet cancel NAME", and then "keyferry-fleet start NAME" for a changed entry.',
    );

  let started = 0;
  for (const { job, oldRunId } of due)
    if (await withTimeout(client, () => startWorkflow(client, job, oldRunId))) started += 1;
  if (name !== undefined) return started > 0 ? `Started ${name}.` : `${name} is under way; nothing was changed.`;
  const earlier = jobs.length - started;
  return `Started ${started} of ${jobs.length}.${earlier > 0 ? ` Started before, and left alone: ${earlier}.` : ''}`;
}

/** Returns false if another `start` was faster. */
async function startWorkflow(client: Client, job: Job, oldRunId: string | undefined): Promise<boolean> {
  const workflowId = workflowIdOf(job);
  try {
    // The run id makes sure that this never ends a workflow that another `start` has just begun.
    if (oldRunId !== undefined) await client.workflow.getHandle(workflowId, oldRunId).terminate('started again');
    const memo = { job, standing: START } satisfies Memo;
    await client.workflow.start(WORKFLOW_TYPE, { workflowId, taskQueue: taskQueueOf(job), args: [job, START], memo });
    return true;
  } catch (error) {
    if (error instanceof WorkflowExecutionAlreadyStartedError || error instanceof WorkflowNotFoundError) return false;
    throw error;
  }
}
