import { randomBytes } from 'node:crypto';
import { Duplex } from 'node:stream';
import { expect, test } from 'vitest';
import { DataPipe } from '../../../../src/adapters/pkcs11/host/data-pipe.ts';
import { bulkBytes, discardBytes } from '../../../../src/device/kit/bulk-bytes.ts';

const BLOCKS = [16, 0, 70_000, 1, 0].map((length) => randomBytes(length));

function aPipe(): { readonly pipe: DataPipe; readonly stream: Duplex; readonly written: Buffer[] } {
  const written: Buffer[] = [];
  const stream = new Duplex({
    read: () => undefined,
    write(chunk: Buffer, _encoding, done) {
      written.push(chunk);
      done();
    },
  });
  return { pipe: new DataPipe(stream), stream, written };
}

test.each([1, 3, 20, 65_536])('delivers blocks in their order from chunks of %i bytes, and wipes these', (size) => {
  const { pipe, stream, written } = aPipe();
  for (const block of BLOCKS) pipe.send(block);
  const bytes = Buffer.concat(written);
  const received: Buffer[] = [];
  // Two messages come before their blocks, and the others after them.
  for (const _ of BLOCKS.slice(0, 2)) pipe.receive((block) => received.push(block));
  for (let at = 0; at < bytes.length; at += size) stream.emit('data', bytes.subarray(at, at + size));
  for (const _ of BLOCKS.slice(2)) pipe.receive((block) => received.push(block));
  expect(received.map((block) => block.toString('hex'))).toEqual(BLOCKS.map((block) => block.toString('hex')));
  expect(bytes.some((byte) => byte !== 0)).toBe(false);
});

test('delivers no block that is cut off', () => {
  const { pipe, stream, written } = aPipe();
  pipe.send(randomBytes(100));
  const received: Buffer[] = [];
  pipe.receive((block) => received.push(block));
  stream.emit('data', Buffer.concat(written).subarray(0, -1));
  expect(received).toEqual([]);
});

test('empties the views of a bulk buffer before its memory is used again, and only wipes a part of any other buffer', () => {
  const own = bulkBytes(1 << 20).fill(1);
  discardBytes(own.subarray(5));
  expect([own.length, bulkBytes(1 << 20).indexOf(1)]).toEqual([0, -1]);
  const shared = Buffer.alloc(1 << 20, 1);
  discardBytes(shared.subarray(1));
  expect([shared.length, shared[0], shared.lastIndexOf(1)]).toEqual([1 << 20, 1, 0]);
});
