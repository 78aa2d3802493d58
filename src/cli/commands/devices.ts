/** The command `devices`: opens every device in the devices file and shows what it can do, or why it cannot be used. */

import { KeyferryError } from '../../errors/keyferry-error.ts';
import { deviceOpener, namedDevice, openDevices, readDevices } from '../../session/open-devices.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { createScreen } from '../terminal/screen.ts';
import type { DeviceLine } from '../views/devices-view.ts';
import { devicesView } from '../views/devices-view.ts';

/** More sessions than any run uses, so that the output shows the device's own limit. */
const SESSIONS = 64;

export async function devices(shell: Shell, names: readonly string[], options: CommonOptions): Promise<number> {
  const file = await readDevices(options);
  const selectedDevices =
    names.length === 0 ? Object.values(file.devices) : names.map((name) => namedDevice(file, name));
  const open = await deviceOpener(shell, {
    options,
    sessions: SESSIONS,
    order: Object.keys(file.devices),
    needed: 'any',
  });
  const lines = await Promise.all(
    selectedDevices.map(async (settings): Promise<DeviceLine> => {
      try {
        const opened = await openDevices(shell, new Map([[settings.name, settings]]), open);
        const description = opened.devices.get(settings.name)?.description ?? null;
        await opened.close();
        return { settings, description, error: null };
      } catch (error) {
        if (!(error instanceof KeyferryError)) throw error;
        return { settings, description: null, error };
      }
    }),
  );
  await devicesView(createScreen(shell.io), options.json).show(lines);
  const exitCodes = lines.flatMap(({ error }) => (error === null ? [] : [error.exitCode]));
  return exitCodes.length === 0 ? 0 : Math.max(...exitCodes);
}
