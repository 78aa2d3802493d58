/** Tests the work of `keyferry devices --test` on devices that hold other keys, or that fail. */
import { randomBytes } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { lunaClassic } from '../../src/adapters/luna-classic/adapter.ts';
import { testPage } from '../../src/cli/views/device-test-view.ts';
import type { AdapterSpec, KeyDevice } from '../../src/device/adapter.ts';
import { withJobs } from '../../src/operations/project/registry.ts';
import { type DeviceTest, type DeviceTestRequest, testDevice } from '../../src/testing/device-test.ts';
import { listKeys, makeKey, openStubbed, temporaryHome } from '../support/pkcs11/pkcs11-devices.ts';
import { deviceOver, toyAdapter, Vault } from './toy-vault.ts';

async function run(
  adapter: AdapterSpec,
  device: KeyDevice,
  more: Partial<DeviceTestRequest> = {},
): Promise<DeviceTest> {
  const settings = { name: 'tested', adapter: adapter.name, driver: 'any', values: {} };
  const bound = { role: 'tested', settings, device, description: await device.describe() };
  const signal = new AbortController().signal;
  return await testDevice({ adapter, bound, home: temporaryHome(), signal, onResult: async () => undefined, ...more });
}

describe('the test of a device', () => {
  it('does not use, change or delete the other keys of a token', async () => {
    const uses = [
      'encrypt',
      'decrypt',
      'sign',
      'digestKey',
      'C_WrapKey',
      'C_SetAttributeValue',
      'C_DestroyObject',
    ] as const;
    const touched = new Set<unknown>();
    const { device } = await openStubbed({
      stub: (real) =>
        Object.fromEntries(
          uses.map((name) => [
            name,
            (session: bigint, ...args: unknown[]) => {
              for (const each of args) if (typeof each === 'bigint') touched.add(each);
              return Reflect.apply(real[name], real, [session, ...args]);
            },
          ]),
        ),
    });
    await makeKey(device, { label: 'payments' });
    await makeKey(device, { label: 'payments' });
    const before = await listKeys(device);
    const handles = before.map(({ handle }) => BigInt(handle));
    expect(handles.filter((handle) => touched.has(handle))).toHaveLength(2);
    touched.clear();
    const { cases, left } = await run(await withJobs(lunaClassic), device);
    expect(cases.filter(({ status }) => status === 'failed')).toEqual([]);
    expect(left).toEqual([]);
    expect(handles.filter((handle) => touched.has(handle))).toEqual([]);
    expect(await listKeys(device)).toEqual(before);
  });

  it('skips the encryption of data on a device that has no cipher, although its adapter has crypt', async () => {
    const vault = new Vault();
    const device = deviceOver(vault);
    device.crypt = () => expect.fail('no cipher is listed');
    const { cases } = await run(toyAdapter(vault), device);
    expect(cases.filter(({ name }) => name.startsWith('encrypts data'))).toMatchObject([{ status: 'skipped' }]);
  });

  it('stores its mark before the first change, and deletes the key of a lost reply', async () => {
    const [vault, home] = [new Vault(), temporaryHome()];
    const [real, device] = [deviceOver(vault), deviceOver(vault)];
    const files: string[] = [];
    device.perform = async (call) => {
      if (files.length === 0 && call.action === 'generate-rsa-key-pair')
        files.push(...readdirSync(join(home, 'device-tests')));
      const result = await real.perform(call);
      if (call.action === 'unwrap-key') throw vault.fail('outcome-unknown', 'No reply.');
      return result;
    };
    const { cases, left } = await run(toyAdapter(vault), device, { home });
    expect(files).toContainEqual(expect.stringMatching(/\.mark$/));
    expect(cases.map(({ status }) => status)).toContain('failed');
    expect([left, vault.keys.size]).toEqual([[], 0]);
  });

  it('names the keys that it cannot delete, and those of a test with another state directory', async () => {
    const vault = new Vault('deletes nothing');
    const { left } = await run(toyAdapter(vault), deviceOver(vault));
    expect(left?.map(({ id }) => id).sort()).toEqual([...vault.keys.keys()].sort());
    expect((await run(toyAdapter(vault), deviceOver(vault))).ofOtherTests).toEqual(left);
  });

  it('stops when the device is gone, and keeps its messages out of the page', async () => {
    const vault = new Vault();
    vault.store('01', 'payments', randomBytes(32));
    const device = deviceOver(vault);
    const gone = (): never => {
      throw vault.fail('device-refused', 'The key "payments" is in the way.');
    };
    const onResult = async (): Promise<void> => {
      Object.assign(device, { inventory: gone, perform: async () => gone(), ping: async () => gone() });
    };
    const test = await run(toyAdapter(vault), device, { onResult });
    expect(test.left).toBeNull();
    expect(test.cases.map(({ status }) => status).slice(0, 3)).toEqual(['passed', 'failed', 'not-run']);
    const failed = { name: 'a case', status: 'failed', reason: 'A rule.', detail: 'payments' } as const;
    const page = testPage({ ...test, cases: [failed] }, { description: await device.describe(), version: '1', at: 0 });
    expect(page).toContain('may be left');
    expect(page).not.toMatch(/payments|toy-1/);
  });

  it('refuses a second test of the same device', async () => {
    const [vault, home] = [new Vault(), temporaryHome()];
    const stop = new AbortController();
    const onResult = async (): Promise<void> => {
      await expect(run(toyAdapter(vault), deviceOver(vault), { home })).rejects.toMatchObject({ code: 'target-held' });
      stop.abort();
    };
    const { cases } = await run(toyAdapter(vault), deviceOver(vault), { home, onResult, signal: stop.signal });
    expect(cases.slice(0, 2).map(({ status }) => status)).toEqual(['passed', 'not-run']);
  });
});
