/** Finds the keys that a playbook creates for its own work, and says whether it deletes them again. */
import { arrivalOf } from '../../device/action-spec.ts';
import type { Playbook, Scope, Step, Template } from '../../playbook/model.ts';
import { isExpressionKnown, templateReferences } from './preview-arguments.ts';

type Removals = NonNullable<Step['spec']['undo']>;

/** Returns one call for each key object that the step creates. On some devices, a key pair is a single object. */
export const keyRemovals = ({ spec }: Step): Removals =>
  (spec.undo ?? []).filter(({ output }) => spec.effect === 'create' && spec.outputs[output]?.type === 'key');

/** True if the step creates a key that is not only a public key. */
export const createsSecret = ({ spec, with: args }: Step): boolean =>
  spec.effect === 'create' &&
  args['public-key'] === undefined &&
  Object.values(spec.outputs).some(({ type }) => type === 'key');

/** True if the argument is `${{ key }}`. */
export function isKeyOfItem(template: Template | undefined): boolean {
  if (template?.kind !== 'expression') return false;
  return template.expression.type === 'key' && template.expression.references[0]?.kind === 'key';
}

/** An output of a step. */
export interface Origin {
  readonly step: Step;
  readonly output: string;
}

/** Returns undefined unless the argument is exactly one output. */
export function producerIn(template: Template | undefined, playbook: Playbook): Origin | undefined {
  const [reference, ...others] = template?.kind === 'expression' ? template.expression.references : [];
  if (reference?.kind !== 'step' || others.length > 0) return undefined;
  const steps = [...playbook.prepare, ...playbook.each, ...playbook.afterEach, ...playbook.finally];
  const step = steps.find(({ id }) => id === reference.step);
  return step && { step, output: reference.output };
}

/** True if the argument is an output of the step. Without `output`, any output counts. */
export function isOutputOf(template: Template | undefined, step: Step, output?: string): boolean {
  if (template === undefined) return false;
  return templateReferences(template).some(
    (each) => each.kind === 'step' && each.step === step.id && each.output === (output ?? each.output),
  );
}

/**
 * True if the playbook certainly deletes all keys that the step creates. A run marks such keys, and deletes them at its
 * end even if those steps have failed.
 */
export function isAlwaysDeleted(step: Step, playbook: Playbook, inputs: Scope['inputs']): boolean {
  const scope: Scope = { inputs, steps: {} };
  const certain = [...playbook.each, ...playbook.afterEach, ...playbook.finally].filter(
    ({ when }) => when === null || (isExpressionKnown(when, scope) && when.evaluate(scope) === true),
  );
  return keyRemovals(step).every(({ action, argument, output }) =>
    certain.some((deletion) => deletion.action === action && isOutputOf(deletion.with[argument], step, output)),
  );
}

/**
 * True if the step creates a key that only serves to move other keys. A playbook without items can have a wrapping key
 * as its result, as in the first step of a handover.
 */
export function createsTransportKey(step: Step, { over, prepare, each }: Playbook): boolean {
  if (keyRemovals(step).length === 0) return false;
  const { purpose, like } = step.with;
  const isCopyOfItem = arrivalOf(step.spec) !== null && isKeyOfItem(like);
  const isImportOfItem = step.block === 'each' && step.spec.role?.kind === 'import' && over?.kind === 'files';
  if (isCopyOfItem || isImportOfItem) return false;
  const isForWrapping = purpose?.kind === 'literal' && purpose.value === 'wrapping';
  const isUsed = [...prepare, ...each].some((user) => isOutputOf(wrappingKeyOf(user), step));
  return over === null ? isForWrapping && isUsed : isForWrapping || isUsed;
}

function wrappingKeyOf({ spec: { role }, with: args }: Step): Template | undefined {
  if (role?.kind === 'wrap') return args[role.wrappingKey];
  // A key service unwraps into the copy itself.
  return role?.kind === 'unwrap' && role.unwrappingKey !== role.key ? args[role.unwrappingKey] : undefined;
}
