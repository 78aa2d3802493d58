/** The command `devices --test SOURCE TARGET`: sends a throw-away key of each kind, and writes a page. */

import { triesRoutes } from '../../device/abilities.ts';
import type { DeviceSettings } from '../../device/adapter.ts';
import { deviceOpener, openDevices } from '../../operations/devices/open-devices.ts';
import { packageVersion } from '../../operations/project/package-files.ts';
import { testRoute } from '../../plan/wrapping/route-test.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { TEST_LABEL } from '../../testing/fixture.ts';
import { writePage } from '../output-file.ts';
import { warnAboutName } from '../output-name.ts';
import type { Shell } from '../shell.ts';
import { createScreen } from '../terminal/screen.ts';
import { kindText, movableKinds, routePage, summaryOf } from '../views/route-test-view.ts';
import type { DevicesOptions } from './devices-options.ts';

export async function routeTest(
  shell: Shell,
  [from, to]: readonly [DeviceSettings, DeviceSettings],
  options: DevicesOptions,
): Promise<number> {
  if (from.name === to.name) throw new KeyferryError('usage', `Name two different devices, and not ${to.name} twice.`);
  const named = new Map(Object.entries({ source: from, target: to }));
  const { devices, close } = await openDevices(shell, named, await deviceOpener(shell, { options }));
  try {
    const [source, target] = devices.values();
    if (source === undefined || target === undefined) throw new Error('two devices were opened and are not there');
    const ends = [source, target] as const;
    const other = ends.find(({ device }) => !triesRoutes(device))?.settings.name;
    if (other !== undefined)
      throw new KeyferryError('usage', `${other} is no PKCS#11 device, so it has no session objects for trials.`, {
        hint: `Test it alone: keyferry devices --test ${other}`,
      });
    await shell.mention(`Throw-away keys go from ${from.name} to ${to.name}. They are session objects, so none stays.`);
    const screen = createScreen(shell.io);
    const kinds = await testRoute(ends, async (...result) =>
      options.json ? undefined : await screen.result(kindText(screen, ...result)),
    );
    if (options.json) await screen.json({ source: from.name, target: to.name, kinds });
    else await screen.result(`\n${from.name} to ${to.name}: ${summaryOf(kinds)}.`);
    const path = options.out ?? `${TEST_LABEL}-${from.name}-to-${to.name}.html`;
    await warnAboutName(shell, path, 'html');
    await writePage(path, [routePage(kinds, { ends, version: packageVersion(), at: Date.now() })]);
    await shell.notice(`Wrote ${path}. It has no names, labels or serial numbers, so you can send it to the project.`);
    return movableKinds(kinds) === 0 ? 1 : 0;
  } finally {
    await close();
  }
}
