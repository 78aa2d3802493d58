/** Imports an entry point from dist/joined, where esbuild has joined the modules (scripts/join-modules.mjs). */
import module from 'node:module';
import { basename } from 'node:path';
import { fileURLToPath } from 'node:url';

const JOINED = new URL('../../joined/', import.meta.url);

/** `source` is the address of the entry point's source file. */
export async function importJoined<Module>(source: URL): Promise<Module> {
  // Sources that run without a build have no joined files.
  if (import.meta.url.endsWith('.ts')) return await import(source.href);
  // Node.js has this cache since 22.8. Its default folder is in /tmp, where another user could put code into it.
  module.enableCompileCache?.(fileURLToPath(new URL('cache', JOINED)));
  return await import(new URL(`${basename(source.pathname, '.ts')}.js`, JOINED).href);
}
