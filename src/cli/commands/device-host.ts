/**
 * The command `device-host`: opens a device for a keyferry on another host, which has started this command by ssh, and
 * serves its methods over stdin and stdout. People do not call it.
 */
import { homedir } from 'node:os';
import { join } from 'node:path';
import { endAbandoned } from '../../device/hosting/end-device-hosts.ts';
import { serveConnection } from '../../device/hosting/serve-connection.ts';
import type { Abandoned } from '../../device/hosting/ssh-host.ts';
import { openHere } from '../../operations/devices/open-devices.ts';
import type { RemoteSetup } from '../../operations/devices/remote-device.ts';
import { packageVersion } from '../../operations/project/package-files.ts';
import { driverOf } from '../../operations/project/registry.ts';
import { expandPath } from '../../playbook/source-tree.ts';
import type { Shape } from '../../primitives/schema/shape.ts';
import { openHome } from '../../primitives/storage/home.ts';
import { startTrace } from '../../primitives/storage/trace.ts';
import type { Shell } from '../shell.ts';

export async function deviceHost({ io }: Shell): Promise<number> {
  const streams = { input: io.stdin, output: io.stdout.stream, version: packageVersion() };
  await serveConnection<RemoteSetup & Abandoned>(async (setup, secret, notice) => {
    const { settings, abandoned, retryPin, sessions, wrapMechanisms, needsJobs, serialTag, typedSettings } = setup;
    if (setup.isTraced) startTrace(notice);
    await endAbandoned(settings.name, abandoned, notice);
    // All connections of an account use one folder, because it remembers refused PINs and the processes of modules.
    const { path: home } = await openHome(join(homedir(), '.keyferry'));
    const { settings: shape } = await driverOf(settings);
    const values = withPaths(settings.values, shape) as typeof settings.values;
    return await openHere(
      { ...settings, values },
      { home, retryPin, sessions, wrapMechanisms, needsJobs, serialTag, typedSettings, notice, secret },
    );
  }, streams);
  return 0;
}

/** Paths on this host are relative to the home directory of the account. */
function withPaths(value: unknown, shape: Shape | undefined): unknown {
  if (shape?.kind === 'string' && shape.format !== undefined && typeof value === 'string')
    return expandPath(value, homedir());
  if (shape?.kind === 'list' && Array.isArray(value)) return value.map((item) => withPaths(item, shape.of));
  if (typeof value !== 'object' || value === null || (shape?.kind !== 'object' && shape?.kind !== 'map')) return value;
  const shapeOf = (key: string): Shape | undefined => (shape.kind === 'map' ? shape.of : shape.fields[key]?.shape);
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, withPaths(item, shapeOf(key))]));
}
