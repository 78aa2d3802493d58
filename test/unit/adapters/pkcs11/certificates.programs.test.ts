/**
 * Tests certificates on a token: how often the device is asked for them, and what happens after a lost or wrong answer.
 */
import { describe, expect, it } from 'vitest';
import { CKA, CKO } from '../../../../src/adapters/pkcs11/module/constants.ts';
import type { Attribute } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import { aPair } from '../../../support/modules/object-kinds.ts';
import { makeKey, openStubbed } from '../../../support/pkcs11/pkcs11-devices.ts';

const FIRST_HANDLE = 1n << 50n;

/**
 * A device that holds certificates besides its keys, which the simulated module cannot. `objects` has their templates.
 */
async function withCertificates() {
  const objects: (readonly Attribute[])[] = [];
  const counts = { searches: 0, readings: 0 };
  const valueIn = (template: readonly Attribute[], type: number) =>
    template.find((attribute) => attribute.type === type)?.value ?? null;
  const isCertificate = (template: readonly Attribute[]) => valueIn(template, CKA.CLASS)?.[0] === CKO.CERTIFICATE;
  const { device } = await openStubbed({
    stub: (real) => ({
      findObjects: (session, template) => {
        if (!isCertificate(template)) return real.findObjects(session, template);
        counts.searches += 1;
        return objects.map((_, index) => FIRST_HANDLE + BigInt(index));
      },
      C_GetAttributeValue: (session, object, types) => {
        if (object < FIRST_HANDLE) return real.C_GetAttributeValue(session, object, types);
        counts.readings += 1;
        const template = objects[Number(object - FIRST_HANDLE)] ?? [];
        return types.map((type) => ({ type, value: valueIn(template, type) }));
      },
      C_CreateObject: (session, template) => {
        if (!isCertificate(template)) return real.C_CreateObject(session, template);
        objects.push(template);
        return FIRST_HANDLE + BigInt(objects.length - 1);
      },
    }),
  });
  return { device, objects, counts };
}

const [der = Buffer.alloc(0), otherDer = Buffer.alloc(0)] = aPair('web', 'P-256', { certificates: 2 }).certificates;
const stored = (id: number, value: Uint8Array): readonly Attribute[] => [
  { type: CKA.ID, value: Uint8Array.of(id) },
  { type: CKA.VALUE, value },
];
const listOf = (...certificates: readonly Uint8Array[]) => ({
  kind: 'certificates',
  certificates: certificates.map((each) => ({ der: each, label: '776562' })),
});

describe('certificates', () => {
  it('are searched for once for all keys, and read once each', async () => {
    const { device, objects, counts } = await withCertificates();
    objects.push(stored(1, der), stored(3, otherDer), stored(3, Uint8Array.of(1, 2, 3)));
    const numbers = [];
    for (const id of ['01', '02', '03', '01']) {
      const key = await makeKey(device, { id, label: `key ${numbers.length}` });
      const { outputs } = await device.perform({ action: 'export-certificates', args: { key } });
      numbers.push((outputs.data as ReturnType<typeof listOf>).certificates.length);
    }
    expect(numbers).toEqual([1, 0, 1, 1]);
    expect(counts).toEqual({ searches: 1, readings: 3 });
  });

  it('are created only where they are missing, and read back', async () => {
    const { device, objects } = await withCertificates();
    objects.push(stored(1, der));
    const like = await makeKey(device, { id: '01' });
    const call = { action: 'import-certificates', args: { certificates: listOf(der, otherDer), like } };
    expect((await device.perform(call)).violations).toEqual([]);
    expect((await device.perform(call)).violations).toEqual([]);
    expect(objects).toHaveLength(2);
  });

  it('are reported if the device has a different certificate afterwards', async () => {
    const { device, objects } = await withCertificates();
    const like = await makeKey(device, { id: '01' });
    objects.push = (...templates) => {
      for (const _ of templates) objects[objects.length] = stored(1, otherDer);
      return objects.length;
    };
    const { violations } = await device.perform({
      action: 'import-certificates',
      args: { certificates: listOf(der), like },
    });
    expect(violations).toMatchObject([{ code: 'verification-failed' }]);
  });

  it('are searched for again when the answer to their creation was lost', async () => {
    const { device, objects } = await withCertificates();
    const like = await makeKey(device, { id: '01' });
    const asked = { action: 'import-certificates', args: { certificates: listOf(der), like } };
    const { expectation } = await device.expect(asked, null);
    const call = { ...asked, expectation };
    expect(await device.reconcile(call, null)).toMatchObject({ state: 'absent' });
    objects.push(stored(1, der));
    expect(await device.reconcile(call, null)).toMatchObject({ state: 'done' });
  });
});
