/**
 * Tests how a KMS key gets new material: which keys the plan blocks, what happens after lost replies, and what can be
 * taken back.
 */
import { randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import type { ActionCall, KeyDevice } from '../../../../src/device/adapter.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import type { HttpResponse } from '../../../../src/simulators/kms/kms-service.ts';
import { caught } from '../../../support/kms/kms-device-errors.ts';
import {
  answering,
  createdKey,
  dropping,
  importCall,
  losing,
  openStubbedKms,
  refusal,
  type StubOptions,
  sourceKey,
} from '../../../support/kms/kms-device-fixtures.ts';
import { type Answer, aKmsService, importInput, type KmsUnderTest } from '../../../support/kms/kms-service-client.ts';

/** The key on the HSM that keeps the new material. */
const KEPT = sourceKey({ label: '2027-payments-1', id: 'ab01' });
const NEW = { ImportType: 'NEW_KEY_MATERIAL' };

interface Fixture {
  readonly device: KeyDevice;
  readonly sent: readonly string[];
  readonly kms: KmsUnderTest;
  readonly key: KeyRef;
  /** The state and description of each material. */
  materials(): Promise<string[]>;
  count(operation: string): number;
}

async function aFixture(options: StubOptions = {}, creation: Readonly<Record<string, unknown>> = {}): Promise<Fixture> {
  const kms = await aKmsService({ clock: Date.now, tokens: 'lenient', ...options.service });
  const { device, sent } = await openStubbedKms({ ...options, reached: kms.service });
  const key = await createdKey(device, creation);
  const KeyId = key.locator.id;
  await kms.call('ImportKeyMaterial', await importInput(kms, KeyId, randomBytes(32)));
  const materials = async () =>
    (await kms.call('ListKeyRotations', { KeyId, IncludeKeyMaterial: 'ALL_KEY_MATERIAL' })).Rotations.map(
      ({ KeyMaterialState: state, KeyMaterialDescription: text = '' }: Answer) => `${state} ${text}`.trim(),
    );
  return { device, sent, kms, key, materials, count: (name) => sent.filter((each) => each === name).length };
}

const KEPT_IN = 'HSM key ab01 2027-payments-1 on SIM1';

async function newImport({ device, key }: Fixture, material: Uint8Array = randomBytes(32)): Promise<ActionCall> {
  return { ...(await importCall(device, key, material, { more: { like: KEPT } })), action: 'import-new-material' };
}

const rotation = ({ key }: Fixture, id: unknown): ActionCall => ({
  action: 'rotate-key',
  args: { key, 'key-material-id': id },
});

/** What the plan says about the key, before its new material exists. */
async function planned({ device, key }: Fixture, like?: KeyRef): Promise<string> {
  const [findings = []] = await device.preview('import-new-material', [{ key, like }], null);
  return findings.map(({ level, reason }) => `${level}: ${reason}`).join('\n');
}

async function rotateBySelf({ kms, key: { locator } }: Fixture, times: number): Promise<void> {
  for (let time = 0; time < times; time += 1) {
    await kms.call('ImportKeyMaterial', await importInput(kms, locator.id, randomBytes(32), { more: NEW }));
    await kms.call('RotateKeyOnDemand', { KeyId: locator.id });
  }
}

describe('the plan of a rotation', () => {
  it('shows how many rotations are left, and when each material expires', async () => {
    const fixture = await aFixture();
    await rotateBySelf(fixture, 2);
    expect(await planned(fixture)).toMatch(
      /^note: 23 of 25 rotations on demand are left, and this run uses one\nnote: materials now: [0-9a-f]{8} never expires, [0-9a-f]{8} never expires, [0-9a-f]{8} \(current\) never expires; expiry of the new one: never$/,
    );
  });

  it.each<[string, (fixture: Fixture) => Promise<unknown>, RegExp]>([
    [
      'that is disabled',
      ({ kms, key }) => kms.call('DisableKey', { KeyId: key.locator.id }),
      /is in the state Disabled/,
    ],
    [
      'that has lost material',
      ({ kms, key }) => kms.call('DeleteImportedKeyMaterial', { KeyId: key.locator.id }),
      /is in the state PendingImport.*kms-reimport/,
    ],
    ['that was rotated 25 times', (fixture) => rotateBySelf(fixture, 25), /was rotated on demand 25 times/],
    [
      'with other new material',
      async ({ kms, key }) =>
        await kms.call('ImportKeyMaterial', await importInput(kms, key.locator.id, randomBytes(32), { more: NEW })),
      /already has new material that waits for its rotation/,
    ],
  ])('blocks a key %s, and so does the run', async (_, change, expected) => {
    const fixture = await aFixture();
    const call = await newImport(fixture);
    await change(fixture);
    expect(await planned(fixture)).toMatch(new RegExp(`^block: the KMS key .*${expected.source}`));
    expect(await caught(fixture.device.perform(call))).toMatchObject({
      code: 'device-refused',
      outcome: 'not-applied',
    });
    expect(fixture.count('ImportKeyMaterial')).toBe(0);
  });

  it('blocks a key whose materials the caller may not list', async () => {
    const denied = answering('ListKeyRotations', refusal('AccessDeniedException'));
    expect(await planned(await aFixture({ stub: denied }))).toMatch(/^block: .*allow the caller kms:ListKeyRotations$/);
  });
});

describe('new material', () => {
  it('is imported once, and found again by the HSM key that keeps it', async () => {
    const fixture = await aFixture({ stub: losing('ImportKeyMaterial') });
    const call = await newImport(fixture);
    expect(await caught(fixture.device.perform(call))).toMatchObject({ outcome: 'unknown' });
    const answer = await fixture.device.reconcile(call, null);
    expect(answer).toMatchObject({ state: 'done', violations: [] });
    expect((await fixture.device.perform(call)).outputs).toEqual((answer as { outputs?: unknown }).outputs);
    expect([fixture.count('ImportKeyMaterial'), await fixture.materials()]).toEqual([
      1,
      ['CURRENT', `PENDING_ROTATION ${KEPT_IN}`],
    ]);
    expect(await planned(fixture, KEPT)).toBe('missing: its new material waits for the rotation');
  });

  it('is absent if the import never arrived', async () => {
    const fixture = await aFixture({ stub: dropping('ImportKeyMaterial') });
    const call = await newImport(fixture);
    await caught(fixture.device.perform(call));
    expect(await fixture.device.reconcile(call, null)).toEqual({ state: 'absent' });
  });

  it('is compared with the HSM key before the rotation', async () => {
    const fixture = await aFixture();
    const material = randomBytes(32);
    const { outputs } = await fixture.device.perform(await newImport(fixture, material));
    const confirm = async (bytes: Uint8Array): Promise<ActionCall> => {
      const more = { 'key-material-id': outputs.key_material_id };
      return { ...(await importCall(fixture.device, fixture.key, bytes, { more })), action: 'confirm-material' };
    };
    expect((await fixture.device.perform(await confirm(material))).outputs).toMatchObject({ strength: 'strong' });
    expect((await caught(fixture.device.perform(await confirm(randomBytes(32))))).code).toBe('verification-failed');
  });

  it('can be deleted until the key is rotated to it', async () => {
    const fixture = await aFixture();
    const { outputs } = await fixture.device.perform(await newImport(fixture));
    const deletion = { action: 'delete-new-material', args: { material: outputs.material } };
    await fixture.device.perform(deletion);
    expect(await fixture.materials()).toEqual(['CURRENT']);
    expect(await fixture.device.reconcile(deletion, null)).toMatchObject({ state: 'done' });
    const again = await fixture.device.perform(await newImport(fixture));
    await fixture.device.perform(rotation(fixture, again.outputs.key_material_id));
    const tooLate = { action: 'delete-new-material', args: { material: again.outputs.material } };
    expect((await caught(fixture.device.perform(tooLate))).message).toMatch(
      /the new material .* stays: the KMS key uses it/,
    );
    expect(await fixture.materials()).toEqual(['NON_CURRENT', `CURRENT ${KEPT_IN}`]);
  });
});

describe('a rotation in the background', () => {
  /** The clock of the service advances by a second with each request, and the rotation takes a minute. */
  async function slowRotation(options: StubOptions, kind: 'slow-rotation' | 'stale' = 'slow-rotation') {
    let nowMs = Date.now();
    const clock = (): number => {
      nowMs += 500;
      return nowMs;
    };
    const faults = { faults: [{ operation: 'RotateKeyOnDemand', kind, ms: 60_000 }] };
    const fixture = await aFixture({ settle: { reads: 2, intervalMs: 1 }, ...options, service: { clock, faults } });
    const { outputs } = await fixture.device.perform(await newImport(fixture));
    return { fixture, call: rotation(fixture, outputs.key_material_id) };
  }
  const ROTATED = ['NON_CURRENT', `CURRENT ${KEPT_IN}`];
  const settle = { reads: 2, intervalMs: 1, newKeyMs: 300_000 };

  it('is awaited as long as KMS shows it', async () => {
    const { fixture, call } = await slowRotation({});
    expect(await fixture.device.perform(call)).toEqual({ outputs: {}, violations: [] });
    expect([fixture.count('GetKeyRotationStatus') > 3, await fixture.materials()]).toEqual([true, ROTATED]);
  });

  it.each([
    [
      'the caller may not read its status',
      { stub: answering('GetKeyRotationStatus', refusal('AccessDeniedException')) },
      'slow-rotation',
    ],
    ['reads do not show it', {}, 'stale'],
  ] as const)('is awaited for settle-new-key if %s', async (_, options, kind) => {
    const { fixture, call } = await slowRotation({ ...options, settle }, kind);
    expect(await fixture.device.perform(call)).toEqual({ outputs: {}, violations: [] });
  });

  it('is not taken for absent after a lost reply', async () => {
    const { fixture, call } = await slowRotation({ stub: losing('RotateKeyOnDemand') });
    await caught(fixture.device.perform(call));
    expect((await fixture.device.reconcile(call, null)).state).toBe('done');
    expect([fixture.count('RotateKeyOnDemand'), await fixture.materials()]).toEqual([1, ROTATED]);
  });
});

describe('the rotation', () => {
  it.each([
    ['took place', losing('RotateKeyOnDemand'), 'done', 1],
    ['did not take place', dropping('RotateKeyOnDemand'), 'absent', 2],
  ])('is reconciled after a lost reply: it %s', async (_, stub, state, calls) => {
    const fixture = await aFixture({ stub });
    const { outputs } = await fixture.device.perform(await newImport(fixture));
    const call = rotation(fixture, outputs.key_material_id);
    expect(await caught(fixture.device.perform(call))).toMatchObject({ outcome: 'unknown' });
    expect((await fixture.device.reconcile(call, null)).state).toBe(state);
    expect(await fixture.device.perform(call)).toEqual({ outputs: {}, violations: [] });
    expect([fixture.count('RotateKeyOnDemand'), await fixture.materials()]).toEqual([
      calls,
      ['NON_CURRENT', `CURRENT ${KEPT_IN}`],
    ]);
  });

  it('waits for material that KMS does not show yet, and never deletes material that is in use', async () => {
    let old: HttpResponse | null = null;
    const fixture = await aFixture({
      // Every second read shows what the first one has shown.
      stub: async (operation, nth, carryOut) => {
        if (operation !== 'ListKeyRotations') return null;
        const answer = await carryOut();
        old ??= answer;
        return nth % 2 === 0 ? old : answer;
      },
    });
    const { outputs } = await fixture.device.perform(await newImport(fixture));
    await fixture.device.perform(rotation(fixture, outputs.key_material_id));
    const deletion = { action: 'delete-new-material', args: { material: outputs.material } };
    expect((await caught(fixture.device.perform(deletion))).message).toMatch(/the KMS key uses it/);
    expect(await fixture.materials()).toEqual(['NON_CURRENT', `CURRENT ${KEPT_IN}`]);
  });

  it('never switches to other new material', async () => {
    const fixture = await aFixture();
    await fixture.device.perform(await newImport(fixture));
    const error = await caught(fixture.device.perform(rotation(fixture, 'f'.repeat(64))));
    expect(error.message).toMatch(/was not rotated: it no longer has the new material f+/);
    expect(await fixture.device.reconcile(rotation(fixture, 'f'.repeat(64)), null)).toMatchObject({
      state: 'ambiguous',
    });
    expect(fixture.count('RotateKeyOnDemand')).toBe(0);
  });
});
