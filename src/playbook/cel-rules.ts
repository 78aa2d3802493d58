/**
 * keyferry's own rules for expressions. They are checked before CEL checks the types. Only known names and functions
 * are allowed. Indexes and patterns must be literals. Nested loops are forbidden, because an expression must not run
 * for long. Errors are reported at their offset.
 */
import type { ASTNode } from '@marcbachmann/cel-js';
import { suggestion } from '../primitives/schema/nearest.ts';
import type { ValueType } from '../primitives/schema/shape.ts';
import { type Context, firstName, NameResolver, pathOf, type Report } from './cel-names.ts';
import type { Reference } from './model.ts';
import { COUNT_NAMES, ROOT_NAMES, type Symbols, type View } from './symbols.ts';

export const FUNCTIONS = ['size', 'int', 'double', 'string', 'bool', 'bytes', 'has'];
export const METHODS = [
  'startsWith',
  'endsWith',
  'contains',
  'matches',
  'size',
  'lowerAscii',
  'upperAscii',
  'trim',
  'indexOf',
  'lastIndexOf',
  'substring',
  'split',
  'join',
  'hex',
  'base64',
  'string',
  'at',
];
export const LOOPS = ['all', 'exists', 'exists_one', 'map', 'filter'];
/** Methods that are allowed between a name and `.matches()`, because they never make the text longer. */
const SHORTENING = ['lowerAscii', 'upperAscii', 'trim', 'substring'];

export interface Findings {
  readonly references: readonly Reference[];
  /** Set if the whole expression is a single name. Its value is then passed on without going through CEL. */
  readonly direct: { readonly reference: Reference; readonly type: ValueType } | undefined;
  readonly usesPattern: boolean;
  /**
   * True if the expression uses a name whose declaration has an error. Further errors in this expression are not
   * reported.
   */
  readonly isUncertain: boolean;
}

export function applyRules(ast: ASTNode, symbols: Symbols, view: View, report: Report): Findings {
  const walker = new RuleWalker(symbols, view, report);
  walker.walk(ast, { locals: new Set(), inLoop: false, isWhole: true });
  return walker.findings();
}

class RuleWalker {
  readonly #names: NameResolver;
  readonly #report: Report;
  #usesPattern = false;

  constructor(symbols: Symbols, view: View, report: Report) {
    this.#names = new NameResolver(symbols, view, report);
    this.#report = report;
  }

  findings(): Findings {
    const { references, direct, isUncertain } = this.#names;
    return { references, direct, isUncertain, usesPattern: this.#usesPattern };
  }

  walk(node: ASTNode, context: Context): void {
    const inner = { ...context, isWhole: false };
    switch (node.op) {
      case 'value':
        return;
      case 'id':
        this.#names.name(node.args, node.start, context);
        return;
      case '.':
        if (!this.#names.field(node, context)) this.walk(node.args[0], inner);
        return;
      case '[]':
        if (node.args[1].op !== 'value') this.#report(node.args[1].start, 'an index must be a literal');
        this.walk(node.args[0], inner);
        return;
      case 'call':
        this.#call(node.args[0], node.args[1], node.start, inner);
        return;
      case 'rcall':
        this.#method(node.args[0], node.args[1], node.args[2], node, inner);
        return;
      case 'list':
        for (const item of node.args) this.walk(item, inner);
        return;
      case 'map':
        for (const [key, value] of node.args) {
          this.walk(key, inner);
          this.walk(value, inner);
        }
        return;
      case '?:':
        for (const part of node.args) this.walk(part, inner);
        return;
      case '!_':
      case '-_':
        this.walk(node.args, inner);
        return;
      case '.?':
      case '[?]':
        this.#report(node.start, 'optional access is not allowed here');
        return;
      default:
        if (node.op === '-' && this.#hyphenatedName(node, context.locals)) return;
        this.walk(node.args[0], inner);
        this.walk(node.args[1], inner);
    }
  }

  #call(name: string, args: readonly ASTNode[], offset: number, context: Context): void {
    if (!FUNCTIONS.includes(name)) this.#report(offset, `unknown function ${name}()`, suggestion(name, FUNCTIONS));
    for (const argument of args) this.walk(argument, context);
  }

  #method(name: string, receiver: ASTNode, args: readonly ASTNode[], node: ASTNode, context: Context): void {
    this.walk(receiver, context);
    if (LOOPS.includes(name)) {
      this.#loop(name, args, node, context);
      return;
    }
    if (!METHODS.includes(name)) {
      this.#report(receiver.end + 1, `unknown method ${name}()`, suggestion(name, [...METHODS, ...LOOPS]));
    }
    if (name === 'matches') this.#pattern(receiver, args[0], node);
    for (const argument of args) this.walk(argument, context);
  }

  #loop(name: string, args: readonly ASTNode[], node: ASTNode, context: Context): void {
    if (context.inLoop) this.#report(node.start, `${name}() is not allowed inside another loop`);
    const [variable, ...predicates] = args;
    if (variable?.op !== 'id') return;
    if ([...ROOT_NAMES, ...COUNT_NAMES].some((root) => root === variable.args)) {
      this.#report(variable.start, `${variable.args} has another meaning and cannot be the name of a loop variable`);
    }
    const locals = new Set([...context.locals, variable.args]);
    for (const predicate of predicates) this.walk(predicate, { ...context, locals, inLoop: true });
  }

