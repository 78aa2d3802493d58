import { randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import type { KeyDevice } from '../../../../src/device/adapter.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import { caught } from '../../../support/kms/kms-device-errors.ts';
import {
  answering,
  create,
  createdKey,
  dropping,
  importInto,
  jsonAnswer,
  losing,
  openStubbedKms,
  refusal,
  type Stub,
  sourceKey,
} from '../../../support/kms/kms-device-fixtures.ts';

const AES = randomBytes(32);

const stateOf = async (device: KeyDevice, key: KeyRef): Promise<unknown> =>
  (await device.perform({ action: 'describe-key', args: { key } })).outputs.state;

async function imported(options: Parameters<typeof openStubbedKms>[0] = {}) {
  const { device, sent } = await openStubbedKms(options);
  const key = await createdKey(device);
  await importInto(device, key, AES);
  return { device, sent, key };
}

describe.each([
  ['disable-key', 'DisableKey', 'Disabled', undefined],
  ['enable-key', 'EnableKey', 'Enabled', 'disable-key'],
  ['delete-imported-material', 'DeleteImportedKeyMaterial', 'PendingImport', undefined],
  ['schedule-deletion', 'ScheduleKeyDeletion', 'PendingDeletion', undefined],
])('%s', (action, operation, state, before) => {
  const prepared = async (options: Parameters<typeof openStubbedKms>[0] = {}) => {
    const opened = await imported(options);
    if (before !== undefined) await opened.device.perform({ action: before, args: { key: opened.key } });
    return { ...opened, call: { action, args: { key: opened.key } } };
  };

  it('is absent before the call, and done after it', async () => {
    const { device, key, call } = await prepared();
    expect(await device.reconcile(call, null)).toEqual({ state: 'absent' });
    expect((await device.perform(call)).violations).toEqual([]);
    expect(await stateOf(device, key)).toBe(state);
    expect(await device.reconcile(call, null)).toMatchObject({ state: 'done' });
    await device.close();
  });

  it.each([
    ['lost', losing(operation), 'done'],
    ['dropped', dropping(operation), 'absent'],
  ])('is sent once and reconciled after a %s answer', async (_name, stub, reconciled) => {
    const { device, sent, call } = await prepared({ stub });
    expect(await caught(device.perform(call))).toMatchObject({ code: 'outcome-unknown', outcome: 'unknown' });
    expect(sent.filter((each) => each === operation)).toHaveLength(1);
    expect(await device.reconcile(call, null)).toMatchObject({ state: reconciled });
    await device.close();
  });

  it('refuses a key that does not exist', async () => {
    const { device, key } = await prepared();
    const gone = { ...key, locator: { ...key.locator, id: '11111111-2222-4333-8444-555555555555' } };
    const error = await caught(device.perform({ action, args: { key: gone } }));
    expect(error).toMatchObject({ code: 'key-not-found', outcome: 'not-applied' });
    await device.close();
  });
});

describe('a multi-Region primary key that waits for the deletion of its replicas', () => {
  const waiting: Stub = async (operation, _nth, carryOut) => {
    if (operation === 'ScheduleKeyDeletion') return refusal('KMSInvalidStateException');
    if (operation !== 'DescribeKey') return null;
    const { KeyMetadata: shown } = JSON.parse(Buffer.from((await carryOut()).body).toString());
    return jsonAnswer(200, { KeyMetadata: { ...shown, KeyState: 'PendingReplicaDeletion' } });
  };

  it('counts as scheduled', async () => {
    const { device } = await openStubbedKms({ stub: waiting });
    const key = await createdKey(device, { 'multi-region': true });
    const call = { action: 'schedule-deletion', args: { key } };
    expect(await device.perform(call)).toMatchObject({ outputs: { deletion_date: '' }, violations: [] });
    expect(await device.reconcile(call, null)).toMatchObject({ state: 'done' });
    const importing = { action: 'get-import-parameters', args: { key, mechanism: 'rsa-oaep-sha256' } };
    const error = await caught(device.perform(importing));
    expect(error).toMatchObject({ code: 'device-refused', outcome: 'not-applied' });
    expect(error.message).toContain('is pending deletion');
    await device.close();
  });
});

describe('schedule-deletion', () => {
  it('ignores aliases of other keys, even if the service lists them', async () => {
    const { device } = await openStubbedKms({
      stub: async (operation, _nth, carryOut) => {
        if (operation !== 'ListAliases') return null;
        const { Aliases: own } = JSON.parse(Buffer.from((await carryOut()).body).toString());
        const other = { AliasName: 'alias/other', TargetKeyId: '00000000-1111-4222-8333-444444444444' };
        return jsonAnswer(200, { Aliases: [...own, other], Truncated: false });
      },
    });
    const [free, used] = [await createdKey(device), await createdKey(device, { like: sourceKey({ label: 'used' }) })];
    await create(device, 'create-alias', { alias: 'alias/used', key: used });
    const refused = await caught(device.perform({ action: 'schedule-deletion', args: { key: used } }));
    expect(refused.message).toContain('alias/used points to it');
    await device.perform({ action: 'schedule-deletion', args: { key: free } });
    expect(await stateOf(device, free)).toBe('PendingDeletion');
    await device.close();
  });

  it('accepts a new key that the list of aliases does not know yet', async () => {
    const { device, sent } = await openStubbedKms({
      stub: async (operation, nth) =>
        operation === 'ListAliases' && nth % 5 !== 0 ? refusal('NotFoundException') : null,
    });
    const key = await createdKey(device);
    await device.perform({ action: 'schedule-deletion', args: { key } });
    expect(await stateOf(device, key)).toBe('PendingDeletion');
    expect(sent.filter((operation) => operation === 'ListAliases').length).toBeGreaterThan(4);
    await device.close();
  });

  it('accepts a key that is already scheduled for deletion', async () => {
    const { device, key } = await imported();
    const call = { action: 'schedule-deletion', args: { key, days: 30 } };
    const first = await device.perform(call);
    expect(await device.perform({ ...call, args: { key, days: 7 } })).toEqual(first);
    const days = (Date.parse(String(first.outputs.deletion_date)) - Date.now()) / 86_400_000;
    expect(days).toBeGreaterThan(29);
    await device.close();
  });

  it('waits seven days by default', async () => {
    const { device, key } = await imported();
    const { outputs } = await device.perform({ action: 'schedule-deletion', args: { key } });
    const days = (Date.parse(String(outputs.deletion_date)) - Date.now()) / 86_400_000;
    expect(days).toBeGreaterThan(6.9);
    expect(days).toBeLessThan(7.1);
    await device.close();
  });

  it('refuses a key that an alias points to', async () => {
    const { device, sent, key } = await imported();
    await create(device, 'create-alias', { alias: 'alias/in-use', key });
    const error = await caught(device.perform({ action: 'schedule-deletion', args: { key } }));
    expect(error).toMatchObject({ code: 'device-refused', outcome: 'not-applied' });
    expect(error.message).toContain('alias/in-use');
    expect(sent).not.toContain('ScheduleKeyDeletion');
    expect(await stateOf(device, key)).toBe('Enabled');
    await device.close();
  });

  it.each([6, 31])('refuses %i days', async (days) => {
    const { device, key } = await imported();
    const error = await caught(device.perform({ action: 'schedule-deletion', args: { key, days } }));
    expect(error).toMatchObject({ code: 'argument-invalid' });
    await device.close();
  });
});

it('a key without material can be neither enabled nor disabled', async () => {
  const { device } = await openStubbedKms();
  const key = await createdKey(device);
  for (const action of ['enable-key', 'disable-key']) {
    expect(await caught(device.perform({ action, args: { key } }))).toMatchObject({
      code: 'device-refused',
      native: { name: 'KMSInvalidStateException' },
    });
  }
  await device.close();
});

it('deleted material can only be replaced by the same material', async () => {
  const { device, key } = await imported();
  await device.perform({ action: 'delete-imported-material', args: { key } });
  expect(await caught(importInto(device, key, randomBytes(32)))).toMatchObject({ code: 'device-refused' });
  expect((await importInto(device, key, AES)).violations).toEqual([]);
  expect(await stateOf(device, key)).toBe('Enabled');
  await device.close();
});

it('find-keys searches by label, class, type and id', async () => {
  const { device } = await openStubbedKms();
  const aes = await createdKey(device);
  const rsa = sourceKey({ type: 'rsa', class: 'private', bits: 2048, label: 'signing', attributes: { sign: true } });
  const signing = await createdKey(device, { like: rsa });
  const find = async (args: Readonly<Record<string, unknown>>) => {
    const { outputs } = await device.perform({ action: 'find-keys', args });
    return (outputs.keys as KeyRef[]).map(({ locator }) => locator.id);
  };
  expect(await find({ label: 'payments-1' })).toEqual([aes.locator.id]);
  expect(await find({ 'label-prefix': 'sign' })).toEqual([signing.locator.id]);
  expect(await find({ class: 'private' })).toEqual([signing.locator.id]);
  expect(await find({ type: 'aes' })).toEqual([aes.locator.id]);
  expect(await find({ id: aes.locator.id })).toEqual([aes.locator.id]);
  expect(await find({ alias: 'alias/none' })).toEqual([]);
  expect(await find({})).toHaveLength(2);
  await device.close();
});

describe('attributes', () => {
  it('have the same names as on every device', async () => {
    const { device, key } = await imported();
    const { outputs } = await device.perform({ action: 'get-attributes', args: { key } });
    expect(outputs).toMatchObject({
      label: 'payments-1',
      type: 'aes',
      bits: 256,
      kcv: '',
      extractable: false,
      encrypt: true,
      local: false,
    });
    await device.close();
  });

  it('can be required', async () => {
    const { device, key } = await imported();
    const wanted = { key, name: 'encrypt', value: true };
    expect(await device.preview('require-attribute', [wanted], null)).toEqual([[]]);
    expect(await device.perform({ action: 'require-attribute', args: wanted })).toEqual({
      outputs: {},
      violations: [],
    });
    const missing = { key, name: 'extractable', value: true };
    expect(await device.preview('require-attribute', [missing], null)).toEqual([
      [{ level: 'skip', reason: 'not extractable' }],
    ]);
    expect(await caught(device.perform({ action: 'require-attribute', args: missing }))).toMatchObject({
      code: 'key-not-extractable',
    });
    await device.close();
  });
});

describe('the last use of a key', () => {
  const preview = async (device: KeyDevice, args: Readonly<Record<string, unknown>>) =>
    (await device.preview('schedule-deletion', [args], null))[0]?.map(({ level, reason }) => `${level}: ${reason}`);
  const today = new Date().toISOString().slice(0, 10);

  it('is in the plan of its deletion, and can forbid the deletion', async () => {
    const { device, key } = await imported();
    expect(await preview(device, { key })).toEqual([expect.stringMatching(`^note: .* was not used since ${today}$`)]);
    await device.perform({ action: 'check-usable', args: { key } });
    const used = `was used last on ${today} (Decrypt)`;
    expect(await preview(device, { key })).toEqual([expect.stringContaining(used)]);
    const args = { key, 'unused-days': 30 };
    expect(await preview(device, args)).toEqual([expect.stringMatching(/^block: .* unused-days asks for 30 days/)]);
    expect(await caught(device.perform({ action: 'schedule-deletion', args }))).toMatchObject({
      code: 'device-refused',
      outcome: 'not-applied',
      message: expect.stringContaining(used),
    });
    expect(await stateOf(device, key)).toBe('Enabled');
    await device.close();
  });

  it('is unknown without the permission, and then the key may be in use', async () => {
    const { device, key } = await imported({ stub: answering('GetKeyLastUsage', refusal('AccessDeniedException')) });
    expect(await preview(device, { key })).toEqual([
      expect.stringMatching(/^note: .* may be in use: allow the caller/),
    ]);
    expect(await preview(device, { key, 'unused-days': 1 })).toEqual([expect.stringMatching(/^block: /)]);
    await device.perform({ action: 'schedule-deletion', args: { key } });
    await device.close();
  });
});
