/** Finds texts and expressions in a valid playbook that probably do not mean what their author thinks. */
import { type ASTNode, parse } from '@marcbachmann/cel-js';
import { KEY_CLASSES, KEY_TYPES, NAMED_CURVES, OBJECT_CLASSES } from '../primitives/keys/key-record.ts';
import { suggestion } from '../primitives/schema/nearest.ts';
import { pathOf } from './cel-names.ts';
import { findExpressions } from './find-expressions.ts';
import type { Playbook } from './model.ts';
import { EXPRESSION_KEYS } from './parse-playbook.ts';
import { entriesOf, itemsOf, type Problems, type ScalarNode, type SourceNode } from './source-tree.ts';

/** keyferry evaluates `${{ }}` in these fields, and in everything that they contain. */
const TEMPLATE_KEYS = ['with', 'items', 'statement'];

const NAME = String.raw`(?:key|item|inputs|steps)\.[\w.]+`;
/** Other tools write expressions in these ways. The first group of each pattern is the expression. */
const FOREIGN_FORMS: readonly RegExp[] = [
  /\{\{\s*([a-z][^{}]*?)\s*\}\}/i,
  // The policies of AWS have variables with a colon, such as aws:username.
  /\$\{\s*([^{}:]+?)\s*\}/,
  new RegExp(String.raw`(?:\{|\$\(?)\s*(${NAME})\s*[})]?`),
  /^(inputs\.\w+|steps\.\w+\.\w+|key\.(?:\w*label|id|file_name)|item\.(?:path|name))$/,
];

export function warnOfTexts(root: SourceNode, playbook: Playbook, warnings: Problems): void {
  const visit = (node: SourceNode, isTemplate: boolean): void => {
    if (node.kind === 'scalar' && isTemplate) checkTemplate(node, playbook, warnings);
    for (const item of itemsOf(node)) visit(item, isTemplate);
    for (const { key, value } of entriesOf(node)) {
      if (node === root && (key === 'inputs' || key === 'devices')) continue;
      if (!isTemplate && EXPRESSION_KEYS.includes(key) && value.kind === 'scalar')
        checkComparisons({ source: String(value.value), offset: 0 }, value, playbook, warnings);
      else visit(value, isTemplate || TEMPLATE_KEYS.includes(key));
    }
  };
  visit(root, false);
}

function checkTemplate(node: ScalarNode, playbook: Playbook, warnings: Problems): void {
  const scan = findExpressions(String(node.value));
  let start = 0;
  for (const part of 'parts' in scan ? scan.parts : []) {
    if (part.kind === 'expression') {
      checkComparisons(part, node, playbook, warnings);
      start = part.offset + part.source.length + '}}'.length;
      continue;
    }
    const match = FOREIGN_FORMS.map((form) => form.exec(part.text)).find((each) => each !== null);
    if (match === undefined) continue;
    const hint = `to insert its value, write \${{ ${match[1]} }}`;
    warnings.add(node.at(start + match.index), `${match[0].trim()} is no expression, so it stays as it is`, hint);
  }
}

function checkComparisons(
  { source, offset }: { readonly source: string; readonly offset: number },
  node: ScalarNode,
  playbook: Playbook,
  warnings: Problems,
): void {
  for (const [field, literal] of comparedPairs(parse(source).ast)) {
    const path = pathOf(field);
    if (path === undefined || literal.op !== 'value') continue;
    const name = path.map((part) => part.name).join('.');
    const hint = hintIfImpossible(name, String(literal.args), playbook);
    const text = source.slice(literal.start, literal.end);
    if (hint !== undefined) warnings.add(node.at(offset + literal.start), `${name} is never ${text}`, hint);
  }
}

/** Yields the two sides of every `==`, `!=` and `in`, in both orders. */
function* comparedPairs(node: ASTNode): Iterable<readonly [ASTNode, ASTNode]> {
  if (node.op === '==' || node.op === '!=') {
    yield [node.args[0], node.args[1]];
    yield [node.args[1], node.args[0]];
  }
  if (node.op === 'in' && node.args[1].op === 'list') for (const item of node.args[1].args) yield [node.args[0], item];
  const operands: readonly unknown[] = [node.args].flat(2);
  for (const operand of operands.filter(isNode)) yield* comparedPairs(operand);
}

const isNode = (value: unknown): value is ASTNode => typeof value === 'object' && value !== null && 'op' in value;

function hintIfImpossible(name: string, value: string, playbook: Playbook): string | undefined {
  if (name === 'key.id' || name === 'key.kcv')
    return /^0x|[A-F:\s]/.test(value) ? 'write hex digits in lower case, without 0x and separators' : undefined;
  if (name === 'key.algorithm') return /[A-Z]/.test(value) ? 'keyferry keys shows the names, in lower case' : undefined;
  const values = possibleValues(name, playbook)?.map(String);
  if (values === undefined || values.includes(value)) return undefined;
  const inOtherCase = values.find((each) => each.toLowerCase() === value.toLowerCase());
  if (inOtherCase !== undefined) return `did you mean ${inOtherCase}?`;
  return suggestion(value, values) ?? `its values are: ${values.filter((each) => each !== '').join(', ')}`;
}

function possibleValues(name: string, { over, inputs }: Playbook): readonly (string | number)[] | undefined {
  if (name === 'key.type') return KEY_TYPES;
  if (name === 'key.curve') return [...NAMED_CURVES, ''];
  if (name === 'key.class') return over?.kind === 'keys' && over.isObjects ? OBJECT_CLASSES : KEY_CLASSES;
  return name.startsWith('inputs.') ? inputs[name.slice('inputs.'.length)]?.enum : undefined;
}
