/**
 * Parses YAML 1.2 with the `yaml` package and keeps the place of each value. Reviewers must be able to read a playbook
 * from top to bottom, so tags, anchors, aliases, merge keys, directives, duplicate keys and multiple documents are
 * refused. Warnings of the parser count as errors.
 */
import {
  type Document,
  isAlias,
  isMap,
  isScalar,
  isSeq,
  Lexer,
  type Node,
  type Pair,
  Parser,
  parseDocument,
  type Scalar,
} from 'yaml';
import { stripByteOrderMark } from '../primitives/storage/text.ts';
import { type ScalarStyle, scalarOffsets } from './scalar-offsets.ts';
import type { MapEntry, Problems, ScalarNode, SourceNode, SourcePlace } from './source-tree.ts';
import { NO_BREAK, ORDINARY_SPACES, reword, rewordTag } from './yaml-errors.ts';

export interface YamlOptions {
  readonly file: string;
  /** Keys whose values are expressions. If such a value has a tag, the author probably wrote `!` for "not". */
  readonly expressionKeys?: readonly string[];
}

export const MAX_DEPTH = 40;
const TOO_DEEP = `the file is nested too deeply: at most ${MAX_DEPTH} levels are allowed`;

/**
 * Soft hyphens, spaces without width, and marks that change the direction of text. They come with text from web pages,
 * and can make a playbook do something else than its reviewers read. Joiners are allowed, because some scripts and
 * emoji need them.
 */
const INVISIBLE = /[\u00ad\u200b\u200e\u200f\u202a-\u202e\u2060\u2066-\u2069\ufeff]/;

const STYLES: Readonly<Record<string, ScalarStyle>> = {
  PLAIN: 'plain',
  QUOTE_SINGLE: 'single',
  QUOTE_DOUBLE: 'double',
  BLOCK_LITERAL: 'literal',
  BLOCK_FOLDED: 'folded',
};

/** Returns undefined if the text cannot be read as YAML. The reasons are added to `problems`. */
export function parseYaml(text: string, options: YamlOptions, problems: Problems): SourceNode | undefined {
  return new YamlReader(stripByteOrderMark(text), options, problems).read();
}

/** A document needs far more memory than its text, so only a few short ones are kept. */
const MAX_KEPT_DOCUMENTS = 32;
const MAX_KEPT_LENGTH = 16_384;

/** Maps texts to their documents. The one that was used last is at the end. */
const recentDocuments = new Map<string, Document.Parsed>();

/** A command reads its playbooks and its devices file many times. The caller must not change the document. */
function documentOf(text: string): Document.Parsed {
  // The parser compares each key with all before it, so `#entries` looks for duplicate keys instead.
  const document =
    recentDocuments.get(text) ?? parseDocument(text, { prettyErrors: false, logLevel: 'error', uniqueKeys: false });
  if (text.length > MAX_KEPT_LENGTH) return document;
  recentDocuments.delete(text);
  recentDocuments.set(text, document);
  const [oldest = ''] = recentDocuments.keys();
  if (recentDocuments.size > MAX_KEPT_DOCUMENTS) recentDocuments.delete(oldest);
  return document;
}

/** A long list of keys has far fewer. The parser needs up to 1 kB for each. */
export const MAX_TOKENS = 200_000;
const TOO_MANY = 'the file has too many values: keyferry reads at most about 100,000';
/** White space, and the control characters with which the lexer announces a token. */
const NO_TOKEN = /^[\s\p{Cc}]*$/u;

/** Finds the place at which a text begins to need too much memory, before the parser has built its whole document. */
function excessIn(text: string): { readonly offset: number; readonly message: string } | undefined {
  if (text.length <= MAX_KEPT_LENGTH) return undefined;
  const parser = new Parser();
  let tokens = 0;
  for (const lexeme of new Lexer().lex(text)) {
    Array.from(parser.next(lexeme));
    if (!NO_TOKEN.test(lexeme)) tokens += 1;
    // `#node` applies the exact limit. The stack also has the document and the unfinished scalar.
    if (parser.stack.length > 2 * MAX_DEPTH) return { offset: parser.offset, message: TOO_DEEP };
    if (tokens > MAX_TOKENS) return { offset: parser.offset, message: TOO_MANY };
  }
  return undefined;
}

/** Rewording an error reads its whole line, and one long line can have an error for each character. */
const MAX_ERRORS = 200;

class YamlReader {
  readonly #text: string;
  readonly #options: YamlOptions;
  readonly #problems: Problems;
  /** Offsets of the line starts. The LineCounter of the parser misses lines after some syntax errors. */
  readonly #lineStarts: readonly number[];

