/**
 * Compiles the conditions `where`, `when` and `stop-when`: CEL expressions without `${{ }}` that must give true or
 * false.
 */
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { nameType } from '../primitives/schema/describe-shape.ts';
import type { TemplateTools } from './arguments.ts';
import { createCelEnvironment } from './cel-environment.ts';
import { compileExpression } from './expression.ts';
import { hasExpression } from './find-expressions.ts';
import { explainNode, explainScalar } from './misread-expressions.ts';
import type { Expression, KeyScope } from './model.ts';
import { fromJson, Problems, type SourceNode } from './source-tree.ts';
import type { View } from './symbols.ts';

/** Returns null if there is no condition, and undefined if a problem was reported. */
export function compileCondition(node: SourceNode | undefined, tools: TemplateTools): Expression | null | undefined {
  if (node === undefined) return null;
  if (node.kind === 'broken') return undefined;
  if (node.kind !== 'scalar' || typeof node.value !== 'string') {
    const trap = explainNode(node);
    tools.problems.add(node.place, trap.message, trap.hint);
    return undefined;
  }
  const source = node.value;
  if (hasExpression(source)) {
    tools.problems.add(node.at(source.indexOf('${{')), 'this field is always an expression', 'remove ${{ }}');
    return undefined;
  }
  const problems = new Problems();
  const expression = compileExpression(
    { source, at: (offset) => node.at(offset), view: tools.view },
    { ...tools, problems },
  );
  if (expression === undefined) {
    const trap = explainScalar(node);
    if (problems.count > 0 && trap !== undefined) tools.problems.add(node.place, trap.message, trap.hint);
    else tools.problems.addAll(problems);
    return undefined;
  }
  if (expression.type !== 'bool') {
    tools.problems.add(expression.place, `must be true or false; the expression is ${nameType(expression.type)}`);
    return undefined;
  }
  return expression;
}

/** Joins two conditions like `&&` in CEL: one that is false decides, even if the other cannot be evaluated. */
export function bothHold(first: Expression | null, second: Expression | null): Expression | null {
  if (first === null || second === null) return first ?? second;
  return {
    source: `(${first.source}) && (${second.source})`,
    type: 'bool',
    references: [...first.references, ...second.references],
    place: second.place,
    evaluate(scope) {
      let isFirstTrue: unknown;
      try {
        isFirstTrue = first.evaluate(scope);
      } catch (error) {
        if (second.evaluate(scope) === false) return false;
        throw error;
      }
      return isFirstTrue === true && second.evaluate(scope);
    },
    operands: () => [first, second],
  };
}

/**
 * Compiles a condition on keys that is not in a playbook, for `keyferry keys DEVICE --where CEL`. Throws `usage`. The
 * returned function throws `argument-invalid`.
 */
export function compileKeyCondition(source: string): (key: KeyScope) => boolean {
  const problems = new Problems();
  const symbols = { inputs: new Map(), steps: new Map() };
  const node = fromJson(source, '--where');
  const view: View = { inputs: false, key: true, item: false, counts: false };
  const expression = compileCondition(node, { symbols, world: createCelEnvironment(symbols), problems, view });
  if (expression === undefined || expression === null) {
    const messages = problems
      .list()
      .map(({ message, hint }) => (hint === undefined ? message : `${message} (${hint})`));
    throw new KeyferryError('usage', `The expression of --where has a problem: ${messages.join('; ')}.`, {
      hint: 'An example: --where \'key.type == "aes" && key.bits == 256\'',
    });
  }
  return (key) => expression.evaluate({ inputs: {}, steps: {}, key }) === true;
}
