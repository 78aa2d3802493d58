/** Says in a few words where a migration stands, and what people must do next. */
import type { Wait } from 'keyferry';
import type { Code, FleetCode, Job, Standing, Task } from './protocol.ts';
import { consentsAskedIn } from './transitions.ts';

const STEPS = { 1: 'stop encrypting and signing', 2: 'disable the old keys', 3: 'destroy the old keys' } as const;

const WAITS: Readonly<Record<Wait['what'], string>> = {
  signatures: 'signatures',
  plaintext: 'consent to plaintext',
  certificates: 'certificates',
  data: 'a list of the encrypted data',
  'cut-over': 'the cut-over',
  uses: 'consent to the uses that copies lack, with allow_lost in the migration',
  trust: 'a statement about the replaced signing keys, under trust in the migration',
  decision: 'a decision about objects that still need the old device',
  escrow: 'exportable copies on the escrow device',
  migration: 'keys that have not moved',
  step: 'keys for which the step is not possible yet',
};

const CAUSES: Readonly<Partial<Record<Code, string>> & Record<FleetCode, string>> = {
  'fleet-file': 'the site has another fleet file, or lacks the migration',
  'other-migration': 'its file has another name under "migration"',
  'other-state-directory': 'it has runs in another state directory',
  'not-proven': 'some keys lack the step',
  'run-failed': 'a run has failed',
  internal: 'an unexpected error',
};

export const FLAGS = { plaintext: '--allow-plaintext', 'cut-over': '--cut-over' } as const;

export const taskWords = (task: Task): string => (task.call === 'retire' ? `retire step ${task.step}` : task.call);

const minuteOf = (time: string): string => `${time.slice(0, 16)}Z`;

export function standingWords({ name, shouldRetire }: Job, standing: Standing): string {
  switch (standing.state) {
    case 'working':
      return taskWords(standing.task);
    case 'waiting': {
      const run = standing.run === undefined ? '' : ` (run ${standing.run})`;
      return `for ${standing.waitingFor.map((what) => WAITS[what]).join(', ')}${run}; see the worker's log`;
    }
    case 'attention':
      return `${taskWords(standing.next)} has stopped: ${CAUSES[standing.code] ?? standing.code}; see the worker's log`;
    case 'ready':
      return `for step ${standing.step}: ${STEPS[standing.step]}`;
    case 'waiting-time':
      return `step 3 must wait until ${minuteOf(standing.until)}; after a rollback at the site, run: continue ${name}`;
    case 'done': {
      const { checkedAt, objects, isSimulated } = standing.proof;
      const keys = shouldRetire
        ? 'the retired keys are destroyed'
        : `it still has ${objects} object${objects === 1 ? '' : 's'}`;
      return `the old device can go, and ${keys} (checked ${minuteOf(checkedAt)}${isSimulated ? ', SIMULATED' : ''})`;
    }
    case 'cancelling':
      return 'calls in flight are finishing';
    case 'cancelled':
      return 'nothing was undone, and a run can be unfinished';
  }
}

/** The arguments of the command that takes the migration further, or null if it needs none. */
export function nextCommand({ name }: Job, standing: Standing): string | null {
  if (standing.state === 'ready') return `approve ${name} --step ${standing.step}`;
  if (standing.state === 'cancelled') return `start ${name}`;
  if (standing.state !== 'waiting' && standing.state !== 'attention') return null;
  return ['continue', name, ...consentsAskedIn(standing).map((consent) => FLAGS[consent])].join(' ');
}
