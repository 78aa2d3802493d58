/**
 * Turns additions to `migration.yaml` into one block that people can paste. The block fits the file as it is: it joins
 * the sections that exist, with their indentation. keyferry never changes the file itself.
 */

import {
  isCollection,
  isMap,
  isNode,
  isScalar,
  isSeq,
  type Pair,
  parse,
  parseDocument,
  stringify,
  type YAMLMap,
} from 'yaml';
import { groupBy } from '../primitives/lists-by-key.ts';
import { decodeText, readSource, stripByteOrderMark } from '../primitives/storage/text.ts';
import { Problems } from './source-tree.ts';

/** One line to add. */
export interface Addition {
  /** Absent for a field at the top of the file. */
  readonly section?: 'inputs' | 'decisions';
  /** For `decisions`: the names under `keys`, in YAML. The lines with the same names form one entry. */
  readonly keys?: readonly string[];
  /** A comment behind these names. */
  readonly about?: string | undefined;
  readonly name: string;
  /** In YAML, on one line. */
  readonly value: string;
  /** True if the line is commented out until a person chooses it. */
  readonly isChoice?: boolean;
  readonly comment?: string;
}

/** Lines for `migration.yaml`, and their place in that file. */
export interface MigrationEdit {
  readonly file: string;
  /** The number of lines of the file that stay in front of the new lines. */
  readonly afterLine: number;
  /** The number of lines that the new lines replace. Usually 0. */
  readonly replacedLines: number;
  /** True if the new lines are appended to the file. */
  readonly isAtEnd: boolean;
  readonly lines: readonly string[];
}

/** Returns undefined if the file has all these lines already, or if the file is no longer a map in YAML. */
export function editOf(file: string, additions: readonly Addition[]): MigrationEdit | undefined {
  if (additions.length === 0) return undefined;
  const before = linesOf(decodeText(readSource(file), file, new Problems()) ?? '');
  const draft = Draft.of(before);
  if (draft === undefined) return undefined;
  draft.add(additions);
  const change = difference(before, draft.lines);
  return change.lines.length === 0 ? undefined : { file, ...change };
}

function linesOf(text: string): string[] {
  const lines = stripByteOrderMark(text).split(/\r?\n/);
  return lines.at(-1) === '' ? lines.slice(0, -1) : lines;
}

function rootOf(lines: readonly string[]): YAMLMap | undefined {
  const { contents, errors } = parseDocument(lines.join('\n'));
  return errors.length === 0 && isMap(contents) ? contents : undefined;
}

const pairIn = (map: unknown, name: string | undefined): Pair | undefined =>
  isMap(map) ? map.items.find(({ key }) => isScalar(key) && key.value === name) : undefined;

const inBlockStyle = (value: unknown): string[] => linesOf(stringify(value, { lineWidth: 0 }));

/** The positions of the first line of a field, and of the line behind its value. */
interface Span {
  readonly start: number;
  readonly end: number;
}

/** The lines of the file while they are edited. Each step parses them again, because it moves the later lines. */
class Draft {
  lines: string[];
  /** New fields follow the section that was extended last, so that all new lines stand together. */
  #end: number | undefined;

  private constructor(lines: string[]) {
    this.lines = lines;
  }

  static of(lines: readonly string[]): Draft | undefined {
    const root = rootOf(lines);
    if (root === undefined) return undefined;
    return new Draft(root.flow ? inBlockStyle(root.toJSON()) : [...lines]);
  }

