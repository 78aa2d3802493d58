/** Estimates how long a run will take. The plan shows the estimate, and says what it is based on. */

import type { ActionSpec } from '../../device/action-spec.ts';
import type { BoundDevice, Capabilities, Trust } from '../../device/adapter.ts';
import type { Playbook, Scope, Step } from '../../playbook/model.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import { mayRun, previewArguments } from '../steps/preview-arguments.ts';
import { batchesOf } from './ramp.ts';

/**
 * Estimated speed in keys per second. Simulated devices and software tokens share the processors of this machine;
 * hardware has this speed per session.
 */
const GUESSED_KEYS_PER_SECOND: Readonly<Record<Trust, number>> = { simulated: 2_000, software: 100, hardware: 20 };

/** Estimated time to generate an RSA key pair with 2048 bits. */
const RSA_2048_SECONDS: Readonly<Record<Trust, number>> = { simulated: 0.2, software: 0.2, hardware: 2 };

interface Estimate {
  /** In seconds, rounded to tenths. */
  readonly seconds: number;
  /** The estimate as a sentence that names the slowest part. Null if no key moves, or if no device has work. */
  readonly inWords: string | null;
}

/** Returns the share of the keys for which a step runs, from 0 to 1. */
type ShareOf = (step: Step) => number;

/** Seconds that each key waits because a device shows changes late. */
const settleSeconds = (steps: readonly Step[], { settle }: Capabilities, shareOf: ShareOf): number =>
  steps.reduce((sum, step) => sum + (step.spec.absences ?? 0) * shareOf(step), 0) *
  (settle.reads - 1) *
  (settle.intervalMs / 1000);

/**
 * Estimates how long the run will take to move the keys. Rate limits come from the devices. For devices without rate
 * limits, the speed is a guess, and `inWords` says so. Of `prepare`, the estimate includes only the RSA key pairs,
 * because everything else is fast. It does not include `finally`, approvals, or the size of keys. `scope` contains the
 * playbook's inputs, so steps that will not run are not counted.
 */
export function estimate(
  moves: number,
  playbook: Playbook,
  scope: Scope,
  devices: ReadonlyMap<string, BoundDevice>,
  shareOf: ShareOf = () => 1,
): Estimate {
  const steps = [...playbook.each, ...playbook.afterEach].filter((step) => mayRun(step, scope));
  let perKey = 0;
  let boundBy = '';
  let isQuota = false;
  let waiting = 0;
  let whyWaiting = '';
  const consider = (seconds: number, reason: string, isOfQuota = false): void => {
    if (seconds > perKey) {
      perKey = seconds;
      boundBy = reason;
      isQuota = isOfQuota;
    }
  };
  for (const [role, bound] of devices) {
    const { trust, capabilities } = bound.description;
    const here = steps.filter((step) => step.target === role);
    if (here.length === 0) {
      continue;
    }
    const settling = settleSeconds(here, capabilities, shareOf);
    if (settling > 0)
      whyWaiting = `${bound.settings.name} shows changes late, and each key waits ${inSeconds(settling)}`;
    waiting += settling;
    for (const [operation, rate] of Object.entries(capabilities.rates)) {
      if (rate <= 0) continue;
      const calls = here.reduce((sum, step) => sum + callsOf(operation, step.spec) * shareOf(step), 0);
      const many = calls === 1 ? '' : `, and a key takes ${inTenths(calls)}`;
      const reason = `${operation} (${bound.settings.name} allows ${inWords(rate)}${many})`;
      consider(calls / rate, reason, true);
    }
    const guess = GUESSED_KEYS_PER_SECOND[trust];
    if (trust === 'hardware') {
      const sessions = Math.max(1, Math.min(capabilities.sessions, playbook.policy.concurrency));
      consider(
        1 / (guess * sessions),
        `a guess of ${guess} keys per second in each of ${sessions} sessions on ${bound.settings.name}`,
      );
    } else {
      consider(1 / guess, `a guess of ${guess} keys per second for ${bound.settings.name}, which is ${trust}`);
    }
  }
  if (moves === 0 || perKey === 0) return { seconds: 0, inWords: null };
  // The keys of a batch wait together, and the next batch begins when all of them have arrived.
  const moving = moves * Math.max(perKey, waiting / playbook.policy.concurrency);
  const settling = batchesOf(playbook.policy, moves) * waiting;
  const forKeys = Math.max(0.1, inTenths(moving + settling));
  const forPairs = inTenths(pairSeconds(playbook, scope, devices));
  const seconds = inTenths(forKeys + forPairs);
  const atBest = `${quantity(moves, 'key')}: at least ${atLeast(forKeys)}`;
  if (settling > moving) return { seconds, inWords: `${atBest}, because ${whyWaiting}` };
  const pairs = forPairs === 0 ? '' : `, and includes ${forPairs} s to generate RSA key pairs`;
  return {
    seconds,
    inWords: isQuota
      ? `${atBest}, limited by ${boundBy}`
      : `the estimate of ${seconds} s is based on ${boundBy}${pairs}`,
  };
}

