/**
 * Says which steps of a playbook compare the key of an item with its copy. A step can also compare other keys, such as
 * two wrapping keys. It then fails if they differ, but it proves nothing about the copy.
 */
import { arrivalOf } from '../../device/action-spec.ts';
import type { Playbook, Scope, Step, Template } from '../../playbook/model.ts';
import { ROUTES } from '../../playbook/shipped.ts';
import { isKeyOfItem } from './own-keys.ts';
import { mayRun } from './preview-arguments.ts';
import { isKept } from './routes.ts';

type Steps = Pick<Playbook, 'over' | 'each' | 'afterEach'>;

/** The arguments in which actions take the material of a key, or a value that was computed from it. */
const MATERIAL = ['wrapped-key', 'material', 'content', 'proofs', 'fingerprint'];

/** True if the success of this step says that the copy of the item is right. */
export function provesCopy(step: Step, playbook: Steps): boolean {
  const kind = step.spec.role?.kind;
  if (kind === 'compare') return comparedCopy(step, playbook) !== undefined;
  if (kind !== 'prove' && kind !== 'import') return false;
  // A file is its own source, and the action reads it.
  if (playbook.over?.kind !== 'keys') return true;
  const material = MATERIAL.flatMap((name) => step.with[name] ?? []);
  if (!material.every((template) => comesFromItem(template, playbook))) return false;
  if (kind === 'import') return material.length > 0;
  const { key } = step.with;
  // After a rotation, the key of the item itself has the new material.
  const isRotating = playbook.each.some(({ spec }) => spec.establishes === 'service-material');
  return key === undefined || mayBeCopy(key, playbook) || (isRotating && isSourceKey(key, playbook));
}

/** For a comparison of the item's key with its copy, in either order: the name of the argument with the copy. */
export function comparedCopy({ spec: { role }, with: args }: Step, playbook: Steps): string | undefined {
  if (role?.kind !== 'compare') return undefined;
  const [source, target] = [args[role.source], args[role.target]];
  if (isSourceKey(source, playbook) && mayBeCopy(target, playbook)) return role.target;
  return isSourceKey(target, playbook) && mayBeCopy(source, playbook) ? role.source : undefined;
}

/** Returns the step that brings keys to a device, if no step compares them. Keys from files have no source key. */
export function uncomparedArrival(playbook: Steps, scope: Scope): Step | undefined {
  const { over, each, afterEach } = playbook;
  if (over?.kind !== 'keys') return undefined;
  const needsSource = each.some((step) => fillsNewServiceKey(step, playbook));
  const compares = (step: Step): boolean => provesCopy(step, playbook) && (!needsSource || seesSource(step, playbook));
  if ([...each, ...afterEach].some((step) => compares(step) && mayRun(step, scope))) return undefined;
  return each.find(({ spec }) => spec.role?.kind === 'unwrap' || spec.role?.kind === 'import');
}

/** A new key of a service accepts any material. An existing key and its replicas accept only their own. */
function fillsNewServiceKey({ spec, with: args }: Step, playbook: Steps): boolean {
  const creation = spec.establishes === 'service-copy' ? producerOf(args.key, playbook) : undefined;
  return creation?.spec.effect === 'create' && creation.with.key === undefined;
}

/** A step that gets nothing of the source key can only show that the copy works. */
const seesSource = (step: Step, playbook: Steps): boolean =>
  Object.values(step.with).some((template) => comesFromItem(template, playbook));

/**
 * A key service shows nothing of a symmetric key, so the built-in comparison would block it. Returns the advice for a
 * playbook that imports keys into such a service, or undefined for any other playbook.
 */
export function confirmationAdvice({ each, devices }: Playbook): string | undefined {
  const arrival = each.find(({ spec }) => spec.establishes === 'service-copy');
  if (arrival === undefined) return undefined;
  const isClear = arrival.spec.exposes === 'plaintext';
  const action = isClear ? 'confirm-clear-material' : 'confirm-material';
  const route = ROUTES.find(({ to, exposes }) => to === devices[arrival.target] && (exposes !== undefined) === isClear);
  const example = route === undefined ? '' : `; the playbook ${route.name} shows the steps`;
  return `add ${arrival.target}.${action}, which imports the key again to compare it${example}`;
}

/** Returns the step of `each` or `after-each` whose output the argument is. */
function producerOf(template: Template | undefined, { each, afterEach }: Steps): Step | undefined {
  const [reference] = template?.kind === 'expression' ? template.expression.references : [];
  if (reference?.kind !== 'step') return undefined;
  return each.find(({ id }) => id === reference.step) ?? afterEach.find(({ id }) => id === reference.step);
}

/** True if the argument is the key of the item, also after steps have changed that key. */
export function isSourceKey(template: Template | undefined, playbook: Steps): boolean {
  const producer = producerOf(template, playbook);
  if (producer === undefined) return isKeyOfItem(template);
  // An action such as set-attribute returns the key that it has changed.
  return producer.spec.effect === 'change' && isSourceKey(producer.with.key, playbook);
}

/** True for the key of the item, and for what steps have computed from it, such as the wrapped key. */
function comesFromItem(template: Template | undefined, playbook: Steps): boolean {
  const producer = producerOf(template, playbook);
  if (producer === undefined) return isSourceKey(template, playbook);
  const { role } = producer.spec;
  if (role?.kind === 'renew') return true;
  if (arrivalOf(producer.spec) !== null) return false;
  const names = role?.kind === 'wrap' ? [role.payload] : [...MATERIAL, 'key'];
  return names.some((name) => comesFromItem(producer.with[name], playbook));
}

/** Only the run can say which key a search finds. */
export function mayBeCopy(template: Template | undefined, playbook: Steps): boolean {
  const producer = producerOf(template, playbook);
  if (producer === undefined) return false;
  const { spec, target } = producer;
  if (arrivalOf(spec) !== null) return isKept(producer, playbook);
  if (spec.effect === 'change') return mayBeCopy(producer.with.key, playbook);
  if (spec.effect === 'read') return playbook.over?.kind === 'keys' && target !== playbook.over.from;
  // A key service creates an empty key first, and a later step imports the material into it.
  return playbook.each.some(
    (step) => arrivalOf(step.spec) !== null && producerOf(step.with.key, playbook) === producer,
  );
}
