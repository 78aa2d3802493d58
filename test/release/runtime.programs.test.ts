import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { hostNeeds } from '../../scripts/release/host-needs.ts';
import { inspectRuntime, runtimeWarnings } from '../../scripts/release/runtime.ts';
import { sha256 } from '../../scripts/release/tarball.ts';
import { folderOfTest } from '../support/runner/test-folders.ts';

const PLAIN = [
  'linux-vdso.so.1',
  '/lib/x86_64-linux-gnu/libstdc++.so.6',
  '/usr/lib64/libc.so.6',
  '/lib64/ld-linux-x86-64.so.2',
];

/** Writes a stub that answers as a program `node` does. archive.soak.test.ts uses a real one. */
function runtime(
  answer: object,
  license: string | null = 'Node.js is licensed for use as follows',
  dir = folderOfTest(),
): string {
  mkdirSync(join(dir, 'bin'));
  const whole = { version: '24.1.0', platform: `${process.platform}-${process.arch}`, libraries: PLAIN, ...answer };
  writeFileSync(join(dir, 'bin/node'), `#!/bin/sh\necho '${JSON.stringify(whole)}'\n`, { mode: 0o755 });
  if (license !== null) writeFileSync(join(dir, 'LICENSE'), license);
  return join(dir, 'bin/node');
}

test('a runtime with the libraries of a plain system is accepted', () => {
  expect(inspectRuntime(runtime({}))).toMatchObject({
    version: '24.1.0',
    license: expect.stringContaining('licensed'),
  });
});

test.each([
  '/lib/x86_64-linux-gnu/libnode.so.108',
  '/lib/x86_64-linux-gnu/libatomic.so.1',
  '/usr/lib/libcrypto.so.3',
  '/opt/conda/bin/../lib/libstdc++.so.6',
  '/opt/homebrew/opt/icu4c/lib/libicuuc.77.dylib',
])('a runtime that needs %s is refused', (library) => {
  expect(() => inspectRuntime(runtime({ libraries: [...PLAIN, library] }))).toThrow(`lacks:\n  ${library}\n`);
});

test('a runtime that is too old, for another platform, or no Node.js is refused', () => {
  expect(() => inspectRuntime(runtime({ version: '20.18.3' }))).toThrow('needs 20.19 or later');
  expect(() => inspectRuntime(runtime({ platform: 'aix-ppc64' }))).toThrow('Build on aix-ppc64');
  expect(() => inspectRuntime('/bin/true')).toThrow('is not Node.js');
  expect(() => inspectRuntime('/no/node')).toThrow('does not exist');
});

test('a runtime needs its own licence', () => {
  for (const license of [null, 'The licence of another program'])
    expect(() => inspectRuntime(runtime({}, license))).toThrow('--runtime-license');
  const named = join(runtime({}), '../../LICENSE');
  expect(inspectRuntime(runtime({}, null), { license: named }).license).toContain('Node.js');
});

test.each([
  ['20.20.2', '2026-04-30', []],
  ['20.20.2', '2026-05-01', [expect.stringContaining('no security updates since 2026-04-30')]],
  ['24.1.0', '2027-01-01', []],
  ['99.0.0', '2027-01-01', [expect.stringContaining('does not know Node.js 99')]],
])('Node.js %s is accepted on %s, with a warning unless it is supported', (version, day, warnings) => {
  expect(runtimeWarnings(inspectRuntime(runtime({ version })), new Date(day))).toEqual(warnings);
});

test('Node.js 26 is accepted with libatomic, which the builder and the hosts learn of', () => {
  const inspected = inspectRuntime(runtime({ version: '26.1.0', libraries: [...PLAIN, '/lib64/libatomic.so.1'] }));
  expect(runtimeWarnings(inspected, new Date('2027-01-01'))).toEqual([expect.stringContaining('needs libatomic')]);
  expect(hostNeeds(inspected, new Map())).toEqual({ libatomic: '1' });
});

/** Writes a conda environment whose one package has one library. */
function condaEnvironment(otherLibraries: readonly string[] = []) {
  const [dir, cache] = [folderOfTest(), folderOfTest()];
  const file = 'lib/libnode.so.1.2';
  const original = 'ü /home/conda/env/ssl';
  const files = {
    [join(dir, file)]: 'with the path of the environment',
    [join(dir, 'conda-meta/nodejs.json')]: JSON.stringify({
      name: 'nodejs',
      files: [file],
      extracted_package_dir: cache,
    }),
    [join(cache, file)]: original,
    [join(cache, 'info/paths.json')]: JSON.stringify({
      paths: [{ _path: file, sha256: sha256(original), prefix_placeholder: '/home/conda/env' }],
    }),
    [join(cache, 'info/licenses/LICENSE')]: 'Node.js is licensed',
  };
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  }
  symlinkSync('libnode.so.1.2', join(dir, 'lib/libnode.so.1'));
  const node = runtime({ libraries: [...PLAIN, `${dir}/bin/../lib/libnode.so.1`, ...otherLibraries] }, null, dir);
  return { node, cached: join(cache, file) };
}

const withLibraries = (node: string) => inspectRuntime(node, { carriesCondaLibraries: true });

test('on request, the libraries of conda are carried without the folder of any builder, and with a warning', () => {
  const { node } = condaEnvironment();
  expect(() => inspectRuntime(node)).toThrow('a plain system lacks');
  const inspected = withLibraries(node);
  expect(inspected.license).toBe('Node.js is licensed');
  expect(inspected.carried.flatMap(({ libraries }) => [...libraries])).toEqual([
    ['lib/libnode.so.1', Buffer.from('ü /nonexistent////ssl')],
  ]);
  expect(runtimeWarnings(inspected, new Date('2027-01-01'))).toEqual([expect.stringContaining('PKCS#11 module')]);
});

test('a library is not carried if it is changed, gone from the cache, or not from conda', () => {
  const { node, cached } = condaEnvironment();
  writeFileSync(cached, 'changed');
  expect(() => withLibraries(node)).toThrow('does not have the digest');
  rmSync(cached);
  expect(() => withLibraries(node)).toThrow('no longer has');
  expect(() => withLibraries(condaEnvironment(['/bin/sh']).node)).toThrow('belongs to no conda package');
  expect(() => withLibraries(runtime({}))).toThrow('is no conda environment');
});

test('a host needs the newest symbol versions of the binaries that keyferry loads', () => {
  const binary = (...names: string[]): Uint8Array => Buffer.from(`\0${names.join('\0')}\0`);
  const node = { content: binary('GLIBC_2.9', 'GLIBC_2.28', 'GLIBC_2.3.4', 'GLIBCXX_3.4.21'), needsLibatomic: false };
  const files = new Map([
    ['node_modules/@koromix/koffi-linux-x64/koffi.node', { content: binary('GLIBC_2.25', 'GLIBCXX_3.4.22') }],
    ['node_modules/@photostructure/sqlite/a.node', { content: binary('GLIBC_2.29', 'GLIBCXX_3.4.26') }],
    ['docs/page.md', { content: binary('GLIBC_2.40') }],
  ]);
  expect(hostNeeds({ ...node, hasSqlite: false }, files)).toEqual({ glibc: '2.29', glibcxx: '3.4.26' });
  expect(hostNeeds({ ...node, hasSqlite: true }, files)).toEqual({ glibc: '2.28', glibcxx: '3.4.22' });
  files.set('lib/libstdc++.so.6', { content: binary('GLIBC_2.30', 'GLIBCXX_3.4.34') });
  expect(hostNeeds({ ...node, hasSqlite: true }, files)).toEqual({ glibc: '2.30' });
});
