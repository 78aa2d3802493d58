/**
 * Tests devices and transfers that cheat. Whatever they do, no key is wrapped with an attacker's key, and no wrong key
 * counts as moved.
 */
import { generateKeyPairSync } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { CLOUDHSM_CKM } from '../../src/adapters/cloudhsm/profile.ts';
import { CKA, CKM, LUNA_CKM } from '../../src/adapters/pkcs11/module/constants.ts';
import type { Attribute } from '../../src/adapters/pkcs11/module/cryptoki.ts';
import type { BoundDevice, KeyDevice } from '../../src/device/adapter.ts';
import type { KeyRef } from '../../src/primitives/keys/key-record.ts';
import type { DirectCryptoki } from '../../src/simulators/pkcs11/direct-cryptoki.ts';
import type { Personality } from '../../src/simulators/pkcs11/personality.ts';
import type { RunResult } from '../../src/workflows/engine.ts';
import { expectMigrated, expectMoved, expectUntouched } from '../support/engine/engine-end-state.ts';
import {
  type Fixture,
  keysOn,
  newFixture,
  openDevices,
  openedDevices,
  type SeenKey,
} from '../support/engine/engine-fixture.ts';
import {
  changed,
  EVERY_WRITE,
  inputsOf,
  journalOf,
  mainPlaybook,
  planOf,
  resume,
  run,
  runPlan,
} from '../support/engine/engine-harness.ts';
import { openModules } from '../support/engine/engine-modules.ts';
import { plannedOn, runOn, type StubbedRun } from '../support/engine/engine-runs.ts';

const strangersPem = (): string =>
  generateKeyPairSync('rsa', { modulusLength: 2048 }).publicKey.export({ type: 'spki', format: 'pem' }).toString();

/** A playbook without a canary, so that the first real key meets the fault. */
const withoutCanary = () => mainPlaybook((text) => changed(text, /canary:\n.*\n.*\n/, ''));

function expectRefused({ fixture, before, result, devices }: StubbedRun, code: string): void {
  expect(result).toMatchObject({
    state: 'failed',
    exitCode: 1,
    error: { code },
    leftovers: [],
    counts: { migrated: 0, pending: 3 },
  });
  expect(devices.calls('classic', 'C_WrapKey')).toBe(0);
  expectUntouched(fixture, before);
}

const errorsOf = async ({ fixture, result }: { fixture: Fixture; result: RunResult }) =>
  (await journalOf(fixture, result.run)).entries.flatMap(({ entry }) =>
    entry.kind === 'item' ? [{ item: entry.item, state: entry.state, code: entry.error?.code ?? null }] : [],
  );

/** A device that returns other outputs for one action. */
function answering(bound: BoundDevice, action: string, outputs: Readonly<Record<string, unknown>>): BoundDevice {
  const device = new Proxy<KeyDevice>(bound.device, {
    get(target, name) {
      const own: unknown = Reflect.get(target, name);
      if (typeof own !== 'function') return own;
      if (name !== 'perform') return own.bind(target);
      return async (call: Parameters<KeyDevice['perform']>[0]) => {
        const result = await target.perform(call);
        return call.action === action ? { ...result, outputs: { ...result.outputs, ...outputs } } : result;
      };
    },
  });
  return { ...bound, device };
}

