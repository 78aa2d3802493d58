/** Shows devices: identity, trust and capabilities, or why a device cannot be used. */

import { type DeviceDescription, type DeviceSettings, isKind } from '../../device/adapter.ts';
import { serialText } from '../../device/serial-numbers.ts';
import { count } from '../../primitives/encoding/quantities.ts';
import type { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { escapeControls } from '../terminal/display-width.ts';
import type { Screen } from '../terminal/screen.ts';
import type { Styles } from '../terminal/styles.ts';
import { deviceKind } from './device-kind.ts';
import { failureText } from './failure-view.ts';

export interface DeviceLine {
  readonly settings: DeviceSettings;
  /** Null if the device could not be opened. `error` then contains the reason. */
  readonly description: DeviceDescription | null;
  readonly error: KeyferryError | null;
}

export async function showDevices(screen: Screen, lines: readonly DeviceLine[], isJson: boolean): Promise<void> {
  if (isJson) return await screen.json({ devices: lines.map(deviceJson) });
  if (lines.length === 0) await screen.result('The devices file has no devices.');
  for (const line of lines) await screen.result(deviceText(line, screen.styles).join('\n'));
}

const deviceJson = ({ settings, description, error }: DeviceLine): object => ({
  name: settings.name,
  adapter: settings.adapter,
  driver: settings.driver,
  reachable: description !== null,
  trust: description?.trust ?? null,
  serial: description?.serial ?? null,
  label: description?.label ?? null,
  manufacturer: description?.manufacturer ?? null,
  model: description?.model ?? null,
  firmware: description?.firmware || null,
  capabilities: description?.capabilities ?? null,
  host: settings.remote?.host ?? null,
  hostKeyferry: description?.host?.keyferry ?? null,
  hostNode: description?.host?.node ?? null,
  error: error === null ? null : { code: error.code, message: error.message, hint: error.hint },
});

function deviceText({ settings, description, error }: DeviceLine, styles: Styles): string[] {
  const heading = `${styles.bold(escapeControls(settings.name))}  ${deviceKind(settings)}`;
  if (description === null) {
    const lines = error === null ? [] : failureText(error, styles).split('\n');
    return [`${heading}  ${styles.red('cannot be used')}`, ...lines.map((line) => `  ${line}`), ''];
  }
  const trust =
    description.trust === 'hardware' ? styles.green('hardware') : styles.yellow(description.trust.toUpperCase());
  const { capabilities, host } = description;
  const firmware = description.firmware === '' ? '' : `, firmware ${description.firmware}`;
  const facts: readonly (readonly [string, string])[] = [
    ...(host === undefined
      ? []
      : [['on host', escapeControls(`${host.name} (keyferry ${host.keyferry}, Node.js ${host.node})`)] as const]),
    ['token', `"${escapeControls(description.label)}", serial ${escapeControls(serialText(description.serial))}`],
    ['device', escapeControls(`${description.manufacturer} ${description.model}${firmware}`)],
    ['wraps with', capabilities.wrap.join(', ') || 'nothing'],
    ['unwraps with', capabilities.unwrap.join(', ') || 'nothing'],
    [
      'generates',
      capabilities.generate.join(', ') || (isKind(settings, 'key-generator') ? 'only successors' : 'nothing'),
    ],
    ['compares by', capabilities.fingerprints.join(', ') || 'nothing'],
    ['free space', capabilities.capacity === null ? 'unknown' : `${count(capabilities.capacity)} keys`],
    ['sessions', `${count(capabilities.sessions)}${capabilities.uniqueIds ? '; object ids must be unique' : ''}`],
  ];
  const rates = Object.entries(capabilities.rates).map(([action, perSecond]) => `${action} ${perSecond}/s`);
  const shown = rates.length === 0 ? facts : [...facts, ['limits', rates.join(', ')] as const];
  return [`${heading}  ${trust}`, ...shown.map(([name, value]) => `  ${styles.dim(name.padEnd(12))} ${value}`), ''];
}
