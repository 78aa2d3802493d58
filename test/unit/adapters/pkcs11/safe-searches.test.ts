import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { boolAttribute } from '../../../../src/adapters/pkcs11/module/attribute-codec.ts';
import { CKA } from '../../../../src/adapters/pkcs11/module/constants.ts';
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
    module.findObjects(3n, [boolAttribute(CKA.TOKEN, true)]),
    module.C_SetAttributeValue(4n, 8n, []),
  ]);
  expect(events.join(' ')).toBe('+unwrap +create -unwrap -create +find -find +set -set');
  expect([created.status, found]).toEqual(['rejected', { status: 'fulfilled', value: [8n] }]);
});

test('a pair of session objects holds up only the searches that could find it', async () => {
  const events: string[] = [];
  const stored = [boolAttribute(CKA.TOKEN, true)];
  const stub: Partial<Cryptoki> = {
    async C_GenerateKeyPair() {
      await setImmediate();
      events.push('pair');
      return { publicKey: 7n, privateKey: 8n };
    },
    async findObjects(_session, template) {
      events.push(template.length === 0 ? 'all objects' : 'stored objects');
      return [];
    },
  };
  const module = withSafeSearches(stub as Cryptoki);
  for (const template of [[], stored])
    await Promise.all([
      module.C_GenerateKeyPair(1n, { type: 0 }, [], template),
      module.findObjects(2n, stored),
      module.findObjects(3n, []),
    ]);
  expect(events.slice(0, 3)).toEqual(['stored objects', 'pair', 'all objects']);
  expect(events.slice(3)).toEqual(['pair', 'stored objects', 'all objects']);
});
