/**
 * Computes the arguments of a step before the run. At that time, the inputs and the item's key are known, but not the
 * secrets and most outputs of other steps. If any part of an argument is unknown, the whole argument becomes NotYet. So
 * devices need not search maps and lists for missing values.
 */
import { notYet } from '../../device/adapter.ts';
import type { Expression, Reference, Scope, Step, Template } from '../../playbook/model.ts';
import type { ValueType } from '../../primitives/schema/shape.ts';

export function isKnown(reference: Reference, scope: Scope): boolean {
  switch (reference.kind) {
    case 'input':
      return Object.hasOwn(scope.inputs, reference.name);
    case 'step':
      return scope.steps[reference.step]?.[reference.output] !== undefined;
    case 'key':
      return scope.key !== undefined;
    case 'item':
      return scope.item !== undefined;
    case 'count':
      return scope.counts !== undefined;
  }
}

export const isExpressionKnown = (expression: Expression, scope: Scope): boolean =>
  expression.references.every((reference) => isKnown(reference, scope));

/** Evaluating such an expression would only create an error, which is slow, and would do so for each item. */
function isUnknownOutput({ source, references: [first] }: Expression, scope: Scope): boolean {
  return first?.kind === 'step' && source === `steps.${first.step}.${first.output}` && !isKnown(first, scope);
}

/** Returns all references in a template. */
export function templateReferences(template: Template): readonly Reference[] {
  switch (template.kind) {
    case 'literal':
      return [];
    case 'expression':
      return template.expression.references;
    case 'text':
      return template.parts.flatMap((part) => (typeof part === 'string' ? [] : part.references));
    case 'map':
      return Object.values(template.entries).flatMap(templateReferences);
    case 'list':
      return template.items.flatMap(templateReferences);
  }
}

/** Results of `namedSteps`, which is called for every step of every item. */
const NAMED_STEPS = new WeakMap<Step, readonly string[]>();

/** Returns the ids of the steps whose outputs this step uses, in its condition or its arguments. */
export function namedSteps(step: Step): readonly string[] {
  const cached = NAMED_STEPS.get(step);
  if (cached !== undefined) return cached;
  const steps = stepsIn([...Object.values(step.with).flatMap(templateReferences), ...(step.when?.references ?? [])]);
  NAMED_STEPS.set(step, steps);
  return steps;
}

export const stepsIn = (references: readonly Reference[]): readonly string[] => [
  ...new Set(references.flatMap((reference) => (reference.kind === 'step' ? [reference.step] : []))),
];

export const isTemplateKnown = (template: Template, scope: Scope): boolean =>
  templateReferences(template).every((reference) => isKnown(reference, scope));

/**
 * Evaluates a template whose references are all known. Throws KeyferryError `argument-invalid` if an expression fails.
 */
export function templateValue(template: Template, scope: Scope): unknown {
  switch (template.kind) {
    case 'literal':
      return template.value;
    case 'expression':
      return template.expression.evaluate(scope);
    case 'text':
      return template.parts.map((part) => (typeof part === 'string' ? part : String(part.evaluate(scope)))).join('');
    case 'map':
      return Object.fromEntries(
        Object.entries(template.entries).map(([name, entry]) => [name, templateValue(entry, scope)]),
      );
    case 'list':
      return template.items.map((item) => templateValue(item, scope));
  }
}

function templateType(template: Template): ValueType {
  switch (template.kind) {
    case 'literal':
      return 'any';
    case 'expression':
      return template.expression.type;
    case 'text':
      return 'string';
    case 'map':
    case 'list':
      return template.kind;
  }
}

/** Returns the arguments by name, including the defaults that the action declares. */
export function previewArguments(step: Pick<Step, 'with' | 'spec'>, scope: Scope): Record<string, unknown> {
  const args: Record<string, unknown> = {};
  const { fields } = step.spec.input;
  for (const name in fields) {
    const value = fields[name]?.default;
    if (value !== undefined) args[name] = value;
  }
  for (const [name, template] of Object.entries(step.with)) {
    args[name] = isTemplateKnown(template, scope) ? templateValue(template, scope) : notYet(templateType(template));
  }
  return args;
}

/**
 * Returns false only if the condition is certainly false, whatever values the run will find. For example, `key.type ==
 * "aes" && false` is false even before the key is known.
 */
export function mayRun(step: Pick<Step, 'when'>, scope: Scope): boolean {
  if (step.when === null || isUnknownOutput(step.when, scope)) return true;
  try {
    return step.when.evaluate(scope) === true;
  } catch (error) {
    // The expression failed because it needs a value that only the run will know. The step may run.
    if (isExpressionKnown(step.when, scope)) throw error;
    return true;
  }
}