  constructor(text: string, options: YamlOptions, problems: Problems) {
    this.#text = text;
    this.#lineStarts = [0, ...[...text.matchAll(/\n/g)].map(({ index }) => index + 1)];
    this.#options = options;
    this.#problems = problems;
  }

  read(): SourceNode | undefined {
    const hidden = this.#text.search(INVISIBLE);
    if (hidden !== -1) {
      const code = (this.#text.codePointAt(hidden) ?? 0).toString(16).padStart(4, '0');
      const hint = `delete it; if a text needs it, write \\u${code} in double quotes`;
      this.#problems.add(this.#place(hidden), `there is an invisible character here (U+${code.toUpperCase()})`, hint);
    }
    const document = this.#parse();
    if (document === undefined) return undefined;
    const isReadable = this.#reportComplaints(document);
    if (document.directives?.yaml.explicit === true) {
      this.#problems.add(this.#place(0), 'YAML directives are not allowed here', 'remove the %YAML line');
    }
    if (!isReadable) return undefined;
    if (document.contents === null) {
      this.#problems.add(this.#place(0), 'the file is empty');
      return undefined;
    }
    return this.#node(document.contents, { depth: 0, key: undefined, fallback: this.#place(0) });
  }

  #parse(): Document.Parsed | undefined {
    const excess = excessIn(this.#text);
    if (excess !== undefined) {
      this.#problems.add(this.#place(excess.offset), excess.message);
      return undefined;
    }
    try {
      return documentOf(this.#text);
    } catch (error) {
      const message = error instanceof RangeError ? TOO_DEEP : 'the file is not readable as YAML: the parser failed';
      this.#problems.add(this.#place(0), message);
      return undefined;
    }
  }

  /**
   * Reports at most one error per line and leaves out errors that are only consequences of others. Returns false if the
   * document is too damaged for further checks.
   */
  #reportComplaints(document: Document.Parsed): boolean {
    if (document.errors.some(({ code }) => code === 'RESOURCE_EXHAUSTION')) {
      this.#problems.add(this.#place(0), TOO_DEEP);
      return false;
    }
    const lines = new Set<number>();
    for (const { code, message, pos } of document.errors.slice(0, MAX_ERRORS)) {
      const complaint = reword(this.#text, { code, message, offset: pos[0] });
      const place = this.#place(complaint.offset);
      if (lines.has(place.line) || (complaint.isCascade === true && lines.size > 0)) continue;
      lines.add(place.line);
      this.#problems.add(place, complaint.message, complaint.hint);
      if (complaint.isIndent === true) break;
    }
    for (const { code, message, pos } of document.warnings) {
      // Unknown tags are reported in `#node`.
      if (code !== 'TAG_RESOLVE_FAILED') this.#problems.add(this.#place(pos[0]), `YAML: ${message}`);
    }
    return document.errors.length === 0;
  }

  #node(node: Node | null, context: { depth: number; key: string | undefined; fallback: SourcePlace }): SourceNode {
    const place = node?.range ? this.#place(node.range[0]) : context.fallback;
    if (node === null) return constantScalar(null, place);
    if (context.depth > MAX_DEPTH) return this.#broken(place, TOO_DEEP);
    if (isAlias(node)) return this.#broken(place, 'YAML aliases are not allowed here', 'repeat the value here');
    if (node.tag !== undefined) {
      const isExpression = context.key !== undefined && (this.#options.expressionKeys ?? []).includes(context.key);
      const { message, hint } = rewordTag(node.tag, isExpression);
      return this.#broken(this.#beforeNode(node, '!') ?? place, message, hint);
    }
    if ((isScalar(node) || isMap(node) || isSeq(node)) && node.anchor !== undefined) {
      return this.#broken(
        this.#beforeNode(node, '&') ?? place,
        'YAML anchors are not allowed here',
        'repeat the value wherever it is needed',
      );
    }
    const child = { depth: context.depth + 1, fallback: place };
    if (isScalar(node)) return this.#scalar(node, place);
    if (isSeq(node)) {
      return {
        kind: 'list',
        place,
        items: node.items.map((item) => this.#node(item as Node | null, { ...child, key: context.key })),
      };
    }
    if (isMap(node))
      return { kind: 'map', place, entries: this.#entries(node.items as Pair<Node, Node | null>[], child) };
    return this.#broken(place, 'keyferry cannot read this kind of value');
  }

  #entries(pairs: readonly Pair<Node, Node | null>[], context: { depth: number; fallback: SourcePlace }): MapEntry[] {
    const entries = new Map<string, MapEntry>();
    for (const pair of pairs) {
      const keyPlace = pair.key?.range ? this.#place(pair.key.range[0]) : context.fallback;
      if (
        !isScalar(pair.key) ||
        typeof pair.key.value !== 'string' ||
        pair.key.tag !== undefined ||
        pair.key.anchor !== undefined
      ) {
        this.#problems.add(keyPlace, 'a key must be text', 'put it in quotes');
        continue;
      }
      const key = pair.key.value;
      if (key === '<<') {
        this.#problems.add(keyPlace, 'YAML merge keys are not allowed here', 'repeat the values here');
        continue;
      }
      if (key === '__proto__') {
        this.#problems.add(keyPlace, '__proto__ cannot be a name');
        continue;
      }
      this.#checkEnds(key, keyPlace, pair.key.type);
      const value = this.#node(pair.value ?? null, { depth: context.depth, key, fallback: keyPlace });
      if (entries.has(key)) this.#problems.add(keyPlace, `${key} appears twice`);
      else entries.set(key, { key, keyPlace, value });
    }
    return [...entries.values()];
  }

  /** Reports what looks like a quote or a space at the ends of an unquoted text, but is part of the text for YAML. */
  #checkEnds(text: unknown, place: SourcePlace, type: Scalar['type']): void {
    if (typeof text !== 'string' || type !== 'PLAIN') return;
    if (/^[“”„«»‘’‚].*[“”«»‘’]$/s.test(text))
      this.#problems.add(place, 'YAML reads typographic quotes as part of the text', 'write straight quotes: "…"');
    else if (text !== text.trim()) this.#problems.add(place, NO_BREAK, ORDINARY_SPACES);
  }

  #scalar(node: Scalar, place: SourcePlace): SourceNode {
    const value = node.value;
    this.#checkEnds(value, place, node.type);
    if (
      typeof value === 'number' &&
      (!Number.isFinite(value) || (Number.isInteger(value) && !Number.isSafeInteger(value)))
    ) {
      return this.#broken(place, 'this number is too large for an exact value', 'put it in quotes if it is text');
    }
    if (value !== null && typeof value !== 'string' && typeof value !== 'number' && typeof value !== 'boolean') {
      return this.#broken(place, 'keyferry cannot read this kind of value', 'put it in quotes');
    }
    const [start, end] = node.range ?? [0, 0];
    const style = STYLES[node.type ?? 'PLAIN'] ?? 'plain';
    const decoded = typeof value === 'string' ? value : this.#text.slice(start, end);
    let offsets: number[] | undefined;
    const scalar: ScalarNode = {
      kind: 'scalar',
      place,
      value,
      isPlain: style === 'plain',
      hasCommentBehind: /^[ \t]+#/.test(this.#text.slice(end, end + 80)),
      at: (offset) => {
        offsets ??= scalarOffsets(this.#text.slice(start, end), decoded, style);
        return this.#place(start + (offsets[Math.min(Math.max(offset, 0), offsets.length - 1)] ?? 0));
      },
    };
    return scalar;
  }

  /** Returns the place of a tag or anchor, which is written before its node and not part of the node's range. */
  #beforeNode(node: Node, sign: '!' | '&'): SourcePlace | undefined {
    const start = node.range?.[0];
    if (start === undefined) return undefined;
    const lineStart = this.#text.lastIndexOf('\n', Math.max(0, start - 1)) + 1;
    const before = this.#text.slice(lineStart, start + 1);
    const inLine = sign === '&' ? before.lastIndexOf(sign) : before.search(/!!?[^!\s]*\s*\S?$/);
    return inLine === -1 ? undefined : this.#place(lineStart + inLine);
  }

  #broken(place: SourcePlace, message: string, hint?: string): SourceNode {
    this.#problems.add(place, message, hint);
    return { kind: 'broken', place };
  }

  #place(offset: number): SourcePlace {
    let [low, high] = [0, this.#lineStarts.length - 1];
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if ((this.#lineStarts[middle] ?? 0) <= offset) low = middle;
      else high = middle - 1;
    }
    return { file: this.#options.file, line: low + 1, column: offset - (this.#lineStarts[low] ?? 0) + 1 };
  }
}

const constantScalar = (value: null, place: SourcePlace): ScalarNode => ({
  kind: 'scalar',
  place,
  value,
  isPlain: true,
  hasCommentBehind: false,
  at: () => place,
});
