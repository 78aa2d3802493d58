/**
 * Buffers for the content of files. Left to the garbage collector, they cause a full collection for every 20 MB, which
 * takes longer than their encryption. So whoever is finished with such a buffer discards it.
 */

const bulk = new WeakSet<ArrayBufferLike>();
/** Smaller buffers are not worth the call that frees them. */
const MIN_BULK_BYTES = 16 * 1024;

/** Wiped memory, newest last. Using it again is faster than asking the kernel for new pages. */
const spares: ArrayBuffer[] = [];
const MAX_SPARES = 16;
const MAX_SPARE_BYTES = 1024 * 1024;

let closedPort: InstanceType<typeof MessageChannel>['port1'] | undefined;

/** Returns zeros in a memory of their own. */
export function bulkBytes(length: number): Buffer {
  if (length < MIN_BULK_BYTES) return Buffer.from(new ArrayBuffer(length));
  const at = spares.findLastIndex(({ byteLength }) => byteLength === length);
  const [memory = new ArrayBuffer(length)] = at === -1 ? [] : spares.splice(at, 1);
  bulk.add(memory);
  return Buffer.from(memory);
}

/** Wipes the bytes. If they are part of a buffer from `bulkBytes`, all views of that buffer are empty afterwards. */
export function discardBytes(bytes: Uint8Array): void {
  if (bytes.length === 0) return;
  const memory = bytes.buffer as ArrayBuffer;
  const isBulk = bulk.delete(memory);
  (isBulk ? new Uint8Array(memory) : bytes).fill(0);
  if (!isBulk) return;
  if (memory.byteLength > MAX_SPARE_BYTES) free(memory);
  // The transfer empties the old views, so nobody can see or change the next content through them.
  else if (spares.push(structuredClone(memory, { transfer: [memory] })) > MAX_SPARES)
    free(spares.shift() as ArrayBuffer);
}

/** Wipes and frees a chunk that a socket has read, and that nothing else refers to. */
export function discardChunk(chunk: Uint8Array): void {
  chunk.fill(0);
  if (chunk.length >= MIN_BULK_BYTES && chunk.length === chunk.buffer.byteLength) free(chunk.buffer as ArrayBuffer);
}

/** Node.js 20 lacks `ArrayBuffer.transfer`. A message to a closed port takes the memory along and is dropped. */
function free(memory: ArrayBuffer): void {
  if (closedPort === undefined) {
    closedPort = new MessageChannel().port1;
    closedPort.close();
  }
  closedPort.postMessage(null, [memory]);
}
