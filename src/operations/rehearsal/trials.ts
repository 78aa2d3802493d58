/**
 * Runs a playbook again and again on copies of a rehearsal, kills it at random moments, and continues it. Each trial
 * must leave the same keys as a run that nobody disturbed, and must report the same results.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { freshFolder } from '../../primitives/storage/write-file.ts';
import { seededRandom } from '../../simulators/planned-faults.ts';
import type { SessionOptions } from '../caller.ts';
import { runsIn } from '../project/find-run.ts';
import { isOver, retryable } from '../status/run-record.ts';
import { type DeviceKeys, deviations, repeatedArrivals } from './end-state.ts';
import { changedResults, falseResults, type RunResults, readResults } from './reported-results.ts';
import { signRequests } from './trial-approvals.ts';
import { createTrialFolder, type RehearsedKeys, type TrialFolder } from './trial-folder.ts';
import { type CommandOptions, type Kill, runCommand } from './trial-process.ts';

export interface TrialOptions {
  /** Absolute path. */
  readonly playbook: string;
  readonly trials: number;
  readonly seed: number;
  /** True: calls get lost and connections break in all trials, and each trial has other faults. */
  readonly faults: boolean;
  readonly skipBlocked: boolean;
  readonly allowPlaintext: boolean;
}

export interface Trial {
  readonly number: number;
  readonly seconds: number;
  readonly kills: number;
  /** Sentences about what is wrong. Empty if every key is where it should be. */
  readonly problems: readonly string[];
  /** The folder with the devices and the journal, if something is wrong. */
  readonly dir: string | null;
}

export interface TrialsRequest {
  /** The folder of the rehearsal. */
  readonly dir: string;
  readonly options: Pick<SessionOptions, 'input' | 'device'> & TrialOptions;
  /** The names of the inputs that a resume needs again. */
  readonly secretInputs: readonly string[];
  readonly env: CommandOptions['env'];
  /** Reads all keys of the devices in a copy of the folder. */
  readonly readKeys: (dir: string) => Promise<RehearsedKeys & { readonly keys: DeviceKeys }>;
  /** Ends the process of the current trial and deletes its folder. */
  readonly signal: AbortSignal;
}

const MAX_KILLS = 3;
/**
 * As a share of the time that an undisturbed run takes. Some trials are faster, and would be over before they are
 * killed.
 */
const LATEST_KILL = 0.8;
/** When a trial is repeated, the time or moment of each kill is divided by this number. */
const EARLIER = 3;
/** After this many attempts, the trial is reported as over before it was killed. */
const MAX_ATTEMPTS = 4;
/** The share of kills that meet a change of a device. The others come at any time. */
const KILLS_AT_CHANGES = 0.7;
/** Commands in a row that end by themselves and bring the run no further. */
const MAX_IDLE = 3;

interface TrialEnd {
  readonly kills: number;
  readonly problems: readonly string[];
  /** Null if the run could not be started. */
  readonly results: RunResults | null;
  /** See CommandEnd. */
  readonly moments: number;
}

interface TrialResult extends Pick<TrialEnd, 'results' | 'moments'> {
  readonly trial: Trial;
  readonly after: DeviceKeys;
}

/** The first result is the undisturbed run. If it does not succeed, there are no others. */
export async function* runTrials(request: TrialsRequest): AsyncIterable<Trial> {
  const { options } = request;
  const rehearsed = await request.readKeys(request.dir);
  const before = rehearsed.keys;
  const check = (after: DeviceKeys, results: RunResults | null): readonly string[] => [
    ...repeatedArrivals(before, after),
    ...(results === null ? [] : falseResults(results, before, after)),
  ];
  const calm = await runTrial(request, { number: 0, kills: [], seed: null, rehearsed }, check);
  yield calm.trial;
  if (calm.trial.problems.length > 0) return;
  const random = seededRandom(options.seed);
  for (let number = 1; number <= options.trials; number += 1) {
    const kills = Array.from({ length: 1 + Math.floor(random() * MAX_KILLS) }, (_, index): Kill => {
      const [isAtChange, share] = [random() < KILLS_AT_CHANGES, random()];
      // The later commands have less to do.
      if (isAtChange && calm.moments > 0) return { moment: 1 + Math.floor(share ** (1 + index) * calm.moments) };
      return { afterMs: share * LATEST_KILL * calm.trial.seconds * 1000 };
    });
    const seed = options.faults ? options.seed + number : null;
    yield await runUntilKilled(request, { number, kills, seed, rehearsed }, (after, results) => [
      ...check(after, results),
      ...deviations(before, calm.after, after),
      ...changedResults(calm.results, results),
    ]);
  }
}

/** A trial that is over before its kill has tested nothing, so it is repeated with earlier kills. */
async function runUntilKilled(request: TrialsRequest, plan: TrialPlan, check: TrialCheck): Promise<Trial> {
  const earlier = (kill: Kill): Kill =>
    'moment' in kill ? { moment: Math.ceil(kill.moment / EARLIER) } : { afterMs: kill.afterMs / EARLIER };
  for (let { kills } = plan, attempt = 1; ; kills = kills.map(earlier), attempt += 1) {
    const { trial } = await runTrial(request, { ...plan, kills }, check);
    if (trial.kills > 0 || trial.problems.length > 0 || attempt === MAX_ATTEMPTS) return trial;
  }
}

