/** Reads the XML parts of a workbook's ZIP archive as streams, and keeps the work within the limits. */
import { posix } from 'node:path';
import { crc32 } from 'node:zlib';
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js';
import { SaxesParser } from 'saxes';
import { type Entry, fromBufferPromise, type ZipFile } from 'yauzl';

/** The message is a part of a sentence, which says why the workbook is refused. */
export class WorkbookError extends Error {
  readonly hint: string;

  constructor(message: string, hint = 'open it in a spreadsheet program, and save it as xlsx or as CSV') {
    super(message);
    this.hint = hint;
  }
}

/** A small file can unpack to gigabytes. docs/reference/limits.md states these limits. */
export const LIMITS = {
  'unpacked bytes': 256 * 2 ** 20,
  cells: 3_000_000,
  'shared strings': 2_000_000,
  'parts, sheets and styles': 200_000,
  'characters in one text or tag': 2 ** 20,
  'levels of nesting': 100,
} as const;
type Measure = keyof typeof LIMITS;

const QUICKLY_PARSED_BYTES = 4 * 2 ** 20;

export function requireWithin(measure: Measure, amount: number): void {
  if (amount <= LIMITS[measure]) return;
  throw new WorkbookError(
    `it has more than the limit of ${LIMITS[measure].toLocaleString('en')} ${measure}`,
    'copy only the list into a new workbook, or save it as CSV',
  );
}

export type Attributes = Readonly<Record<string, string | undefined>>;

/** Names have no namespace prefix, because programs choose their own. */
export interface XmlVisitor {
  open(name: string, attributes: Attributes, parent: string | undefined): void;
  /** Gets the text of each cell and each shared string at its end, without phonetic guides. */
  text?(text: string): void;
}

export const isTrue = (attribute: string | undefined): boolean => attribute === '1' || attribute === 'true';

export interface Relationship {
  /** The last word of the type, such as `worksheet`. */
  readonly type: string;
  readonly part: string;
}

export class Archive {
  readonly #zip: ZipFile;
  /** By their names in lower case, because the names of parts ignore case. */
  readonly #entries = new Map<string, Entry>();
  readonly #spent = new Map<Measure, number>();

  private constructor(zip: ZipFile) {
    this.#zip = zip;
  }

  static async open(bytes: Uint8Array): Promise<Archive> {
    try {
      const archive = new Archive(await fromBufferPromise(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)));
      archive.spend('parts, sheets and styles', archive.#zip.entryCount);
      for await (const entry of archive.#zip.eachEntry()) {
        if (archive.has(entry.fileName)) throw new WorkbookError('two of its parts have the same name');
        archive.#entries.set(entry.fileName.toLowerCase(), entry);
      }
      return archive;
    } catch (error) {
      throw error instanceof WorkbookError ? error : new WorkbookError('its ZIP archive is incomplete or damaged');
    }
  }

  has(part: string): boolean {
    return this.#entries.has(part.toLowerCase());
  }

