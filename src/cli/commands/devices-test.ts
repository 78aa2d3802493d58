/** The command `devices --test`: runs the conformance suite on one device, with throw-away keys, and writes a page. */

import type { AdapterSpec, BoundDevice, DeviceSettings } from '../../device/adapter.ts';
import { serialText } from '../../device/serial-numbers.ts';
import { deviceOpener, withOpenDevice } from '../../operations/devices/open-devices.ts';
import { packageVersion } from '../../operations/project/package-files.ts';
import { claimDevices } from '../../records/journal/device-claims.ts';
import { type CaseResult, type DeviceTest, isKeyService, testDevice } from '../../testing/device-test.ts';
import { TEST_LABEL } from '../../testing/fixture.ts';
import { writePage } from '../output-file.ts';
import { warnAboutName } from '../output-name.ts';
import type { Shell } from '../shell.ts';
import { INTERRUPTED } from '../terminal/interrupts.ts';
import { confirm } from '../terminal/prompt.ts';
import { createScreen } from '../terminal/screen.ts';
import { caseText, showTest, testPage } from '../views/device-test-view.ts';
import type { DevicesOptions } from './devices-options.ts';

/** The cases make one call after the other. */
const SESSIONS = 2;

export async function devicesTest(
  shell: Shell,
  settings: DeviceSettings,
  adapter: AdapterSpec,
  options: DevicesOptions,
): Promise<number> {
  const { name } = settings;
  const open = await deviceOpener(shell, { options, sessions: SESSIONS });
  return await withOpenDevice(shell, settings, open, async (bound) => {
    const { description } = bound;
    await shell.mention(
      `The test creates, uses and deletes throw-away keys on ${name} (${description.trust}, serial ` +
        `${serialText(description.serial)}). Their labels begin with "${TEST_LABEL}". Other keys are only listed.`,
    );
    if (isKeyService(adapter, bound))
      await shell.notice('A key service may charge for about 20 keys, and keeps deleted keys for some days.');
    if (!options.yes) await confirm(shell.io, `Test ${name}?`);
    const stop = new AbortController();
    // A run could take the throw-away keys for real ones.
    const claimant = { home: options.home, run: TEST_LABEL, notice: shell.notice };
    const claims = await claimDevices(claimant, [{ device: bound, isExclusive: true }]);
    const test = await interruptibleTest(shell, options, { adapter, bound, stop }).finally(claims.release);
    if (test === null) return INTERRUPTED;
    // Leftover keys must be named even if the page cannot be written.
    await showTest(createScreen(shell.io), options.json, name, test);
    const path = options.out ?? `${TEST_LABEL}-${name}.html`;
    await warnAboutName(shell, path, 'html');
    await writePage(path, [testPage(test, { description, version: packageVersion(), at: Date.now() })]);
    await shell.notice(
      `Wrote ${path}. It has no secrets and no labels of your keys, so you can send it to the project.`,
    );
    if (stop.signal.aborted) return INTERRUPTED;
    if (test.left === null) return 7;
    return test.left.length === 0 && test.cases.every(({ status }) => status === 'passed' || status === 'skipped')
      ? 0
      : 1;
  });
}

/** The first Ctrl-C ends the test after its keys are deleted. The second ends it at once, and the result is null. */
async function interruptibleTest(
  shell: Shell,
  { home, json }: DevicesOptions,
  {
    adapter,
    bound,
    stop,
  }: { readonly adapter: AdapterSpec; readonly bound: BoundDevice; readonly stop: AbortController },
): Promise<DeviceTest | null> {
  const screen = createScreen(shell.io);
  const onResult = async (result: CaseResult, position: number, total: number): Promise<void> =>
    json ? undefined : await screen.result(caseText(screen, result, position, total));
  const interrupt = (): void => {
    void shell.notice('Interrupted: deleting the keys of the test. Press Ctrl-C again to stop now.');
    stop.abort();
  };
  let release = (): void => undefined;
  const abandoned = new Promise<null>((resolve) => {
    const abort = (): void => {
      void shell.notice(`Keys with the label "${TEST_LABEL} …" may be left. Test again to delete them.`);
      resolve(null);
    };
    // The usual sentences speak of a run that can be resumed.
    release = shell.interrupts.hold({ run: bound.settings.name, interrupt, abort }, () => undefined);
  });
  const test = testDevice({ adapter, bound, home, signal: stop.signal, onResult });
  return await Promise.race([test, abandoned]).finally(release);
}
