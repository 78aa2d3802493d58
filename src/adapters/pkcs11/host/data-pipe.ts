/**
 * Carries the data of files between the engine and a device host, beside their messages. In a message, Node.js would
 * copy the data three times into memory that nobody can wipe or free. The n-th block in the pipe belongs to the n-th
 * message that announces one. A block has four bytes with its length, and then the data.
 */
import type { Duplex } from 'node:stream';
import { bulkBytes, discardChunk } from '../../../device/kit/bulk-bytes.ts';

const LENGTH_BYTES = 4;

/** The argument and the result of these methods have a field `data`, which goes through the pipe. */
export const hasData = (method: string): boolean => method === 'crypt' || method === 'cryptPiece';

export class DataPipe {
  readonly #stream: Duplex;
  readonly #length = Buffer.alloc(LENGTH_BYTES);
  /** Blocks that arrived before their messages. */
  readonly #blocks: Buffer[] = [];
  /** Messages that arrived before their blocks. */
  readonly #waiting: ((block: Buffer) => void)[] = [];
  /** The length or the block that is being read. */
  #part: Buffer = this.#length;
  #filled = 0;

  constructor(stream: Duplex) {
    this.#stream = stream;
    stream.on('data', (chunk: Buffer) => this.#take(chunk));
    // The pipe breaks only if the other process ends, which ends all calls.
    stream.on('error', () => undefined);
  }

  /** The data is not copied, so it must stay as it is until `onSent` is called or the pipe is closed. */
  send(data: Uint8Array, onSent?: () => void): void {
    const length = Buffer.alloc(LENGTH_BYTES);
    length.writeUInt32BE(data.length);
    this.#stream.cork();
    this.#stream.write(length);
    this.#stream.write(data, onSent);
    this.#stream.uncork();
  }

  /** Calls `use` with the next block, which comes from `bulkBytes`. */
  receive(use: (block: Buffer) => void): void {
    const block = this.#blocks.shift();
    if (block === undefined) this.#waiting.push(use);
    else use(block);
  }

  close(): void {
    this.#stream.destroy();
  }

  #take(chunk: Buffer): void {
    for (let at = 0; ; ) {
      const count = chunk.copy(this.#part, this.#filled, at);
      at += count;
      this.#filled += count;
      if (this.#filled < this.#part.length) break;
      const part = this.#part;
      this.#part = part === this.#length ? bulkBytes(part.readUInt32BE()) : this.#length;
      this.#filled = 0;
      if (part !== this.#length) this.#deliver(part);
    }
    discardChunk(chunk);
  }

  #deliver(block: Buffer): void {
    const use = this.#waiting.shift();
    if (use === undefined) this.#blocks.push(block);
    else use(block);
  }
}