  /** Throws if the whole workbook has now used more than its limit. */
  spend(measure: Measure, amount = 1): void {
    const spent = (this.#spent.get(measure) ?? 0) + amount;
    this.#spent.set(measure, spent);
    requireWithin(measure, spent);
  }

  /**
   * Throws if these parts are certainly past a limit. Parsing them would take a minute, and `count` only searches their
   * text. It gets pieces that end before a tag.
   */
  async requireRoom(measure: Measure, parts: readonly string[], count: (text: string) => number): Promise<void> {
    const entries = parts.flatMap((part) => this.#entries.get(part.toLowerCase()) ?? []);
    const bytes = entries.reduce((sum, entry) => sum + entry.uncompressedSize, 0);
    requireWithin('unpacked bytes', (this.#spent.get('unpacked bytes') ?? 0) + bytes);
    if (bytes < QUICKLY_PARSED_BYTES) return;
    let amount = 0;
    for (const entry of entries) {
      let rest = '';
      try {
        for await (const chunk of (await this.#zip.openReadStreamPromise(entry)) as AsyncIterable<Buffer>) {
          const text = chunk.toString('latin1');
          const end = Math.max(0, text.lastIndexOf('<'));
          amount += count(rest + text.slice(0, end));
          rest = text.slice(end);
          requireWithin(measure, amount);
        }
      } catch (error) {
        throw error instanceof WorkbookError ? error : new WorkbookError(`its part ${entry.fileName} is damaged`);
      }
    }
  }

  /** Returns the relationships of a part by their ids. The empty name stands for the archive itself. */
  async relationshipsOf(part: string): Promise<ReadonlyMap<string, Relationship>> {
    const folder = posix.dirname(part);
    const list = posix.join(folder, '_rels', `${posix.basename(part)}.rels`);
    const relationships = new Map<string, Relationship>();
    if (this.has(list))
      await this.read(list, {
        open: (name, { Id = '', Type = '', Target = '' }) => {
          if (name !== 'Relationship') return;
          this.spend('parts, sheets and styles');
          const target = posix.resolve('/', folder, Target.replaceAll('\\', '/')).slice(1);
          relationships.set(Id, { type: posix.basename(Type), part: target });
        },
      });
    return relationships;
  }

  async read(part: string, visitor: XmlVisitor): Promise<void> {
    const entry = this.#entries.get(part.toLowerCase());
    if (entry === undefined) throw new WorkbookError(`its part ${part} is missing`);
    // The stream fails as soon as it is longer than this size.
    this.spend('unpacked bytes', entry.uncompressedSize);
    const parser = xmlParser(visitor);
    let decoder: InstanceType<typeof TextDecoder> | undefined;
    let checksum = 0;
    try {
      for await (const chunk of (await this.#zip.openReadStreamPromise(entry)) as AsyncIterable<Buffer>) {
        decoder ??= new TextDecoder(getBOMEncoding(chunk) ?? undefined, { fatal: true });
        checksum = crc32(chunk, checksum);
        parser.write(decoder.decode(chunk, { stream: true }));
      }
      parser.close();
    } catch (error) {
      throw error instanceof WorkbookError ? error : new WorkbookError(`its part ${part} is damaged`);
    }
    if (checksum !== entry.crc32) throw new WorkbookError(`its part ${part} is damaged`);
  }
}

/** The elements whose text a visitor gets: a shared string and a cell. */
const HOLDERS: readonly string[] = ['si', 'c'];

/** Workbooks write control characters as `_x000D_`, and the underscore of such a text as `_x005F_`. */
const unescaped = (text: string): string =>
  text.replaceAll(/_x([\dA-Fa-f]{4})_/g, (_escape, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));

/** saxes expands no entities that a document declares, and opens no other files. */
function xmlParser(visitor: XmlVisitor): { write(text: string): void; close(): void } {
  const parser = new SaxesParser({ position: false, xmlns: false });
  const path: string[] = [];
  let pieces: string[] | undefined;
  /** The characters since the last tag, and in `pieces`. */
  let [pending, collected] = [0, 0];
  const collect = (text: string): void => {
    if (pieces === undefined || !['t', 'v'].includes(path.at(-1) ?? '') || path.at(-2) === 'rPh') return;
    collected += text.length + 1;
    requireWithin('characters in one text or tag', collected);
    pieces.push(text);
  };
  parser.on('text', collect);
  parser.on('cdata', collect);
  parser.on('opentag', (tag) => {
    const name = tag.name.slice(tag.name.indexOf(':') + 1);
    if (HOLDERS.includes(name)) [pieces, collected] = [[], 0];
    visitor.open(name, tag.attributes, path.at(-1));
    requireWithin('levels of nesting', path.push(name));
    pending = 0;
  });
  parser.on('closetag', () => {
    const name = path.pop() ?? '';
    if (!HOLDERS.includes(name)) return;
    visitor.text?.(unescaped(pieces?.join('') ?? ''));
    pieces = undefined;
  });
  return {
    write(text) {
      pending += text.length;
      parser.write(text);
      requireWithin('characters in one text or tag', pending);
    },
    close: () => void parser.close(),
  };
}
