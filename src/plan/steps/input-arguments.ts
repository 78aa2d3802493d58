/** Finds an input that does not fit the argument which it sets, before any device is opened. */

import type { Json, Playbook, Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { orError } from '../../primitives/errors/or-error.ts';
import { valueProblem } from '../../primitives/schema/check-value.ts';
import { mayRun, templateReferences, templateValue } from './preview-arguments.ts';

type Inputs = Readonly<Record<string, Json>>;

/** Throws `input-invalid`. The playbook must be bound to its devices, because their actions declare the arguments. */
export function requireFittingInputs(playbook: Playbook, inputs: Inputs): void {
  const { prepare, each, afterEach, finally: last } = playbook;
  for (const step of [...prepare, ...each, ...afterEach, ...last]) {
    // The plan reports a condition that cannot be evaluated.
    if (orError(() => mayRun(step, { inputs, steps: {} })) !== true) continue;
    for (const argument of Object.keys(step.with)) requireFit(step, argument, playbook, inputs);
  }
}

function requireFit(step: Step, argument: string, playbook: Playbook, inputs: Inputs): void {
  const [template, shape] = [step.with[argument], step.spec.input.fields[argument]?.shape];
  if (template === undefined || shape === undefined) return;
  const references = templateReferences(template);
  // `inputs` has no secrets, so no message can show one.
  const names = references.flatMap((each) => (each.kind === 'input' && each.name in inputs ? each.name : []));
  // A default that does not fit is a mistake of the playbook.
  const given = [...new Set(names)].filter((name) => inputs[name] !== playbook.inputs[name]?.default);
  if (names.length < references.length || given.length === 0) return;
  const value = orError(() => templateValue(template, { inputs, steps: {} }));
  if (!(value instanceof KeyferryError) && valueProblem(value, shape) === undefined) return;
  const typed = given.map((name) => `${name}=${inputs[name]}`).join(' with ');
  const meaning = shape.description === undefined ? '' : ` It sets the argument "${argument}": ${shape.description}.`;
  throw new KeyferryError(
    'input-invalid',
    `The input ${typed} is not valid for ${step.action}; nothing was done.${meaning}`,
    {
      hint: 'Correct the input, after -i or under inputs in the migration.',
    },
  );
}
