/** Finds the devices of a run, and checks whether they still answer. */
import type { BoundDevice, Device } from '../../device/adapter.ts';
import type { ErrorCode } from '../../primitives/errors/codes.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { type CallClock, systemClock } from '../clock.ts';
import { withRetry } from './retry.ts';

export function boundDevice<Kind extends Device>(
  devices: ReadonlyMap<string, BoundDevice<Kind>>,
  role: string,
): BoundDevice<Kind> {
  const device = devices.get(role);
  if (device === undefined) throw new KeyferryError('device-unknown', `no device is bound to ${role}`);
  return device;
}

/** These errors can concern a single key. But when a device is lost, they occur for every key. */
const DOUBTFUL: ReadonlySet<ErrorCode> = new Set([
  'device-busy',
  'device-refused',
  'key-not-found',
  'key-stale',
  'outcome-unknown',
  'reply-malformed',
]);

interface DevicesOfRun {
  readonly devices: ReadonlyMap<string, BoundDevice>;
  readonly clock?: CallClock;
}

/**
 * Rejects with an error that stops the whole run if a device does not answer. Without this check, every key would fail
 * when a device is lost. Also, keyferry would wrongly conclude that missing objects were deleted or never created.
 */
export async function requireDevices({ devices, clock = systemClock() }: DevicesOfRun): Promise<void> {
  await Promise.all(
    [...devices.values()].map(async ({ device, settings: { name } }) => {
      try {
        await withRetry(clock, () => device.ping());
      } catch (cause) {
        if (!(cause instanceof KeyferryError) || cause.scope === 'run') throw cause;
        const message = `Device ${name} does not answer any more: ${cause.message}`;
        throw new KeyferryError('device-lost', message, { device: name, cause });
      }
    }),
  );
}

/** Calls `requireDevices` if `error` may come from a lost device. */
export async function requireDevicesAfter(error: unknown, run: DevicesOfRun): Promise<void> {
  if (error instanceof KeyferryError && DOUBTFUL.has(error.code)) await requireDevices(run);
}
