/** A compile cache runs in place of its code, so it counts only if it is as hard to change. */
import {
  chmodSync,
  chownSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { crc32 } from 'node:zlib';
import { expect, test, vi } from 'vitest';
import { type Code, compileWithCache } from '../../../../../src/primitives/storage/joined/compile-cache.ts';
import { folderOfTest } from '../../../../support/runner/test-folders.ts';

function codeWith(answer: string, path = join(folderOfTest(), 'code.js')): Code {
  const text = `(() => '${answer}')()`;
  writeFileSync(path, text, { mode: 0o644 });
  return { path, text, checksum: crc32(text) };
}

const cachesOf = ({ path }: Code): string[] =>
  readdirSync(dirname(path)).flatMap((name) => (name.endsWith('.cache') ? join(dirname(path), name) : []));

/** V8 says whether it has refused a cache only if it was given one. */
const usesCache = (code: Code): boolean => compileWithCache(code).cachedDataRejected === false;

function cached(): { readonly code: Code; readonly cache: string } {
  const code = codeWith('old');
  expect(usesCache(code)).toBe(false);
  return { code, cache: cachesOf(code)[0] ?? '' };
}

test('the second start uses the cache that the first one has written beside the code', () => {
  const { code, cache } = cached();
  expect([usesCache(code), compileWithCache(code).runInThisContext()]).toEqual([true, 'old']);
  expect(statSync(cache).mode & 0o022).toBe(0);
});

test('changed code of the same length does not get the cache of the old code', () => {
  const code = codeWith('new', cached().code.path);
  expect([usesCache(code), compileWithCache(code).runInThisContext()]).toEqual([false, 'new']);
});

test.each<[string, (cache: string) => void]>([
  ['the group can write', (cache) => chmodSync(cache, 0o664)],
  ['everybody can write', (cache) => chmodSync(cache, 0o646)],
  ['is cut off', (cache) => writeFileSync(cache, readFileSync(cache).subarray(0, -8))],
  ['is empty', (cache) => writeFileSync(cache, '')],
  [
    'is a link',
    (cache) => {
      renameSync(cache, `${cache}.elsewhere`);
      symlinkSync(`${cache}.elsewhere`, cache);
    },
  ],
])('a cache that %s is replaced without being used', (_fault, damage) => {
  const { code, cache } = cached();
  damage(cache);
  expect([usesCache(code), usesCache(code)]).toEqual([false, true]);
});

// Only root can give a file to another user.
test.runIf(process.geteuid?.() === 0)('only the owner of the code has a cache', () => {
  const { code, cache } = cached();
  const before = statSync(cache, { bigint: true }).ctimeNs;
  chownSync(code.path, 4711, 4711);
  expect([usesCache(code), statSync(cache, { bigint: true }).ctimeNs]).toEqual([false, before]);
});

test('NODE_DISABLE_COMPILE_CACHE ends both reading and writing', () => {
  const [{ code }, other] = [cached(), codeWith('other', join(folderOfTest(), 'other.js'))];
  vi.stubEnv('NODE_DISABLE_COMPILE_CACHE', '1');
  expect([usesCache(code), usesCache(other)]).toEqual([false, false]);
  expect(cachesOf(other).filter((path) => path.startsWith(other.path))).toEqual([]);
});
