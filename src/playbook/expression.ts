/**
 * Compiles one CEL expression. cel-rules.ts checks its names, and CEL checks its types. If the expression is a single
 * name, its value is passed on unchanged. All other values are converted to CEL and back.
 */
import {
  type ASTNode,
  TypeError as CelTypeError,
  EvaluationError,
  ParseError,
  type ParseResult,
  serialize,
} from '@marcbachmann/cel-js';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import type { ValueType } from '../primitives/schema/shape.ts';
import type { CelEnvironment } from './cel-environment.ts';
import type { Report } from './cel-names.ts';
import { applyRules, type Findings } from './cel-rules.ts';
import { BorderError, fromCel } from './cel-values.ts';
import type { Expression, Reference, Scope } from './model.ts';
import { Problems, type SourcePlace } from './source-tree.ts';
import type { Symbols, View } from './symbols.ts';

export const MAX_LENGTH = 2000;

export interface ExpressionSource {
  readonly source: string;
  /** Converts an offset in `source` to a place in the file. */
  at(offset: number): SourcePlace;
  readonly view: View;
}

export interface ExpressionTools {
  readonly symbols: Symbols;
  readonly world: CelEnvironment;
  readonly problems: Problems;
}

/**
 * Returns undefined if the expression has problems, which are reported, or if it uses a name whose declaration has an
 * error.
 */
export function compileExpression(text: ExpressionSource, tools: ExpressionTools): Expression | undefined {
  const { source, view } = text;
  const before = tools.problems.count;
  const report: Report = (offset, message, hint) => tools.problems.add(text.at(offset), message, hint);
  if (source.trim() === '') {
    report(0, 'the expression is empty');
    return undefined;
  }
  if (source.length > MAX_LENGTH) {
    report(0, `the expression is longer than ${MAX_LENGTH} characters`);
    return undefined;
  }
  const parsed = parse(source, tools.world, report);
  if (parsed === undefined) return undefined;
  const findings = applyRules(parsed.ast, tools.symbols, view, report);
  if (tools.problems.count > before || findings.isUncertain) return undefined;
  const type = findings.direct?.type ?? checkedType(parsed, report);
  if (type === undefined) return undefined;
  const place = text.at(source.search(/\S/));
  const evaluate = evaluator({ parsed, findings, place, world: tools.world, symbols: tools.symbols });
  const operands = (): readonly Expression[] =>
    operandsOf(parsed.ast).flatMap(
      (operand) =>
        compileExpression({ source: operand, at: () => place, view }, { ...tools, problems: new Problems() }) ?? [],
    );
  return { source: source.trim(), type, references: findings.references, place, evaluate, operands };
}

function operandsOf(ast: ASTNode): readonly string[] {
  const partsOf = (node: ASTNode): readonly string[] =>
    node.op === '&&' ? node.args.flatMap(partsOf) : [serialize(node)];
  return ast.op === '&&' ? partsOf(ast) : [];
}

const OPERATORS: Readonly<Record<string, string>> = { and: '&&', or: '||', not: '!' };

/** Keeps the offsets of all other characters. */
const withoutStrings = (source: string): string =>
  source.replace(/"[^"]*"?|'[^']*'?|[“„«‘].*/g, (text) => ' '.repeat(text.length));

function parse(source: string, world: CelEnvironment, report: Report): ParseResult | undefined {
  try {
    return world.environment.parse(source);
  } catch (error) {
    if (!(error instanceof ParseError)) throw error;
    const offset = Math.min(error.range?.start ?? 0, source.length);
    const isQuote = /^[“”„«»‘’‚]/.test(source.slice(offset));
    const word = /(?<![\w.])(and|or|not)\b/i.exec(withoutStrings(source));
    if (word !== null)
      report(word.index, `${word[0]} is no operator in CEL`, `write ${OPERATORS[word[0].toLowerCase()]}`);
    else if (/^[^\S \t\r\n]/.test(source.slice(offset)))
      report(offset, 'this is a no-break space', 'replace it with an ordinary space');
    else report(offset, lowerFirst(error.summary), isQuote ? 'write straight quotes: "…"' : undefined);
    return undefined;
  }
}

function checkedType(parsed: ParseResult, report: Report): ValueType | undefined {
  const { valid, error, type: celType = 'dyn' } = parsed.check();
  if (!valid) {
    report(error?.range?.start ?? 0, lowerFirst(error?.summary ?? 'the expression is not valid'));
    return undefined;
  }
  if (celType === 'string' || celType === 'int' || celType === 'double' || celType === 'bool') return celType;
  if (/^list\b/.test(celType)) return 'list';
  if (/^map\b/.test(celType)) return 'map';
  if (/^dyn\b/.test(celType)) return 'any';
  if (celType === 'bytes')
    report(0, 'the result of the expression is bytes, which cannot be an argument', 'add .hex() or .base64()');
  else report(0, `the result of the expression has the type ${celType}, which cannot be an argument`);
  return undefined;
}

interface Compiled {
  readonly parsed: ParseResult;
  readonly findings: Findings;
  readonly place: SourcePlace;
  readonly world: CelEnvironment;
  readonly symbols: Symbols;
}

function evaluator(compiled: Compiled): (scope: Scope) => unknown {
  const { parsed, findings, place, world, symbols } = compiled;
  const fail = (message: string, cause?: unknown): KeyferryError =>
    new KeyferryError(
      'argument-invalid',
      `The expression at ${place.file}:${place.line}:${place.column} cannot be evaluated: ${message}.`,
      { cause },
    );
  const { direct } = findings;
  if (direct !== undefined) {
    return (scope) => {
      const value = lookUp(direct.reference, scope, symbols);
      if (value === undefined) throw fail(`${nameOf(direct.reference)} has no value`);
      return value;
    };
  }
  return (scope) => {
    try {
      const value: unknown = parsed(world.context(scope, findings.usesPattern));
      return fromCel(value);
    } catch (error) {
      if (error instanceof BorderError) throw fail(error.message, error);
      if (error instanceof EvaluationError || error instanceof CelTypeError || error instanceof ParseError)
        throw fail(lowerFirst(error.summary), error);
      throw fail('CEL failed', error);
    }
  };
}

function lookUp(reference: Reference, scope: Scope, symbols: Symbols): unknown {
  switch (reference.kind) {
    case 'input':
      return scope.inputs[reference.name] ?? symbols.inputs.get(reference.name)?.default;
    case 'step':
      return scope.steps[reference.step]?.[reference.output];
    case 'key':
      return scope.key?.ref;
    case 'item':
      return scope.item;
    case 'count':
      return scope.counts;
  }
}

function nameOf(reference: Reference): string {
  if (reference.kind === 'input') return `inputs.${reference.name}`;
  return reference.kind === 'step' ? `steps.${reference.step}.${reference.output}` : reference.kind;
}

function lowerFirst(text: string): string {
  const line = text.split('\n')[0] ?? text;
  return line.charAt(0).toLowerCase() + line.slice(1);
}
