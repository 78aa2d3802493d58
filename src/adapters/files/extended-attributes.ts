/** Reads and writes the extended attributes of files on Linux, which include their ACLs. Node.js has no such calls. */
import { type Libc, loadLibc } from './libc.ts';

/** xattr(7): neither a value nor the list of names is longer. */
const MAX_BYTES = 64 * 1024;

/** Each method throws an error with `code` and `syscall`, like those of node:fs. */
export interface ExtendedAttributes {
  read(descriptor: number): Map<string, Buffer>;
  set(descriptor: number, name: string, value: Buffer): void;
  remove(descriptor: number, name: string): void;
}

let loaded: Promise<ExtendedAttributes | null> | undefined;

/** Returns null on other systems, and without the optional package koffi. */
export function extendedAttributes(): Promise<ExtendedAttributes | null> {
  loaded ??= loadLibc().then((libc) => libc && bind(libc));
  return loaded;
}

function bind(library: Libc): ExtendedAttributes {
  const list = library.func('long flistxattr(int, void *, size_t)');
  const get = library.func('long fgetxattr(int, const void *, void *, size_t)');
  const set = library.func('int fsetxattr(int, const void *, const void *, size_t, int)');
  const remove = library.func('int fremovexattr(int, const void *)');
  const buffer = Buffer.alloc(MAX_BYTES);
  const { checked } = library;
  // A name can have any bytes, which latin1 keeps.
  const bytesOf = (name: string): Buffer => Buffer.from(`${name}\0`, 'latin1');
  return {
    read(descriptor) {
      const attributes = new Map<string, Buffer>();
      const length = list(descriptor, buffer, MAX_BYTES);
      if (length < 0 && library.errorCode() === 'ENOTSUP') return attributes;
      const names = buffer.toString('latin1', 0, checked(length, 'listxattr')).split('\0').slice(0, -1);
      for (const name of names) {
        const size = checked(get(descriptor, bytesOf(name), buffer, MAX_BYTES), 'getxattr');
        attributes.set(name, Buffer.from(buffer.subarray(0, size)));
      }
      return attributes;
    },
    set: (descriptor, name, value) => void checked(set(descriptor, bytesOf(name), value, value.length, 0), 'setxattr'),
    remove: (descriptor, name) => void checked(remove(descriptor, bytesOf(name)), 'removexattr'),
  };
}
