/** koffi accepts settings only before it has loaded its first library, so all its users must apply the same ones. */
import { createRequire } from 'node:module';
import type * as Koffi from 'koffi';

/** Rejects if this optional package is missing. `require` needs half the time of `import` for it. */
export const loadKoffi = async (): Promise<typeof Koffi> => createRequire(import.meta.url)('koffi');

/** Asynchronous calls run on a stack of 128 KiB by default, which is too small for some PKCS#11 modules. */
const ASYNC_STACK_BYTES = 8 * 1024 * 1024;
/**
 * The largest values that koffi accepts. A call waits in koffi's queue only if more sessions work than there are
 * threads.
 */
const ASYNC_LIMITS = { resident_async_pools: 32, max_async_calls: 4096 };

export function configureKoffi(koffi: typeof Koffi): void {
  if (koffi.config().async_stack_size !== ASYNC_STACK_BYTES)
    koffi.config({ async_stack_size: ASYNC_STACK_BYTES, ...ASYNC_LIMITS });
}
