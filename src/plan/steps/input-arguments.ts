/** Finds an input that does not fit the argument which it sets, before any device is opened. */

import type { Json, Playbook, Step, Template } from '../../playbook/model.ts';
import { capitalised } from '../../primitives/encoding/wording.ts';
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
  const [template, field] = [step.with[argument], step.spec.input.fields[argument]];
  if (template === undefined || field === undefined) return;
  const { shape, mistakesIn } = field;
  const references = templateReferences(template);
  // `inputs` has no secrets, so no message can show one.
  const names = references.flatMap((each) => (each.kind === 'input' && each.name in inputs ? each.name : []));
  // A default that does not fit is a mistake of the playbook.
  const given = [...new Set(names)].filter((name) => inputs[name] !== playbook.inputs[name]?.default);
  const prefix = namePrefixIn(template, inputs);
  if ((names.length < references.length && !prefix) || given.length === 0) return;
  const value = prefix ? `${prefix}name` : orError(() => templateValue(template, { inputs, steps: {} }));
  const mistakes = typeof value === 'string' ? orError(() => mistakesIn?.(value) ?? []) : [];
  const [mistake] =
    mistakes instanceof KeyferryError ? [mistakes.message] : mistakes.map((each) => `${capitalised(each)}.`);
  if (!(value instanceof KeyferryError) && (mistake ?? valueProblem(value, shape)) === undefined) return;
  const typed = given.map((name) => `${name}=${inputs[name]}`).join(' with ');
  const meaning = shape.description === undefined ? '' : ` It sets the argument "${argument}": ${shape.description}.`;
  throw new KeyferryError(
    'input-invalid',
    `The input ${typed} is not valid for ${step.action}; nothing was done.${mistake === undefined ? meaning : ` ${mistake}`}`,
    {
      hint: 'Correct the input, after -i or under inputs in the migration.',
    },
  );
}

/** Returns the input that stands before the name of each key, as `alias_prefix` does. */
function namePrefixIn(template: Template, inputs: Inputs): string | undefined {
  const source = template.kind === 'expression' ? template.expression.source : '';
  const prefix = inputs[/^inputs\.(\w+) \+ key\.plain_name$/.exec(source)?.[1] ?? ''];
  return typeof prefix === 'string' ? prefix : undefined;
}
