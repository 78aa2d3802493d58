/**
 * A parsed YAML document: scalars, lists and maps with text keys, each with its place in the file. The types do not
 * depend on the YAML library, so the JSON copy of a playbook in a journal can be converted to the same tree.
 */

import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import type { SourcePlace } from '../primitives/errors/problems.ts';

export { Problems, type SourcePlace, summarise } from '../primitives/errors/problems.ts';

export type JsonValue = null | boolean | number | string | readonly JsonValue[] | { readonly [key: string]: JsonValue };

export interface ScalarNode {
  readonly kind: 'scalar';
  readonly place: SourcePlace;
  readonly value: string | number | boolean | null;
  /** True if the value is written without quotes and not as a block. */
  readonly isPlain: boolean;
  /**
   * True if a comment follows on the same line. An unquoted ` #` in an expression starts a comment, and the YAML parser
   * does not report that.
   */
  readonly hasCommentBehind: boolean;
  /** Returns the place of a character in the decoded value, for every quoting style. */
  at(offset: number): SourcePlace;
}

export interface ListNode {
  readonly kind: 'list';
  readonly place: SourcePlace;
  readonly items: readonly SourceNode[];
}

export interface MapEntry {
  readonly key: string;
  readonly keyPlace: SourcePlace;
  readonly value: SourceNode;
}

export interface MapNode {
  readonly kind: 'map';
  readonly place: SourcePlace;
  readonly entries: readonly MapEntry[];
}

/** Takes the place of a value whose problem has already been reported. All checks skip it. */
export interface BrokenNode {
  readonly kind: 'broken';
  readonly place: SourcePlace;
}

export type SourceNode = ScalarNode | ListNode | MapNode | BrokenNode;

export function entryOf(node: SourceNode | undefined, key: string): MapEntry | undefined {
  return node?.kind === 'map' ? node.entries.find((entry) => entry.key === key) : undefined;
}

export function fieldOf(node: SourceNode | undefined, key: string): SourceNode | undefined {
  return entryOf(node, key)?.value;
}

/** Returns the text of a string, or undefined for any other node. */
export function textOf(node: SourceNode | undefined): string | undefined {
  return node?.kind === 'scalar' && typeof node.value === 'string' ? node.value : undefined;
}

export function numberOf(node: SourceNode | undefined): number | undefined {
  return node?.kind === 'scalar' && typeof node.value === 'number' ? node.value : undefined;
}

export function itemsOf(node: SourceNode | undefined): readonly SourceNode[] {
  return node?.kind === 'list' ? node.items : [];
}

export function entriesOf(node: SourceNode | undefined): readonly MapEntry[] {
  return node?.kind === 'map' ? node.entries : [];
}

export function toJson(node: SourceNode): JsonValue {
  switch (node.kind) {
    case 'scalar':
      return node.value;
    case 'list':
      return node.items.map(toJson);
    case 'map':
      return Object.fromEntries(node.entries.map((entry) => [entry.key, toJson(entry.value)]));
    case 'broken':
      return null;
  }
}

/** Converts JSON to a tree. The JSON copy of a playbook has no lines, so all places are line 1 of `file`. */
export function fromJson(value: JsonValue, file: string): SourceNode {
  const place: SourcePlace = { file, line: 1, column: 1 };
  if (value === null || typeof value !== 'object') {
    return { kind: 'scalar', place, value, isPlain: false, hasCommentBehind: false, at: () => place };
  }
  if (Array.isArray(value)) return { kind: 'list', place, items: value.map((item: JsonValue) => fromJson(item, file)) };
  const entries = Object.entries(value).map(([key, item]) => ({ key, keyPlace: place, value: fromJson(item, file) }));
  return { kind: 'map', place, entries };
}

/**
 * Returns an absolute path. `~` is the user's home directory, and other paths are relative to `folder`. `~user` is not
 * expanded.
 */
export function expandPath(text: string, folder: string): string {
  if (text === '~') return homedir();
  return text.startsWith('~/') ? join(homedir(), text.slice(2)) : resolve(folder, text);
}
