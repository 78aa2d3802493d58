/**
 * The names that expressions in a playbook can use, the places where each name is visible, and the fields of keys and
 * files.
 */

import type { OutputSpec } from '../device/action-spec.ts';
import { ROW_COLUMNS } from '../device/built-in/built-ins.ts';
import { ATTRIBUTE_NAMES, snakeName } from '../primitives/keys/key-record.ts';
import type { ValueType } from '../primitives/schema/shape.ts';
import type { Block, InputSpec } from './model.ts';

export interface StepSymbol {
  readonly block: Block;
  /** Position in the block, starting at 0. */
  readonly index: number;
  /**
   * Null if the action is unknown, which has been reported already. Expressions that use its outputs are not checked.
   */
  readonly outputs: Readonly<Record<string, OutputSpec>> | null;
}

export interface Symbols {
  /** Null if the declaration of the input has an error, which has been reported already. */
  readonly inputs: ReadonlyMap<string, InputSpec | null>;
  readonly steps: ReadonlyMap<string, StepSymbol>;
}

/** The names that are visible at one place in the playbook. */
export interface View {
  readonly inputs: boolean;
  readonly key: boolean;
  /** `row`: the file comes from a manifest, so the columns of its row are visible too. */
  readonly item: false | 'file' | 'row';
  readonly counts: boolean;
  /** Steps of the same block are visible if their index is lower than `index`. Absent: no steps are visible. */
  readonly steps?: { readonly block: Block; readonly index: number };
}

export const INPUTS_ONLY: View = { inputs: true, key: false, item: false, counts: false };

/** Returns why the step is not visible, or undefined if it is. */
export function whyHidden(step: StepSymbol, view: View): string | undefined {
  const from = view.steps;
  if (from === undefined) return 'steps have not run yet here';
  if (step.block === from.block) return step.index < from.index ? undefined : 'it runs later';
  if (step.block === 'prepare') return undefined;
  if (step.block === 'each' && from.block === 'after-each') return undefined;
  return `${from.block} cannot use the steps of ${step.block}`;
}

export function inputType(input: InputSpec): ValueType {
  switch (input.type) {
    case 'integer':
      return 'int';
    case 'number':
      return 'double';
    case 'boolean':
      return 'bool';
    case 'secret':
      return 'secret';
    case 'string':
    case 'path':
      return 'string';
  }
}

export const isOpaque = (type: ValueType): boolean => type === 'key' || type === 'artifact' || type === 'secret';

/** The pattern for names that expressions contain. Such names must be CEL identifiers. */
export const IDENTIFIER_PATTERN = '^[a-z][a-z0-9_]*$';
/**
 * The pattern for names that expressions never contain: the roles of devices and the name of the playbook. They may
 * have hyphens.
 */
export const KEBAB_PATTERN = '^[a-z][a-z0-9]*([-_][a-z0-9]+)*$';

/**
 * The keywords and reserved words of CEL (cel-spec, langdef.md, "Syntax"), and further words that @marcbachmann/cel-js
 * reserves.
 */
const CEL_WORDS: ReadonlySet<string> = new Set([
  'true',
  'false',
  'null',
  'in',
  'as',
  'break',
  'const',
  'continue',
  'else',
  'for',
  'function',
  'if',
  'import',
  'let',
  'loop',
  'package',
  'namespace',
  'return',
  'var',
  'void',
  'while',
  'prototype',
]);

/** The top-level names in expressions. */
export const ROOT_NAMES = ['inputs', 'steps', 'key', 'item'] as const;
export const COUNT_NAMES = ['failed', 'total', 'finished', 'failed_share'] as const;

/** The namespaces of built-in actions, and `approval`, which is reserved for later. Devices cannot have these names. */
export const RESERVED_ROLES: readonly string[] = ['verify', 'file', 'approval'];

/** Ids that keyferry gives to steps without an id. */
const GENERATED_ID = /^(prepare|canary|each|after_each|finally)_[0-9]+$/;

/** Returns undefined if expressions can use this name, else the reason and, if possible, a better name. */
export function identifierProblem(name: string): { readonly message: string; readonly hint?: string } | undefined {
  if (CEL_WORDS.has(name))
    return { message: `${name} is a reserved word of the expression language and cannot be a name` };
  if (new RegExp(IDENTIFIER_PATTERN).test(name)) return undefined;
  const message = `${JSON.stringify(name)} cannot be used in expressions: names consist of lower-case letters, digits and _`;
  const repaired = name.toLowerCase().replaceAll('-', '_');
  return new RegExp(IDENTIFIER_PATTERN).test(repaired) ? { message, hint: `did you mean ${repaired}?` } : { message };
}

export function stepIdProblem(id: string): { readonly message: string; readonly hint?: string } | undefined {
  if (GENERATED_ID.test(id))
    return { message: `${id} is a name that keyferry gives to steps without an id`, hint: 'choose another id' };
  return identifierProblem(id);
}

export type FieldType = 'string' | 'int' | 'double' | 'bool';

export const KEY_FIELDS: Readonly<Record<string, FieldType>> = {
  label: 'string',
  new_label: 'string',
  plain_label: 'string',
  plain_name: 'string',
  file_name: 'string',
  file_name_with_id: 'string',
  id: 'string',
  class: 'string',
  type: 'string',
  kcv: 'string',
  bits: 'int',
  curve: 'string',
  algorithm: 'string',
  hmac_hash: 'string',
  kms_usage: 'string',
  may_leave: 'bool',
  is_login: 'bool',
  is_later_version: 'bool',
  has_fixed_uses: 'bool',
  has_settings: 'bool',
  ...Object.fromEntries(ATTRIBUTE_NAMES.map((name) => [snakeName(name), 'bool' as const])),
};

export const ITEM_FIELDS: Readonly<Record<string, FieldType>> = {
  path: 'string',
  name: 'string',
  size: 'int',
  like: 'string',
};

/**
 * The fields of a file that a manifest lists. Expressions write `item.new_key` for the column `new-key`. `path` is the
 * absolute path.
 */
export const ROW_FIELDS: Readonly<Record<string, FieldType>> = {
  ...Object.fromEntries(ROW_COLUMNS.map((column) => [column.replaceAll('-', '_'), 'string' as const])),
  path: 'string',
  name: 'string',
  size: 'int',
  modified: 'string',
};

export const COUNT_TYPES: Readonly<Record<string, FieldType>> = {
  failed: 'int',
  total: 'int',
  finished: 'int',
  failed_share: 'double',
};

/**
 * The values of fields that a key does not have. If a boolean attribute is missing, the key does not have the right
 * that it grants.
 */
export const FIELD_DEFAULTS = { string: '', int: 0, double: 0, bool: false } as const;
