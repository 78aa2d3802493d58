/** Lets an application act between two calls to the file system, and takes features from that system. */
import fs, { promises } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { loadLibc } from '../../../src/adapters/files/libc.ts';

/** `plain` has neither renameat2 nor leases, like NFS. `no-links` also lacks hard links, like exFAT through FUSE. */
export type FileSystem = 'local' | 'plain' | 'no-links';

type Call = (...args: readonly unknown[]) => unknown;

/** During `work`, calls `before` ahead of each call that opens, renames or deletes a path which contains `name`. */
export async function betweenCalls<Result>(
  { name, system = 'local' }: { readonly name: string; readonly system?: FileSystem },
  before: (call: string) => void,
  work: () => Promise<Result>,
): Promise<Result> {
  const undo: (() => void)[] = [];
  const replace = (owner: object, key: string, wrap: (real: Call) => Call): void => {
    const real = Reflect.get(owner, key) as Call;
    Reflect.set(owner, key, wrap(real));
    undo.unshift(() => Reflect.set(owner, key, real));
  };
  let isActing = false;
  const watched =
    (call: string) =>
    (real: Call): Call =>
    (...args) => {
      const isConcerned = args.some((each) => String(each).includes(name) && !String(each).endsWith('-lock'));
      if (isConcerned && !isActing) {
        isActing = true;
        before(call);
        isActing = false;
      }
      return real(...args);
    };

  if (system === 'no-links')
    replace(fs, 'linkSync', () => () => {
      throw Object.assign(new Error('no links'), { code: 'EPERM' });
    });
  for (const call of ['open', 'link', 'rename', 'rm']) replace(promises, call, watched(call));
  for (const call of ['rename', 'link', 'writeFile']) replace(fs, `${call}Sync`, watched(call));
  const libc = await loadLibc();
  if (libc !== null)
    replace(libc, 'func', (real) => (prototype) => {
      if (/xattr/.test(String(prototype))) return real(prototype);
      if (system === 'local') return watched('renameat2')(real(prototype) as Call);
      if (/fcntl/.test(String(prototype))) return () => -1;
      throw new Error('no such function');
    });
  syncBuiltinESMExports();
  return await work().finally(() => {
    for (const step of undo) step();
    syncBuiltinESMExports();
  });
}