type TrialCheck = (after: DeviceKeys, results: RunResults | null) => readonly string[];

interface TrialPlan {
  readonly number: number;
  readonly kills: readonly Kill[];
  /** Chooses the faults of the devices. Null: only those that the rehearsal has. */
  readonly seed: number | null;
  readonly rehearsed: RehearsedKeys;
}

async function runTrial(
  request: TrialsRequest,
  { number, kills, seed, rehearsed }: TrialPlan,
  check: TrialCheck,
): Promise<TrialResult> {
  const dir = await freshFolder(join(request.dir, `trial-${number}`));
  let isKept = false;
  try {
    const folder = await createTrialFolder(request.dir, dir, { seed, keys: rehearsed });
    if (number === 0 && request.options.faults) await folder.repair();
    const start = performance.now();
    const { results, moments, ...end } = await runToEnd(request, folder, kills);
    const seconds = (performance.now() - start) / 1000;
    const after = (await request.readKeys(dir)).keys;
    const problems = [...end.problems, ...check(after, results)];
    isKept = problems.length > 0;
    const trial = { number, seconds, kills: end.kills, problems, dir: isKept ? dir : null };
    return { trial, after, results, moments };
  } finally {
    if (!isKept || request.signal.aborted) await rm(dir, { recursive: true, force: true });
  }
}

/**
 * Does what an operator would do: starts the run, resumes it after each interruption, lets the approvers sign, and
 * retries keys that have failed.
 */
async function runToEnd(
  request: TrialsRequest,
  { dir, approvers, repair }: TrialFolder,
  planned: readonly Kill[],
): Promise<TrialEnd> {
  const { env, signal } = request;
  const home = join(dir, '.keyferry');
  const earlier = new Set(await runsIn(home));
  const left = [...planned];
  let kills = 0;
  let idle = 0;
  let progress = '';
  let moments = 0;
  for (let args = startOf(request.options); ; ) {
    const end = await runCommand(args, { dir, env, kill: left.shift() ?? null, signal });
    signal.throwIfAborted();
    moments += end.moments;
    if (end.wasKilled) kills += 1;
    const run = (await runsIn(home)).find((name) => !earlier.has(name));
    const results = run === undefined ? null : await readResults(home, run);
    const next = nextCommand(request, results);
    if (results !== null && next === null) return { kills, problems: leftoversOf(results), results, moments };
    const state = JSON.stringify([results?.record.state, results?.record.counts]);
    idle = end.wasKilled || state !== progress ? 0 : idle + 1;
    progress = state;
    // Each process meets the same faults again, so a run may never get past one of them.
    if (idle === MAX_IDLE - 1) await repair();
    const isWaiting = !end.wasKilled && results?.record.state === 'waiting';
    const isSigned = isWaiting && (await signRequests(home, results.record.run, approvers));
    const stop = (reason: string): TrialEnd => ({ kills, problems: [reason], results, moments });
    if (isWaiting && !isSigned) return stop(`${results.record.reason?.replace(/\.$/, '')}. ${UNSIGNED}`);
    if ((!end.wasKilled && results === null) || idle === MAX_IDLE) return stop(results?.record.reason ?? end.message);
    args = next ?? startOf(request.options);
  }
}

const UNSIGNED =
  'A trial cannot sign for the officers of a device, so this playbook has no trials. Rehearse it by hand, together with the officers.';

function startOf({
  playbook,
  input,
  device,
  skipBlocked,
  allowPlaintext,
}: TrialsRequest['options']): readonly string[] {
  return [
    ...['run', playbook, '--yes'],
    ...(skipBlocked ? ['--skip-blocked'] : []),
    ...(allowPlaintext ? ['--allow-plaintext'] : []),
    ...inputsOf(input),
    ...Object.entries(device).flatMap(([role, name]) => ['--device', `${role}=${name}`]),
  ];
}

const inputsOf = (input: SessionOptions['input']): readonly string[] =>
  Object.entries(input).flatMap(([name, value]) => ['-i', `${name}=${value}`]);

/** Null if nothing is left to do. */
function nextCommand({ options, secretInputs }: TrialsRequest, results: RunResults | null): readonly string[] | null {
  if (results === null) return null;
  const { record } = results;
  const secrets = inputsOf(
    Object.fromEntries(Object.entries(options.input).filter(([name]) => secretInputs.includes(name))),
  );
  if (!isOver(record.state)) return ['resume', record.run, ...secrets];
  return retryable(record) > 0 ? ['retry', record.run, '--yes', ...secrets] : null;
}

/** A wrapping key that the playbook never deletes stays after an undisturbed run too. */
const leftoversOf = ({ record: { leftovers, wrappingKeys } }: RunResults): readonly string[] =>
  leftovers
    .filter(({ object }) => !wrappingKeys.some((key) => key.object === object))
    .map(({ device, object, reason }) => `left behind on ${device}: ${object} (${reason})`);
