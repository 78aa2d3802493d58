/** Carries out actions on files without a run. */

import { files } from '../../../src/adapters/files/adapter.ts';
import type { BoundDevice, Device, Outputs } from '../../../src/device/adapter.ts';
import { withBuiltIns } from '../../../src/device/built-in/built-ins.ts';
import type { FileServices } from '../../../src/device/built-in/connection.ts';
import { NO_RENAMES } from '../../../src/device/built-in/file-record.ts';

type Arguments = Readonly<Record<string, unknown>>;

/** The device for files, as a run with these services has it. */
export function filesDevice(services: Partial<FileServices> = {}): Device {
  const devices = withBuiltIns(files, {
    devices: new Map<string, BoundDevice>(),
    names: NO_RENAMES,
    judgeRetirement: () => ({ isReady: false, reason: 'no run has retired it', end: 0 }),
    requireRunning: () => undefined,
    progress: { begin: () => undefined, add: () => undefined },
    writtenFiles: { run: 'r', hasWritten: () => false },
    notice: () => undefined,
    ...services,
  });
  const device = devices.get('file')?.device;
  if (device === undefined) throw new Error('there is no device for files');
  return device;
}

export async function act(
  action: string,
  args: Arguments,
  { salt, ...services }: Partial<FileServices> & { readonly salt?: Uint8Array } = {},
): Promise<Outputs> {
  return (await filesDevice(services).perform({ action, args, ...(salt === undefined ? {} : { salt }) })).outputs;
}
