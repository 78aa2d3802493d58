/**
 * Searches bytes for secrets, both unchanged and in forms in which a program may print them by accident: hex, base64 at
 * any alignment, UTF-16, percent-encoding, and JSON arrays of bytes. It does not find secrets that were encrypted,
 * compressed or split.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';

export interface Canary {
  /** For findings: never the secret itself. */
  readonly name: string;
  readonly bytes: Uint8Array;
}

export interface Place {
  readonly where: string;
  readonly bytes: Uint8Array;
}

export interface Finding {
  readonly canary: string;
  readonly form: string;
  readonly where: string;
  readonly at: number;
}

/** Shorter needles are found in any megabyte by chance. */
const MIN_BYTES = 6;

export const text = (where: string, value: string): Place => ({ where, bytes: Buffer.from(value, 'utf8') });

/** Every file below the folder, except those in the folders left out. */
export function filesBelow(folder: string, leaveOut: readonly string[] = []): Place[] {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .filter((path) => !leaveOut.some((out) => path === out || path.startsWith(`${out}/`)))
    .map((path) => ({ where: relative(folder, path), bytes: readFileSync(path) }));
}

const HASH_BITS = 22;

/** A hash of the MIN_BYTES bytes that begin at `at`. */
const hashAt = (view: DataView, at: number): number =>
  Math.imul(Math.imul(view.getInt32(at), 0x9e3779b1) ^ view.getUint16(at + 4), 0x85ebca6b) >>> (32 - HASH_BITS);

const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);

export class CanarySearch {
  readonly #needles: readonly { readonly canary: string; readonly form: string; readonly needle: Buffer }[];
  /** The hash of the beginning of each needle, in the order of the needles. */
  readonly #hashes: readonly number[];
  /** Has a 1 at each of these hashes. */
  readonly #isNeedleHash = new Uint8Array(2 ** HASH_BITS);

  constructor(canaries: readonly Canary[]) {
    this.#needles = canaries.flatMap(({ name, bytes }) => {
      // Forms of plain text are often the same; each is looked for once.
      const forms = new Map(
        Object.entries(formsOf(Buffer.from(bytes))).map(([form, needle]) => [
          needle.toString('latin1'),
          { canary: name, form, needle },
        ]),
      );
      return [...forms.values()];
    });
    const short = this.#needles.find(({ needle }) => needle.length < MIN_BYTES);
    if (short !== undefined) throw new Error(`canary ${short.canary} is too short to be looked for as ${short.form}`);
    this.#hashes = this.#needles.map(({ needle }) => hashAt(viewOf(needle), 0));
    for (const hash of this.#hashes) this.#isNeedleHash[hash] = 1;
  }

  /** Reads the bytes once, and leaves out the needles whose beginning is not there. A search has thousands of them. */
  #candidatesIn(bytes: Uint8Array) {
    const view = viewOf(bytes);
    const isNeedleHash = this.#isNeedleHash;
    const present = new Set<number | undefined>();
    for (let at = bytes.length - MIN_BYTES; at >= 0; at -= 1) {
      const hash = hashAt(view, at);
      if (isNeedleHash[hash] === 1) present.add(hash);
    }
    return this.#needles.filter((_, index) => present.has(this.#hashes[index]));
  }

  /** The first form of each canary in each place. */
  in(places: readonly Place[]): Finding[] {
    const found = new Map<string, Finding>();
    for (const { where, bytes } of places) {
      const haystack = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
      for (const { canary, form, needle } of this.#candidatesIn(bytes)) {
        const at = haystack.indexOf(needle);
        const name = `${canary}\0${where}`;
        if (at >= 0 && !found.has(name)) found.set(name, { canary, form, where, at });
      }
    }
    return [...found.values()];
  }
}

/** Form → what to look for. */
export function formsOf(bytes: Buffer): Readonly<Record<string, Buffer>> {
  const hex = bytes.toString('hex');
  const latin = bytes.toString('latin1');
  return {
    raw: bytes,
    hex: Buffer.from(hex),
    'HEX in capitals': Buffer.from(hex.toUpperCase()),
    'hex with colons': Buffer.from(hex.replace(/..(?=.)/g, '$&:')),
    ...base64Forms(bytes),
    'UTF-16': Buffer.from(latin, 'utf16le'),
    'UTF-8 of Latin-1': Buffer.from(latin, 'utf8'),
    'percent-encoded': Buffer.from(encodeURIComponent(latin)),
    'array of numbers': Buffer.from([...bytes].join(',')),
    'array of numbers, spaced': Buffer.from([...bytes].join(', ')),
    backwards: Buffer.from(bytes).reverse(),
  };
}

/**
 * Inside of longer base64 the letters depend on where the secret begins; those at its borders are shared with its
 * neighbours.
 */
function base64Forms(bytes: Buffer): Record<string, Buffer> {
  const forms: Record<string, Buffer> = {};
  for (const shift of [0, 1, 2]) {
    const whole = Buffer.concat([Buffer.alloc(shift), bytes])
      .toString('base64')
      .replace(/=+$/, '');
    const first = shift === 0 ? 0 : shift + 1;
    const last = (shift + bytes.length) % 3 === 0 ? whole.length : whole.length - 1;
    const inner = whole.slice(first, last);
    forms[`base64 at ${shift}`] = Buffer.from(inner);
    forms[`base64url at ${shift}`] = Buffer.from(inner.replaceAll('+', '-').replaceAll('/', '_'));
  }
  return forms;
}
