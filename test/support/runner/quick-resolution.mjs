/**
 * Lets a command on Node.js 20 find its own modules faster. For each of thousands of imports, its loader
 * searches for links and for package.json, which takes a fifth of the time of a short command. Inside of dist/, the
 * answer is known. The public hooks run in a thread that costs more than they save, so this file needs the option
 * `--expose-internals`. The tests of the package and of the archive start keyferry without it.
 */
import { createRequire } from 'node:module';

const DIST = new URL('../../../dist/', import.meta.url).href;

const loader = createRequire(import.meta.url)('internal/modules/esm/loader').getOrInitializeCascadedLoader();
const resolve = loader.defaultResolve.bind(loader);

loader.defaultResolve = (specifier, parent, attributes) => {
  const isOwnModule = parent?.startsWith(DIST) && specifier.startsWith('.') && specifier.endsWith('.js');
  return isOwnModule
    ? { url: new URL(specifier, parent).href, format: 'module' }
    : resolve(specifier, parent, attributes);
};
