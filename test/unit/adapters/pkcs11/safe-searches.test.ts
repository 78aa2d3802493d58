import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { Cryptoki } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import { withSafeSearches } from '../../../../src/adapters/pkcs11/module/softhsm-searches.ts';

test('writes overlap each other, but never a search, and a failed call frees its turn', async () => {
  const events: string[] = [];
  async function call<T>(name: string, result: T): Promise<T> {
    events.push(`+${name}`);
    await setImmediate();
    events.push(`-${name}`);
    return result;
  }
  const stub: Partial<Cryptoki> = {
    C_UnwrapKey: () => call('unwrap', 7n),
    C_CreateObject: () => call('create', 0n).then(() => Promise.reject(new Error('refused'))),
    C_SetAttributeValue: () => call('set', undefined),
    findObjects: () => call('find', [7n, 8n]),
  };
  const module = withSafeSearches(stub as Cryptoki);
  const [, created, found] = await Promise.allSettled([
    module.C_UnwrapKey(1n, { type: 0 }, 5n, new Uint8Array(), []),
    module.C_CreateObject(2n, []),
    module.findObjects(3n, []),
    module.C_SetAttributeValue(4n, 8n, []),
  ]);
  expect(events.join(' ')).toBe('+unwrap +create -unwrap -create +find -find +set -set');
  expect([created.status, found]).toEqual(['rejected', { status: 'fulfilled', value: [8n] }]);
});
