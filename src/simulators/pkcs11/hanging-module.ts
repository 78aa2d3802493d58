/**
 * Makes a hanging simulated module look like a real one to the engine. A vendor's module runs in a separate process,
 * the device host. The simulated module runs in this process and must not block it, so its calls fail immediately. This
 * wrapper delays their errors until the time at which a device host would have ended the module.
 */

import { READ_ACTIONS } from '../../adapters/pkcs11/actions/actions.ts';
import type { KeyDevice } from '../../device/adapter.ts';
import { deviceOver, methodsOf } from '../../device/kit/device-methods.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';

/** `hang` resolves when the hang ends. It is null while the module answers. */
export interface HangingModule {
  readonly hang: Promise<void> | null;
}

interface Work {
  /** Name in the devices file. */
  readonly device: string;
  readonly operation: string;
  readonly changes: boolean;
}

/**
 * Returns the result of `call`. If the module began to hang during the call, it waits until the hang ends and then
 * rejects with `module-hung`.
 */
export async function answerOf<T>(module: HangingModule, work: Work, call: () => Promise<T>): Promise<T> {
  try {
    const answer = await call();
    if (module.hang === null) return answer;
  } catch (error) {
    if (module.hang === null) throw error;
  }
  await module.hang;
  const { device, operation, changes } = work;
  const changed = changes ? '; the device may have changed' : '';
  throw new KeyferryError(
    'module-hung',
    `Device ${device}: the simulated module gave no answer to "${operation}"${changed}`,
    {
      device,
      operation,
      outcome: changes ? 'unknown' : 'not-applied',
    },
  );
}

export function hangingDevice(name: string, device: KeyDevice, module: HangingModule): KeyDevice {
  const answer = <T>(operation: string, call: () => Promise<T>, changes = false): Promise<T> =>
    answerOf(module, { device: name, operation, changes }, call);
  const methods = methodsOf(device);
  return {
    ...deviceOver(Object.keys(methods), (method, args) =>
      answer(method, async () => methods[method]?.(...args), method === 'fill'),
    ),
    async *inventory(query) {
      const batches = device.inventory(query)[Symbol.asyncIterator]();
      try {
        for (;;) {
          const { done, value } = await answer('inventory', () => batches.next());
          if (done === true) return;
          yield value;
        }
      } finally {
        await batches.return?.();
      }
    },
    perform: (call) => answer(call.action, () => device.perform(call), !READ_ACTIONS.includes(call.action)),
    // close() is not delayed, because keyferry ends a device host that does not answer.
    close: () => device.close(),
  };
}
