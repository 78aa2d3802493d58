/** The command `devices`: opens every device in the devices file and shows what it can do, or why it cannot be used. */

import { deviceOpener, namedDevice, withOpenDevice } from '../../operations/devices/open-devices.ts';
import { readDevices } from '../../operations/project/read-devices.ts';
import { adapterOf } from '../../operations/project/registry.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { operatorError } from '../../primitives/errors/or-error.ts';
import type { Shell } from '../shell.ts';
import { createScreen } from '../terminal/screen.ts';
import { type DeviceLine, showDevices } from '../views/devices-view.ts';
import type { DevicesOptions } from './devices-options.ts';

export async function devices(shell: Shell, names: readonly string[], options: DevicesOptions): Promise<number> {
  if (options.test === undefined && (options.yes || options.out !== undefined))
    throw new KeyferryError('usage', 'The options --yes and --out need --test NAME.');
  if (options.test !== undefined && names.length > 1)
    throw new KeyferryError('usage', 'The option --test takes one device, or a source and a target.');
  const file = await readDevices(options);
  if (options.test !== undefined) {
    const settings = namedDevice(file, options.test);
    const [target] = names.map((name) => namedDevice(file, name));
    if (target !== undefined)
      return await (await import('./route-test.ts')).routeTest(shell, [settings, target], options);
    const adapter = await adapterOf(settings);
    return await (await import('./devices-test.ts')).devicesTest(shell, settings, adapter, options);
  }
  const selectedDevices =
    names.length === 0 ? Object.values(file.devices) : names.map((name) => namedDevice(file, name));
  const open = await deviceOpener(shell, {
    options,
    order: Object.keys(file.devices),
    needed: 'any',
  });
  const lines = await Promise.all(
    selectedDevices.map(async (settings): Promise<DeviceLine> => {
      try {
        const description = await withOpenDevice(shell, settings, open, async (bound) => bound.description);
        return { settings, description, error: null };
      } catch (error) {
        return { settings, description: null, error: operatorError(error) };
      }
    }),
  );
  await showDevices(createScreen(shell.io), lines, options.json);
  const exitCodes = lines.flatMap(({ error }) => (error === null ? [] : [error.exitCode]));
  return exitCodes.length === 0 ? 0 : Math.max(...exitCodes);
}
