/** Loads the C library of Linux, for the system calls on files that Node.js lacks. */
import { getSystemErrorName } from 'node:util';
import type * as Koffi from 'koffi';
import { configureKoffi, loadKoffi } from '../../primitives/storage/koffi-settings.ts';

export interface Libc {
  /** Takes a prototype in C. Throws if the library has no such function. */
  func(prototype: string): (...args: readonly unknown[]) => number;
  /** The error of the last call, such as `ENOENT`. */
  errorCode(): string;
  /** Returns a result that is not negative. Otherwise throws an error like those of node:fs. */
  checked(result: number, syscall: string): number;
}

let loaded: Promise<Libc | null> | undefined;

/** Returns null on other systems, and without the optional package koffi. */
export function loadLibc(): Promise<Libc | null> {
  loaded ??= process.platform === 'linux' ? loadKoffi().then(bind, () => null) : Promise.resolve(null);
  return loaded;
}

function bind(koffi: typeof Koffi): Libc {
  try {
    configureKoffi(koffi);
  } catch {
    // The program that embeds keyferry has used koffi already. The calls on files work with any settings.
  }
  const library = koffi.load(null);
  const errorCode = (): string => getSystemErrorName(-koffi.errno());
  return {
    func: (prototype) => library.func(prototype),
    errorCode,
    checked(result, syscall) {
      if (result >= 0) return result;
      const code = errorCode();
      throw Object.assign(new Error(`${syscall}: ${code}`), { code, syscall });
    },
  };
}