  add(additions: readonly Addition[]): void {
    // A choice that somebody has pasted, whether chosen or not, is not offered a second time.
    const present = new Set(this.lines.map((line) => line.trim()));
    const isPresent = (addition: Addition): boolean =>
      addition.keys === undefined
        ? [addition, { ...addition, isChoice: false }].some((each) => present.has(lineOf(each, '')))
        : this.#isInEntry(addition);
    const added = additions.filter((addition) => !isPresent(addition));
    const inSection = (name: Addition['section']) => added.filter(({ section }) => section === name);
    const sections = (['inputs', 'decisions'] as const).filter((name) => inSection(name).length > 0);
    const missing = sections.filter((name) => this.#field(name) === undefined);
    for (const name of sections) if (!missing.includes(name)) this.#extend(name, inSection(name));
    const isOffered = (line: string): boolean => line.startsWith('#') && present.has(line);
    const fields = [
      ...inSection(undefined).map((addition) => lineOf(addition, '')),
      ...missing.flatMap((name) => newSection(name, inSection(name)).filter((line) => !isOffered(line))),
    ];
    const indent = this.#indentOf(rootOf(this.lines)?.items[0]?.key);
    this.lines.splice(this.#end ?? this.#endOfDocument(), 0, ...fields.map((line) => indent + line));
  }

  #isInEntry(addition: Addition): boolean {
    if (!addition.isChoice) return false;
    const list = this.#field('decisions')?.value;
    const names = JSON.stringify(parse(`[${addition.keys?.join(', ')}]`));
    for (const entry of isSeq(list) ? list.items : []) {
      if (JSON.stringify(pairIn(entry, 'keys')?.value) !== names || !isMap(entry) || entry.flow) continue;
      const { start } = this.#spanOf(asPair(entry));
      const end = this.lines.findIndex((line, at) => at > start && /^\s*- |^[^\s#]/.test(line));
      const own = this.lines.slice(start, end === -1 ? undefined : end).map((line) => line.replace(/^[\s#]*/, ''));
      if (own.some((line) => line.startsWith(`${addition.name}: ${addition.value}`))) return true;
    }
    return false;
  }

  #field(name: string): Pair | undefined {
    return pairIn(rootOf(this.lines), name);
  }

  #extend(section: string, additions: readonly Addition[]): void {
    this.#useBlockStyle(section);
    const { key, value } = this.#field(section) ?? {};
    const indent = isCollection(value) ? this.#indentOf(value) : `${this.#indentOf(key)}  `;
    if (section === 'decisions')
      this.lines.splice(this.#endOfSection(section), 0, ...linesOfSection(additions, indent));
    for (const addition of section === 'decisions' ? [] : additions) {
      const old = pairIn(this.#field(section)?.value, addition.name);
      if (old !== undefined && !addition.isChoice) {
        const { start, end } = this.#spanOf(old);
        this.lines.splice(start, end - start, lineOf(addition, indent));
        continue;
      }
      const comment = old === undefined ? addition.comment : `in place of the ${addition.name} above`;
      this.lines.splice(this.#endOfSection(section), 0, lineOf({ ...addition, ...(comment && { comment }) }, indent));
    }
    this.#end = this.#endOfSection(section);
  }

  /** Lines cannot be added to a section in braces or brackets, so such a section is written again. */
  #useBlockStyle(section: string): void {
    const field = this.#field(section);
    if (field === undefined || (isCollection(field.value) && !field.value.flow)) return;
    const entries = isCollection(field.value) && field.value.items.length > 0 ? field.value.toJSON() : undefined;
    const isEmptyAlready = isScalar(field.value) && field.value.source === '';
    if (isEmptyAlready) return;
    const indent = this.#indentOf(field.key);
    const lines = entries === undefined ? [`${section}:`] : inBlockStyle({ [section]: entries });
    const { start, end } = this.#spanOf(field);
    this.lines.splice(start, end - start, ...lines.map((line) => indent + line));
  }

  /** Indented comments behind the last value still belong to the section. */
  #endOfSection(section: string): number {
    const field = this.#field(section);
    if (field === undefined) return this.lines.length;
    const comment = new RegExp(`^${this.#indentOf(field.key)} +#`);
    let { end } = this.#spanOf(field);
    while (comment.test(this.lines[end] ?? '')) end += 1;
    return end;
  }

  #endOfDocument(): number {
    const marker = this.lines.findIndex((line) => /^\.\.\.(\s|$)/.test(line));
    return marker === -1 ? this.lines.length : marker;
  }

  #spanOf({ key, value }: Pair): Span {
    const start = this.#lineAt(rangeOf(key)[0]);
    const last = isCollection(value) && !value.flow ? value.items.at(-1) : undefined;
    if (last !== undefined) return { start, end: this.#spanOf(asPair(last)).end };
    const isEmpty = isScalar(value) && value.source === '';
    return { start, end: 1 + (isEmpty ? start : this.#lineAt(rangeOf(value)[1] - 1)) };
  }

  #lineAt(offset: number): number {
    return this.lines.join('\n').slice(0, offset).split('\n').length - 1;
  }

  /** Returns the indentation of the line in which the node begins. */
  #indentOf(node: unknown): string {
    return /^ */.exec(this.lines[this.#lineAt(rangeOf(node)[0])] ?? '')?.[0] ?? '';
  }
}

const rangeOf = (node: unknown): readonly [number, number, number] => (isNode(node) && node.range) || [0, 0, 0];

/** An entry of a list is treated as a field that is its own name. */
const asPair = (item: unknown): Pair => (isNode(item) ? { key: item, value: item } : item) as Pair;

function lineOf({ name, value, isChoice, comment }: Addition, indent: string): string {
  return `${indent}${isChoice ? '# ' : ''}${name}: ${value}${commentOf(comment)}`;
}

const commentOf = (text: string | undefined): string => (text === undefined ? '' : `   # ${text}`);

/** Inputs that are only choices take one line, so that the file gets no empty section if nobody chooses them. */
function newSection(section: string, additions: readonly Addition[]): readonly string[] {
  if (section !== 'inputs' || !additions.every(({ isChoice }) => isChoice))
    return [`${section}:`, ...linesOfSection(additions, '  ')];
  const value = `{ ${additions.map(({ name, value: each }) => `${name}: ${each}`).join(', ')} }`;
  const comment = additions.flatMap((addition) => addition.comment ?? []).join('; ');
  return [lineOf({ name: section, value, isChoice: true, ...(comment && { comment }) }, '')];
}

/** The names of the keys wrap at this width. */
const NAMES_WIDTH = 70;

function linesOfSection(additions: readonly Addition[], indent: string): readonly string[] {
  return [...groupBy(additions, ({ keys }) => keys?.join()).values()].flatMap((entry) => {
    const { keys, about } = entry[0] ?? {};
    if (keys === undefined) return entry.map((addition) => lineOf(addition, indent));
    const rows: string[] = [];
    for (const name of keys) {
      const fits = rows.length > 0 && `${rows.at(-1)}${name}`.length < NAMES_WIDTH;
      rows.push(fits ? `${rows.pop()}, ${name}` : name);
    }
    const head = `${indent}- keys: [${rows.join(`,\n${indent}    `)}]${commentOf(about)}`;
    return [...head.split('\n'), ...entry.map((addition) => lineOf(addition, `${indent}  `))];
  });
}

/** Returns the one range of lines in which the two texts differ. */
function difference(before: readonly string[], after: readonly string[]): Omit<MigrationEdit, 'file'> {
  let same = 0;
  while (same < before.length && before[same] === after[same]) same += 1;
  let sameAtEnd = 0;
  while (same + sameAtEnd < before.length && before.at(-1 - sameAtEnd) === after.at(-1 - sameAtEnd)) sameAtEnd += 1;
  return {
    afterLine: same,
    replacedLines: before.length - same - sameAtEnd,
    isAtEnd: same === before.length,
    lines: after.slice(same, after.length - sameAtEnd),
  };
}
