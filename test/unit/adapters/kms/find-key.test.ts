import { randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { type KeyDevice, notYet } from '../../../../src/device/adapter.ts';
import { type KeyRef, labelHex } from '../../../../src/primitives/keys/key-record.ts';

import { caught } from '../../../support/kms/kms-device-errors.ts';
import {
  answering,
  createdKey,
  importInto,
  jsonAnswer,
  openStubbedKms,
  refusal,
  type StubOptions,
  sourceKey,
} from '../../../support/kms/kms-device-fixtures.ts';

const ALIAS = 'alias/keyferry/payments-1';

async function aliased(options: StubOptions = {}): Promise<{ device: KeyDevice; key: KeyRef; sent: string[] }> {
  const { device, sent } = await openStubbedKms(options);
  const key = await createdKey(device, { alias: ALIAS });
  return { device, key, sent };
}

const find = (device: KeyDevice, args: Readonly<Record<string, unknown>> = { alias: ALIAS }) =>
  device.perform({ action: 'find-key', args });
const reasons = async (device: KeyDevice, args: Readonly<Record<string, unknown>>): Promise<readonly string[]> =>
  (await device.preview('find-key', [args], null)).flatMap((list) =>
    list.filter(({ outputs }) => outputs === undefined).map(({ level, reason }) => `${level}: ${reason}`),
  );

const answeringKey = (metadata: Readonly<Record<string, unknown>>): StubOptions => ({
  stub: answering(
    'DescribeKey',
    jsonAnswer(200, { KeyMetadata: { KeyId: 'k', KeySpec: 'SYMMETRIC_DEFAULT', ...metadata } }),
  ),
});

describe('find-key', () => {
  it.each(['PendingImport', 'Enabled'])('returns the key with its label: %s', async (state) => {
    const { device, key } = await aliased();
    if (state === 'Enabled') await importInto(device, key, randomBytes(32));
    const { outputs, violations } = await find(device, { alias: ALIAS, like: sourceKey() });
    expect(outputs.key).toMatchObject({ kind: 'key', locator: { id: key.locator.id, label: labelHex('payments-1') } });
    expect(violations).toEqual([]);
    const found = await device.preview('find-key', [{ alias: ALIAS, like: sourceKey() }], null);
    expect(found).toMatchObject([[{ level: 'duplicate', outputs: { key: { locator: key.locator } } }]]);
    await device.close();
  });

  it('reports that no key exists only after as many reads as the settle rule requires', async () => {
    const { device, sent } = await aliased();
    sent.length = 0;
    expect(await caught(find(device, { alias: 'alias/other' }))).toMatchObject({
      code: 'key-not-found',
      message: expect.stringContaining('alias/other'),
    });
    expect(sent).toEqual(['DescribeKey', 'DescribeKey']);
    expect(await reasons(device, { alias: 'alias/other' })).toEqual(['block: alias/other does not exist in eu-west-1']);
    await device.close();
  });

  it('does not rely on a single read that an alias does not exist', async () => {
    const { device, key } = await aliased({ stub: answering('DescribeKey', refusal('NotFoundException'), 4) });
    const ids = [];
    for (let time = 0; time < 3; time += 1) ids.push(((await find(device)).outputs.key as KeyRef).locator.id);
    expect(new Set(ids)).toEqual(new Set([key.locator.id]));
    await device.close();
  });

  it.each([
    ['AWS_KMS', { Origin: 'AWS_KMS', KeyState: 'Enabled' }, /origin AWS_KMS/],
    ['managed by AWS', { Origin: 'AWS_KMS', KeyManager: 'AWS', KeyState: 'Enabled' }, /which AWS manages/],
    ['pending deletion', { Origin: 'EXTERNAL', KeyState: 'PendingDeletion' }, /pending deletion/],
  ])('refuses a key that accepts no material: %s', async (_name, metadata, why) => {
    const { device } = await openStubbedKms(answeringKey(metadata));
    const error = await caught(find(device));
    expect(error).toMatchObject({ code: 'capability-missing', outcome: 'not-applied' });
    expect(error.message).toMatch(why);
    expect(await reasons(device, { alias: ALIAS })).toEqual([expect.stringMatching(why)]);
    await device.close();
  });

  it.each([
    ['another kind', sourceKey({ type: 'generic-secret' })],
    ['another size', sourceKey({ bits: 128 })],
    ['a key pair', sourceKey({ class: 'private', type: 'rsa', bits: 2048 })],
  ])('blocks a source key that does not fit the KMS key: %s', async (_name, like) => {
    const { device } = await aliased();
    expect(await reasons(device, { alias: ALIAS, like })).toEqual([
      expect.stringMatching(/^block: alias.*: a .*key .*cannot become SYMMETRIC_DEFAULT/),
    ]);
    expect(await caught(find(device, { alias: ALIAS, like }))).toMatchObject({ code: 'capability-missing' });
    await device.close();
  });

  it('accepts the length of the HMAC key, and only the curve of the EC key', async () => {
    const { device } = await openStubbedKms(
      answeringKey({ KeySpec: 'HMAC_384', Origin: 'EXTERNAL', KeyState: 'Enabled' }),
    );
    const hmac = (bits: number) => ({ alias: ALIAS, like: sourceKey({ type: 'generic-secret', bits }) });
    expect(await reasons(device, hmac(512))).toEqual([]);
    expect(await reasons(device, hmac(256))).toHaveLength(1);
    await device.close();
    const ec = await openStubbedKms(
      answeringKey({ KeySpec: 'ECC_NIST_P256', Origin: 'EXTERNAL', KeyState: 'Enabled' }),
    );
    const key = sourceKey({ class: 'private', type: 'ec', bits: 256 });
    const on = (curve: 'P-256' | 'secp256k1') => ({
      alias: ALIAS,
      like: { ...key, record: key.record === undefined ? undefined : { ...key.record, curve } },
    });
    expect(await reasons(ec.device, on('P-256'))).toEqual([]);
    expect(await reasons(ec.device, on('secp256k1'))).toHaveLength(1);
    await ec.device.close();
  });

  it('notes that the KMS key was created for another source key', async () => {
    const { device } = await aliased();
    expect(await reasons(device, { alias: ALIAS, like: sourceKey({ label: 'payments-2' }) })).toEqual([
      expect.stringMatching(/^note: .*another name/),
    ]);
    await device.close();
  });

  it('leaves unknown values to the run, and refuses the aliases of AWS', async () => {
    const { device } = await aliased();
    expect(await reasons(device, { alias: notYet('string') })).toEqual([]);
    expect(await caught(find(device, { alias: 'alias/aws/ebs' }))).toMatchObject({ code: 'argument-invalid' });
    await device.close();
  });
});
