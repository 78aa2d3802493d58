/**
 * Compiles the arguments of a step to a `Template`, from which each item gets its own values. Literals are checked
 * against the shape of the action, and expressions by their type. If a value consists of a single `${{ }}`, it keeps
 * the type of the expression. Inside a longer text, an expression must be string, int or bool. If a result contains
 * `${{ }}`, it is not evaluated again.
 */
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { valueProblem } from '../primitives/schema/check-value.ts';
import { describeShape, nameType } from '../primitives/schema/describe-shape.ts';
import { suggestion } from '../primitives/schema/nearest.ts';
import { type ObjectShape, type Shape, type ValueType, valueTypeOf } from '../primitives/schema/shape.ts';
import { checkShape, kindOfShape } from './check-shape.ts';
import { compileExpression, type ExpressionTools } from './expression.ts';
import { type ExpressionPart, findExpressions, hasExpression, type TextPart } from './find-expressions.ts';
import { explainScalar } from './misread-expressions.ts';
import type { Expression, Template } from './model.ts';
import { type JsonValue, type MapNode, Problems, type ScalarNode, type SourceNode } from './source-tree.ts';
import type { View } from './symbols.ts';

export interface TemplateTools extends ExpressionTools {
  readonly view: View;
}

/** Returns undefined if a problem was reported, or if an expression uses a name whose declaration has an error. */
export function compileTemplate(node: SourceNode, shape: Shape, tools: TemplateTools): Template | undefined {
  if (node.kind === 'broken') return undefined;
  if (!holdsExpression(node)) return compileLiteral(node, shape, tools);
  if (node.kind === 'scalar') return compileScalar(node, shape, tools);
  if (shape.kind === 'union' && shape.of.length > 0) return compileUnion(node, shape.of, shape, tools);
  if (node.kind === 'list') {
    if (shape.kind !== 'list' && shape.kind !== 'union') return wrongKind(node, shape, tools);
    const items = node.items.map((item) => compileTemplate(item, shape.kind === 'list' ? shape.of : shape, tools));
    return items.every((item) => item !== undefined) ? { kind: 'list', items } : undefined;
  }
  switch (shape.kind) {
    case 'object':
      return compileFields(node, shape, tools);
    case 'map':
      return compileEntries(node, shape.of, shape.keyPattern, tools);
    case 'union':
      return compileEntries(node, shape, undefined, tools);
    default:
      return wrongKind(node, shape, tools);
  }
}

function holdsExpression(node: SourceNode): boolean {
  switch (node.kind) {
    case 'scalar':
      return typeof node.value === 'string' && hasExpression(node.value);
    case 'list':
      return node.items.some(holdsExpression);
    case 'map':
      return node.entries.some((entry) => holdsExpression(entry.value));
    case 'broken':
      return false;
  }
}

function compileLiteral(node: SourceNode, shape: Shape, tools: TemplateTools): Template | undefined {
  const before = tools.problems.count;
  const value = checkShape(node, shape, { problems: tools.problems });
  // The value is plain JSON, because checkShape only adds defaults.
  return tools.problems.count > before ? undefined : { kind: 'literal', value: value as JsonValue };
}

function compileScalar(node: ScalarNode, shape: Shape, tools: TemplateTools): Template | undefined {
  const text = String(node.value);
  const scan = findExpressions(text);
  if ('problem' in scan) {
    const trap = explainScalar(node);
    if (trap !== undefined) tools.problems.add(node.at(scan.problem.offset), trap.message, trap.hint);
    else tools.problems.add(node.at(scan.problem.offset), scan.problem.message, scan.problem.hint);
    return undefined;
  }
  const only = scan.parts[0];
  if (scan.parts.length === 1 && only?.kind === 'expression') {
    const expression = compilePart(node, only, tools);
    if (expression === undefined || !fits(expression, shape, tools)) return undefined;
    return { kind: 'expression', expression: withValueCheck(expression, shape) };
  }
  return compileText(node, scan.parts, shape, tools);
}

function compileText(
  node: ScalarNode,
  scanned: readonly (TextPart | ExpressionPart)[],
  shape: Shape,
  tools: TemplateTools,
): Template | undefined {
  const parts: (string | Expression)[] = [];
  let isWhole = true;
  for (const part of scanned) {
    if (part.kind === 'text') {
      parts.push(part.text);
      continue;
    }
    const expression = compilePart(node, part, tools);
    if (expression === undefined) isWhole = false;
    else if (expression.type === 'string' || expression.type === 'int' || expression.type === 'bool')
      parts.push(expression);
    else {
      tools.problems.add(
        expression.place,
        `inside a text an expression must be string, int or bool; this one is ${nameType(expression.type)}`,
      );
      isWhole = false;
    }
  }
  if (!isAssignable('string', shape)) {
    tools.problems.add(node.place, `must be ${describeShape(shape)}, not text with expressions in it`);
    return undefined;
  }
  return isWhole ? { kind: 'text', parts } : undefined;
}

function compilePart(node: ScalarNode, part: ExpressionPart, tools: TemplateTools): Expression | undefined {
  return compileExpression(
    { source: part.source, at: (offset) => node.at(part.offset + offset), view: tools.view },
    tools,
  );
}

