/** Finds modules in the files of dist/joined. esbuild writes the path of each module into a comment above its code. */
import { readFileSync } from 'node:fs';

const JOINED = new URL('../../../dist/joined/', import.meta.url);

/** Returns the paths of the modules in a joined file, such as `dist/process.js` or `node_modules/yaml/dist/index.js`. */
export const modulesIn = (url) => [
  ...new Set(readFileSync(url, 'utf8').match(/(?<=^\/\/ )(?:dist|node_modules)\/\S+$/gm)),
];

/** Returns the address of the file in which the command line has the module. */
export function joinedFileOf(module) {
  const names = new Set(['process.js']);
  for (const name of names) {
    const url = new URL(name, JOINED);
    if (modulesIn(url).includes(module)) return url;
    for (const [, imported] of readFileSync(url, 'utf8').matchAll(/(?:from |import[ (])"\.\/([^"]+)"/g))
      names.add(imported);
  }
  throw new Error(`The command line does not import ${module}.`);
}
