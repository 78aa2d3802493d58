/**
 * The stream between two keyferry processes on different hosts. It begins with a greeting line. Then come frames: four
 * bytes with the length, and a value in the format of v8.serialize.
 */
import { deserialize, serialize } from 'node:v8';

/** Says which process serves the device there, and what the two sides have to agree on. */
export interface Greeting {
  readonly version: string;
  readonly node: string;
  /** Seconds since that computer started. */
  readonly uptime: number;
  readonly process: RemoteProcess;
}

/** Identifies a process on another host. */
export interface RemoteProcess {
  readonly pid: number;
  /** As in ProcessMark. */
  readonly started: string;
  /** Differs between computers, between containers, and between two starts of one computer. */
  readonly machine: string;
  readonly uid: number;
}

const GREETING = 'keyferry-device-host ';
/** How much text a login shell may print before the greeting. */
const MAX_NOISE = 65_536;
const LENGTH_BYTES = 4;
/** A wrong length must not fill the memory. The largest messages are previews of all keys of a plan. */
const MAX_FRAME = 1 << 28;

export const greetingLine = (greeting: Greeting): string => `${GREETING}${JSON.stringify(greeting)}\n`;

export function frame(value: unknown): Buffer {
  const body = serialize(value);
  if (body.length > MAX_FRAME) throw new RangeError(`a message of ${body.length} bytes is too long`);
  const length = Buffer.alloc(LENGTH_BYTES);
  length.writeUInt32BE(body.length);
  return Buffer.concat([length, body]);
}

export class FrameReader {
  #chunks: Buffer[] = [];
  #size = 0;
  /** The next frame is complete when so many bytes are there. */
  #needed = LENGTH_BYTES;

  /**
   * Returns the greeting when it is complete. Skips what a login shell prints before it. Throws if there is too much of
   * that.
   */
  greeting(chunk: Buffer): Greeting | undefined {
    const bytes = Buffer.concat([...this.#chunks, chunk]);
    this.#chunks = [bytes];
    const start = bytes.indexOf(GREETING);
    const end = start === -1 ? -1 : bytes.indexOf('\n', start);
    if (end === -1) {
      if (bytes.length > MAX_NOISE) throw new RangeError('there was other output and no greeting');
      return undefined;
    }
    const greeting = JSON.parse(bytes.toString('utf8', start + GREETING.length, end)) as Greeting;
    this.#chunks = [bytes.subarray(end + 1)];
    this.#size = bytes.length - end - 1;
    return greeting;
  }

  /** Returns the values of all frames that are complete now. Throws if a frame is too long or damaged. */
  values(chunk: Buffer): unknown[] {
    this.#chunks.push(chunk);
    this.#size += chunk.length;
    if (this.#size < this.#needed) return [];
    const values: unknown[] = [];
    let rest = Buffer.concat(this.#chunks);
    for (;;) {
      this.#needed = LENGTH_BYTES;
      if (rest.length < this.#needed) break;
      const length = rest.readUInt32BE();
      if (length > MAX_FRAME) throw new RangeError(`a message of ${length} bytes is too long`);
      this.#needed += length;
      if (rest.length < this.#needed) break;
      values.push(deserialize(rest.subarray(LENGTH_BYTES, this.#needed)));
      rest = rest.subarray(this.#needed);
    }
    this.#chunks = [rest];
    this.#size = rest.length;
    return values;
  }
}
