/**
 * Loads the adapters from outside that a devices file names. They run with the operator's rights and get PINs, like a
 * vendor's module, so keyferry refuses a file that other users can change, and installs nothing.
 */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { ADAPTER_API, type Adapter, type NamedAdapter, type PlugIn } from '../../device/adapter.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { requireTrustworthy } from '../../primitives/storage/trusted-file.ts';

const notLoaded = (name: string, why: string, hint?: string): KeyferryError =>
  new KeyferryError('adapter-not-loaded', `The adapter ${name} ${why}. No device was opened.`, { hint });

/** Rejects with `adapter-not-loaded` or `file-unsafe`. `folder` is the one of the devices file. */
export async function loadPlugIn(named: NamedAdapter, folder: string): Promise<Adapter> {
  const plugIn = 'file' in named ? fileOf(named.name, named.file) : packageOf(named.name, named.package, folder);
  return await importPlugIn(named.name, plugIn);
}

export async function importPlugIn(name: string, plugIn: PlugIn): Promise<Adapter> {
  const { entry, release } = plugIn;
  if (!existsSync(entry)) throw notLoaded(name, `has no module: ${entry} does not exist`);
  requireTrustworthy(entry, { isSecret: false });
  let adapter: Partial<Adapter> | undefined;
  try {
    adapter = (await import(pathToFileURL(entry).href)).adapter;
  } catch (error) {
    const cause = (error instanceof Error ? error.message : String(error)).replace(/\.$/, '');
    const hint = cause.includes("Cannot find package 'keyferry'")
      ? 'Beside the devices file, make node_modules/keyferry a link to the installation; see docs/automate/adapters.md.'
      : 'Install it again, or ask its authors.';
    throw notLoaded(name, `failed while ${entry} was loaded: ${cause}`, hint);
  }
  if (typeof adapter?.api !== 'number')
    throw notLoaded(name, `is not in ${entry}`, 'Export the result of defineAdapter under the name adapter.');
  if (adapter.api !== ADAPTER_API)
    throw notLoaded(
      name,
      `(${release}) was written for version ${adapter.api} of keyferry/adapter, and this keyferry has version ${ADAPTER_API}`,
      adapter.api > ADAPTER_API ? 'Use a newer keyferry.' : 'Install a newer version of the adapter.',
    );
  if (adapter.name !== name)
    throw notLoaded(name, `calls itself ${adapter.name}`, `Name it ${adapter.name} in the devices file.`);
  return { ...(adapter as Adapter), plugIn };
}

function fileOf(name: string, entry: string): PlugIn {
  if (!existsSync(entry)) throw notLoaded(name, `has no module: ${entry} does not exist`, 'Correct the path.');
  requireTrustworthy(entry, { isSecret: false });
  try {
    return { entry, release: `${basename(entry)} ${createHash('sha256').update(readFileSync(entry)).digest('hex')}` };
  } catch (error) {
    throw notLoaded(name, `cannot be read: ${(error as Error).message}`, 'Name the file of the module.');
  }
}

/** Looks only in `node_modules` of the folder and of those above it, so no variable can bring in other code. */
function packageOf(name: string, wanted: string, folder: string): PlugIn {
  for (let at = folder; ; at = dirname(at)) {
    const root = join(at, 'node_modules', wanted);
    const manifest = join(root, 'package.json');
    if (existsSync(manifest)) {
      requireTrustworthy(manifest, { isSecret: false });
      try {
        const { version = 'unknown', exports, main = 'index.js' } = JSON.parse(readFileSync(manifest, 'utf8'));
        return { entry: join(root, mainExport(exports) ?? main), release: `${wanted}@${version}` };
      } catch {
        throw notLoaded(name, `has a damaged ${manifest}`, 'Install it again.');
      }
    }
    if (at === dirname(at))
      throw notLoaded(
        name,
        `needs the package ${wanted}, which is not installed`,
        `In ${folder}, run: npm install ${wanted}`,
      );
  }
}

/**
 * The keys of `exports` that `import` follows for the package itself. Node.js 20 cannot resolve from another folder.
 */
const CONDITIONS = ['.', 'node', 'import', 'default'];

function mainExport(exports: unknown): string | undefined {
  if (typeof exports === 'string') return exports;
  if (typeof exports !== 'object' || exports === null) return undefined;
  const fitting = Object.entries(exports).filter(([key]) => CONDITIONS.includes(key));
  return fitting.map(([, value]) => mainExport(value)).find((path) => path !== undefined);
}
