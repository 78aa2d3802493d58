/**
 * Loads a module so that its calls reach the libraries that it was linked with. Node.js exports its own OpenSSL, zlib
 * and more, and the dynamic linker normally prefers these. A module that was built for another version of OpenSSL then
 * crashes or computes wrongly. RTLD_DEEPBIND turns the order round (dlopen(3)).
 */
import type * as Koffi from 'koffi';

/** The size of std::ostream, which the ABI of libstdc++ fixes for 64-bit systems. */
const STREAM_BYTES = 272;

/**
 * Official builds of Node.js have their own copies of these variables (copy relocations), and only the copies are
 * initialised. With RTLD_DEEPBIND a module gets the originals, and would crash when it writes to std::cerr.
 */
const COPIED_VARIABLES = [
  { library: 'libc.so.6', symbol: 'environ', bytes: 8 },
  { library: 'libstdc++.so.6', symbol: '_ZSt4cout', bytes: STREAM_BYTES },
  { library: 'libstdc++.so.6', symbol: '_ZSt4cerr', bytes: STREAM_BYTES },
] as const;

/** Throws an Error of koffi. */
export function loadWithOwnLibraries(koffi: typeof Koffi, path: string): Koffi.LibraryHandle {
  if (process.platform === 'linux') initialiseOriginals(koffi);
  return koffi.load(path, { lazy: true, deep: true });
}

function initialiseOriginals(koffi: typeof Koffi): void {
  for (const { library, symbol, bytes } of COPIED_VARIABLES) {
    const copy = variableIn(koffi, null, symbol, bytes);
    if (copy === null) continue;
    const original = variableIn(koffi, library, symbol, bytes);
    if (original?.every((byte) => byte === 0)) original.set(copy);
  }
}

/** The library `null` is the program itself. Returns null if this system lacks the library or the variable. */
function variableIn(koffi: typeof Koffi, library: string | null, symbol: string, bytes: number): Uint8Array | null {
  try {
    return new Uint8Array(koffi.view(koffi.load(library).symbol(symbol), bytes));
  } catch {
    return null;
  }
}
