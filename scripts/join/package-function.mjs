/** Turns a package that every migration loads into one function, which returns its exports. */
import { buildSync } from 'esbuild';

export const JOINED_PACKAGES = [
  '@exodus/bytes/encoding-lite.js',
  '@marcbachmann/cel-js',
  'commander',
  'get-east-asian-width',
  'xstate',
  'yaml',
];

export function packageFunction(name, root) {
  const { outputFiles } = buildSync({
    absWorkingDir: root,
    stdin: { contents: `module.exports = require(${JSON.stringify(name)});`, resolveDir: root },
    bundle: true,
    platform: 'node',
    format: 'cjs',
    // The comments with the paths of the files are then the same, wherever node_modules really is.
    preserveSymlinks: true,
    write: false,
  });
  const body = `const module = {};\nconst require = process.getBuiltinModule;\n${outputFiles[0].text}return module.exports;\n`;
  return { imports: [], text: `async function () {\n${body}}` };
}
