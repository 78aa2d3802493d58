/**
 * The last step of the build: joins the modules of a device host into a few files. Every command starts a host for each
 * PKCS#11 device, and Node.js needs four times as long to find and link the modules one by one. The jobs stay in a file
 * of their own, which a plain move never loads. Nothing is minified, and a comment names each module.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { buildSync } from 'esbuild';

const ROOT = join(import.meta.dirname, '..');
const HOST = join(ROOT, 'dist/adapters/pkcs11/host');
const JOINED = join(HOST, 'joined');

const { outputFiles } = buildSync({
  absWorkingDir: ROOT,
  entryPoints: [join(HOST, 'host-main.js')],
  outdir: JOINED,
  chunkNames: '[name]-[hash]',
  bundle: true,
  splitting: true,
  packages: 'external',
  platform: 'node',
  format: 'esm',
  write: false,
});

// A command may start a host during the build, so it must never find half a file.
mkdirSync(JOINED, { recursive: true });
for (const { path, text } of outputFiles.toReversed()) {
  if (existsSync(path) && readFileSync(path, 'utf8') === text) continue;
  writeFileSync(`${path}.new`, text);
  renameSync(`${path}.new`, path);
}
const current = new Set(outputFiles.map(({ path }) => path));
for (const name of readdirSync(JOINED)) {
  if (!current.has(join(JOINED, name))) rmSync(join(JOINED, name), { force: true });
}
