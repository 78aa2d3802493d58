/** The hash chain of a journal, which shows whether somebody has changed its entries. */
import { hash as digest } from 'node:crypto';

/** The first entry has no previous hash, so this value takes its place. */
export const CHAIN_START: Uint8Array = digest('sha256', 'keyferry-journal-v1', 'buffer');

const HEADER_BYTES = 32 + 8 + 8;

/**
 * The hash chain over the entries: hash_n = SHA-256(hash_{n-1} ‖ seq ‖ at ‖ payload). `seq` and `at` are 64-bit
 * big-endian numbers, and `payload` is the stored UTF-8 text.
 *
 * The chain shows if an entry was changed, replaced, inserted or removed. It cannot show that the newest entries are
 * missing, because an older copy of a journal is still a valid journal. Such a copy is safe to use: a run lists the
 * keys on its target before it creates any.
 */
export class HashChain {
  #last: Uint8Array;
  /** Reused for all entries. A new buffer per entry would cost as much as the hash. */
  #scratch = Buffer.allocUnsafe(16_384);

  constructor(last: Uint8Array = CHAIN_START) {
    this.#last = last;
  }

  get last(): Uint8Array {
    return this.#last;
  }

  /** Returns the hash of the next entry, and remembers it as the last hash. */
  append(seq: number, at: number, payload: string): Uint8Array {
    // UTF-8 needs at most three bytes per UTF-16 unit.
    const capacity = HEADER_BYTES + payload.length * 3;
    if (capacity > this.#scratch.length) this.#scratch = Buffer.allocUnsafe(capacity * 2);
    const scratch = this.#scratch;
    scratch.set(this.#last, 0);
    writeUint64(scratch, seq, 32);
    writeUint64(scratch, at, 40);
    const payloadBytes = scratch.write(payload, HEADER_BYTES, 'utf8');
    this.#last = digest('sha256', scratch.subarray(0, HEADER_BYTES + payloadBytes), 'buffer');
    return this.#last;
  }
}

function writeUint64(target: Buffer, value: number, offset: number): void {
  target.writeUInt32BE(Math.floor(value / 2 ** 32), offset);
  target.writeUInt32BE(value % 2 ** 32, offset + 4);
}
