/**
 * The commands `approve`, `continue` and `cancel`. Temporal accepts any signal without an answer, so each command first
 * checks that the workflow would act on it.
 */
import type { Client } from '@temporalio/client';
import { FleetError } from './fleet-error.ts';
import type { Fleet } from './fleet-file.ts';
import { hasWorker, type Observation, observe } from './observe.ts';
import { type Consent, type Step, workflowIdOf } from './protocol.ts';
import { withTimeout } from './server.ts';
import { isOver, progressOf } from './status.ts';
import { afterApproval, afterContinue, afterLook, consentsAskedIn } from './transitions.ts';
import { FLAGS } from './words.ts';

export async function approve(client: Client, fleet: Fleet, name: string, step: Step): Promise<string> {
  const seen = await find(client, fleet, name);
  if (!seen.isOpen || afterApproval(seen.standing, step) === seen.standing)
    throw refusal(seen, `is not ready for step ${step}`);
  return `Sent the approval of step ${step} to ${name}.${await send(client, seen, 'approve', step)}`;
}

export async function goOn(client: Client, fleet: Fleet, name: string, consents: readonly Consent[]): Promise<string> {
  const seen = await find(client, fleet, name);
  if (seen.isOpen && consents.length === 0 && afterLook(seen.standing) !== seen.standing)
    return `Asked ${name} to look at the old keys again.${await send(client, seen, 'look')}`;
  if (!seen.isOpen || afterContinue(seen.standing, consents) === seen.standing)
    throw refusal(seen, 'does not wait for "continue"');
  const unasked = consents.find((consent) => !consentsAskedIn(seen.standing).includes(consent));
  if (unasked !== undefined) throw refusal(seen, `has not asked for ${FLAGS[unasked]}`);
  return `Asked ${name} to continue.${await send(client, seen, 'continue', consents)}`;
}

export async function cancel(client: Client, fleet: Fleet, name: string): Promise<string> {
  const seen = await find(client, fleet, name);
  if (isOver(seen)) return `${name} is ${progressOf(seen.job, seen).state}; nothing was changed.`;
  return `Asked ${name} to stop. It has stopped when its status is "cancelled".${await send(client, seen, 'cancel')}`;
}

/** Also finds a migration that was removed from the fleet file, so that it can be cancelled. */
async function find(client: Client, fleet: Fleet, name: string): Promise<Observation> {
  const seen = await observe(client, { fleet: fleet.name, name });
  if (seen !== undefined) return seen;
  if (fleet.entries.some(({ job }) => job.name === name))
    throw new FleetError(`${name} is not started; nothing was sent.`, 'Run: keyferry-fleet start');
  throw new FleetError(`There is no migration ${name}; nothing was sent.`, 'See the names with: keyferry-fleet status');
}

function refusal(seen: Observation, why: string): FleetError {
  const { state, detail, next } = progressOf(seen.job, seen);
  return new FleetError(
    `${seen.job.name} ${why}; nothing was sent. Its state is ${state} (${detail}).`,
    `Run: keyferry-fleet ${next ?? 'status'}`,
  );
}

/** Returns a warning if the signal has to wait. */
async function send(client: Client, { job }: Observation, signal: string, ...args: readonly unknown[]) {
  const isUp = await hasWorker(client, job);
  await withTimeout(client, () => client.workflow.getHandle(workflowIdOf(job)).signal(signal, ...args));
  return isUp ? '' : ` ${job.site} has no worker now. The signal takes effect when one starts.`;
}
