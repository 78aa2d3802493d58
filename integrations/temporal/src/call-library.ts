/** Carries out one task with keyferry's library, and reduces the result to an outcome without any text. */
import { existsSync, readdirSync, realpathSync } from 'node:fs';
import { dirname, join } from 'node:path';
import {
  type CallOptions,
  describeMigration,
  type ErrorRecord,
  KeyferryError,
  type MigrationDocument,
  openSession,
  type Session,
} from 'keyferry';
import type { Entry } from './fleet-file.ts';
import type { Code, Outcome, Step, Task } from './protocol.ts';

/** `log` stays at the site. */
export interface CallContext extends CallOptions {
  readonly log: (text: string) => void;
}

export async function callLibrary(entry: Entry, task: Task, context: CallContext): Promise<Outcome> {
  const { job, file, devices, home } = entry;
  const { log, ...options } = context;
  try {
    const { migration, from, to, leave } = describeMigration(file);
    // Two files with one name would continue each other's runs in the state directory of the site.
    if (migration !== job.name) {
      log(`${file} names the migration ${migration}, and the fleet file names it ${job.name}. Use one name in both.`);
      return attention('other-migration');
    }
    const usualHome = join(dirname(file), '.keyferry');
    if (hasRuns(usualHome) && !(existsSync(home) && realpathSync(home) === realpathSync(usualHome))) {
      log(`${usualHome} has runs that ${home} does not know. Finish or cancel them, then move that folder away.`);
      return attention('other-state-directory');
    }
    const session = await openSession({ devices, home, onNotice: log });
    if (task.call === 'retire') return await retire(session, file, task.step, context);
    if (task.call === 'look') return await look(session, file, context);
    if (task.call === 'migrate') {
      const [allowPlaintext, cutOver] = [task.consents.includes('plaintext'), task.consents.includes('cut-over')];
      return outcomeOf(await session.migrate(file, { ...options, allowPlaintext, cutOver }), log);
    }
    const { canGo, sentence, checkedAt, total, simulated } = await session.check(from, [to], { ...options, leave });
    log(sentence);
    if (!canGo) return { kind: 'waiting', waitingFor: ['decision'] };
    return { kind: 'proven', proof: { checkedAt, objects: total, isSimulated: simulated.length > 0 } };
  } catch (error) {
    if (!(error instanceof KeyferryError)) throw error;
    for (const { file, line, column, message } of error.diagnostics) log(`${file}:${line}:${column}: ${message}`);
    log(sentenceOf(error));
    return attention(error.code);
  }
}

/** A run can end well and still have skipped keys. So a step counts only if the device shows it afterwards. */
async function retire(session: Session, file: string, step: Step, { log, ...options }: CallContext): Promise<Outcome> {
  let result = await session.retire(file, step, options);
  let outcome = outcomeOf(result, log);
  if (outcome.kind === 'finished' && result.standing === undefined) {
    result = await session.retire(file, step, { ...options, dryRun: true });
    outcome = outcomeOf(result, log);
  }
  const { standing, waitingTimeEnds } = result;
  if (standing === undefined || outcome.kind === 'attention') return outcome;

  const { stillNeeded } = standing;
  if (step === 3 && isAhead(waitingTimeEnds) && keysWithout(2, standing) + stillNeeded === 0)
    return { kind: 'too-early', waitingTimeEnds };
  if (outcome.kind !== 'finished') return outcome;
  if (stillNeeded > 0) return { kind: 'waiting', waitingFor: ['migration'] };
  const behind = keysWithout(step, standing);
  if (behind === 0) return { kind: 'finished', waitingTimeEnds };
  log(`Step ${step} has ended, but the old device still has keys without it: ${behind}.`);
  return attention('not-proven');
}

async function look(session: Session, file: string, { log, ...options }: CallContext): Promise<Outcome> {
  const { standing, waitingTimeEnds, waitingFor } = await session.retire(file, 2, { ...options, dryRun: true });
  for (const { text } of waitingFor) log(text);
  if (standing === undefined) return attention('not-proven');
  if (standing.stillNeeded > 0) return { kind: 'waiting', waitingFor: ['migration'] };
  if (keysWithout(1, standing) > 0) return { kind: 'step-due', step: 1 };
  if (keysWithout(2, standing) > 0) return { kind: 'step-due', step: 2 };
  return isAhead(waitingTimeEnds) ? { kind: 'too-early', waitingTimeEnds } : { kind: 'step-due', step: 3 };
}

/** Counts the keys that have yet to pass `step`. Keys that cannot be disabled begin with step 2. */
function keysWithout(step: Step, standing: NonNullable<MigrationDocument['standing']>): number {
  const { inUse, decryptOnly, switchedOff, working = 0, statedUnused } = standing;
  // With `without-switch-off: false`, there is no `statedUnused`, and no step touches the keys in `working`.
  const due = [inUse, decryptOnly + (statedUnused === undefined ? 0 : working), switchedOff + (statedUnused ?? 0)];
  return due.slice(0, step).reduce((sum, count) => sum + count);
}

const isAhead = (time: string | undefined): time is string => time !== undefined && Date.parse(time) > Date.now();

function outcomeOf({ state, stages, runs, waitingFor, error }: MigrationDocument, log: CallContext['log']): Outcome {
  for (const { run, state, summary } of runs)
    log(`Run ${run} is ${state}: ${summary.total} in all, ${summary.failed} failed, ${summary.pending} pending.`);
  // The plan of a later stage is blocked only because an earlier stage has not run yet.
  for (const { stage, blocks, blocked } of stages.filter(({ isLater }) => isLater !== true)) {
    for (const reason of blocks) log(`The stage ${stage} is blocked: ${reason}`);
    for (const { count, examples, reason } of blocked) log(`${count} blocked (${examples.join(', ')}): ${reason}`);
  }
  for (const { text } of waitingFor) log(text);
  if (error !== undefined) log(sentenceOf(error));
  switch (state) {
    case 'done':
    case 'planned':
      return { kind: 'finished' };
    case 'waiting': {
      const kinds = [...new Set(waitingFor.map(({ what }) => what))];
      return { kind: 'waiting', waitingFor: kinds, run: kinds.includes('signatures') ? runs.at(-1)?.run : undefined };
    }
    case 'blocked':
      return attention('plan-blocked');
    // Its error must not cause a retry, which would start one new run after another.
    case 'failed':
      return attention('run-failed');
    case 'paused':
      return attention(error?.code ?? 'needs-attention');
  }
}

const hasRuns = (home: string): boolean => existsSync(join(home, 'runs')) && readdirSync(join(home, 'runs')).length > 0;

const attention = (code: Code): Outcome => ({ kind: 'attention', code });

const sentenceOf = ({ message, code, hint }: Pick<ErrorRecord, 'message' | 'code' | 'hint'>): string =>
  `${message} [${code}] ${hint}`;
