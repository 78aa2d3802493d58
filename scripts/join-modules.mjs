/**
 * The last step of the build: joins the compiled modules into the few files of dist/joined, from which the command line
 * and the device hosts run. Node.js needs several times as long to find and link the modules one by one. Nothing is
 * minified, and each module keeps its name and its comments. The library uses the single modules.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { crc32 } from 'node:zlib';
import { moduleFunction } from './join/module-function.mjs';
import { JOINED_PACKAGES, packageFunction } from './join/package-function.mjs';

const ROOT = join(import.meta.dirname, '..');
/** Tests name a copy of dist/ into which they have put a fault. */
const [, , DIST = join(ROOT, 'dist')] = process.argv;
const JOINED = join(DIST, 'joined');
const HOST = 'adapters/pkcs11/host/host-main.js';

const read = (folder, path) => readFileSync(join(folder, path), 'utf8');
const compiledName = (source) => source.replace(/\.ts$/, '.js');

// The compiler leaves the output of deleted sources in dist/.
const names = readdirSync(join(ROOT, 'src'), { recursive: true })
  .filter((path) => path.endsWith('.ts') && !path.endsWith('.d.ts'))
  .map(compiledName)
  .sort();
const modules = new Map([
  ...names.map((name) => [name, moduleFunction(name, read(DIST, name))]),
  ...JOINED_PACKAGES.map((name) => [name, packageFunction(name, ROOT)]),
]);

const core = new Set(
  read(ROOT, 'test/core-modules.txt')
    .split('\n')
    .map((line) => compiledName(line.replace(/^(?:src|node_modules)\//, ''))),
);
const ofHost = new Set([HOST]);
for (const name of ofHost) for (const imported of modules.get(name)?.imports ?? []) ofHost.add(imported);

/** A plain move loads only the two files of the core. Each other folder has a file, which is loaded on demand. */
function fileOf(name) {
  if (ofHost.has(name)) return 'core-device';
  if (core.has(name)) return 'core-command';
  const [folder, inner] = dirname(name).split('/');
  if (folder === '.') return 'library';
  return folder === 'adapters' ? `adapters-${inner}` : folder;
}

const inAscii = (text) =>
  text.replace(/[\u0080-\uffff]/g, (letter) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, '0')}`);

const files = new Map();
const index = {};
for (const file of new Set([...modules.keys()].map(fileOf))) {
  const own = [...modules].filter(([name]) => fileOf(name) === file);
  const entries = own.map(([name, { imports, text }]) => `"${name}": [${JSON.stringify(imports)}, ${text}],\n`);
  const text = inAscii(`'use strict';\n({\n${entries.join('\n')}});\n`);
  files.set(`${file}.js`, text);
  index[file] = { checksum: crc32(text), modules: own.map(([name]) => name) };
}
files.set('index.json', `${JSON.stringify(index, null, 1)}\n`);

// A command may start during the build, so it must never find half a file.
mkdirSync(JOINED, { recursive: true });
for (const [file, text] of files) {
  const path = join(JOINED, file);
  if (existsSync(path) && readFileSync(path, 'utf8') === text) continue;
  writeFileSync(`${path}.new`, text);
  renameSync(`${path}.new`, path);
}
for (const name of readdirSync(JOINED)) {
  // The caches of a file have its name, followed by a tag.
  const [, file] = /^(.*\.js)(?:\.\w+\.cache)?$/.exec(name) ?? [];
  if (file !== undefined && !files.has(file)) rmSync(join(JOINED, name), { force: true });
}
