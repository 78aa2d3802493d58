/**
 * Reads the files of the ledger, and is the only code that calls one of them damaged or too new. The first line of a
 * file is its head, and each further line is one fact, both as JSON. A file is read in blocks, because it can have a
 * line for each of 100,000 keys. So the caller gets the first lines before the reader knows that the file is complete,
 * and must not rely on them after an error.
 */

import { createReadStream } from 'node:fs';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { partsOf } from '../../primitives/storage/line-file.ts';
import { blocksOfFile } from '../../primitives/storage/read-file.ts';
import { STATE_RECORDS } from '../../primitives/storage/state-records.ts';
import { fileError } from '../../primitives/storage/write-file.ts';

/** Describes one kind of file. `isHead` and `isLine` get values that nothing has checked yet. */
export interface FileForm<Head, Line> {
  /** The newest version of the format. Default: that of the ledger. */
  readonly version?: number;
  isHead(head: Partial<Head>): boolean;
  isLine(line: Partial<Line>): boolean;
  /** True for a head or a line with a word that only a newer release can have written. */
  hasUnknownWord?(value: Partial<Head & Line>): boolean;
  /**
   * - `counted`: the field `total` of the head is the number of further lines.
   * - `uncounted`: the file is written in one step, and only a part of a line shows that it was cut off.
   * - `growing`: lines are appended, and a crash can cut off the last one. That line has never counted, and is ignored.
   */
  readonly length: 'counted' | 'uncounted' | 'growing';
  /** Tells people what to do with a damaged file. */
  readonly remedy: string;
  /** True if the next run or check finds the facts of a damaged file again, and replaces the file. */
  readonly isWrittenAgain?: boolean;
}

export class DamagedFile extends KeyferryError {
  readonly isWrittenAgain: boolean;

  constructor(path: string, how: string, { remedy, isWrittenAgain = false }: FileForm<object, object>) {
    super('journal-damaged', `${path} is damaged: ${how}`, { hint: remedy });
    this.isWrittenAgain = isWrittenAgain;
  }
}

/** Checks the text of one file, part by part. */
class FileCheck<Head, Line> {
  readonly #path: string;
  readonly #form: FileForm<Head, Line>;
  #head: (Head & { readonly total?: unknown }) | undefined;
  #count = 0;
  #rest = '';

  constructor(path: string, form: FileForm<Head, Line>) {
    this.#path = path;
    this.#form = form;
  }

  get head(): Head | undefined {
    return this.#head;
  }

  /** Yields the lines that end in this part. node:readline would also end a line at U+2028, which a name can have. */
  *linesIn(part: string): Iterable<Line> {
    const texts = `${this.#rest}${part}`.split('\n');
    this.#rest = texts.pop() ?? '';
    for (const text of texts) {
      if (this.#head === undefined) this.#head = this.#headIn(text);
      else yield this.#lineIn(text);
    }
  }

  /** Returns the head if the file is complete. */
  end(): Head {
    const [head, { length }] = [this.#head, this.#form];
    if (head === undefined) throw this.#damaged('it has no head');
    if (this.#rest !== '' && length !== 'growing') throw this.#damaged('its last line is cut off');
    if (head.total !== undefined && head.total !== this.#count)
      throw this.#damaged(`it has ${this.#count} of ${head.total} lines after its head`);
    return head;
  }

  #headIn(text: string): Head & object {
    const { version = STATE_RECORDS.check.version, length } = this.#form;
    const head = this.#valueIn(text, 1) as Head & { readonly format?: unknown; readonly total?: unknown };
    if (typeof head.format === 'number' && head.format > version) throw this.#newer();
    const lacksTotal = length === 'counted' && typeof head.total !== 'number';
    if (head.format !== version || lacksTotal || !this.#form.isHead(head))
      throw this.#damaged('its first line is not the head of such a file');
    return head;
  }

  #lineIn(text: string): Line {
    this.#count += 1;
    const line = this.#valueIn(text, this.#count + 1);
    if (!this.#form.isLine(line)) throw this.#damaged(`line ${this.#count + 1} does not belong in such a file`);
    return line;
  }

  #valueIn(text: string, number: number): Head & Line {
    let value: Head & Line;
    try {
      value = Object(JSON.parse(text));
    } catch {
      throw this.#damaged(`line ${number} is not JSON`);
    }
    if (this.#form.hasUnknownWord?.(value)) throw this.#newer();
    return value;
  }

  #damaged(how: string): KeyferryError {
    return new DamagedFile(this.#path, how, this.#form);
  }

  #newer(): KeyferryError {
    return new KeyferryError('journal-newer', `${this.#path} was written by a newer version of keyferry`);
  }
}

const unreadable = (path: string, error: unknown): unknown => fileError(error, `${path} cannot be read`);

async function* partsIn(path: string): AsyncIterable<string> {
  try {
    yield* createReadStream(path, 'utf8');
  } catch (error) {
    throw unreadable(path, error);
  }
}

/** Checks only the head. Like all readers here, it rejects with `journal-damaged` or `journal-newer`. */
export async function readHead<Head>(path: string, form: FileForm<Head, unknown>): Promise<Head> {
  const check = new FileCheck(path, form);
  for await (const part of partsIn(path)) {
    const end = part.indexOf('\n');
    Array.from(check.linesIn(end === -1 ? part : part.slice(0, end + 1)));
    if (check.head !== undefined) return check.head;
  }
  return check.end();
}

/** Yields the lines after the head. */
export async function* readLines<Line>(path: string, form: FileForm<unknown, Line>): AsyncIterable<Line> {
  const check = new FileCheck(path, form);
  for await (const part of partsIn(path)) for (const line of check.linesIn(part)) yield line;
  check.end();
}

/** Like `readLines`, for a caller that cannot wait. */
export function* readLinesSync<Line>(path: string, form: FileForm<unknown, Line>): Iterable<Line> {
  const check = new FileCheck(path, form);
  try {
    for (const part of partsOf(blocksOfFile(path))) yield* check.linesIn(part);
  } catch (error) {
    throw unreadable(path, error);
  }
  check.end();
}

/** Returns the head and the lines of a complete file, from one reading. */
export async function readWhole<Head, Line>(
  path: string,
  form: FileForm<Head, Line>,
): Promise<{ readonly head: Head; readonly lines: readonly Line[] }> {
  const check = new FileCheck(path, form);
  const lines: Line[] = [];
  for await (const part of partsIn(path)) for (const line of check.linesIn(part)) lines.push(line);
  return { head: check.end(), lines };
}

const ANY_KIND: FileForm<object, object> = { isHead: () => true, isLine: () => true, length: 'growing', remedy: '' };

/**
 * Returns the content of a file of any kind without a last line that is still being written, or null if the file is
 * damaged. A newer file passes unchecked, because its readers must find it.
 */
export function wholeLines(bytes: Buffer): Buffer | null {
  const check = new FileCheck('', ANY_KIND);
  let start = 0;
  try {
    for (let end = bytes.indexOf('\n'); end !== -1; end = bytes.indexOf('\n', start)) {
      Array.from(check.linesIn(bytes.toString('utf8', start, end + 1)));
      start = end + 1;
    }
    check.end();
  } catch (error) {
    if (error instanceof DamagedFile) return null;
    if (!(error instanceof KeyferryError)) throw error;
  }
  return bytes.subarray(0, bytes.lastIndexOf('\n') + 1);
}
