import { describe, expect, it } from 'vitest';
import { type ActionCall, type KeyDevice, notYet } from '../../../../src/device/adapter.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import { caught } from '../../../support/kms/kms-device-errors.ts';
import {
  answering,
  create,
  createdKey,
  dropping,
  losing,
  openStubbedKms,
  refusal,
  sourceKey,
} from '../../../support/kms/kms-device-fixtures.ts';

const alias = 'alias/payments';

const target = async (device: KeyDevice): Promise<string | undefined> => {
  const { outputs } = await device.perform({ action: 'find-keys', args: { alias } });
  return (outputs.keys as KeyRef[])[0]?.locator.id;
};

const request = async (
  device: KeyDevice,
  action: string,
  args: Readonly<Record<string, unknown>>,
): Promise<ActionCall> => {
  const { expectation } = await device.expect({ action, args }, null);
  return { action, args, expectation };
};

/** Two keys with the same source, and one with another source. */
async function fixture(options: Parameters<typeof openStubbedKms>[0] = {}) {
  const { device, sent } = await openStubbedKms(options);
  const old = await createdKey(device);
  const renewed = await createdKey(device);
  const foreign = await createdKey(device, { like: sourceKey({ label: 'other' }) });
  return { device, sent, old, renewed, foreign };
}

describe('create-alias', () => {
  it('gives a key a name', async () => {
    const { device, old } = await fixture();
    const { outputs } = await create(device, 'create-alias', { alias, key: old });
    expect(outputs).toEqual({ alias, cut_over: { alias, key: old.locator.id, previous: '' } });
    expect(await target(device)).toBe(old.locator.id);
    await device.close();
  });

  it('is blocked for a new name that AWS KMS may refuse', async () => {
    const { device, old } = await fixture();
    const args = { alias: 'alias/payments:v1', key: old };
    for (const action of ['create-alias', 'point-alias']) {
      const [findings = []] = await device.preview(action, [args], null);
      expect(findings).toContainEqual({ level: 'block', reason: expect.stringContaining("split(':').join('-')") });
    }
    const [findings = []] = await device.preview(
      'create-key',
      [{ alias: args.alias, like: sourceKey({ label: 'new' }) }],
      null,
    );
    expect(findings).toContainEqual({ level: 'block', reason: expect.stringContaining('no colon') });
    await device.close();
  });

  it('does not move an alias of another key', async () => {
    const { device, old, foreign } = await fixture();
    await create(device, 'create-alias', { alias, key: foreign });
    const [found = []] = await device.preview('create-alias', [{ alias, key: old }], null);
    expect(found).toEqual([{ level: 'block', reason: expect.stringContaining(foreign.locator.id) }]);
    const call = await request(device, 'create-alias', { alias, key: old });
    expect(await caught(device.perform(call))).toMatchObject({ code: 'device-refused', outcome: 'not-applied' });
    expect(await target(device)).toBe(foreign.locator.id);
    expect((await device.reconcile(call, null)).state).toBe('ambiguous');
    await device.close();
  });

  it('is absent before the call and done after it, and may run twice', async () => {
    const { device, old } = await fixture();
    const call = await request(device, 'create-alias', { alias, key: old });
    expect(await device.reconcile(call, null)).toEqual({ state: 'absent' });
    const first = await device.perform(call);
    expect(await device.perform(call)).toEqual(first);
    expect(await device.reconcile(call, null)).toEqual({ state: 'done', ...first });
    await device.close();
  });

  it.each(['payments', 'alias/aws/x', 'alias/', 'alias/a b'])('refuses the name %j', async (name) => {
    const { device, old } = await fixture();
    expect(await caught(create(device, 'create-alias', { alias: name, key: old }))).toMatchObject({
      code: 'argument-invalid',
    });
    await device.close();
  });
});