function compileUnion(
  node: SourceNode,
  members: readonly Shape[],
  union: Shape,
  tools: TemplateTools,
): Template | undefined {
  const attempts = members.map((member) => {
    const problems = new Problems();
    return { member, problems, template: compileTemplate(node, member, { ...tools, problems }) };
  });
  const fitting = attempts.find(({ problems }) => problems.count === 0);
  if (fitting !== undefined) return fitting.template;
  // If only one member is a map or a list like the value, its problems point at the wrong entry.
  const [only, ...others] = attempts.filter(({ member }) => kindOfShape(member) === node.kind);
  if (only !== undefined && others.length === 0) tools.problems.addAll(only.problems);
  else wrongKind(node, union, tools);
  return undefined;
}

/** Compiles the fields of an object and adds defaults. Also used for all arguments of a step (`with`). */
export function compileFields(
  node: MapNode,
  shape: ObjectShape,
  tools: TemplateTools,
): Extract<Template, { kind: 'map' }> | undefined {
  const entries: Record<string, Template> = {};
  let isWhole = true;
  for (const { key, keyPlace, value } of node.entries) {
    const field = Object.hasOwn(shape.fields, key) ? shape.fields[key] : undefined;
    if (field === undefined) {
      tools.problems.add(keyPlace, `unknown argument ${key}`, suggestion(key, Object.keys(shape.fields)));
      isWhole = false;
      continue;
    }
    const template = compileTemplate(value, field.shape, tools);
    if (template === undefined) isWhole = false;
    else entries[key] = template;
  }
  for (const [name, field] of Object.entries(shape.fields)) {
    if (node.entries.some((entry) => entry.key === name)) continue;
    if (field.default !== undefined) entries[name] = { kind: 'literal', value: field.default };
    if (field.required !== true) continue;
    tools.problems.add(node.place, `the argument ${name} is missing`, `expected: ${describeShape(field.shape)}`);
    isWhole = false;
  }
  return isWhole ? { kind: 'map', entries } : undefined;
}

function compileEntries(
  node: MapNode,
  of: Shape,
  keyPattern: string | undefined,
  tools: TemplateTools,
): Template | undefined {
  const entries: Record<string, Template> = {};
  let isWhole = true;
  for (const { key, keyPlace, value } of node.entries) {
    if (keyPattern !== undefined && !new RegExp(keyPattern).test(key)) {
      tools.problems.add(keyPlace, `${JSON.stringify(key)} is not a valid name`, `names match ${keyPattern}`);
      isWhole = false;
    }
    const template = compileTemplate(value, of, tools);
    if (template === undefined) isWhole = false;
    else entries[key] = template;
  }
  return isWhole ? { kind: 'map', entries } : undefined;
}

function fits(expression: Expression, shape: Shape, tools: TemplateTools): boolean {
  if (!isAssignable(expression.type, shape)) {
    tools.problems.add(
      expression.place,
      `must be ${describeShape(shape)}; the expression is ${nameType(expression.type)}`,
    );
    return false;
  }
  const [reference] = expression.references;
  if (reference?.kind !== 'input' || expression.source !== `inputs.${reference.name}`) return true;
  // The expression is only the name of an input. The values that are known now must fit the shape: those in `enum`, or
  // else the default.
  const input = tools.symbols.inputs.get(reference.name);
  const values = input?.enum ?? (input?.default === undefined ? [] : [input.default]);
  const wrong = values.find((value) => valueProblem(value, shape) !== undefined);
  if (wrong === undefined) return true;
  tools.problems.add(
    expression.place,
    `must be ${describeShape(shape)}; the input ${reference.name} may be ${JSON.stringify(wrong)}`,
  );
  return false;
}

/**
 * Adds a check of the evaluated value, because the type alone does not show whether the value fits an enum or a range.
 */
function withValueCheck(expression: Expression, shape: Shape): Expression {
  return {
    ...expression,
    evaluate: (scope) => {
      const value = expression.evaluate(scope);
      // Keys and artifacts are checked by the device when an action is called. A runbook has no device, and uses names
      // in place of keys.
      if (shape.kind === 'opaque' && typeof value === 'object' && value !== null) return value;
      const problem = valueProblem(value, shape);
      if (problem === undefined) return value;
      const { file, line, column } = expression.place;
      const inputs = new Set(expression.references.flatMap((each) => (each.kind === 'input' ? each.name : [])));
      const advice = inputs.size === 0 ? '' : ` Check the input ${[...inputs].join(' and ')}.`;
      throw new KeyferryError(
        'argument-invalid',
        `The value of the expression at ${file}:${line}:${column} ${problem}.${advice}`,
        advice === '' ? {} : { hint: advice.trim() },
      );
    },
  };
}

/**
 * True if an expression of this type can be used for the shape. Values of type `any` are checked after the evaluation.
 */
function isAssignable(type: ValueType, shape: Shape): boolean {
  if (shape.kind === 'union') return shape.of.length === 0 || shape.of.some((member) => isAssignable(type, member));
  if (type === 'any') return true;
  if (shape.kind === 'enum')
    return shape.values.some((value) => (typeof value === 'number' ? type === 'int' : type === 'string'));
  if (shape.kind === 'number') return type === 'int' || type === 'double';
  return valueTypeOf(shape) === type;
}

function wrongKind(node: SourceNode, shape: Shape, tools: TemplateTools): undefined {
  const actual = node.kind === 'list' || node.kind === 'map' ? `a ${node.kind}` : 'this value';
  tools.problems.add(node.place, `must be ${describeShape(shape)}, not ${actual}`);
  return undefined;
}
