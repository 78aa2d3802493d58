/**
 * Tests the actions that create key pairs: what they refuse, what they report if the device created something else, and
 * what they find after a crash.
 */
import { describe, expect, it } from 'vitest';
import { CKA, CKM, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { CryptokiError } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import type { ActionCall, KeyDevice } from '../../../../src/device/adapter.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import { GENERIC_MECHANISMS } from '../../../../src/simulators/pkcs11/mechanism-table.ts';
import { listKeys, openStubbed, type StubOptions } from '../../../support/pkcs11/pkcs11-devices.ts';

const stubbed = async (options?: StubOptions): Promise<KeyDevice> => (await openStubbed(options)).device;

const rsa = (args: Readonly<Record<string, unknown>>): ActionCall => ({
  action: 'generate-rsa-key-pair',
  args: { purpose: 'signing', label: 'pair', 'modulus-bits': 2048, ...args },
});
const ec = (args: Readonly<Record<string, unknown>>): ActionCall => ({
  action: 'generate-ec-key-pair',
  args: { purpose: 'signing', label: 'pair', curve: 'P-256', ...args },
});

async function refused(device: KeyDevice, call: ActionCall, code: string, words: string): Promise<void> {
  const [findings] = await device.preview(call.action, [call.args], null);
  expect(findings).toEqual([{ level: 'block', reason: expect.stringContaining(words) }]);
  await expect(device.perform(call)).rejects.toMatchObject({ code, outcome: 'not-applied' });
  expect(await listKeys(device)).toEqual([]);
}

describe('creating a pair is refused', () => {
  it('if the private key of a wrapping pair would be extractable', async () => {
    const call = rsa({ purpose: 'wrapping', extractable: true });
    await refused(await stubbed(), call, 'argument-invalid', 'must not be extractable');
  });

  it('if the device has no EC keys', async () => {
    const mechanisms = GENERIC_MECHANISMS.filter(({ type }) => type !== CKM.EC_KEY_PAIR_GEN);
    const device = await stubbed({ personality: { mechanisms } });
    expect((await device.describe()).capabilities.generate).not.toContain('ec');
    await refused(device, ec({}), 'capability-missing', 'cannot generate EC keys');
  });

  it('if the device does not support the curve', async () => {
    const mechanisms = GENERIC_MECHANISMS.map((row) =>
      row.type === CKM.EC_KEY_PAIR_GEN ? { ...row, maxKeySize: 384 } : row,
    );
    const device = await stubbed({ personality: { mechanisms } });
    await refused(device, ec({ curve: 'P-521' }), 'capability-missing', '256 to 384 bits, not P-521');
    await device.perform(ec({ curve: 'P-384' }));
  });

  it('if keyferry does not know the curve', async () => {
    const device = await stubbed();
    await expect(device.perform(ec({ curve: 'brainpoolP256r1' }))).rejects.toMatchObject({ code: 'argument-invalid' });
    expect(await listKeys(device)).toEqual([]);
  });

  it('if the device itself refuses, and nothing is created', async () => {
    const device = await stubbed({
      stub: () => ({
        C_GenerateKeyPair: () => Promise.reject(new CryptokiError('C_GenerateKeyPair', CKR.KEY_SIZE_RANGE)),
      }),
    });
    await expect(device.perform(ec({}))).rejects.toMatchObject({ code: 'device-refused', outcome: 'not-applied' });
  });
});

describe('a new pair', () => {
  it.each([true, false])('is extractable only if requested: %s', async (extractable) => {
    const device = await stubbed();
    for (const call of [rsa({ extractable, label: 'r' }), ec({ extractable, label: 'e' })]) {
      const { outputs, violations } = await device.perform(call);
      expect(violations).toEqual([]);
      const { attributes } = await device.read(outputs.private_key as KeyRef);
      expect(attributes).toMatchObject({ extractable, neverExtractable: !extractable, local: true, sign: true });
    }
  });

  it('is reported if the device gives it more rights', async () => {
    const device = await stubbed({
      stub: (real) => ({
        C_GetAttributeValue: (session, object, types) =>
          real
            .C_GetAttributeValue(session, object, types)
            .map((reading) => (reading.type === CKA.DECRYPT ? { ...reading, value: Uint8Array.of(1) } : reading)),
      }),
    });
    const { violations } = await device.perform(ec({}));
    expect(violations).toEqual([expect.objectContaining({ code: 'attribute-mismatch' })]);
    const wrapping = await device.perform(rsa({ purpose: 'wrapping', label: 'w' }));
    expect(wrapping.violations).toEqual([expect.objectContaining({ code: 'wrapping-key-widened' })]);
  });
});

describe('after a crash', () => {
  it('an EC pair is absent, then found by its marker, with the same outputs', async () => {
    const device = await stubbed();
    const call = ec({ curve: 'P-384' });
    const { expectation } = await device.expect(call, null);
    expect(await device.reconcile({ ...call, expectation }, null)).toEqual({ state: 'absent' });
    const { outputs } = await device.perform({ ...call, expectation });
    expect(await device.reconcile({ ...call, expectation }, null)).toEqual({ state: 'done', outputs, violations: [] });
  });

  it('half a pair does not count as a pair', async () => {
    const device = await stubbed();
    const call = ec({});
    const { expectation } = await device.expect(call, null);
    const { outputs } = await device.perform({ ...call, expectation });
    await device.perform({ action: 'delete-key', args: { key: outputs.public_key } });
    expect((await device.reconcile({ ...call, expectation }, null)).state).toBe('ambiguous');
  });
});