  #pattern(receiver: ASTNode, pattern: ASTNode | undefined, node: ASTNode): void {
    this.#usesPattern = true;
    if (pattern?.op !== 'value' || typeof pattern.args !== 'string') {
      this.#report(pattern?.start ?? node.start, 'the pattern of matches() must be a literal text');
      return;
    }
    const problem = patternProblem(pattern.args);
    if (problem !== undefined) this.#report(pattern.start, problem);
    let subject = receiver;
    while (subject.op === 'rcall' && SHORTENING.includes(subject.args[0])) subject = subject.args[1];
    if (subject.op !== 'value' && pathOf(subject) === undefined) {
      this.#report(subject.start, 'matches() works only on a name such as key.label, not on a composed text');
    }
  }

  /**
   * Finds names with hyphens, which CEL reads as subtractions, for example `steps.wrapped-key`. Reports them and
   * returns true.
   */
  #hyphenatedName(node: ASTNode, locals: ReadonlySet<string>): boolean {
    const parts: string[] = [];
    let left = node;
    let isUnknown = false;
    while (left.op === '-') {
      const [before, after] = left.args;
      const first = firstName(after);
      if (first === undefined || before.end + 1 !== after.start) return false;
      isUnknown ||= !locals.has(first) && !this.#names.namesHere(locals).includes(first);
      parts.unshift(first);
      left = before;
    }
    const base = left.op === '.' ? left.args[1] : left.op === 'id' ? left.args : undefined;
    if (base === undefined) return false;
    const joined = [base, ...parts].join('_');
    if (!isUnknown && !this.#names.isKnownAnywhere(joined)) return false;
    this.#report(
      left.start,
      `${[base, ...parts].join('-')} is a subtraction, because names have no hyphens`,
      `did you mean ${joined}?`,
    );
    return true;
  }
}

/** Longest pattern and longest text for `matches()`, in characters. */
export const MAX_PATTERN = 200;
export const MAX_SUBJECT = 256;
/**
 * The largest number of ways in which a pattern may be matched at one position. For a text of MAX_SUBJECT characters,
 * this takes about a tenth of a second.
 */
const MAX_TRIES = 2 ** 17;

/**
 * Returns why a pattern for `matches()` is refused, or undefined if it is safe. JavaScript's regular expressions use
 * backtracking, so some patterns could block a run. The check multiplies the choices of all repetitions and
 * alternatives. It refuses repeated groups that contain a choice, because their time grows exponentially, and also back
 * references and look-around. RE2 would need no such check, but it reads `\s`, `.` and `\u00e9` differently, so
 * existing playbooks would select other keys.
 */
export function patternProblem(pattern: string): string | undefined {
  if (pattern.length > MAX_PATTERN) return `the pattern is longer than ${MAX_PATTERN} characters`;
  try {
    new RegExp(pattern);
  } catch {
    return 'the pattern is not a regular expression';
  }
  if (/\\[1-9]|\\k</.test(pattern)) return 'back references are not allowed here';
  if (/\(\?[^:]/.test(pattern)) return 'look-around and named groups are not allowed here';
  return triesProblem(pattern);
}

interface Group {
  hasChoice: boolean;
  alternatives: number;
}

function triesProblem(pattern: string): string | undefined {
  let tries = 1;
  const open: Group[] = [{ hasChoice: false, alternatives: 1 }];
  let closed: Group | undefined;
  let at = 0;
  while (at < pattern.length) {
    const quantifier = readQuantifier(pattern, at);
    if (quantifier !== undefined) {
      if (closed?.hasChoice === true)
        return 'a repeated group contains another repetition or a choice, which can take forever';
      tries *= quantifier.choices;
      const group = open.at(-1);
      if (group !== undefined && quantifier.choices > 1) group.hasChoice = true;
      at += quantifier.length;
      closed = undefined;
      continue;
    }
    closed = undefined;
    const character = pattern[at];
    if (character === '\\') at++;
    else if (character === '[') at = classEnd(pattern, at);
    else if (character === '(') open.push({ hasChoice: false, alternatives: 1 });
    else if (character === '|') addAlternative(open.at(-1));
    else if (character === ')' && open.length > 1) {
      closed = open.pop();
      tries *= closed?.alternatives ?? 1;
      const outer = open.at(-1);
      if (closed?.hasChoice === true && outer !== undefined) outer.hasChoice = true;
    }
    at++;
  }
  tries *= open[0]?.alternatives ?? 1;
  return tries > MAX_TRIES ? 'the pattern has too many repetitions and choices, so it may take too long' : undefined;
}

function addAlternative(group: Group | undefined): void {
  if (group === undefined) return;
  group.alternatives++;
  group.hasChoice = true;
}

function readQuantifier(pattern: string, at: number): { choices: number; length: number } | undefined {
  const match = /^(?:([*+])|(\?)|\{(\d+)(?:(,)(\d*))?\})\??/.exec(pattern.slice(at));
  if (match === null) return undefined;
  const [whole, unbounded, optional, least, comma, most] = match;
  if (unbounded !== undefined) return { choices: MAX_SUBJECT, length: whole.length };
  if (optional !== undefined) return { choices: 2, length: whole.length };
  // `{n}` allows only one length, but it still repeats the group before it. If that group contains a choice, the time
  // grows exponentially.
  if (comma === undefined) return { choices: 1, length: whole.length };
  const spread = most === '' || most === undefined ? MAX_SUBJECT : Number(most) - Number(least) + 1;
  return { choices: Math.min(MAX_SUBJECT, Math.max(1, spread)), length: whole.length };
}

function classEnd(pattern: string, start: number): number {
  let at = start + 1;
  while (at < pattern.length && pattern[at] !== ']') at += pattern[at] === '\\' ? 2 : 1;
  return at;
}