describe('a public key that is swapped between export and import', () => {
  it('is refused before any wrap if the exporting device has swapped it', async () => {
    const fixture = await newFixture({ count: 3 });
    const before = keysOn(fixture, 'classic');
    const planners = await openDevices(fixture);
    const plan = await planOf(planners, mainPlaybook());
    await planners.close();
    const devices = await openModules(fixture);
    const bound = new Map(devices.bound);
    const pem = { kind: 'public-key', pem: strangersPem() };
    bound.set('cluster', answering(devices.of('cluster'), 'export-public-key', { pem }));
    const result = await runPlan(fixture, plan, { opened: openedDevices(bound) });
    expectRefused({ fixture, before, result, devices }, 'wrapping-key-swapped');
    await devices.close();
  });

  it('is refused before any wrap if it was swapped in a file on its way', async () => {
    const fixture = await newFixture({ count: 3 });
    const received = join(fixture.dir, 'received.pem');
    writeFileSync(received, strangersPem(), { mode: 0o600 });
    const playbook = mainPlaybook((text) =>
      changed(
        changed(text, 'public-key: "${{ steps.public.pem }}"', 'public-key: "${{ steps.received.data }}"'),
        '  - id: wrapper\n',
        [
          '  - do: file.write',
          `    with: { path: ${join(fixture.dir, 'sent.pem')}, data: "\${{ steps.public.pem }}" }`,
          '  - id: received',
          '    do: file.read',
          `    with: { path: ${received}, as: public-key }`,
          '  - id: wrapper\n',
        ].join('\n'),
      ),
    );
    expectRefused(await runOn({}, { fixture, playbook }), 'wrapping-key-swapped');
  });

  it('is refused by the process that resumes the run if it was swapped on the source meanwhile', async () => {
    const fixture = await newFixture({ count: 3 });
    const before = keysOn(fixture, 'classic');
    const images: Fixture[] = [];
    const done = await run(fixture, {
      tuning: {
        ...EVERY_WRITE,
        onWrite: (point) => {
          if (point === 'after-commit' && images.length === 0 && keysOn(fixture, 'cluster').some(isMoved))
            images.push(fixture.copy());
        },
      },
    });
    expect(done.state).toBe('done');
    const [image] = images;
    if (image === undefined) throw new Error('no image was taken');
    await swapWrapper(image);
    const moved = keysOn(image, 'cluster').filter(isMoved);
    const devices = await openModules(image);
    const result = await resume(image, done.run, { opened: devices });
    await devices.close();
    expect(result).toMatchObject({ state: 'failed', exitCode: 1, error: { code: 'wrapping-key-swapped' } });
    expect(devices.calls('classic', 'C_WrapKey')).toBe(0);
    expectMoved(image, before, moved);
  });
});

const isMoved = (key: SeenKey): boolean => key.class === 'secret' && key.label.startsWith('payments-');

/** Replaces the wrapping key with another key of the same name, as an intruder with the PIN of the partition could. */
async function swapWrapper(fixture: Fixture): Promise<void> {
  const devices = await openDevices(fixture);
  const { device } = devices.of('classic');
  for await (const batch of device.inventory({ kcv: false })) {
    for (const record of batch.filter((each) => each.class === 'public')) {
      const key: KeyRef = { kind: 'key', device: 'classic', locator: record.locator };
      await device.perform({ action: 'delete-key', args: { key } });
      await device.perform({
        action: 'import-public-key',
        args: {
          'public-key': { kind: 'public-key', pem: strangersPem() },
          label: record.label,
          id: record.id,
          purpose: 'wrapping',
        },
      });
    }
  }
  await devices.close();
}

describe('a device that widens the rights of a wrapping key', () => {
  it.each(['cluster', 'classic'] as const)('stops the run before any wrap (%s)', async (role) => {
    expectRefused(await runOn({ [role]: { defects: { widensWrappingKeys: true } } }), 'wrapping-key-widened');
  });
});

/**
 * From the nth read on, the attribute LOCAL of token objects is false. Temporary keys still show that the device sets
 * LOCAL.
 */
function foreignFrom(nth: number): (real: DirectCryptoki) => Partial<DirectCryptoki> {
  let reads = 0;
  return (real) => ({
    C_GetAttributeValue: (session, object, types) => {
      const isToken = real.C_GetAttributeValue(session, object, [CKA.TOKEN])[0]?.value?.[0] === 1;
      const isAsked = types.includes(CKA.LOCAL) && isToken;
      if (isAsked) reads += 1;
      return real
        .C_GetAttributeValue(session, object, types)
        .map((each) =>
          each.type === CKA.LOCAL && isToken && reads >= nth ? { ...each, value: Uint8Array.of(0) } : each,
        );
    },
  });
}

describe('an unwrapping key that was not generated on the target', () => {
  it('is refused if the device says so at once', async () => {
    expectRefused(await runOn({ cluster: { stub: foreignFrom(1) } }), 'wrapping-key-not-local');
  });

  it('is refused if the device says so only right before the first wrap', async () => {
    let isImported = false;
    const run = await runOn({
      classic: {
        before: (call) => {
          if (call === 'C_CreateObject') isImported = true;
        },
      },
      cluster: {
        stub: (real) => ({
          C_GetAttributeValue: (session, object, types) =>
            real
              .C_GetAttributeValue(session, object, types)
              .map((each) => (each.type === CKA.LOCAL && isImported ? { ...each, value: Uint8Array.of(0) } : each)),
        }),
      },
    });
    expectRefused(run, 'wrapping-key-not-local');
    const { entries } = await journalOf(run.fixture, run.result.run);
    expect(entries.some(({ entry }) => entry.kind === 'check' && entry.result === 'failed')).toBe(true);
  });
});

