import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { type PackedFile, readTarball, writeTarball } from '../../scripts/release/tarball.ts';

const TIME = new Date('2027-01-04T10:15:00Z');
const LONG = `${'folder/'.repeat(40)}file`;
const FILES: [string, PackedFile][] = [
  ['bin/run', { content: '#!/bin/sh\n', isExecutable: true }],
  [LONG, { content: 'ü' }],
  ['empty', { content: '' }],
];

test('the bytes depend on the files, and not on their order', async () => {
  const bytes = await writeTarball('top', new Map(FILES), TIME);
  expect(await writeTarball('top', new Map(FILES.toReversed()), TIME)).toEqual(bytes);
  // RFC 1952 §2.3: the header of gzip has a time in these bytes.
  expect([...bytes.subarray(4, 8)]).toEqual([0, 0, 0, 0]);
  expect(await writeTarball('top', await readTarball(bytes), TIME)).toEqual(bytes);
});

test('tar reads the names, the modes, the owner and the time', async () => {
  const input = await writeTarball('top', new Map(FILES), TIME);
  const list = execFileSync('tar', ['-tzvf', '-', '--utc'], { input, encoding: 'utf8' }).replaceAll(/ +/g, ' ');
  expect(list).toContain('drwxr-xr-x 0/0 0 2027-01-04 10:15 top/bin/\n');
  expect(list).toContain('-rwxr-xr-x 0/0 10 2027-01-04 10:15 top/bin/run\n');
  expect(list).toContain(`-rw-r--r-- 0/0 2 2027-01-04 10:15 top/${LONG}\n`);
});
