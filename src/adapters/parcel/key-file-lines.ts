/**
 * The lines of a key file. A file has two texts in one: lines for p11unwrap, and notes behind `#keyferry`, which
 * p11unwrap skips as comments. Both consist of `NAME: VALUE` and of blocks in base64 (RFC 7468). The last note has a
 * checksum of all lines before it, so that a file which was cut off is noticed.
 */
import { hash } from 'node:crypto';
import type { KeyferryError } from '../../primitives/errors/keyferry-error.ts';

export const NOTE = '#keyferry ';
const END = `${NOTE}end: `;
/**
 * Releases that know no traits take this line for a comment, so they can open the file too. It has a checksum of its
 * own, because theirs leaves it out.
 */
const TRAITS = '#keyferry-traits: ';

export const CONTENT_TYPE = 'Content-Type: application/pkcs11-tools';

const FROM_P11WRAP =
  'keyferry did not write this file, so it cannot verify the key. The file has the form of p11wrap; unwrap it with p11unwrap of pkcs11-tools, and move it out of the folder';

/**
 * Returns the error for a mistake in a line, or in the whole file if `line` is null. Without a hint, it says how to get
 * an undamaged file.
 */
export type Fail = (line: number | null, problem: string, hint?: string) => KeyferryError;

export interface Value {
  readonly line: number;
  readonly text: string;
}

export interface Block {
  readonly line: number;
  readonly label: string;
  readonly bytes: Uint8Array;
}

/** Values with the blocks after them. The next value begins a new part. */
export interface Part {
  readonly values: Map<string, Value>;
  readonly blocks: Block[];
}

interface Line {
  readonly number: number;
  readonly text: string;
}

export interface KeyFileParts {
  readonly lines: readonly Part[];
  readonly notes: readonly Part[];
  /** The words of the line with the traits. Empty if the file has none. */
  readonly traits: readonly string[];
  /** False if the checksum does not fit. */
  readonly isUnchanged: boolean;
}

const checksum = (lines: readonly string[]): string => hash('sha256', lines.join('\n'));

/** Notes may contain blocks too, so every line of them gets the mark. */
export const asNotes = (lines: readonly string[]): readonly string[] => lines.map((line) => `${NOTE}${line}`);

/** Returns the last note. The checksum leaves out comments for people, so that they can add their own. */
export const endNote = (lines: readonly string[]): string => `${END}${checksum(lines)}`;

/** Returns no line if all words are empty. */
export const traitLines = (words: readonly string[]): readonly string[] =>
  words.every((word) => word === '') ? [] : [`${TRAITS}${words.join(';')} ${checksum(words)}`];

/** Returns the lines that count: those for p11unwrap and the notes, without blank lines and comments for people. */
export const linesOf = (text: string): readonly Line[] =>
  text
    .split(/\r\n|\r|\n/)
    .map((line, index) => ({ number: index + 1, text: line.trim() }))
    .filter(
      (line) =>
        line.text !== '' && ([NOTE, TRAITS].some((mark) => line.text.startsWith(mark)) || !line.text.startsWith('#')),
    );

export function partsOf(text: string, fail: Fail): KeyFileParts {
  const all = linesOf(text);
  const lines = all.filter((line) => !line.text.startsWith(TRAITS));
  const stated = all.filter((line) => line.text.startsWith(TRAITS)).map((line) => line.text);
  const traits = stated[0]?.slice(TRAITS.length).split(' ')[0]?.split(';') ?? [];
  const endAt = lines.findIndex((line) => line.text.startsWith(END));
  const content = endAt === -1 ? lines : lines.slice(0, endAt);
  const notes = content.filter((line) => line.text.startsWith(NOTE));
  // This comes first, because a file that was cut off has other mistakes too.
  const last = lines.at(-1)?.number ?? 1;
  const end = lines[endAt];
  if (end === undefined) {
    if (notes.length > 0) throw fail(last, 'the file is cut off after this line');
    const isWhole = lines.at(-1)?.text.startsWith('-----END ') === true;
    throw isWhole && lines.some((line) => line.text === CONTENT_TYPE)
      ? fail(null, FROM_P11WRAP)
      : fail(last, 'keyferry did not write this file, because its notes are missing');
  }
  const parts = {
    lines: readParts(
      content.filter((line) => !line.text.startsWith(NOTE)),
      fail,
    ),
    notes: readParts(
      notes.map(({ number, text: note }) => ({ number, text: note.slice(NOTE.length).trim() })),
      fail,
    ),
  };
  const after = lines[endAt + 1];
  if (after !== undefined) throw fail(after.number, 'this line comes after the end of the key');
  const isUnchanged =
    end.text.slice(END.length) === checksum(content.map((line) => line.text)) &&
    stated.join() === traitLines(traits).join();
  return { ...parts, traits, isUnchanged };
}

function readParts(lines: readonly Line[], fail: Fail): readonly Part[] {
  const parts: Part[] = [];
  for (let at = 0; at < lines.length; at++) {
    const { number, text } = lines[at] as Line;
    const label = /^-----BEGIN ([A-Z ]+)-----$/.exec(text)?.[1];
    const part = parts.at(-1);
    if (label !== undefined) {
      let end = at + 1;
      while (lines[end]?.text.startsWith('-----') === false) end++;
      if (lines[end]?.text !== `-----END ${label}-----`)
        throw fail(number, `the block ${label} that begins here has no end, so a part of the file is missing`);
      const bytes = fromBase64(lines.slice(at + 1, end), fail);
      if (bytes.length === 0) throw fail(number, `the block ${label} is empty`);
      (part ?? newPart(parts)).blocks.push({ line: number, label, bytes });
      at = end;
      continue;
    }
    const [, name, value] = /^([\w-]+): (.*)$/.exec(text) ?? [];
    if (name === undefined || value === undefined) throw fail(number, 'the line is not "NAME: VALUE"');
    const { values } = part === undefined || part.blocks.length > 0 ? newPart(parts) : part;
    const first = values.get(name);
    if (first !== undefined) throw fail(number, `${name} is already in line ${first.line}`);
    values.set(name, { line: number, text: value });
  }
  return parts;
}

function newPart(parts: Part[]): Part {
  const part = { values: new Map<string, Value>(), blocks: [] };
  parts.push(part);
  return part;
}

function fromBase64(lines: readonly Line[], fail: Fail): Uint8Array {
  const wrong = lines.find(({ text }) => !/^[A-Za-z0-9+/]+={0,2}$/.test(text));
  if (wrong !== undefined) throw fail(wrong.number, 'the line is not base64');
  return new Uint8Array(Buffer.from(lines.map(({ text }) => text).join(''), 'base64'));
}
