/**
 * Says what a run will use on its devices. Two runs may change one device at the same time if they create different
 * objects there from different source keys. A run needs a device for itself if it retires or deletes keys, or if only
 * the run will know what its new objects are called.
 */

import { arrivalOf } from '../../device/action-spec.ts';
import type { BoundDevice } from '../../device/adapter.ts';
import type { Playbook, Scope, Step, Template } from '../../playbook/model.ts';
import { isKeyRef, labelHex, locatorName, renamed } from '../../primitives/keys/key-record.ts';
import { inputsFor } from '../../records/plans/decision.ts';
import { type DeviceUse, itemName, type PlanItem, type UsedObject } from '../../records/plans/model.ts';
import { itemScope, keyScope } from '../selection/sources.ts';
import { isKnown, isTemplateKnown, mayRun, templateReferences, templateValue } from './preview-arguments.ts';
import { deletesSource, isDeletedAgain, isKept } from './routes.ts';

type Devices = ReadonlyMap<string, BoundDevice>;
type Inputs = Scope['inputs'];

/**
 * Lists the devices that the run changes. Wrapping keys and throw-away keys carry a mark of their run, so they need no
 * device for themselves.
 */
export function deviceUses(playbook: Playbook, devices: Devices, inputs: Inputs): readonly DeviceUse[] {
  const { prepare, canary, each, afterEach } = playbook;
  const scope = { inputs, steps: {} };
  const uses = new Map<BoundDevice, boolean>();
  for (const step of [...prepare, ...(canary === null ? [] : [canary]), ...each, ...afterEach]) {
    const device = devices.get(step.target);
    if (device === undefined || step.spec.effect === 'read' || !mayRun(step, scope)) continue;
    const isExclusive =
      step.spec.role?.kind === 'retire' ||
      deletesSource(step) ||
      (leavesObject(step, playbook) && !isNameKnown(step, scope));
    uses.set(device, uses.get(device) === true || isExclusive);
  }
  return [...uses].map(([device, isExclusive]) => ({ device, isExclusive }));
}

/**
 * Without `item`, lists the objects that `prepare` creates and keeps. With `item`, lists the objects that the run
 * creates for the item, and the source key or file of the item.
 */
export function* usedObjects(
  playbook: Playbook,
  devices: Devices,
  inputs: Inputs,
  item: Pick<PlanItem, 'source' | 'label'> | null,
): Iterable<UsedObject> {
  const { prepare, each, afterEach } = playbook;
  const source = item?.source;
  const scope = scopeOfSource(playbook, inputs, source);
  for (const step of item === null ? prepare : [...each, ...afterEach]) {
    const device = devices.get(step.target);
    if (device === undefined || !leavesObject(step, playbook) || !mayRun(step, scope)) continue;
    const label = item === null ? null : itemName(item);
    if (isNameKnown(step, scope)) for (const name of namesOf(step, scope)) yield { device, name, label };
    if (source !== undefined)
      yield { device, name: `from ${source.kind === 'key' ? locatorName(source.record.locator) : source.path}`, label };
  }
}

/** The values that expressions can use for an item before any step has run. */
export const scopeOfSource = ({ over }: Playbook, inputs: Inputs, source?: PlanItem['source']): Scope => ({
  inputs: source?.kind === 'key' ? inputsFor(inputs, source) : inputs,
  steps: {},
  ...(source?.kind === 'key' && over?.kind === 'keys' ? { key: keyScope(source.record, over.from, source) } : {}),
  ...(source?.kind === 'file' ? { item: itemScope(source) } : {}),
});

/** True if the step creates an object that stays on the device, or gives key material to one. */
function leavesObject(step: Step, playbook: Playbook): boolean {
  if (step.block === 'canary') return false;
  // Without an item, only an object of an earlier step gets new key material.
  const isRenewing = arrivalOf(step.spec) !== null && step.block !== 'prepare';
  if (step.spec.effect !== 'create' && !isRenewing) return false;
  const { prepare, finally: last } = playbook;
  return step.block === 'prepare' ? !isDeletedAgain(step, [...prepare, ...last]) : isKept(step, playbook);
}

/** Arguments that name a new object. An object without `label` gets the label of the key in `like`. */
const namingArguments = ({ spec }: Step): readonly string[] => ['label', 'id', 'username', ...(spec.unique ?? [])];

/** True if the inputs and the item decide the name. */
function isNameKnown(step: Step, scope: Scope): boolean {
  const isFixed = (template: Template): boolean =>
    templateReferences(template).every(
      (reference) => reference.kind === 'key' || reference.kind === 'item' || isKnown(reference, scope),
    );
  const names = namingArguments(step).flatMap((name) => step.with[name] ?? []);
  if (step.with.label === undefined && step.with.like !== undefined) names.push(step.with.like);
  return names.length > 0 && names.every(isFixed);
}

function namesOf(step: Step, scope: Scope): readonly string[] {
  const argument = (name: string): unknown => {
    const template = step.with[name];
    return template !== undefined && isTemplateKnown(template, scope) ? templateValue(template, scope) : undefined;
  };
  const like = argument('like');
  const key = isKeyRef(like) ? renamed(like).locator : undefined;
  const label = argument('label');
  const labelBytes = label === undefined ? (key?.label ?? '') : labelHex(String(label));
  const id = String(argument('id') ?? key?.id ?? '').toLowerCase();
  const names = [`${key?.class ?? ''}/${id}/${labelBytes}`];
  for (const name of ['username', ...(step.spec.unique ?? [])]) {
    const value = argument(name);
    if (value !== undefined) names.push(`${name}=${String(value)}`);
  }
  return names;
}
