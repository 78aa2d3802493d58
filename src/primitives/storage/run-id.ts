/** The ids of runs, which are also the names of their folders. */
import { randomBytes } from 'node:crypto';

export interface RunIdSource {
  /** The ids of the runs that exist already. */
  readonly earlier?: readonly string[];
  /** Tests pass their own clock and random numbers. */
  readonly now?: () => Date;
  readonly random?: (bytes: number) => Uint8Array;
}

/**
 * Returns an id such as 20261122-101530-1f2ab3: date and time in UTC, three hex digits for the milliseconds and three
 * random ones. The order of the ids decides which run is the latest, and in which order the ledger reads the runs. So
 * the id sorts after the earlier ones, even if a wrong clock has dated one of them later than now.
 */
export function newRunId({ earlier = [], now = () => new Date(), random = randomBytes }: RunIdSource = {}): string {
  const time = new Date(earlier.reduce((least, run) => Math.max(least, timeOf(run) + 1), now().getTime()));
  const [date, clock] = time.toISOString().replaceAll(/[-:]/g, '').slice(0, 15).toLowerCase().split('t');
  const milliseconds = time.getUTCMilliseconds().toString(16).padStart(3, '0');
  const chance = Buffer.from(random(2)).toString('hex').slice(0, 3);
  return `${date}-${clock}-${milliseconds}${chance}`;
}

export const NEW_RUN_ID = /^\d{8}-\d{6}-[0-9a-f]{6}$/;

/** Returns 0 for an id that has no time. */
function timeOf(run: string): number {
  if (!NEW_RUN_ID.test(run)) return 0;
  const second = Date.parse(run.replace(/^(....)(..)(..)-(..)(..)(..).*/, '$1-$2-$3T$4:$5:$6Z'));
  return Number.isNaN(second) ? 0 : second + Number.parseInt(run.slice(-6, -3), 16);
}

/** Ids cannot contain dots, slashes or control characters, so a path never leaves the folder of runs. */
export function isRunId(text: string): boolean {
  return /^[a-z0-9](?:[a-z0-9-]{0,62}[a-z0-9])?$/.test(text);
}
