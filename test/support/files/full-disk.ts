/** A disk that has no room for certain files. It works for commands that run in this process. */
import { promises } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';

/** While `work` runs, no file can be opened whose path contains `name`. */
export async function withoutRoomFor<Result>(name: string, work: () => Promise<Result>): Promise<Result> {
  const { open } = promises;
  const full = Object.assign(new Error('no space left on device'), { code: 'ENOSPC', syscall: 'open' });
  promises.open = (path, ...rest) => (String(path).includes(name) ? Promise.reject(full) : open(path, ...rest));
  syncBuiltinESMExports();
  return await work().finally(() => {
    promises.open = open;
    syncBuiltinESMExports();
  });
}
