/** The activities of one site. They take only a name from Temporal, and look it up in the site's own fleet file. */
import { fork } from 'node:child_process';
import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { ApplicationFailure, CancelledFailure, Context } from '@temporalio/activity';
import type { Order, Report } from './call-main.ts';
import { FleetError, messageOf } from './fleet-error.ts';
import { type Entry, readFleet } from './fleet-file.ts';
import {
  type Activities,
  type Code,
  type Counts,
  type Job,
  type Outcome,
  type Task,
  workflowIdOf,
} from './protocol.ts';
import { taskWords } from './words.ts';

/** These errors can pass by themselves. All others wait for people, above all a refused PIN. */
const TRANSIENT: readonly Code[] = [
  'device-busy',
  'device-lost',
  'device-unreachable',
  'interrupted',
  'module-hung',
  'outcome-unknown',
  'run-held',
  'run-taken',
  'step-timeout',
  'target-held',
];

export const HEARTBEAT_INTERVAL_MS = 1000;

type Log = (text: string) => void;

export function activitiesOf(fleetPath: string, site: string, logOfSite: Log): Activities {
  async function perform(job: Job, task: Task): Promise<Outcome> {
    const context = Context.current();
    const log: Log = (text) => logOfSite(`${job.name}: ${text}`);
    let counts: Counts | undefined;
    const heartbeats = setInterval(() => context.heartbeat(counts), HEARTBEAT_INTERVAL_MS);
    let outcome: Outcome;
    try {
      const entry = ownEntry(fleetPath, site, job);
      await requireWanted(context, job, task);
      log(`Starting ${taskWords(task)}.`);
      outcome = await inOwnProcess({ entry, task }, context.cancellationSignal, (report) => {
        if ('log' in report) log(report.log);
        if ('counts' in report) counts = report.counts;
      });
      // keyferry's own hints are for people who work without the fleet.
      if (outcome.kind === 'waiting' || (outcome.kind === 'attention' && !TRANSIENT.includes(outcome.code)))
        log(`To go on, use "keyferry-fleet continue ${job.name}". Give each keyferry command --home ${entry.home}`);
    } catch (error) {
      // The error stays in the log. Temporal would store its message and its stack.
      log(error instanceof FleetError ? `${error.message} ${error.hint}` : messageOf(error));
      outcome = { kind: 'attention', code: error instanceof FleetError ? 'fleet-file' : 'interrupted' };
    } finally {
      clearInterval(heartbeats);
    }
    log(`Ended ${taskWords(task)}: ${outcome.kind === 'attention' ? outcome.code : outcome.kind}.`);
    if (outcome.kind !== 'attention') return outcome;
    if (context.cancellationDetails?.cancelRequested) throw new CancelledFailure('cancelled');
    if (TRANSIENT.includes(outcome.code)) throw ApplicationFailure.retryable(outcome.code, outcome.code);
    return outcome;
  }
  return { migrate: perform, retire: perform, check: perform, look: perform };
}

/** The file is read for each task, so that a new migration needs no restart of the worker. */
function ownEntry(fleetPath: string, site: string, job: Job): Entry {
  const entry = readFleet(fleetPath).entries.find(({ job: own }) => workflowIdOf(own) === workflowIdOf(job));
  if (entry?.job.site !== site || entry.job.entry !== job.entry)
    throw new FleetError(
      `${fleetPath} ${entry ? 'describes this migration differently than at its start' : 'lacks this migration'}; no device was opened.`,
      'Give this site the fleet file with which the migration was started.',
    );
  if (!existsSync(entry.file))
    throw new FleetError(`There is no ${entry.file}; no device was opened.`, 'Put the file there.');
  return entry;
}

/**
 * A task can wait in the queue while the site is down, and a `cancel` can arrive in that time. The workflow handles all
 * its signals before it answers a query, so such a task never starts.
 */
async function requireWanted({ client }: Context, job: Job, task: Task): Promise<void> {
  const standing = await client.workflow.getHandle(workflowIdOf(job)).query('standing');
  if (!isDeepStrictEqual(standing, { state: 'working', task }))
    throw new Error(`The workflow no longer wants ${taskWords(task)}; no device was opened.`);
}

function inOwnProcess(order: Order, signal: AbortSignal, onReport: (report: Report) => void): Promise<Outcome> {
  signal.throwIfAborted();
  // The modules of vendors need no credentials for Temporal.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('TEMPORAL_')));
  const child = fork(new URL('call-main.js', import.meta.url), {
    cwd: dirname(order.entry.file),
    env: { AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED: 'true', ...env },
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  });
  signal.addEventListener('abort', () => {
    if (child.kill('SIGTERM')) onReport({ log: 'Stopping after the calls in flight.' });
  });
  return new Promise((resolve, reject) => {
    let outcome: Outcome | undefined;
    child.on('message', (report: Report) => {
      if ('outcome' in report) outcome = report.outcome;
      else onReport(report);
    });
    child.on('error', reject);
    child.on('close', (code, killedBy) => {
      if (outcome !== undefined) resolve(outcome);
      else reject(new Error(`The process of the task has ended with ${killedBy ?? `exit code ${code}`}.`));
    });
    child.send(order);
  });
}
