/**
 * Loads modules from the files that the build has joined (scripts/join-modules.mjs). As with `import`, a module runs
 * once, after the modules that it imports, and only when something needs it. Its `import.meta.url` is that of its
 * single file, so the paths in it need no change.
 */
import { compileWithCache } from './compile-cache.ts';

// An `import` of these modules would also load their parts that most commands never use.
const { readFileSync } = process.getBuiltinModule('node:fs');
const { fileURLToPath } = process.getBuiltinModule('node:url');
const { crc32 } = process.getBuiltinModule('node:zlib');

/** The first parameter of a joined module takes the place of `import.meta` and `import()`. */
interface JoinedModule {
  readonly meta: { readonly url: string };
  import(name: string): Promise<unknown>;
}

type Definition = readonly [imports: readonly string[], run: (self: JoinedModule, ...imported: unknown[]) => unknown];

interface JoinedFile {
  readonly name: string;
  /** The CRC-32 of the file. It shows that the file is complete, and belongs to the same build as the index. */
  readonly checksum: number;
  definitions?: Readonly<Record<string, Definition>>;
}

const PROGRAM = new URL('../../../', import.meta.url).href;
const JOINED = new URL('joined/', PROGRAM);

let fileOfModule: ReadonlyMap<string, JoinedFile> | undefined;
const modules = new Map<string, Promise<unknown>>();

/** Imports a module of keyferry by the address of its source file. */
export async function importJoined<Module>(source: URL): Promise<Module> {
  // Sources that run without a build have no joined files.
  if (import.meta.url.endsWith('.ts')) return await import(source.href);
  return (await load(source.href.slice(PROGRAM.length).replace(/\.ts$/, '.js'))) as Module;
}

function load(name: string): Promise<unknown> {
  const known = modules.get(name);
  if (known !== undefined) return known;
  const loading = evaluate(name);
  modules.set(name, loading);
  return loading;
}

async function evaluate(name: string): Promise<unknown> {
  if (name.startsWith('node:')) return process.getBuiltinModule(name);
  fileOfModule ??= readIndex();
  const file = fileOfModule.get(name);
  if (file === undefined) return await import(name);
  file.definitions ??= readDefinitions(file);
  const [imports, run] = file.definitions[name] as Definition;
  const imported: unknown[] = [];
  for (const each of imports) imported.push(await load(each));
  return await run({ meta: { url: `${PROGRAM}${name}` }, import: load }, ...imported);
}

function readIndex(): ReadonlyMap<string, JoinedFile> {
  const index: Record<string, { checksum: number; modules: string[] }> = JSON.parse(
    readFileSync(new URL('index.json', JOINED), 'utf8'),
  );
  const files = new Map<string, JoinedFile>();
  for (const [name, { checksum, modules: names }] of Object.entries(index)) {
    const file = { name, checksum };
    for (const module of names) files.set(module, file);
  }
  return files;
}

function readDefinitions({ name, checksum }: JoinedFile): Record<string, Definition> {
  const path = fileURLToPath(new URL(`${name}.js`, JOINED));
  const source = readFileSync(path);
  if (crc32(source) !== checksum) {
    const error = new Error(`${path} is incomplete, or belongs to another build`);
    throw Object.assign(error, { code: 'ERR_MODULE_NOT_FOUND' });
  }
  // The build writes only ASCII, which needs no decoding.
  return compileWithCache({ path, text: source.toString('latin1'), checksum }).runInThisContext();
}
