/**
 * Checks parsed YAML against a shape and reports every problem with its place: unknown fields, missing fields and
 * values of the wrong type. Returns the plain value, with defaults for absent fields.
 */

import { patternMessage, valueProblem } from '../primitives/schema/check-value.ts';
import { describeShape } from '../primitives/schema/describe-shape.ts';
import { nearest, suggestion } from '../primitives/schema/nearest.ts';
import type { ObjectShape, Shape } from '../primitives/schema/shape.ts';
import { type MapNode, Problems, type ScalarNode, type SourceNode, toJson } from './source-tree.ts';

export interface ShapeCheck {
  readonly problems: Problems;
  /** Shapes that are checked by other code and skipped here. */
  readonly elsewhere?: ReadonlySet<Shape>;
  /**
   * Reads a value of an opaque type, for example the reference to a secret. Without this function, opaque values are
   * reported as problems.
   */
  readonly opaque?: (node: SourceNode, type: 'key' | 'artifact' | 'secret', problems: Problems) => unknown;
  readonly path?: (text: string) => string;
}

/** Returns the checked value. Do not use it if a problem was reported. */
export function checkShape(node: SourceNode, shape: Shape, check: ShapeCheck): unknown {
  if (node.kind === 'broken' || check.elsewhere?.has(shape) === true) return undefined;
  switch (shape.kind) {
    case 'object':
      return node.kind === 'map' ? checkObject(node, shape, check) : wrongKind(node, shape, check);
    case 'map':
      return node.kind === 'map' ? checkMap(node, shape, check) : wrongKind(node, shape, check);
    case 'list':
      return node.kind === 'list'
        ? node.items.map((item) => checkShape(item, shape.of, check))
        : wrongKind(node, shape, check);
    case 'opaque':
      if (check.opaque !== undefined) return check.opaque(node, shape.type, check.problems);
      check.problems.add(
        node.place,
        `${describeShape(shape)} cannot be written as a literal`,
        'use the output of a step: "${{ steps.… }}"',
      );
      return undefined;
    case 'union':
      return checkUnion(node, shape.of, shape, check);
    default:
      return node.kind === 'scalar' ? checkScalar(node, shape, check) : wrongKind(node, shape, check);
  }
}

function checkScalar(node: ScalarNode, shape: Shape, check: ShapeCheck): unknown {
  const value = node.value;
  if (value === null) {
    check.problems.add(node.place, `a value is missing: ${describeShape(shape)}`);
    return undefined;
  }
  const problem = valueProblem(value, shape);
  if (problem === undefined) {
    const isPath = shape.kind === 'string' && shape.format !== undefined && typeof value === 'string';
    return isPath && check.path !== undefined ? check.path(value) : value;
  }
  if (shape.kind === 'string' && typeof value !== 'string') {
    check.problems.add(node.place, `must be text, but YAML reads this as ${kindOf(value)}`, 'put it in quotes');
  } else if (shape.kind === 'string') {
    check.problems.add(node.place, patternMessage(shape));
  } else if (shape.kind === 'enum') {
    const isQuoted = typeof value === 'string' && shape.values.some((each) => each !== value && String(each) === value);
    check.problems.add(
      node.place,
      isQuoted
        ? `${JSON.stringify(value)} is text, not a number`
        : `${JSON.stringify(value)} is not ${describeShape(shape)}`,
      isQuoted ? 'remove the quotes' : didYouMean(String(value), shape.values),
    );
  } else if (
    typeof value === 'string' &&
    (shape.kind === 'integer' || shape.kind === 'number' || shape.kind === 'boolean')
  ) {
    check.problems.add(node.place, problem, node.isPlain ? undefined : 'remove the quotes');
  } else {
    check.problems.add(node.place, problem);
  }
  return undefined;
}

function checkObject(node: MapNode, shape: ObjectShape, check: ShapeCheck): Record<string, unknown> {
  const values: Record<string, unknown> = {};
  for (const { key, keyPlace, value } of node.entries) {
    const field = Object.hasOwn(shape.fields, key) ? shape.fields[key] : undefined;
    if (field === undefined) {
      check.problems.add(keyPlace, `unknown field ${key}`, suggestion(key, Object.keys(shape.fields)));
      continue;
    }
    values[key] = checkShape(value, field.shape, check);
  }
  for (const [name, field] of Object.entries(shape.fields)) {
    if (node.entries.some((entry) => entry.key === name)) continue;
    if (field.required === true) check.problems.add(node.place, `${name} is missing`);
    if (field.default !== undefined) values[name] = field.default;
  }
  return values;
}

function checkMap(node: MapNode, shape: Extract<Shape, { kind: 'map' }>, check: ShapeCheck): Record<string, unknown> {
  const pattern = shape.keyPattern === undefined ? undefined : new RegExp(shape.keyPattern);
  const values: Record<string, unknown> = {};
  for (const { key, keyPlace, value } of node.entries) {
    if (pattern !== undefined && !pattern.test(key)) {
      check.problems.add(keyPlace, `${JSON.stringify(key)} is not a valid name`, `names match ${pattern.source}`);
      continue;
    }
    values[key] = checkShape(value, shape.of, check);
  }
  return values;
}

function checkUnion(node: SourceNode, members: readonly Shape[], union: Shape, check: ShapeCheck): unknown {
  if (members.length === 0) return toJson(node);
  const attempts = members.map((member) => {
    const problems = new Problems();
    return { member, problems, value: checkShape(node, member, { ...check, problems }) };
  });
  const fitting = attempts.find((attempt) => attempt.problems.count === 0);
  if (fitting !== undefined) return fitting.value;
  // If only one member has the right kind (map or list), its own problems are more helpful than "none of these".
  const sameKind = attempts.filter(({ member }) => kindOfShape(member) === node.kind);
  const only = sameKind[0];
  if (sameKind.length === 1 && only !== undefined && node.kind !== 'scalar') check.problems.addAll(only.problems);
  else wrongKind(node, union, check);
  return undefined;
}

function wrongKind(node: SourceNode, shape: Shape, check: ShapeCheck): undefined {
  const actual = node.kind === 'scalar' ? kindOf(node.value) : `a ${node.kind}`;
  check.problems.add(node.place, `must be ${describeShape(shape)}, not ${actual}`);
  return undefined;
}

export function kindOfShape(shape: Shape): 'scalar' | 'list' | 'map' {
  if (shape.kind === 'list') return 'list';
  return shape.kind === 'map' || shape.kind === 'object' || shape.kind === 'opaque' ? 'map' : 'scalar';
}

function kindOf(value: string | number | boolean | null): string {
  if (value === null) return 'nothing';
  return typeof value === 'string' ? 'text' : typeof value === 'number' ? 'a number' : 'true or false';
}

/** Returns only the most similar value, because the message lists all values already. */
function didYouMean(name: string, values: readonly (string | number)[]): string | undefined {
  const near = nearest(name, values.map(String));
  return near === undefined ? undefined : `did you mean ${near}?`;
}