describe('point-alias', () => {
  it('creates the alias, and restore-alias deletes it again', async () => {
    const { device, old } = await fixture();
    const { outputs, violations } = await create(device, 'point-alias', { alias, key: old });
    expect(violations).toEqual([]);
    expect(outputs).toMatchObject({ previous: '', cut_over: { alias, key: old.locator.id, previous: '' } });
    await device.perform({ action: 'restore-alias', args: { 'cut-over': outputs.cut_over } });
    expect(await target(device)).toBeUndefined();
    await device.close();
  });

  it('moves the alias away from a key of the same source, and restore-alias moves it back', async () => {
    const { device, old, renewed } = await fixture();
    await create(device, 'create-alias', { alias, key: old });
    const { outputs } = await create(device, 'point-alias', { alias, key: renewed });
    expect(outputs.previous).toBe(old.locator.id);
    expect(await target(device)).toBe(renewed.locator.id);
    await device.perform({ action: 'restore-alias', args: { 'cut-over': outputs.cut_over } });
    expect(await target(device)).toBe(old.locator.id);
    await device.close();
  });

  it('does not move the alias away from any other key unless the playbook allows it', async () => {
    const { device, sent, old, foreign } = await fixture();
    await create(device, 'create-alias', { alias, key: foreign });
    const [found = []] = await device.preview('point-alias', [{ alias, key: old }], null);
    expect(found).toEqual([{ level: 'block', isNameTaken: true, reason: expect.stringContaining(foreign.locator.id) }]);
    expect(await caught(create(device, 'point-alias', { alias, key: old }))).toMatchObject({
      code: 'device-refused',
      outcome: 'not-applied',
    });
    const wrong = { alias, key: old, 'previous-key': old.locator.id };
    expect(await caught(create(device, 'point-alias', wrong))).toMatchObject({ code: 'device-refused' });
    expect(sent).not.toContain('UpdateAlias');
    expect(await target(device)).toBe(foreign.locator.id);
    await device.close();
  });

  it('reports in the plan whether the alias may leave the key it points to', async () => {
    const { device, old, foreign } = await fixture();
    await create(device, 'create-alias', { alias, key: old });
    await create(device, 'create-alias', { alias: 'alias/other', key: foreign });
    const args = { alias, key: notYet('key') };
    const calls = [{ ...args, like: sourceKey() }, { ...args, alias: 'alias/other', like: sourceKey() }, args];
    const [same, other, unsaid] = await device.preview('point-alias', calls, null);
    expect(same).toEqual([{ level: 'note', reason: expect.stringContaining(old.locator.id) }]);
    expect(other).toEqual([
      {
        level: 'block',
        isNameTaken: true,
        reason: expect.stringContaining('keyferry did not create from the same source key'),
      },
    ]);
    // Without `like` nobody can tell, and the plan does not say that it is another.
    expect(unsaid).toEqual([
      { level: 'block', isNameTaken: true, reason: expect.stringContaining('like: would tell') },
    ]);
    await device.close();
  });

  it.each([
    ['the playbook names the key', (foreign: KeyRef) => ({ 'previous-key': foreign })],
    ['the playbook names the key id', (foreign: KeyRef) => ({ 'previous-key': foreign.locator.id })],
    ['the playbook sets replace', () => ({ replace: true })],
  ])('moves the alias away from another key if %s', async (_name, more) => {
    const { device, old, foreign } = await fixture();
    await create(device, 'create-alias', { alias, key: foreign });
    const args = { alias, key: old, ...more(foreign) };
    expect(await device.preview('point-alias', [args], null)).toEqual([
      [
        { level: 'missing', reason: `${alias} does not point to it yet` },
        { level: 'note', reason: expect.stringContaining(foreign.locator.id) },
      ],
    ]);
    expect((await create(device, 'point-alias', args)).outputs.previous).toBe(foreign.locator.id);
    expect(await target(device)).toBe(old.locator.id);
    expect(await device.preview('point-alias', [args], null)).toMatchObject([
      [{ level: 'duplicate', outputs: { alias } }],
    ]);
    await device.close();
  });

  it('remembers the previous key when the answer is lost', async () => {
    const { device, old, renewed } = await fixture({ stub: losing('UpdateAlias') });
    await create(device, 'create-alias', { alias, key: old });
    const call = await request(device, 'point-alias', { alias, key: renewed });
    expect(await caught(device.perform(call))).toMatchObject({ outcome: 'unknown' });
    expect(await device.reconcile(call, null)).toMatchObject({
      state: 'done',
      outputs: { previous: old.locator.id, cut_over: { alias, key: renewed.locator.id, previous: old.locator.id } },
    });
    await device.close();
  });

  it('is absent if the call never arrived, and ambiguous if somebody else moved the alias', async () => {
    const { device, old, renewed, foreign } = await fixture({ stub: dropping('UpdateAlias') });
    await create(device, 'create-alias', { alias, key: old });
    const call = await request(device, 'point-alias', { alias, key: renewed });
    expect(await caught(device.perform(call))).toMatchObject({ outcome: 'unknown' });
    expect(await device.reconcile(call, null)).toEqual({ state: 'absent' });
    await create(device, 'point-alias', { alias, key: foreign, replace: true });
    expect((await device.reconcile(call, null)).state).toBe('ambiguous');
    expect((await device.reconcile({ action: call.action, args: call.args }, null)).state).toBe('ambiguous');
    expect(await caught(device.perform(call))).toMatchObject({ code: 'device-busy', outcome: 'not-applied' });
    await device.close();
  });

  it('waits through stale reads', async () => {
    const { device, old, renewed } = await fixture({
      service: { faults: { faults: [{ operation: 'UpdateAlias', kind: 'stale', reads: 3, isFlipping: true }] } },
    });
    await create(device, 'create-alias', { alias, key: old });
    expect((await create(device, 'point-alias', { alias, key: renewed })).violations).toEqual([]);
    await device.close();
  });
});

