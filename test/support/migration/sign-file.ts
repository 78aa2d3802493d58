/** Signs a file as an approver does with `openssl dgst -sha256 -sign KEY -out SIGNATURE FILE`. */
import { sign } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';

/** Relative paths begin in `dir`. */
export function signFile(dir: string, paths: { key: string; file: string; signature: string }): void {
  const read = (path: string): Buffer => readFileSync(resolve(dir, path));
  writeFileSync(resolve(dir, paths.signature), sign('sha256', read(paths.file), read(paths.key)));
}
