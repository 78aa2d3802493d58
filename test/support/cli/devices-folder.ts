/** Creates a private folder with a devices file and the files that it names. The folder is deleted after each test. */
import { mkdirSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach } from 'vitest';
import { temporaryFolder } from '../runner/temporary-folder.ts';

export interface DevicesFolder {
  readonly path: string;
  /** Absolute path of the file written. */
  write(name: string, content: string | Uint8Array, mode?: number): string;
}

export function makeDevicesFolder(): DevicesFolder {
  const path = realpathSync(temporaryFolder());
  afterEach(() => rmSync(path, { recursive: true, force: true }));
  return {
    path,
    write: (name, content, mode = 0o600) => {
      const file = join(path, name);
      mkdirSync(dirname(file), { recursive: true, mode: 0o755 });
      writeFileSync(file, content, { mode });
      return file;
    },
  };
}
