/**
 * Resolves the names in an expression: inputs, outputs of steps, and fields of the key or file. Each name must exist
 * and be visible at that place. Opaque values can only be passed on as a whole. Errors are reported at their offset,
 * with the most similar name.
 */
import type { ASTNode } from '@marcbachmann/cel-js';
import { suggestion } from '../primitives/schema/nearest.ts';
import type { ValueType } from '../primitives/schema/shape.ts';
import type { Reference } from './model.ts';
import {
  COUNT_NAMES,
  ITEM_FIELDS,
  inputType,
  isOpaque,
  KEY_FIELDS,
  ROOT_NAMES,
  ROW_FIELDS,
  type Symbols,
  type View,
  whyHidden,
} from './symbols.ts';

/** One name of a path such as `a.b.c`, with its offset in the expression. */
export interface PathPart {
  readonly name: string;
  readonly offset: number;
}

/** Splits `a.b.c` into its names. Returns undefined if the path does not begin with a name. */
export function pathOf(node: ASTNode): PathPart[] | undefined {
  if (node.op === 'id') return [{ name: node.args, offset: node.start }];
  if (node.op !== '.') return undefined;
  const before = pathOf(node.args[0]);
  return before === undefined ? undefined : [...before, { name: node.args[1], offset: node.end - node.args[1].length }];
}

/** Returns the first name in an operand. */
export function firstName(node: ASTNode): string | undefined {
  switch (node.op) {
    case 'id':
      return node.args;
    case '.':
    case '[]':
      return firstName(node.args[0]);
    case 'rcall':
      return firstName(node.args[1]);
    default:
      return undefined;
  }
}

export type Report = (offset: number, message: string, hint?: string) => void;

/** Where in the expression a name is used. */
export interface Context {
  readonly locals: ReadonlySet<string>;
  /** True inside the predicate of a loop such as `all()`. */
  readonly inLoop: boolean;
  /** True if the expression consists only of this name. */
  readonly isWhole: boolean;
}

/** Collects everything that an expression refers to. */
export class NameResolver {
  readonly #symbols: Symbols;
  readonly #view: View;
  readonly #report: Report;
  readonly #references = new Map<string, Reference>();
  #direct: { reference: Reference; type: ValueType } | undefined;
  #isUncertain = false;

  constructor(symbols: Symbols, view: View, report: Report) {
    this.#symbols = symbols;
    this.#view = view;
    this.#report = report;
  }