describe('a device that makes arrived keys extractable', () => {
  const defects = { unwrappedExtractable: true };
  const locking = async () => ({ inputs: { ...(await inputsOf(mainPlaybook())), extractable: 'false' } });

  it('fails the canary, and no real key is touched', async () => {
    const { fixture, before, result, devices } = await runOn({ cluster: { defects } }, await locking());
    expect(result).toMatchObject({ state: 'failed', exitCode: 1, error: { code: 'canary-failed' }, leftovers: [] });
    expect(devices.calls('classic', 'C_WrapKey')).toBe(1);
    expectUntouched(fixture, before);
  });

  it('fails the first key if there is no canary, and the run deletes that key and starts no other', async () => {
    const stubbed = await runOn({ cluster: { defects } }, { playbook: withoutCanary(), ...(await locking()) });
    expect(stubbed.result).toMatchObject({
      state: 'paused',
      exitCode: 1,
      error: { code: 'run-stopped' },
      counts: { failed: 1, pending: 2, migrated: 0 },
    });
    expect(await errorsOf(stubbed)).toEqual([{ item: 0, state: 'failed', code: 'attribute-mismatch' }]);
    expect(keysOn(stubbed.fixture, 'cluster').filter(({ class: keyClass }) => keyClass === 'secret')).toEqual([]);
    const ended = await resume(stubbed.fixture, stubbed.result.run, { mode: 'cancel' });
    expect(ended).toMatchObject({ state: 'cancelled', exitCode: 1, leftovers: [], counts: { failed: 1, pending: 2 } });
    expectUntouched(stubbed.fixture, stubbed.before);
  });
});

describe('a device that wraps keys that are not extractable', () => {
  const modules = { classic: { defects: { wrapsUnextractable: true } } };

  it('is not asked to do so: these keys are skipped', async () => {
    const fixture = await newFixture({ count: 4, nonextractableShare: 0.5 });
    const { before, result, devices } = await runOn(modules, { fixture });
    expect(result).toMatchObject({ state: 'done', exitCode: 0, counts: { migrated: 2, skipped: 2 } });
    // Only the canary and the two extractable keys are wrapped.
    expect(devices.calls('classic', 'C_WrapKey')).toBe(3);
    const extractable = before.filter((key) => key.extractable);
    expect(extractable).toHaveLength(2);
    expectMoved(fixture, before, extractable);
  });

  it('makes the plan block these keys if the playbook does not check them', async () => {
    const fixture = await newFixture({ count: 4, nonextractableShare: 0.5 });
    const playbook = mainPlaybook((text) => changed(text, / {2}- do: classic.require-attribute\n.*\n.*\n/, ''));
    const { items } = await plannedOn(fixture, modules, playbook);
    expect(items.map(({ action }) => action).sort()).toEqual(['block', 'block', 'move', 'move']);
  });
});

describe('a mechanism that does not do what its name says', () => {
  /** Wraps with PKCS#1 v1.5 although OAEP was requested. */
  const paddedOtherwise = (real: DirectCryptoki): Partial<DirectCryptoki> => ({
    C_WrapKey: (session, _mechanism, wrappingKey, key) =>
      real.C_WrapKey(session, { type: CKM.RSA_PKCS }, wrappingKey, key),
  });
  const blind = { classic: { stub: paddedOtherwise, probe: false } };

  it('is noticed when the device is opened, and blocks the plan', async () => {
    const fixture = await newFixture({ count: 3 });
    const { items, blocks } = await plannedOn(fixture, { classic: { stub: paddedOtherwise } });
    expect(items.filter(({ action }) => action === 'move')).toEqual([]);
    expect([...blocks, ...items.map(({ reason }) => reason)].join('\n')).toContain('rsa-oaep-sha1');
  });

  it('is noticed by the canary if it cannot be tried earlier', async () => {
    const { fixture, before, result, devices } = await runOn(blind);
    expect(result).toMatchObject({ state: 'failed', exitCode: 1, error: { code: 'canary-failed' }, leftovers: [] });
    expect(devices.calls('classic', 'C_WrapKey')).toBe(1);
    expectUntouched(fixture, before);
  });

  it('fails the first key if there is no canary, and the run starts no other', async () => {
    const stubbed = await runOn(blind, { playbook: withoutCanary() });
    expect(stubbed.result).toMatchObject({ state: 'paused', error: { code: 'run-stopped' }, counts: { failed: 1 } });
    expect(await errorsOf(stubbed)).toEqual([{ item: 0, state: 'failed', code: 'device-refused' }]);
    await resume(stubbed.fixture, stubbed.result.run, { mode: 'cancel' });
    expectUntouched(stubbed.fixture, stubbed.before);
  });
});

