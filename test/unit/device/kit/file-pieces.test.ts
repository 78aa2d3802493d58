import { createCipheriv, createDecipheriv, createHash, randomBytes, randomUUID } from 'node:crypto';
import { readFileSync, renameSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { EncryptsData } from '../../../../src/device/abilities.ts';
import { cryptPiece, NO_BYTES, type PieceRequest } from '../../../../src/device/kit/file-pieces.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import { folderOfFile } from '../../../support/runner/test-folders.ts';

const [KEY, IV, CONTENT] = [randomBytes(32), randomBytes(16), randomBytes(90)];
const cipher = createCipheriv('aes-256-cbc', KEY, IV);
const FILE = Buffer.concat([IV, cipher.update(CONTENT), cipher.final()]);
const dir = folderOfFile();

const sha256 = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');

/** The device answers its first call last. */
function aDevice(): EncryptsData {
  let delayMs = 30;
  return {
    async crypt({ direction, iv, data }) {
      const cbc = (direction === 'encrypt' ? createCipheriv : createDecipheriv)('aes-256-cbc', KEY, iv);
      const output = cbc.setAutoPadding(false).update(data);
      delayMs -= 10;
      await sleep(Math.max(0, delayMs));
      return { iv, data: output };
    },
  };
}

/** Creates a file, and returns the requests for its three pieces. */
function aPass(task: PieceRequest['task'], bytes: Uint8Array) {
  const path = join(dir, randomUUID());
  writeFileSync(path, bytes);
  const { dev, ino } = statSync(path, { bigint: true });
  const piece = (index: number): PieceRequest => ({
    ...{ task, device: 'hsm', file: { path, dev, ino }, pass: path, index, isLast: index === 2, length: 32 },
    ...{ key: {} as KeyRef, algorithm: 'aes-cbc', iv: IV, aad: NO_BYTES, isIvInFront: true },
    data: task === 'encrypt' ? CONTENT.subarray(32 * index, 32 * index + 32) : NO_BYTES,
  });
  const device = aDevice();
  return { path, send: (index: number) => cryptPiece(device, piece(index)) };
}

test.each([
  ['decrypt', FILE, CONTENT, FILE],
  ['digest', FILE, NO_BYTES, CONTENT],
  ['encrypt', NO_BYTES, NO_BYTES, FILE],
] as const)('%s keeps the order of pieces that overlap', async (task, before, returned, digested) => {
  const { path, send } = aPass(task, before);
  const results = await Promise.all([0, 1, 2].map(send));
  expect(Buffer.concat(results.map(({ data }) => data))).toEqual(Buffer.from(returned));
  expect(results.map((result) => result.sha256)).toEqual([undefined, undefined, sha256(digested)]);
  expect(readFileSync(path)).toEqual(FILE);
});

test('refuses a piece if this process has not seen all pieces before it', async () => {
  const { path, send } = aPass('encrypt', NO_BYTES);
  await expect(send(1)).rejects.toMatchObject({ code: 'device-lost', outcome: 'not-applied' });
  await send(0);
  await expect(send(2)).rejects.toMatchObject({ code: 'device-lost' });
  expect(readFileSync(path)).toEqual(FILE.subarray(0, 48));
});

test('writes into no other file that has got the name, and creates none', async () => {
  for (const other of ['file', 'link', 'none']) {
    const { path, send } = aPass('encrypt', NO_BYTES);
    renameSync(path, `${path}.moved`);
    const victim = other === 'file' ? path : `${path}.victim`;
    writeFileSync(victim, 'precious');
    if (other === 'link') symlinkSync(victim, path);
    const ending = await send(0).then(
      ({ fileError }) => fileError,
      (error: unknown) => error,
    );
    expect(ending).toMatchObject({ code: other === 'link' ? 'ELOOP' : 'file-changed' });
    expect(readFileSync(victim, 'utf8')).toBe('precious');
    expect(statSync(path, { throwIfNoEntry: false }) === undefined).toBe(other === 'none');
  }
});

test('fails the pieces from the one on that is cut off', async () => {
  const { send } = aPass('digest', FILE.subarray(0, 60));
  const endings = await Promise.all([0, 1, 2].map((index) => send(index).catch((error: unknown) => error)));
  expect(endings).toMatchObject([{ data: NO_BYTES }, { code: 'data-invalid' }, { code: 'data-invalid' }]);
});