describe('restore-alias', () => {
  const cutOver = (key: KeyRef, previous: string) => ({ alias, key: key.locator.id, previous });

  it('does not change an alias that somebody has moved since', async () => {
    const { device, old, renewed, foreign } = await fixture();
    await create(device, 'create-alias', { alias, key: foreign });
    const call = { action: 'restore-alias', args: { 'cut-over': cutOver(renewed, old.locator.id) } };
    expect(await caught(device.perform(call))).toMatchObject({ code: 'device-refused', outcome: 'not-applied' });
    expect((await device.reconcile(call, null)).state).toBe('ambiguous');
    expect(await target(device)).toBe(foreign.locator.id);
    await device.close();
  });

  it('is absent before the call and done after it, and may run twice', async () => {
    const { device, old, renewed } = await fixture();
    await create(device, 'create-alias', { alias, key: renewed });
    const call = { action: 'restore-alias', args: { 'cut-over': cutOver(renewed, old.locator.id) } };
    expect(await device.reconcile(call, null)).toEqual({ state: 'absent' });
    await device.perform(call);
    expect(await device.perform(call)).toEqual({ outputs: {}, violations: [] });
    expect(await device.reconcile(call, null)).toEqual({ state: 'done', outputs: {}, violations: [] });
    await device.close();
  });

  it('accepts only the output of a cut-over', async () => {
    const { device } = await fixture();
    const call = { action: 'restore-alias', args: { 'cut-over': { alias } } };
    expect(await caught(device.perform(call))).toMatchObject({ code: 'argument-invalid' });
    await device.close();
  });
});

describe('delete-alias', () => {
  it('deletes the alias but not the key', async () => {
    const { device, old, foreign } = await fixture();
    await create(device, 'create-alias', { alias, key: old });
    const args = { alias, key: foreign };
    expect(await caught(device.perform({ action: 'delete-alias', args }))).toMatchObject({ code: 'device-refused' });
    const call = { action: 'delete-alias', args: { alias } };
    expect(await device.reconcile(call, null)).toEqual({ state: 'absent' });
    await device.perform(call);
    expect(await device.reconcile(call, null)).toMatchObject({ state: 'done' });
    expect(await caught(device.perform(call))).toMatchObject({ code: 'key-not-found', outcome: 'not-applied' });
    expect((await device.read(old)).id).toBe(old.locator.id);
    await device.close();
  });

  it('has an unknown outcome if the answer is lost', async () => {
    const { device, old } = await fixture({ stub: losing('DeleteAlias') });
    await create(device, 'create-alias', { alias, key: old });
    const call = { action: 'delete-alias', args: { alias } };
    expect(await caught(device.perform(call))).toMatchObject({ outcome: 'unknown' });
    expect(await device.reconcile(call, null)).toMatchObject({ state: 'done' });
    await device.close();
  });
});

it.each(['ThrottlingException', 'TooManyRequestsException', 'ConflictException'])(
  'CreateAlias is sent again after a temporary refusal: %s',
  async (name) => {
    const { device, old, sent } = await fixture({ stub: answering('CreateAlias', refusal(name), 1) });
    await create(device, 'create-alias', { alias, key: old });
    expect(sent.filter((operation) => operation === 'CreateAlias')).toHaveLength(2);
    expect(await target(device)).toBe(old.locator.id);
    await device.close();
  },
);

it('a missing permission on an alias is reported for both the alias and the key', async () => {
  const { device, old } = await fixture({ stub: answering('CreateAlias', refusal('AccessDeniedException')) });
  const error = await caught(create(device, 'create-alias', { alias, key: old }));
  expect(error).toMatchObject({ code: 'permission-missing', scope: 'item' });
  expect(error.hint).toContain('on the alias and on the key');
  await device.close();
});
