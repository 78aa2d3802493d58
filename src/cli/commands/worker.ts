/** The command `worker`: works on the runs of other machines whose journals are in a database. */
import { uptime } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { packageVersion } from '../../operations/project/package-files.ts';
import { readDevicesFile } from '../../operations/project/read-devices.ts';
import { recordOf } from '../../operations/project/read-run.ts';
import { takeRun } from '../../operations/runs/continue-run.ts';
import { isForWorkers, type RunRecord } from '../../operations/status/run-record.ts';
import { ERROR_CODES } from '../../primitives/errors/codes.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { fetchSharedRuns } from '../../records/journal/run-store.ts';
import { writesIntoFolder } from '../../records/plans/facts.ts';
import { helpRun } from '../../workflows/run/help-run.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { INTERRUPTED } from '../terminal/interrupts.ts';
import { createScreen } from '../terminal/screen.ts';
import { continueAndFollow } from '../views/follow-run.ts';

export interface WorkerOptions {
  readonly once: boolean;
  readonly allowPlaintext: boolean;
}

const POLL_MS = 1_000;
/** After an error of this machine, for example of its devices, it leaves the run alone for this time. */
const REST_SECONDS = 60;

/** After these errors the run goes on elsewhere, and this machine looks at it again at once. */
const PASSED_ON: readonly string[] = ['run-held', 'run-taken', 'run-finished', 'journal-unreachable'];

/** With `--once`, these errors do not end the worker: it has another version or other devices than the run needs. */
const NOT_FOR_US: readonly string[] = [...PASSED_ON, 'usage', 'plan-devices', 'device-unknown'];

export async function worker(shell: Shell, given: CommonOptions & WorkerOptions): Promise<number> {
  const { home, journal, once } = given;
  // Other runs may have been started with other files, but a worker only uses its own.
  let options = { ...given, hasDevices: true };
  /** With --retry-pin, a refused PIN is tried once more, and not every minute until the token locks it. */
  const nextOptions = (): CommonOptions & WorkerOptions => {
    const current = options;
    options = { ...options, retryPin: false };
    return current;
  };
  if (journal === undefined)
    throw new KeyferryError('usage', 'A worker needs --journal, the database with the journals of the runs.', {
      hint: 'For example: keyferry worker --journal postgres://USER@HOST/DATABASE',
    });
  const screen = createScreen(shell.io);
  // A mistake in this file is reported now, and not when the first run needs help.
  await readDevicesFile(options.devices);
  await screen.note(`Waiting for runs that need help. Ctrl-C ends this worker.`);
  const lastReasons = new Map<string, string>();
  const restingUntil = new Map<string, number>();
  const rest = (run: string): unknown => restingUntil.set(run, uptime() + REST_SECONDS);
  const pass = async (error: unknown, run = ''): Promise<void> => {
    if (!(error instanceof KeyferryError) || (once && !NOT_FOR_US.includes(error.code))) throw error;
    const isResting = !PASSED_ON.includes(error.code);
    if (isResting) rest(run);
    // The same reason can hold for hours, for example while another worker uses this state directory.
    if (error.message !== lastReasons.get(run))
      await screen.note(
        `${error.message}\n  Next: ${error.hint}${isResting ? '\n  This worker tries again every minute.' : ''}`,
      );
    lastReasons.set(run, error.message);
  };
  // If the database was never there, its address is probably wrong.
  let runs = await fetchSharedRuns(home, journal, true);
  for (;;) {
    let isBusy = false;
    for (const { run, isOpen, isHeld } of runs) {
      if (shell.interrupts.hasSignalledRun()) break;
      if (uptime() < (restingUntil.get(run) ?? 0)) continue;
      try {
        if (isHeld && isOpen) isBusy = (await help(shell, nextOptions(), run)) || isBusy;
        if (isHeld) continue;
        const record = await recordOf(home, run);
        if (isForWorkers(record)) {
          requireFit(record, given);
          await screen.note(`This machine continues run ${run}, because ${record.reason}.`);
          const end = await continueAndFollow(shell, nextOptions(), {
            run,
            mode: 'resume',
            concurrency: null,
            isWorker: true,
          });
          if (end === INTERRUPTED) return end;
          // After `run-taken`, this machine can help the new owner.
          if (end !== 0 && end !== ERROR_CODES['run-taken'].exitCode) rest(run);
          isBusy = true;
        }
      } catch (error) {
        if (error instanceof KeyferryError && error.code === 'interrupted') return INTERRUPTED;
        await pass(error, run);
      }
    }
    if (shell.interrupts.hasSignalledRun()) return INTERRUPTED;
    if (once && !isBusy) return 0;
    await sleep(POLL_MS);
    runs = await fetchSharedRuns(home, journal, true).catch(async (error) => {
      await pass(error);
      return [];
    });
  }
}

/** Throws `usage` if this worker must leave the run to others. */
function requireFit(record: RunRecord, { allowPlaintext }: WorkerOptions): void {
  requireSameVersion(record);
  requireNoFolder(record);
  // Whoever has started the run has allowed plaintext on their own computer only.
  if (record.plan.exposesPlaintext && !allowPlaintext)
    throw new KeyferryError('usage', `Run ${record.run} exposes plaintext, so this worker takes no part in it.`, {
      hint: 'If this computer may see it, start the worker with --allow-plaintext.',
    });
}

/** Throws `usage` if the last owner of the run had another version, because its steps may have worked differently. */
function requireSameVersion({ run, version, sessions }: RunRecord): void {
  const theirs = sessions.at(-1)?.version ?? version;
  const ours = packageVersion();
  if (theirs === ours) return;
  throw new KeyferryError('usage', `Run ${run} belongs to keyferry ${theirs}, and this worker is keyferry ${ours}.`, {
    hint: `Install the same version on all machines, or continue the run with the new one: keyferry resume ${run}`,
  });
}

function requireNoFolder({ run, plan }: RunRecord): void {
  if (!writesIntoFolder(plan)) return;
  throw new KeyferryError(
    'usage',
    `Run ${run} writes into a handover or a backup, whose files one machine must list, so this worker takes no part in it.`,
    { hint: `If the run stops, continue it on the machine that has started it: keyferry resume ${run}` },
  );
}

async function help(shell: Shell, options: CommonOptions & WorkerOptions, run: string): Promise<boolean> {
  const screen = createScreen(shell.io);
  const record = await recordOf(options.home, run);
  requireFit(record, options);
  await takeRun(shell, options, { run, concurrency: null, isMoving: true, isHelp: true }, async (ready) => {
    await screen.note(`Helping with run ${run}.`);
    const observer = { progress: () => undefined, notice: (text: string) => void screen.note(text) };
    const handle = { ...(await helpRun({ ...ready, observer })), afterwards: 'Other machines move the rest.' };
    const release = shell.interrupts.hold(handle, (text) => void screen.note(text));
    await handle.result.finally(release);
    return 0;
  });
  await screen.note(`Run ${run} has no more work for this machine.`);
  return true;
}
