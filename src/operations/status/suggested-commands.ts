/** Writes the commands that the overview suggests, with the names of this folder's devices. */

import { canReencryptFiles, canSwitchOffKeys } from '../../device/migration-abilities.ts';
import type { AssessedKey } from '../../gate/assessment/assessed-key.ts';
import type { ShippedName } from '../../playbook/shipped.ts';
import { quoted } from '../../primitives/encoding/shell-word.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import type { NamedDevice, Witness } from '../../records/ledger/facts.ts';

/** The folder of a handover. It stands for the HSM at the other place, and has no keys of its own. */
export const PARCEL = 'parcel';

/** The devices between which a key moves, and the labels that the run selected. */
export interface Route {
  readonly source: NamedDevice;
  readonly target: NamedDevice | undefined;
  readonly prefix: string | undefined;
}

/** Keys with the same route. One command can process them together. */
export interface Group {
  readonly route: Route;
  readonly keys: readonly AssessedKey[];
}

export function routeOf({ devices, prefix }: Pick<Witness, 'devices' | 'prefix'>, serial: string, to?: string): Route {
  const source = devices.find((device) => device.serial === serial) ?? { name: serial, adapter: '', serial };
  const target = devices.find((device) => device.serial === to) ?? devices.find((device) => device.serial !== serial);
  return { source, target, prefix };
}

export function groupsOf(placed: readonly AssessedKey[]): readonly Group[] {
  const routes = new Map<string, Route>();
  const groups = new Map<string, AssessedKey[]>();
  for (const key of placed) {
    const { serial } = key.view.locator;
    const { by = { devices: key.ledger.devices.get(serial)?.by.devices ?? [] }, to } = key.journey;
    const route = routeOf(by, serial, to);
    const name = JSON.stringify([route.source.name, route.target?.name, route.prefix]);
    routes.set(name, route);
    addTo(groups, name, key);
  }
  return [...routes].map(([name, route]) => ({ route, keys: groups.get(name) ?? [] }));
}

export const isBetweenHsms = ({ source, target }: Route): boolean =>
  source.adapter !== PARCEL && target !== undefined && canReencryptFiles(source, target);

/** Vault keeps its keys itself, unlike AWS KMS, which may need the old key again. */
export function endsInRetirement({ source, target }: Route): boolean {
  if (source.adapter === PARCEL || target === undefined || !canSwitchOffKeys(source)) return false;
  return target.adapter === 'vault' || canSwitchOffKeys(target);
}

/**
 * The playbooks that come with keyferry call their devices `source` and `target`, and the folder of a handover
 * `parcel`.
 */
export function devicesOf({ source, target }: Route, receiver: 'target' | 'parcel' = 'target'): string {
  const roles = [
    ['source', source.name],
    [receiver, target?.name ?? receiver],
  ];
  return roles.flatMap(([role, name]) => (role === name ? [] : [` --device ${quoted(`${role}=${name}`)}`])).join('');
}

export const inputOf = (name: string, value: string | undefined): string =>
  value === undefined ? '' : ` -i ${quoted(`${name}=${value}`)}`;

export const surveyOf = ({ source, target }: Route): string =>
  `survey ${quoted(source.name)}${target === undefined || target.adapter === PARCEL ? '' : ` --to ${quoted(target.name)}`}`;

/** Returns null if no other device is known. */
export function checkOf(old: NamedDevice, devices: readonly (NamedDevice | undefined)[]): string | null {
  const others = devices.flatMap((device) =>
    device === undefined || device.serial === old.serial ? [] : quoted(device.name),
  );
  return others.length === 0 ? null : `check ${quoted(old.name)} ${others.join(' ')}`;
}

/** Many playbooks refuse to run without a prefix, and an empty one selects all keys. */
export const playbookFor = (name: ShippedName, route: Route, more = ''): string =>
  `${name}${devicesOf(route)}${inputOf('prefix', route.prefix ?? '')}${more}`;

/** The operator replaces NAME. keyferry refuses the placeholder. */
export const NOTHING_ELSE = inputOf('elsewhere', 'No other data needs the old keys, says the NAME team');