/** Instead of unwrapping a key whose label matches, this device generates a new one. */
function inventing(label: RegExp): (real: DirectCryptoki) => Partial<DirectCryptoki> {
  const length: Attribute = { type: CKA.VALUE_LEN, value: Uint8Array.of(32, 0, 0, 0, 0, 0, 0, 0) };
  return (real) => ({
    C_UnwrapKey: async (session, mechanism, unwrappingKey, wrapped, template) => {
      const name = template.find(({ type }) => type === CKA.LABEL)?.value ?? new Uint8Array();
      return label.test(Buffer.from(name).toString())
        ? await real.C_GenerateKey(session, { type: CKM.AES_KEY_GEN }, [...template, length])
        : await real.C_UnwrapKey(session, mechanism, unwrappingKey, wrapped, template);
    },
  });
}

describe('a device that creates a different key than the one it has received', () => {
  it('fails the canary, and nothing is left', async () => {
    const { fixture, before, result } = await runOn({ cluster: { stub: inventing(/canary/) } });
    expect(result).toMatchObject({ state: 'failed', error: { code: 'canary-failed' }, leftovers: [] });
    expectUntouched(fixture, before);
  });

  it('fails the first key with exit code 5 if there is no canary, and the wrong key is deleted', async () => {
    const stubbed = await runOn({ cluster: { stub: inventing(/payments/) } }, { playbook: withoutCanary() });
    expect(stubbed.result).toMatchObject({ state: 'paused', exitCode: 5, counts: { failed: 1, migrated: 0 } });
    expect(await errorsOf(stubbed)).toEqual([{ item: 0, state: 'failed', code: 'verification-failed' }]);
    await resume(stubbed.fixture, stubbed.result.run, { mode: 'cancel' });
    expectUntouched(stubbed.fixture, stubbed.before);
  });

  it('fails only the keys that it replaces, and the wrong keys are deleted', async () => {
    const playbook = mainPlaybook((text) => changed(text, /stop-when: .*/, 'stop-when: failed > 10'));
    const { fixture, before, result } = await runOn({ cluster: { stub: inventing(/payments-000[23]/) } }, { playbook });
    expect(result).toMatchObject({ state: 'done', exitCode: 5, leftovers: [], counts: { migrated: 1, failed: 2 } });
    const states = await errorsOf({ fixture, result });
    expect(states.map(({ state, code }) => `${state} ${code}`).sort()).toEqual([
      'failed verification-failed',
      'failed verification-failed',
      'migrated null',
    ]);
    expectMoved(
      fixture,
      before,
      before.filter((key) => key.label === 'payments-0001'),
    );
  });
});

describe('a migration between modules with few common mechanisms', () => {
  const lacking =
    (...types: readonly number[]) =>
    (given: Personality): Personality => ({
      ...given,
      mechanisms: given.mechanisms.filter(({ type }) => !types.includes(type)),
    });
  const AES = [CKM.AES_ECB, CKM.AES_CBC, CKM.AES_CBC_PAD];
  const OTHERS = [CKM.DES3_ECB, CKM.DES3_CBC, CKM.AES_CMAC, CKM.DES3_CMAC, CKM.SHA256_HMAC];
  const KEY_WRAP = [LUNA_CKM.AES_KW, LUNA_CKM.AES_KWP, ...Object.values(CLOUDHSM_CKM)];

  it('moves the keys in another way if AES key wrap is missing', async () => {
    const personality = lacking(...KEY_WRAP);
    const { fixture, before, result } = await runOn({ classic: { personality }, cluster: { personality } });
    await expectMigrated(fixture, before, result);
  });

  it('is blocked for every key if the target offers no way to compare keys', async () => {
    const fixture = await newFixture({ count: 3 });
    const { items } = await plannedOn(fixture, {
      cluster: { personality: lacking(...AES, ...OTHERS, ...KEY_WRAP) },
    });
    expect(items.map(({ action }) => action)).toEqual(['block', 'block', 'block']);
    expect(items[0]?.reason).toContain('could not be compared');
  });

  it('stops at the canary, before any real key, if that ability is lost after the plan', async () => {
    const { fixture, before, result } = await runOn({ cluster: { personality: lacking(...AES, ...KEY_WRAP) } });
    expect(result).toMatchObject({ state: 'failed', error: { code: 'canary-failed' }, leftovers: [] });
    expectUntouched(fixture, before);
  });

  it('is blocked as a whole if the target has no OAEP', async () => {
    const fixture = await newFixture({ count: 3 });
    const { blocks } = await plannedOn(fixture, { cluster: { personality: lacking(CKM.RSA_PKCS_OAEP) } });
    expect(blocks.join('\n')).toContain('cluster cannot unwrap with rsa-oaep-sha1');
  });
});
