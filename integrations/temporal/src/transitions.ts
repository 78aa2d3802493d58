/**
 * The life of a migration, as pure functions. A signal that does not fit the standing returns that same standing, and
 * is forgotten. The workflow applies these rules, and the commands use them to refuse such a signal beforehand.
 */
import type { Consent, Job, Outcome, Standing, Task } from './protocol.ts';

const MIGRATE: Task = { call: 'migrate', consents: [] };
const CHECK: Task = { call: 'check' };

export const START: Standing = { state: 'working', task: MIGRATE };

/** This is the only way to a step of the retirement. `step` is unchecked, because any client can send a signal. */
export const afterApproval = (standing: Standing, step: unknown): Standing =>
  standing.state === 'ready' && standing.step === step
    ? { state: 'working', task: { call: 'retire', step: standing.step } }
    : standing;

export function afterContinue(standing: Standing, consents: unknown): Standing {
  if (standing.state !== 'waiting' && standing.state !== 'attention') return standing;
  const given: readonly unknown[] = Array.isArray(consents) ? consents : [];
  const asked = consentsAskedIn(standing).filter((consent) => given.includes(consent));
  return {
    state: 'working',
    task: standing.next.call === 'migrate' ? { call: 'migrate', consents: asked } : standing.next,
  };
}

/** People at the site can roll a step back during the waiting time, and Temporal does not see that. */
export const afterLook = (standing: Standing): Standing =>
  standing.state === 'waiting-time' ? { state: 'working', task: { call: 'look' } } : standing;

export const consentsAskedIn = (standing: Standing): readonly Consent[] =>
  standing.state === 'waiting' ? standing.waitingFor.filter((what) => what === 'plaintext' || what === 'cut-over') : [];

export const afterCancel = (standing: Standing): Standing =>
  ['done', 'cancelling', 'cancelled'].includes(standing.state) ? standing : { state: 'cancelling' };

export function afterOutcome({ shouldRetire }: Pick<Job, 'shouldRetire'>, task: Task, outcome: Outcome): Standing {
  const again = task.call === 'migrate' ? MIGRATE : task;
  switch (outcome.kind) {
    case 'proven':
      return { state: 'done', proof: outcome.proof };
    case 'attention':
      return { state: 'attention', code: outcome.code, next: again };
    case 'step-due':
      return { state: 'ready', step: outcome.step };
    case 'too-early':
      return { state: 'waiting-time', until: outcome.waitingTimeEnds };
    case 'waiting': {
      const { waitingFor, run } = outcome;
      // Keys have appeared, or a step was rolled back. Nobody has approved a step for these keys, so all begins again.
      const isApprovalKept = waitingFor.every((what) => what === 'signatures');
      return { state: 'waiting', waitingFor, run, next: isApprovalKept ? again : MIGRATE };
    }
    case 'finished':
      if (task.call === 'migrate' && shouldRetire) return { state: 'ready', step: 1 };
      if (task.call !== 'retire' || task.step === 3) return { state: 'working', task: CHECK };
      if (task.step === 1) return { state: 'ready', step: 2 };
      return outcome.waitingTimeEnds === undefined
        ? { state: 'ready', step: 3 }
        : { state: 'waiting-time', until: outcome.waitingTimeEnds };
  }
}
