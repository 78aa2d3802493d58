/**
 * The last step of the build: esbuild joins the compiled modules into dist/joined, from which the command line and the
 * device hosts start faster. Nothing is minified, and a comment names the source of each part. A module that is
 * imported on demand stays in a file that is loaded on demand. The library uses the single modules.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { build } from 'esbuild';

const ROOT = join(import.meta.dirname, '..');
/** Tests name a copy of dist/ into which they have put a fault. */
const DIST = resolve(process.argv[2] ?? join(ROOT, 'dist'));
const JOINED = join(DIST, 'joined');

/**
 * The processes. The first entry point of each is its program. The others are modules that are changed from outside to
 * end the process at a certain moment: by the trials of a rehearsal, and by tests. `base` imports the modules that the
 * process nearly always needs.
 */
const PROGRAMS = [
  {
    entryPoints: ['process.js', 'simulators/state-file.js', 'records/journal/sqlite/journal-writer.js'],
    base: 'cli/commands/migrate.js',
  },
  {
    entryPoints: ['adapters/pkcs11/host/host-main.js', 'adapters/pkcs11/native/native-cryptoki.js'],
    base: 'adapters/pkcs11/open-device.js',
  },
];

/** Every migration loads these packages. All others are loaded from node_modules. */
const JOINED_PACKAGES = [
  '@exodus/bytes',
  '@marcbachmann/cel-js',
  'commander',
  'get-east-asian-width',
  'xstate',
  'yaml',
];

const { dependencies, optionalDependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
const packages = Object.keys({ ...dependencies, ...optionalDependencies });

/** Gives each module the `import.meta.url` of its single file, so that the relative paths in it stay valid. */
function withOwnAddress({ path }) {
  if (!path.startsWith(DIST)) return undefined;
  const address = `new URL('${relative(JOINED, path)}', import.meta.url).href`;
  return { contents: readFileSync(path, 'utf8').replaceAll('import.meta.url', address) };
}

/** What these modules import, other than a command, must be ready early: errors, and the start of the device hosts. */
const BEFORE_THE_COMMAND = /\/(?:process|command-line|main-commands|shell|registry)\.js$/;

/**
 * esbuild gives each module a file for the exact set of on-demand imports that reach it, and Node.js needs half a
 * second for these hundreds of files. If each such import also reaches `base`, its modules share a few files.
 */
const withBase = (base) => ({
  name: 'with-base',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^\./ }, ({ kind, importer, path, resolveDir }) => {
      const module = relative(DIST, resolve(resolveDir, path));
      const isEarly = BEFORE_THE_COMMAND.test(importer) && !module.startsWith('cli/commands/');
      const isOnDemand = kind === 'dynamic-import' && importer.startsWith(DIST);
      return isOnDemand && !isEarly ? { path: module, namespace: 'on-demand' } : undefined;
    });
    onLoad({ filter: /^/, namespace: 'on-demand' }, ({ path }) => ({
      contents: `import './${base}'; export * from './${path}';`,
      resolveDir: DIST,
    }));
  },
});

const BARE_IMPORT = /^import "\.\/([^"]+)";\n/gm;
const NAMED_IMPORT = /^(?:import .*|\}) from "\.\/([^"]+)";$/gm;

/**
 * esbuild lets each entry import all chunks that it needs, and Node.js takes a fifth of a second for these thousands of
 * lines. This leaves out the import of a chunk that a named import of the same file loads anyway.
 */
function withoutNeedlessImports(outputFiles) {
  const texts = new Map(outputFiles.map(({ path, text }) => [basename(path), text]));
  const named = new Map(
    [...texts].map(([name, text]) => [name, [...text.matchAll(NAMED_IMPORT)].map((each) => each[1])]),
  );
  return outputFiles.map(({ path, text }) => {
    const loaded = new Set(named.get(basename(path)));
    for (const name of loaded) for (const further of named.get(name) ?? []) loaded.add(further);
    return { path, text: text.replace(BARE_IMPORT, (line, name) => (loaded.has(name) ? '' : line)) };
  });
}

const files = new Map();
for (const { entryPoints, base } of PROGRAMS) {
  const { outputFiles } = await build({
    absWorkingDir: dirname(DIST),
    entryPoints: entryPoints.map((name) => join(DIST, name)),
    entryNames: '[name]',
    outdir: JOINED,
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    external: packages.filter((name) => !JOINED_PACKAGES.includes(name)),
    // The CommonJS packages require modules of Node.js.
    banner: { js: 'const require = process.getBuiltinModule;' },
    plugins: [
      withBase(base),
      { name: 'own-address', setup: ({ onLoad }) => onLoad({ filter: /\.js$/ }, withOwnAddress) },
    ],
    // The comments with the paths of the files are then the same, wherever node_modules really is.
    preserveSymlinks: true,
    write: false,
  });
  for (const { path, text } of withoutNeedlessImports(outputFiles)) files.set(path, text);
}

// A command may start during the build, so it must never find half a file.
mkdirSync(JOINED, { recursive: true });
for (const [path, text] of files) {
  if (existsSync(path) && readFileSync(path, 'utf8') === text) continue;
  writeFileSync(`${path}.new`, text);
  renameSync(`${path}.new`, path);
}
for (const name of readdirSync(JOINED)) {
  if (name !== 'cache' && !files.has(join(JOINED, name))) rmSync(join(JOINED, name), { force: true });
}
