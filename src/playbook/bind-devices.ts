/** Finds the device of the devices file that stands for each role of a playbook. */
import { type DeviceSettings, isKind } from '../device/adapter.ts';
import { capitalised } from '../primitives/encoding/wording.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { suggestion } from '../primitives/schema/nearest.ts';
import type { DevicesFile } from './devices-file.ts';
import type { Playbook } from './model.ts';

export interface BindRequest {
  readonly playbook: Pick<Playbook, 'devices'>;
  readonly file: Pick<DevicesFile, 'path' | 'devices'>;
  /** Maps roles to device names, from `--device`. */
  readonly overrides: Readonly<Record<string, string>>;
}

/**
 * Finds the device for each role of a playbook: the device with the name of the role, or the one in `overrides`. Throws
 * `device-unknown` with the problems of all roles.
 */
export function bindDevices({ playbook, file, overrides }: BindRequest): Map<string, DeviceSettings> {
  const problems: string[] = [];
  const roles = Object.keys(playbook.devices);
  for (const role of Object.keys(overrides)) {
    if (!roles.includes(role))
      problems.push(`the playbook has no device ${role}${inBrackets(suggestion(role, roles))}`);
  }
  const bound = new Map<string, DeviceSettings>();
  const missing: string[] = [];
  for (const [role, adapter] of Object.entries(playbook.devices)) {
    const name = Object.hasOwn(overrides, role) ? (overrides[role] ?? role) : role;
    const settings = Object.hasOwn(file.devices, name) ? file.devices[name] : undefined;
    if (settings === undefined) missing.push(name);
    else if (!isKind(settings, adapter)) {
      problems.push(
        `the playbook needs ${adapter} as ${role}, but the device ${name} has the adapter ${settings.adapter}`,
      );
    } else bound.set(role, settings);
  }
  if (missing.length > 0) {
    const names = Object.keys(file.devices);
    const known = missing.length === 1 ? suggestion(String(missing[0]), names) : `known: ${names.join(', ')}`;
    problems.push(`the devices file ${file.path} has no device ${missing.join(' and no device ')}${inBrackets(known)}`);
  }
  if (problems.length === 0) return bound;
  const text = problems.join('; ');
  // A role without a device of its name can take one with any name.
  const choice = missing.filter((name) => roles.includes(name)).map((role) => ` --device ${role}=NAME`);
  const hint = `Choose devices of the devices file with${choice.join('')}, or rename them there.`;
  throw new KeyferryError('device-unknown', `${capitalised(text)}.`, {
    hint: choice.length === 0 ? renamedHint(roles, overrides, missing) : hint,
  });
}

/** A run knows its devices by the names that they had in its plan, and `migrate` and `retire` refuse `--device`. */
function renamedHint(
  roles: readonly string[],
  overrides: BindRequest['overrides'],
  missing: readonly string[],
): string | undefined {
  const options = roles
    .filter((role) => missing.includes(overrides[role] ?? role))
    .map((role) => `--device ${role}=NAME`);
  if (options.length === 0) return undefined;
  return `Add the device to the devices file. If you have renamed it, give it its former name, or pass ${options.join(' ')} to run, resume or verify.`;
}

const inBrackets = (hint: string | undefined): string => (hint === undefined ? '' : ` (${hint})`);