  get references(): readonly Reference[] {
    return [...this.#references.values()];
  }

  /** Set if the whole expression is a single name. Its value is then passed on without going through CEL. */
  get direct(): { readonly reference: Reference; readonly type: ValueType } | undefined {
    return this.#direct;
  }

  /**
   * True if the expression uses a name whose declaration has an error. Further errors in this expression are not
   * reported.
   */
  get isUncertain(): boolean {
    return this.#isUncertain;
  }

  name(name: string, offset: number, context: Context): void {
    if (context.locals.has(name)) return;
    if (name === 'key' && this.#view.key) {
      this.#refer({ kind: 'key' }, 'key', context.isWhole, offset, 'key');
    } else if (name === 'inputs' || name === 'steps' || name === 'item' || name === 'key') {
      const isHere = name === 'steps' ? this.#view.steps !== undefined : this.#view[name];
      if (!isHere) this.#report(offset, `${name} cannot be used here`);
      else this.#report(offset, `${name} cannot be used as a whole`, `name one of its fields: ${name}.…`);
    } else if (this.#view.counts && COUNT_NAMES.some((count) => count === name)) {
      this.#references.set('count', { kind: 'count' });
    } else if (this.#symbols.inputs.has(name)) {
      this.#report(offset, `${name} is not known`, `did you mean inputs.${name}?`);
    } else if (this.#symbols.steps.has(name)) {
      this.#report(offset, `${name} is not known`, `did you mean steps.${name}.…?`);
    } else {
      this.#report(offset, `${name} is not known`, suggestion(name, this.namesHere(context.locals)));
    }
  }

  /**
   * Resolves a path such as `inputs.a.b`, as far as keyferry declares its names. CEL checks the rest of the path.
   * Returns false if keyferry does not declare the first name.
   */
  field(node: ASTNode, context: Context): boolean {
    const path = pathOf(node);
    const root = path?.[0];
    if (path === undefined || root === undefined || context.locals.has(root.name)) return false;
    this.#path(root, path, context);
    return true;
  }

  #path(root: PathPart, path: readonly PathPart[], context: Context): void {
    const rest = path.slice(1);
    switch (root.name) {
      case 'inputs':
        if (!this.#view.inputs) this.#report(root.offset, 'inputs cannot be used here');
        else this.#input(rest, context);
        return;
      case 'steps':
        if (this.#view.steps === undefined)
          this.#report(root.offset, 'steps cannot be used here, because no step has run yet');
        else this.#output(rest, context);
        return;
      case 'key':
        if (!this.#view.key) this.#report(root.offset, 'key cannot be used here');
        else this.#recordField({ kind: 'key' }, 'key', KEY_FIELDS, rest);
        return;
      case 'item':
        if (this.#view.item === false) {
          this.#report(root.offset, 'item cannot be used here', 'item exists only in playbooks that repeat over files');
        } else {
          const fields = this.#view.item === 'row' ? ROW_FIELDS : ITEM_FIELDS;
          this.#recordField({ kind: 'item' }, 'item', fields, rest);
        }
        return;
      default:
        this.name(root.name, root.offset, context);
    }
  }

  #input([field, ...more]: readonly PathPart[], context: Context): void {
    if (field === undefined) return;
    const input = this.#symbols.inputs.get(field.name);
    if (input === undefined) {
      this.#report(field.offset, `unknown input ${field.name}`, suggestion(field.name, this.#symbols.inputs.keys()));
      return;
    }
    if (input === null) {
      this.#isUncertain = true;
      return;
    }
    const reference: Reference = { kind: 'input', name: field.name };
    this.#refer(
      reference,
      inputType(input),
      context.isWhole && more.length === 0,
      field.offset,
      `inputs.${field.name}`,
    );
  }

  #output([stepName, output, ...more]: readonly PathPart[], context: Context): void {
    if (stepName === undefined) return;
    const step = this.#symbols.steps.get(stepName.name);
    if (step === undefined) {
      this.#report(stepName.offset, `unknown step ${stepName.name}`, suggestion(stepName.name, this.#visibleSteps()));
      return;
    }
    const hidden = whyHidden(step, this.#view);
    if (hidden !== undefined) {
      this.#report(stepName.offset, `step ${stepName.name} cannot be used here: ${hidden}`);
      return;
    }
    if (step.outputs === null) {
      this.#isUncertain = true;
      return;
    }
    const names = Object.keys(step.outputs);
    if (output === undefined) {
      const hint = names.length === 0 ? 'this step has no outputs' : `its outputs: ${names.join(', ')}`;
      this.#report(stepName.offset, `a whole step cannot be used; name one output of ${stepName.name}`, hint);
      return;
    }
    const spec = Object.hasOwn(step.outputs, output.name) ? step.outputs[output.name] : undefined;
    if (spec === undefined) {
      this.#report(output.offset, `step ${stepName.name} has no output ${output.name}`, suggestion(output.name, names));
      return;
    }
    const reference: Reference = { kind: 'step', step: stepName.name, output: output.name };
    const text = `steps.${stepName.name}.${output.name}`;
    this.#refer(reference, spec.type, context.isWhole && more.length === 0, output.offset, text);
  }

  #recordField(
    reference: Reference,
    root: string,
    fields: Readonly<Record<string, unknown>>,
    [field]: readonly PathPart[],
  ): void {
    if (field === undefined) return;
    if (!Object.hasOwn(fields, field.name)) {
      this.#report(field.offset, `${root} has no field ${field.name}`, suggestion(field.name, Object.keys(fields)));
      return;
    }
    this.#references.set(root, reference);
  }

  #refer(reference: Reference, type: ValueType, isWhole: boolean, offset: number, text: string): void {
    if (isOpaque(type) && !isWhole) {
      const what = type === 'artifact' ? 'an artifact' : `a ${type}`;
      const fields =
        text === 'key' ? 'its fields are text: key.label, key.id, key.bits, …' : `pass it alone: "\${{ ${text} }}"`;
      this.#report(offset, `${text} is ${what}, so an expression can only pass it on as a whole`, fields);
      return;
    }
    this.#references.set(text, reference);
    if (isWhole) this.#direct = { reference, type };
  }

  isKnownAnywhere(name: string): boolean {
    if (this.#symbols.inputs.has(name) || this.#symbols.steps.has(name) || Object.hasOwn(KEY_FIELDS, name)) return true;
    return [...this.#symbols.steps.values()].some((step) => Object.hasOwn(step.outputs ?? {}, name));
  }

  namesHere(locals: ReadonlySet<string>): string[] {
    const { inputs, steps, key, item, counts } = this.#view;
    const isHere = { inputs, steps: steps !== undefined, key, item };
    return [...ROOT_NAMES.filter((name) => isHere[name]), ...(counts ? COUNT_NAMES : []), ...locals];
  }

  #visibleSteps(): string[] {
    return [...this.#symbols.steps].filter(([, step]) => whyHidden(step, this.#view) === undefined).map(([id]) => id);
  }
}
