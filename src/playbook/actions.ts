/**
 * Finds the action that a step names, for example `cluster.unwrap-key`, in the adapters of the playbook's devices and
 * among the built-in actions.
 */

import type { ActionSpec } from '../device/action-spec.ts';
import type { AdapterSpec } from '../device/adapter.ts';
import { BUILT_IN_ROLES, builtInSpecs, VERIFY } from '../device/built-in/built-ins.ts';
import type { FilesAdapter } from '../device/built-in/files-adapter.ts';
import { CONTRACTS, isContract } from '../device/kit/contracts.ts';
import { suggestion } from '../primitives/schema/nearest.ts';
import type { Playbook } from './model.ts';
import { entriesOf, fieldOf, fromJson, itemsOf, type Problems, type SourceNode, textOf } from './source-tree.ts';
import { RESERVED_ROLES } from './symbols.ts';

export interface Roles {
  /** Maps roles to adapters. Null if the declaration of the role has an error, which has been reported already. */
  readonly devices: ReadonlyMap<string, AdapterSpec | null>;
  readonly files: FilesAdapter | undefined;
}

export interface ActionCallSite {
  readonly target: string;
  readonly action: string;
  readonly spec: ActionSpec;
}

type Call = Pick<ActionCallSite, 'target' | 'action'>;

function callOf(text: string): Call {
  const dot = text.indexOf('.');
  return { target: text.slice(0, dot), action: text.slice(dot + 1) };
}

/** Returns every `do` of a playbook that has not been checked yet, so that the code for its actions can be loaded. */
export function callsIn(node: SourceNode | undefined): readonly Call[] {
  const text = textOf(fieldOf(node, 'do'));
  const inner = [...itemsOf(node), ...entriesOf(node).map(({ value }) => value)].flatMap(callsIn);
  return text === undefined ? inner : [callOf(text), ...inner];
}

/** Returns the names of the actions that a playbook asks of devices and files. */
export const actionsIn = (playbook: SourceNode | undefined): readonly string[] =>
  callsIn(playbook).flatMap(({ target, action }) => (target === VERIFY ? [] : [action]));

export const actionsOf = ({ document, name }: Playbook): readonly string[] => actionsIn(fromJson(document, name));

export function readRoles(
  node: SourceNode | undefined,
  adapters: Readonly<Record<string, AdapterSpec>>,
  problems: Problems,
): Roles['devices'] {
  const roles = new Map<string, AdapterSpec | null>();
  for (const { key, keyPlace, value } of entriesOf(node)) {
    if (RESERVED_ROLES.includes(key)) {
      problems.add(
        keyPlace,
        `${key} is the name of built-in actions and cannot be the name of a device`,
        'choose another name',
      );
    }
    const adapter = textOf(value);
    const known: typeof adapters = isContract(adapter) ? CONTRACTS : adapters;
    const spec = adapter !== undefined && Object.hasOwn(known, adapter) ? known[adapter] : undefined;
    if (adapter !== undefined && spec === undefined) {
      problems.add(
        value.place,
        `unknown adapter ${adapter}`,
        suggestion(adapter, [...Object.keys(adapters), ...Object.keys(CONTRACTS)]),
      );
    }
    roles.set(key, spec ?? null);
  }
  return roles;
}

/**
 * Returns undefined if the action does not exist. This is reported as a problem, unless the declaration of the device
 * already has one.
 */
export function readAction(step: SourceNode, roles: Roles, problems: Problems): ActionCallSite | undefined {
  const node = fieldOf(step, 'do');
  const text = textOf(node);
  if (node === undefined || node.kind === 'broken') return undefined;
  if (node.kind !== 'scalar' || text === undefined || !/^[^.]+\.[^.]+$/.test(text)) {
    problems.add(node.place, 'do must name a device and its action', 'write for example: cluster.unwrap-key');
    return undefined;
  }
  const { target, action } = callOf(text);
  const builtIn = BUILT_IN_ROLES.includes(target) ? builtInSpecs(target, roles.files) : undefined;
  const role = roles.devices.get(target);
  if (builtIn === undefined && role === null) return undefined;
  if (builtIn === undefined && role === undefined) {
    problems.add(
      node.place,
      `the playbook has no device ${target}`,
      suggestion(target, [...roles.devices.keys(), ...BUILT_IN_ROLES]),
    );
    return undefined;
  }
  const actions = builtIn ?? role?.actions ?? {};
  const spec = Object.hasOwn(actions, action) ? actions[action] : undefined;
  if (spec === undefined) {
    const owner = builtIn === undefined ? `${target} (${role?.name ?? ''})` : target;
    problems.add(
      node.at(target.length + 1),
      `${owner} has no action ${action}`,
      suggestion(action, Object.keys(actions)),
    );
    return undefined;
  }
  return { target, action, spec };
}
