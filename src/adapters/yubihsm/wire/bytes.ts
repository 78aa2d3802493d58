/** Reads and writes the numbers and byte strings of the wire format. */

/**
 * The bytes do not follow the format, or a value does not fit into its field. The message names fields and lengths,
 * never their content.
 */
export class WireError extends Error {
  override readonly name = 'WireError';
}

/**
 * Labels have 40 bytes on the device, padded with zeros, in no particular encoding. In keyferry they are bytes without
 * the padding, and text is UTF-8. Text that is too long is refused: shortening it could cut a character in half, or
 * make two labels equal.
 */
export const LABEL_BYTES = 40;

const LONE_SURROGATE = /\p{Surrogate}/u;

export function labelOf(text: string): Uint8Array {
  if (LONE_SURROGATE.test(text)) throw new WireError('a label has half of a surrogate pair');
  if (text.endsWith('\0')) throw new WireError('a label ends with a zero byte, which would be lost as padding');
  const bytes = new TextEncoder().encode(text);
  if (bytes.length > LABEL_BYTES) {
    throw new WireError(`a label has ${bytes.length} bytes in UTF-8; ${LABEL_BYTES} is the most`);
  }
  return bytes;
}

export function trimLabel(padded: Uint8Array): Uint8Array {
  let length = padded.length;
  while (length > 0 && padded[length - 1] === 0) length -= 1;
  return new Uint8Array(padded.subarray(0, length));
}

/**
 * Reads a message field by field, big-endian. Throws WireError instead of reading beyond the end. `end` throws
 * WireError if bytes are left over.
 */
export class ByteReader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  get remaining(): number {
    return this.#bytes.length - this.#at;
  }

  u8(): number {
    return this.#view.getUint8(this.#advance(1));
  }

  u16(): number {
    return this.#view.getUint16(this.#advance(2));
  }

  u32(): number {
    return this.#view.getUint32(this.#advance(4));
  }

  u64(): bigint {
    return this.#view.getBigUint64(this.#advance(8));
  }

  /**
   * Returns a copy, which stays the same when the message is wiped or reused. `slice` would not be enough, because for
   * a Buffer it returns a view.
   */
  bytes(length: number): Uint8Array {
    const start = this.#advance(length);
    return new Uint8Array(this.#bytes.subarray(start, start + length));
  }

  /** Reads 40 bytes and removes the padding. */
  label(): Uint8Array {
    return trimLabel(this.bytes(LABEL_BYTES));
  }

  rest(): Uint8Array {
    return this.bytes(this.remaining);
  }

  end(): void {
    if (this.remaining !== 0) throw new WireError(`${this.remaining} bytes too many`);
  }

  #advance(length: number): number {
    const start = this.#at;
    if (!Number.isInteger(length) || length < 0) throw new WireError('a length is not a number of bytes');
    if (length > this.remaining) throw new WireError(`${length} bytes wanted where ${this.remaining} are left`);
    this.#at = start + length;
    return start;
  }
}

/** Writes a message field by field, big-endian. Throws WireError if a value does not fit into its field. */
export class ByteWriter {
  readonly #parts: Uint8Array[] = [];

  u8(value: number): this {
    return this.#unsigned(value, 1);
  }

  u16(value: number): this {
    return this.#unsigned(value, 2);
  }

  u32(value: number): this {
    return this.#unsigned(value, 4);
  }

  u64(value: bigint): this {
    if (value < 0n || value >= 1n << 64n) throw new WireError('a mask does not fit into 64 bits');
    const part = Buffer.alloc(8);
    part.writeBigUInt64BE(value);
    return this.bytes(part);
  }

  bytes(value: Uint8Array): this {
    this.#parts.push(value);
    return this;
  }

  /** Writes a field with a fixed length. For a key of another length, the device would only answer `wrong-length`. */
  fixed(value: Uint8Array, length: number, what: string): this {
    if (value.length !== length) throw new WireError(`${what} has ${value.length} bytes instead of ${length}`);
    return this.bytes(value);
  }

  label(value: Uint8Array): this {
    if (value.length > LABEL_BYTES)
      throw new WireError(`a label has ${value.length} bytes; ${LABEL_BYTES} is the most`);
    const part = new Uint8Array(LABEL_BYTES);
    part.set(value);
    return this.bytes(part);
  }

  toBytes(): Uint8Array {
    return new Uint8Array(Buffer.concat(this.#parts));
  }

  #unsigned(value: number, length: number): this {
    if (!Number.isInteger(value) || value < 0 || value >= 256 ** length) {
      throw new WireError(`${value} does not fit into ${length} byte${length === 1 ? '' : 's'}`);
    }
    const part = Buffer.alloc(length);
    part.writeUIntBE(value, 0, length);
    return this.bytes(part);
  }
}
