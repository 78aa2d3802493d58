/**
 * Finds the devices for playbooks that call them `source` and `target`, if the devices file has other names: the
 * devices between which earlier runs in this folder have moved keys.
 */

import { isKind } from '../../device/adapter.ts';
import { losesKeys } from '../../plan/plan-findings.ts';
import type { DevicesFile } from '../../playbook/devices-file.ts';
import type { Json, Playbook } from '../../playbook/model.ts';
import { pinnedDocument } from '../../records/plans/digest.ts';
import type { PlanHead } from '../../records/plans/model.ts';
import type { Caller, SessionOptions } from '../caller.ts';
import { usualMigration } from './find-project.ts';
import { runsIn } from './find-run.ts';
import { readRun } from './read-run.ts';

type Roles = Readonly<Record<string, string>>;

const ROLES = ['source', 'target'];

/**
 * Returns no roles if the operator has named a device, if runs disagree, or if the playbook retires or destroys keys:
 * people must name their devices.
 */
export async function rolesOfEarlierRuns(
  caller: Caller,
  playbook: Playbook,
  { file, options }: { readonly file: DevicesFile; readonly options: SessionOptions },
): Promise<Roles> {
  const roles = ROLES.filter((role) => Object.hasOwn(playbook.devices, role));
  const isNamed = ROLES.some((role) => Object.hasOwn(file.devices, role) || Object.hasOwn(options.device, role));
  if (roles.length === 0 || isNamed || losesKeys(playbook)) return {};
  const found = new Map<string, { readonly run: string; readonly names: Roles }>();
  for (const run of await runsIn(options.home)) {
    // A run that cannot be read may have used other devices, so its error ends the search.
    const names = await readRun(options.home, run, async (journal) => rolesIn(journal.head().plan as PlanHead)).catch(
      () => null,
    );
    if (names === null) return {};
    const key = JSON.stringify(names);
    if (names.source !== undefined && !found.has(key)) found.set(key, { run, names });
  }
  const [first, ...others] = found.values();
  if (first === undefined || others.length > 0) return {};
  const names = Object.fromEntries(roles.map((role) => [role, first.names[role] ?? '']));
  const isFit = Object.entries(names).every(([role, name]) => {
    const settings = Object.hasOwn(file.devices, name) ? file.devices[name] : undefined;
    return settings !== undefined && isKind(settings, playbook.devices[role]);
  });
  if (!isFit) return {};
  const text = Object.entries(names).map(([role, name]) => `${name} as ${role}`);
  await caller.notice(`Using ${text.join(' and ')}, as in run ${first.run}.`);
  return names;
}

/**
 * Some playbooks have roles such as `token` and `account`. If no device has such a name, the role means the device of
 * the migration that has exactly its adapter.
 */
export function rolesOfMigration(playbook: Playbook, file: DevicesFile, options: SessionOptions): Roles {
  const open = Object.keys(playbook.devices).filter(
    (role) => !ROLES.includes(role) && !Object.hasOwn(file.devices, role),
  );
  const migration = open.length === 0 || losesKeys(playbook) ? undefined : usualMigration(options);
  const names = migration === undefined ? [] : [migration.from, migration.to];
  const pairs = open.flatMap((role) => {
    const [name, ...others] = names.filter((each) => file.devices[each]?.adapter === playbook.devices[role]);
    const isOnlyRole = Object.values(playbook.devices).filter((kind) => kind === playbook.devices[role]).length === 1;
    return name === undefined || others.length > 0 || !isOnlyRole ? [] : [[role, name]];
  });
  return Object.fromEntries(pairs);
}

/** Returns no roles for a run that did not work on the keys of exactly one device and on one other device. */
function rolesIn(plan: PlanHead): Roles {
  const from = fieldOf(fieldOf(pinnedDocument(plan), 'keys'), 'from');
  const source = plan.devices.find(({ role }) => role === from)?.name;
  const [target, ...others] = plan.devices.filter(({ role }) => role !== from);
  if (source === undefined || target === undefined || others.length > 0 || target.name === source) return {};
  return { source, target: target.name };
}

const fieldOf = (value: Json | undefined, name: string): Json | undefined =>
  typeof value === 'object' && value !== null && !Array.isArray(value)
    ? (value as Readonly<Record<string, Json>>)[name]
    : undefined;