const inTenths = (seconds: number): number => Math.round(seconds * 10) / 10;

/**
 * An RSA key with twice as many bits takes about 16 times as long: there are fewer primes, and each test of a candidate
 * takes longer.
 */
function pairSeconds({ prepare }: Playbook, scope: Scope, devices: ReadonlyMap<string, BoundDevice>): number {
  return prepare
    .filter((step) => step.spec.effect === 'create' && mayRun(step, scope))
    .reduce((sum, step) => {
      const bits = previewArguments(step, scope)['modulus-bits'];
      const trust = devices.get(step.target)?.description.trust;
      if (typeof bits !== 'number' || trust === undefined) return sum;
      return sum + RSA_2048_SECONDS[trust] * (bits / 2048) ** 4;
    }, 0);
}

const atLeast = (seconds: number): string =>
  seconds < 120
    ? `${seconds < 10 ? seconds : Math.round(seconds)} s`
    : `${Math.round(seconds / 60).toLocaleString('en-US')} minutes`;

const inSeconds = (seconds: number): string => `${Math.round(seconds * 100) / 100} s`;

const callsOf = (operation: string, spec: ActionSpec): number =>
  (spec.deviceCalls ?? { [spec.name]: 1 })[operation] ?? 0;

/** For rates below one call per second, this says how many seconds a call takes. */
const inWords = (rate: number): string =>
  rate < 1 ? `one call in ${Math.round(10 / rate) / 10} s` : `${rate} calls per second`;

/** Measured with a software token on two processors, for large files and for small ones. */
const BYTES_PER_SECOND = 40_000_000;
const FILES_PER_SECOND = 50;
const COMMITS_PER_SECOND = 200;

/**
 * Estimates how long it takes to re-encrypt the files of a plan, or to put them in their place. Null if the playbook
 * does neither.
 */
export function fileEstimate(items: readonly PlanItem[], { each }: Playbook): Estimate | null {
  const sizes = items.flatMap(({ action, source }) => (action === 'move' && source.kind === 'file' ? source.size : []));
  if (each.some(({ spec }) => spec.establishes === 'result-in-place'))
    return { seconds: Math.ceil((10 * sizes.length) / COMMITS_PER_SECOND) / 10, inWords: null };
  if (!each.some(({ spec }) => spec.readsContent === true)) return null;
  const bytes = sizes.reduce((sum, size) => sum + size, 0);
  const seconds = Math.ceil(10 * (bytes / BYTES_PER_SECOND + sizes.length / FILES_PER_SECOND)) / 10;
  const speed = `${BYTES_PER_SECOND / 1_000_000} MB per second, as measured with a software token; hardware can be much slower`;
  return { seconds, inWords: sizes.length === 0 ? null : `the estimate of ${seconds} s is based on ${speed}` };
}
