/** The formats of AES key wrap, and how to find out which one a device uses. */

/** RFC 3394, RFC 5649, or RFC 3394 with PKCS#5 padding. */
export type KeyWrapFormat = 'aes-kw' | 'aes-kwp' | 'aes-kw-pkcs5';

const IV = 'a6a6a6a6a6a6a6a6';
const ALTERNATIVE_IV = 'a65959a6';

/**
 * Finds out with which format a device has wrapped a key. It runs the inverse of W (RFC 3394 §2.2.2), and the device
 * decrypts single blocks with a temporary key. The check value at the end shows the format. `length` is the length of
 * the key in bytes: a multiple of 8 and at least 16, because RFC 5649 treats 8 bytes differently. The caller checks
 * that the returned bytes are the key, and wipes them.
 */
export async function keyWrapFormat(
  wrapped: Uint8Array,
  length: number,
  decryptBlock: (block: Uint8Array) => Promise<Uint8Array>,
): Promise<{ readonly format: KeyWrapFormat | null; readonly key: Uint8Array }> {
  const extra = wrapped.length - length;
  if (extra !== 8 && extra !== 16) return { format: null, key: new Uint8Array(0) };
  const { check, plain } = await unwrapBlocks(wrapped, decryptBlock);
  const key = plain.subarray(0, length);
  if (extra === 16) {
    const isPadded = check === IV && plain.subarray(length).every((byte) => byte === 8);
    return { format: isPadded ? 'aes-kw-pkcs5' : null, key };
  }
  if (check === IV) return { format: 'aes-kw', key };
  const isAlternative = check === ALTERNATIVE_IV + length.toString(16).padStart(8, '0');
  return { format: isAlternative ? 'aes-kwp' : null, key };
}

/**
 * XORs the step number t = n·j + i into the first half of the block (RFC 3394 §2.2). 32 of its 64 bits are enough for
 * any key.
 */
function mixStep(block: Uint8Array, step: number): void {
  const view = new DataView(block.buffer);
  view.setUint32(4, view.getUint32(4) ^ step);
}

/**
 * Wraps data as in RFC 3394 §2.2.1, and the device encrypts single blocks. The length of the data must be a multiple of
 * 8 bytes. `iv` is in hex.
 */
export async function wrapBlocks(
  data: Uint8Array,
  encryptBlock: (block: Uint8Array) => Promise<Uint8Array>,
  iv = IV,
): Promise<Uint8Array> {
  const count = data.length / 8;
  const plain = Uint8Array.from(data);
  const block = new Uint8Array(16);
  block.set(Buffer.from(iv, 'hex'));
  for (let round = 0; round <= 5; round += 1) {
    for (let index = 1; index <= count; index += 1) {
      block.set(plain.subarray((index - 1) * 8, index * 8), 8);
      block.set(await encryptBlock(block));
      plain.set(block.subarray(8), (index - 1) * 8);
      mixStep(block, count * round + index);
    }
  }
  return new Uint8Array([...block.subarray(0, 8), ...plain]);
}

/** The inverse of `wrapBlocks`. The data is valid if `check`, in hex, is the IV. */
export async function unwrapBlocks(
  wrapped: Uint8Array,
  decryptBlock: (block: Uint8Array) => Promise<Uint8Array>,
): Promise<{ readonly check: string; readonly plain: Uint8Array }> {
  const count = wrapped.length / 8 - 1;
  const plain = wrapped.slice(8);
  const block = new Uint8Array(16);
  block.set(wrapped.subarray(0, 8));
  for (let round = 5; round >= 0; round -= 1) {
    for (let index = count; index >= 1; index -= 1) {
      mixStep(block, count * round + index);
      block.set(plain.subarray((index - 1) * 8, index * 8), 8);
      block.set(await decryptBlock(block));
      plain.set(block.subarray(8), (index - 1) * 8);
    }
  }
  return { check: Buffer.from(block.subarray(0, 8)).toString('hex'), plain };
}
