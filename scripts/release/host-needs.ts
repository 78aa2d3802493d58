/** Finds out which system libraries a host needs in order to run an archive. */
import { CARRIED_LIBRARIES } from './conda-packages.ts';
import type { Runtime } from './runtime.ts';
import type { Files } from './tarball.ts';

/**
 * Maps a library to the oldest version that works, for example `glibc` to `2.28`. `glibcxx` is the symbol version of
 * libstdc++. An archive for macOS has no entries.
 */
export type HostNeeds = Readonly<Record<string, string>>;

const SQLITE_PACKAGE = 'node_modules/@photostructure/sqlite/';

/** An ELF file names each symbol version that it needs in its string table, as in `GLIBC_2.28`. */
function newestVersion(binaries: readonly string[], prefix: string): string | undefined {
  const pattern = new RegExp(`\\0${prefix}_(\\d+(?:\\.\\d+)+)(?=\\0)`, 'g');
  const versions = binaries.flatMap((binary) => [...binary.matchAll(pattern)].map(([, version = '']) => version));
  return versions.sort((one, other) => one.localeCompare(other, 'en', { numeric: true })).at(-1);
}

export function hostNeeds(runtime: Pick<Runtime, 'content' | 'hasSqlite' | 'needsLibatomic'>, files: Files): HostNeeds {
  const isLoaded = (path: string): boolean =>
    path.startsWith(CARRIED_LIBRARIES) ||
    (path.endsWith('.node') && !(runtime.hasSqlite && path.startsWith(SQLITE_PACKAGE)));
  const loaded = [...files].filter(([path]) => isLoaded(path)).map(([, { content }]) => content);
  const binaries = [runtime.content, ...loaded].map((content) => Buffer.from(content).toString('latin1'));
  const needs: Record<string, string> = {};
  const prefixes = files.has(`${CARRIED_LIBRARIES}libstdc++.so.6`) ? ['GLIBC'] : ['GLIBC', 'GLIBCXX'];
  for (const prefix of prefixes) {
    const version = newestVersion(binaries, prefix);
    if (version !== undefined) needs[prefix.toLowerCase()] = version;
  }
  if (runtime.needsLibatomic) needs.libatomic = '1';
  return needs;
}
