/** Gives the steps of a playbook the actions of the real adapters, where its roles ask only for contracts. */

import type { AdapterSpec } from '../device/adapter.ts';
import { CONTRACTS, HINTS, isContract, OPTIONAL_ACTIONS } from '../device/kit/contracts.ts';
import { INSIDE_ACTIONS, SET_USAGE } from '../device/kit/kek-contract.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import type { Playbook, RollbackCall, Scope, Step, Template } from './model.ts';

/** Returns the roles that ask for a contract. */
export const contractRoles = ({ devices }: Pick<Playbook, 'devices'>): readonly string[] =>
  Object.keys(devices).filter((role) => isContract(devices[role]));

/** The contracts say what their actions do, whichever adapter carries them out. */
export const isInContract = ({ action }: Step): boolean =>
  Object.values(CONTRACTS).some(({ actions }) => Object.hasOwn(actions, action));

/**
 * `adapters` maps the roles with contracts to the adapters of their devices. Throws `capability-missing` if the
 * playbook sets an argument that a device would ignore.
 */
export function bindContracts(
  playbook: Playbook,
  adapters: ReadonlyMap<string, AdapterSpec>,
  inputs: Scope['inputs'],
): Playbook {
  if (adapters.size === 0) return playbook;
  const bindCall = <Call extends RollbackCall>(call: Call): Call => {
    const { target, action } = call;
    const adapter = adapters.get(target);
    if (adapter === undefined) return call;
    const spec = adapter.actions[action] ?? adapter.actions[OPTIONAL_ACTIONS.get(action) ?? ''];
    if (spec === undefined) throw lacking(`The adapter ${adapter.name} of ${target} has no action ${action}`);
    const args = Object.entries(call.with).filter(([name, template]) => {
      if (Object.hasOwn(spec.input.fields, name)) return true;
      const usual = call.spec.input.fields[name]?.default;
      if (HINTS[action]?.includes(name) === true || isEmpty(template, inputs, usual)) return false;
      throw lacking(
        `The playbook sets ${name} for ${target}.${action}, and the adapter ${adapter.name} does not have it`,
      );
    });
    return {
      ...call,
      action: Object.hasOwn(adapter.actions, action) ? action : spec.name,
      spec,
      with: Object.fromEntries(args),
    };
  };
  const bindStep = (step: Step): Step => {
    const bound = bindCall(step);
    return {
      ...bound,
      rollback: step.rollback && bindCall(step.rollback),
      exposesPlaintext: bound.spec.exposes === 'plaintext',
    };
  };
  const isLeftOut = ({ target, action }: Step): boolean =>
    OPTIONAL_ACTIONS.get(action) === null &&
    adapters.has(target) &&
    adapters.get(target)?.actions[action] === undefined;
  const [prepare = [], each = [], afterEach = [], last = []] = [
    playbook.prepare,
    playbook.each,
    playbook.afterEach,
    playbook.finally,
  ].map((steps) =>
    withoutNeedless(steps, playbook, adapters, inputs)
      .filter((step) => !isLeftOut(step))
      .map(bindStep),
  );
  const deviceActions = adapters.get(playbook.canary?.target ?? '')?.actions;
  const canary = playbook.canary && { ...bindStep(playbook.canary), ...(deviceActions && { deviceActions }) };
  const kept = new Set([...prepare, ...each, ...afterEach, ...last].map(({ id }) => id));
  const written = [...playbook.prepare, ...playbook.each, ...playbook.afterEach, ...playbook.finally];
  return {
    ...playbook,
    optionalSteps: written.flatMap(({ id }) => (kept.has(id) ? [] : id)),
    devices: { ...playbook.devices, ...Object.fromEntries([...adapters].map(([role, { name }]) => [role, name])) },
    ...{ prepare, canary, each, afterEach, finally: last },
    exposesPlaintext: [canary, ...prepare, ...each, ...afterEach, ...last].some((step) => step?.exposesPlaintext),
  };
}

/** Leaves out the steps that a `kek-holder` need not have. See src/device/kit/kek-contract.ts. */
function withoutNeedless(
  steps: readonly Step[],
  { devices }: Playbook,
  adapters: ReadonlyMap<string, AdapterSpec>,
  inputs: Scope['inputs'],
): readonly Step[] {
  const roles = Object.keys(devices).filter((role) => devices[role] === 'kek-holder');
  const lacks = (role: string, action: string): boolean =>
    roles.includes(role) && adapters.has(role) && adapters.get(role)?.actions[action] === undefined;
  if (!roles.some((role) => lacks(role, 'rewrap-key'))) return steps;
  const isInside = ({ target, action }: Step): boolean => roles.includes(target) && INSIDE_ACTIONS.includes(action);
  const inside = steps.filter(isInside).map(({ id }) => id);
  const takesOutput = (template: Template): boolean =>
    template.kind === 'expression' &&
    template.expression.references.some((each) => each.kind === 'step' && inside.includes(each.step));
  const isNeedless = (step: Step): boolean => {
    const { target, action, when } = step;
    if (action !== SET_USAGE.name) return isInside(step) || Object.values(step.with).some(takesOutput);
    return lacks(target, action) && when !== null && isEmpty({ kind: 'expression', expression: when }, inputs, false);
  };
  // A migration puts its quorum on the first step. The steps that still change a device must wait for it.
  const least = Math.max(0, ...steps.filter(isNeedless).map(({ approval }) => approval?.quorum ?? 0));
  const raised = (step: Step): Step =>
    step.approval === null
      ? step
      : { ...step, approval: { ...step.approval, quorum: Math.max(least, step.approval.quorum) } };
  return steps.filter((step) => !isNeedless(step)).map(raised);
}

const lacking = (what: string): KeyferryError =>
  new KeyferryError('capability-missing', `${what}; nothing was done.`, {
    hint: 'Leave out the input or argument, or choose another device.',
  });

/** True if the argument asks for nothing, whatever key the step gets. `usual` is its default. */
function isEmpty(template: Template, inputs: Scope['inputs'], usual: unknown): boolean {
  const empty: readonly unknown[] = ['', false, usual ?? ''];
  if (template.kind === 'literal') return empty.includes(template.value);
  if (template.kind !== 'expression') return false;
  const { expression } = template;
  if (!expression.references.every((each) => each.kind === 'input' && Object.hasOwn(inputs, each.name))) return false;
  return empty.includes(expression.evaluate({ inputs, steps: {} }));
}
