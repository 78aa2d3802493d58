/**
 * The check of all arguments when a call reaches a device. Actions get checked arguments only: no action looks at the
 * type of an argument again.
 */
import { valueProblem } from '../../primitives/schema/check-value.ts';
import type { ArgsOf, LastingArgsOf, ObjectShape } from '../../primitives/schema/shape.ts';
import { isNotYet } from '../adapter.ts';
import type { Arguments } from './action.ts';

/** For previews: true if the playbook sets this argument, but its value will be known only during the run. */
export const isLater = (args: object, name: string): boolean =>
  Object.hasOwn(args, name) && (args as Arguments)[name] === undefined;

/**
 * Returns the arguments of a preview if the plan knows everything except artifacts, secrets and the label, else null.
 * An unknown label becomes an empty text.
 */
export function planArguments<Input extends ObjectShape>(
  { fields }: Input,
  args: Partial<ArgsOf<Input>>,
): LastingArgsOf<Input> | null {
  const known: Arguments = isLater(args, 'label') ? { ...args, label: '' } : args;
  const isWhole = Object.entries(fields).every(
    ([name, field]) =>
      known[name] !== undefined ||
      (field.required !== true && field.default === undefined) ||
      isPerishable(field.shape),
  );
  // `isWhole` proves what TypeScript cannot see: every required argument is present.
  return isWhole ? (known as LastingArgsOf<Input>) : null;
}

/**
 * The purpose decides which required arguments may be missing. perform: none. preview: all. reconcile: artifacts and
 * secrets, which are never stored.
 */
export type Purpose = 'perform' | 'preview' | 'reconcile';

/**
 * Checks the arguments against the shapes that the action declares, and adds defaults. An argument whose value is not
 * known yet becomes a field with the value `undefined`. For an invalid or missing argument, throws the error that
 * `fail` returns.
 */
export function checkedArguments(
  { fields }: ObjectShape,
  args: Arguments,
  purpose: Purpose,
  fail: (message: string) => Error,
): Arguments {
  const checked: Record<string, unknown> = {};
  for (const name in fields) {
    const field = fields[name];
    if (field === undefined) continue;
    const value = args[name] === undefined ? field.default : args[name];
    const isUnknown = value === undefined || (purpose !== 'perform' && isNotYet(value));
    if (!isUnknown) {
      const problem = valueProblem(value, field.shape);
      if (problem !== undefined) throw fail(`the argument "${name}" ${problem}.`);
      checked[name] = value;
      continue;
    }
    const mayLack = purpose === 'preview' || (purpose === 'reconcile' && isPerishable(field.shape));
    if (field.required === true && !mayLack) throw fail(`the argument "${name}" is missing.`);
    if (value !== undefined) checked[name] = undefined;
  }
  return checked;
}

const isPerishable = (shape: ObjectShape['fields'][string]['shape']): boolean =>
  shape.kind === 'opaque' && shape.type !== 'key';
