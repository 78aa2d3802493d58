/** The ids of runs, which are also the names of their folders. */
import { randomBytes } from 'node:crypto';

/** Tests pass their own clock and random numbers. */
export interface RunIdSource {
  readonly now?: () => Date;
  readonly random?: (bytes: number) => Uint8Array;
}

/**
 * Returns an id such as 20261122-101530-1f2ab3: date and time in UTC, three hex digits for the milliseconds and three
 * random ones. Ids sort by time.
 */
export function newRunId({ now = () => new Date(), random = randomBytes }: RunIdSource = {}): string {
  const time = now();
  const [date, clock] = time.toISOString().replaceAll(/[-:]/g, '').slice(0, 15).toLowerCase().split('t');
  const milliseconds = time.getUTCMilliseconds().toString(16).padStart(3, '0');
  const chance = Buffer.from(random(2)).toString('hex').slice(0, 3);
  return `${date}-${clock}-${milliseconds}${chance}`;
}

export const NEW_RUN_ID = /^\d{8}-\d{6}-[0-9a-f]{6}$/;

/** Ids cannot contain dots, slashes or control characters, so a path never leaves the folder of runs. */
export function isRunId(text: string): boolean {
  return /^[a-z0-9](?:[a-z0-9-]{0,62}[a-z0-9])?$/.test(text);
}
