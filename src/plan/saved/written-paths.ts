/** Lists the files that the run of a plan would write, replace or delete. */

import { join } from 'node:path';
import { FILES } from '../../device/built-in/built-ins.ts';
import type { Playbook, Scope, Step } from '../../playbook/model.ts';
import { inputsFor } from '../../records/plans/decision.ts';
import type { Plan, PlanItem } from '../../records/plans/model.ts';
import { itemScope, keyScope } from '../selection/sources.ts';
import { isTemplateKnown, mayRun, templateReferences, templateValue } from '../steps/preview-arguments.ts';

export function* writtenPaths({ head: { inputs }, items }: Plan, playbook: Playbook): Iterable<string> {
  const common = { inputs, steps: {} };
  for (const step of playbook.each.filter(writesFiles))
    for (const item of items) yield* pathsOf(step, scopeOf(item, common, playbook));
  for (const step of [...playbook.prepare, ...playbook.afterEach, ...playbook.finally]) yield* pathsOf(step, common);
}

export const writesFiles = (step: Step): boolean => writtenArguments(step).length > 0;

function scopeOf({ source }: PlanItem, common: Scope, { over }: Playbook): Scope {
  if (source.kind === 'file') return { item: itemScope(source), ...common };
  const key = keyScope(source.record, over?.kind === 'keys' ? over.from : '', source);
  return { key, ...common, inputs: inputsFor(common.inputs, source) };
}

/** An action that creates an object on a device only reads its file, for example a certificate. */
function writtenArguments({ target, spec }: Step): readonly string[] {
  if (spec.effect === 'read') return [];
  const subjects = target === FILES || spec.effect !== 'create' ? ['path', 'file', 'token'] : [];
  return [...new Set([...subjects, ...(spec.unique ?? [])])].filter((name) => {
    const shape = spec.input.fields[name]?.shape;
    return shape?.kind === 'string' && shape.format === 'path';
  });
}

function* pathsOf(step: Step, scope: Scope): Iterable<string> {
  for (const name of writtenArguments(step)) {
    const template = step.with[name];
    if (template === undefined || !mayRun(step, scope)) continue;
    if (isTemplateKnown(template, scope)) {
      yield String(templateValue(template, scope));
      continue;
    }
    // Only the run will know the whole path. It may lead into each input that it names, or to the file of the item.
    for (const reference of templateReferences(template))
      if (reference.kind === 'input') yield join(String(scope.inputs[reference.name]), '*');
    if (scope.item !== undefined) yield scope.item.path;
  }
}
