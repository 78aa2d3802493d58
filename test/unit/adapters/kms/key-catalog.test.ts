/** Tests how the adapter handles an account with unexpected lists, tags and keys. */
import { randomBytes } from 'node:crypto';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { CreationRecord, KeyDevice } from '../../../../src/device/adapter.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import type { HttpResponse } from '../../../../src/simulators/kms/kms-service.ts';
import { caught } from '../../../support/kms/kms-device-errors.ts';
import {
  answering,
  create,
  createdKey,
  dropping,
  importInto,
  jsonAnswer,
  openStubbedKms,
  refusal,
  type SourceOptions,
  type Stub,
  sourceKey,
} from '../../../support/kms/kms-device-fixtures.ts';

const POLICY = {
  Version: '2012-10-17',
  Statement: [{ Effect: 'Allow', Principal: { AWS: '*' }, Action: 'kms:*', Resource: '*' }],
};

async function inventory(device: KeyDevice): Promise<number> {
  let count = 0;
  for await (const page of device.inventory({})) count += page.length;
  return count;
}

it('the adapter stops reading a list whose next page repeats', async () => {
  const page = jsonAnswer(200, { Keys: [], Truncated: true, NextMarker: 'again' });
  const { device, sent } = await openStubbedKms({ stub: answering('ListKeys', page) });
  expect(await caught(inventory(device))).toMatchObject({ code: 'device-refused', outcome: 'not-applied' });
  expect(sent.filter((operation) => operation === 'ListKeys')).toHaveLength(2);
  await device.close();
});

it.each(['ListKeys', 'ListAliases', 'ListResourceTags'])(
  'the adapter rejects a truncated list without a next page: %s',
  async (operation) => {
    let isCut = false;
    const page = jsonAnswer(200, { Keys: [], Aliases: [], Tags: [], Truncated: true });
    const { device, sent } = await openStubbedKms({
      stub: async (asked) => (isCut && asked === operation ? page : null),
    });
    const key = await createdKey(device);
    isCut = true;
    const doing =
      operation === 'ListAliases' ? device.perform({ action: 'schedule-deletion', args: { key } }) : inventory(device);
    const error = await caught(doing);
    expect(error).toMatchObject({ code: 'device-refused', outcome: 'not-applied' });
    expect(error.message).toContain('a page names no next one');
    expect(sent).not.toContain('ScheduleKeyDeletion');
    await device.close();
  },
);

it('the adapter accepts the older name of a key spec', async () => {
  const { device } = await openStubbedKms({
    stub: async (operation, _nth, carryOut) => {
      if (operation !== 'CreateKey' && operation !== 'DescribeKey') return null;
      const { KeyMetadata: shown } = JSON.parse(Buffer.from((await carryOut()).body).toString());
      return jsonAnswer(200, { KeyMetadata: { ...shown, KeySpec: undefined } });
    },
  });
  const { outputs, violations } = await create(device, 'create-key', { spec: 'HMAC_256' });
  expect(violations).toEqual([]);
  expect(outputs.key).toMatchObject({ locator: { class: 'secret', type: 'generic-secret' } });
  expect(await device.read(outputs.key as KeyRef)).toMatchObject({ type: 'generic-secret', bits: 256 });
  await device.close();
});

it('the adapter reads each new key once, although several calls search at the same time', async () => {
  const { device: other, service } = await openStubbedKms();
  const { device, sent } = await openStubbedKms({ reached: service });
  const labels = ['a', 'b', 'c', 'd', 'e', 'f'];
  const calls = await Promise.all(
    labels.map(async (label) => {
      const args = { like: sourceKey({ label }) };
      const { expectation } = await other.expect({ action: 'create-key', args }, null);
      await other.perform({ action: 'create-key', args, expectation });
      return { action: 'create-key', args, expectation };
    }),
  );
  const reconciled = await Promise.all(calls.map((call) => device.reconcile(call, null)));
  expect(reconciled.map(({ state }) => state)).toEqual(labels.map(() => 'done'));
  expect(sent.filter((operation) => operation === 'ListResourceTags')).toHaveLength(labels.length);
  // A list that was started before the last call cannot answer that call.
  expect(sent.filter((operation) => operation === 'ListKeys').length).toBeLessThanOrEqual(2);
  await device.close();
  await other.close();
});

it('the adapter continues to read when KMS throttles', async () => {
  const { device: other, service } = await openStubbedKms();
  const key = await createdKey(other);
  const { device } = await openStubbedKms({
    reached: service,
    // The SDK sends a request three times.
    stub: async (operation, nth) => (operation === 'DescribeKey' && nth <= 4 ? refusal('ThrottlingException') : null),
  });
  expect(await device.expect({ action: 'create-key', args: { like: sourceKey() } }, null)).toMatchObject({
    already: key,
  });
  await device.close();
  await other.close();
});

describe('keys that the journal knows', () => {
  /**
   * Creates a key for each label with one device. Returns another device on the same account, and what the journal says
   * about the keys.
   */
  async function twoProcesses(labels: readonly string[], { stub, pair }: { stub?: Stub; pair?: SourceOptions } = {}) {
    const { device: other, service } = await openStubbedKms();
    const { device, sent } = await openStubbedKms({ reached: service, ...(stub && { stub }) });
    onTestFinished(async () => {
      await device.close();
      await other.close();
    });
    const records: (CreationRecord & { readonly key: KeyRef })[] = [];
    for (const label of labels) {
      const args = { like: sourceKey({ label, ...pair }) };
      const { expectation } = await other.expect({ action: 'create-key', args }, null);
      const { outputs } = await other.perform({ action: 'create-key', args, expectation });
      records.push({ expectation, outputs, key: outputs.key as KeyRef });
    }
    /** The number of keys whose tags the other device has read. */
    const readKeys = (): number => sent.filter((operation) => operation === 'ListResourceTags').length;
    return { device, other, records, readKeys };
  }
  const callFor = (label: string, pair?: SourceOptions) => ({
    action: 'create-key',
    args: { like: sourceKey({ label, ...pair }) },
  });
  /** Only the tag shows that the KMS key of a pair was given up, and not deleted by a person. */
  const PAIR = { type: 'ec', class: 'private', curve: 'P-256', attributes: { sign: true } } as const;

  it('are not read when another key is searched for', async () => {
    const { device, records, readKeys } = await twoProcesses(['a', 'b', 'c', 'lost']);
    const lost = records.pop();
    await device.noteCreations?.(records);
    const answer = await device.reconcile({ ...callFor('lost'), expectation: lost?.expectation }, null);
    expect(answer).toMatchObject({ state: 'done', outputs: { key: { locator: { id: lost?.key.locator.id } } } });
    expect(readKeys()).toBe(1);
  });

  it('are read when a call searches for their source or their mark', async () => {
    const { device, records, readKeys } = await twoProcesses(['a', 'b', 'c']);
    await device.noteCreations?.(records);
    expect(readKeys()).toBe(0);
    const [a, b] = records;
    expect(await device.expect(callFor('a'), null)).toMatchObject({ already: a?.key });
    const answer = await device.reconcile({ ...callFor('b'), expectation: b?.expectation }, null);
    expect(answer).toMatchObject({ state: 'done', outputs: { key: b?.key } });
    expect(readKeys()).toBe(2);
  });

  it('do not prevent a new key if they were given up', async () => {
    const { device, other, records } = await twoProcesses(['a'], { pair: PAIR });
    await other.perform({ action: 'schedule-deletion', args: { key: records[0]?.key, 'given-up': true } });
    await device.noteCreations?.(records);
    expect(await device.expect(callFor('a', PAIR), null)).toMatchObject({ already: null });
  });

  it('count as given up at once, although KMS still shows their old tags', async () => {
    let oldTags: HttpResponse | null = null;
    const stub: Stub = async (operation, _nth, carryOut) => {
      if (operation !== 'ListResourceTags') return null;
      oldTags ??= await carryOut();
      return oldTags;
    };
    const { device, records } = await twoProcesses(['a'], { stub, pair: PAIR });
    const key = records[0]?.key as KeyRef;
    await device.read(key);
    await device.noteCreations?.(records);
    await device.perform({ action: 'schedule-deletion', args: { key, 'given-up': true } });
    expect(await device.expect(callFor('a', PAIR), null)).toMatchObject({ already: null });
  });

  it('are reported if a source has two of them', async () => {
    const { device, other, records } = await twoProcesses(['a', 'b', 'a']);
    for (const { key } of records) await importInto(other, key, randomBytes(32));
    await device.noteCreations?.(records);
    const [group, ...more] = await device.repeatedKeys(new Uint8Array());
    expect(group?.map(({ id }) => id).sort()).toEqual(
      [records[0], records[2]].map((each) => each?.key.locator.id).sort(),
    );
    expect(more).toEqual([]);
  });

  it('are read like all others if an older version of keyferry has created them', async () => {
    const { device, records, readKeys } = await twoProcesses(['a']);
    await device.noteCreations?.(
      records.map((record) => ({ ...record, expectation: { kind: 'marker', id: 'a1b2'.repeat(8) } })),
    );
    expect(readKeys()).toBe(1);
    expect(await device.expect(callFor('a'), null)).toMatchObject({ already: records[0]?.key });
  });
});

describe('a key whose policy denies access to the caller', () => {
  it.each([
    ['DescribeKey', 'AccessDeniedException', 2],
    ['ListResourceTags', 'AccessDeniedException', 4],
    ['DescribeKey', 'NotAuthorized', 2],
  ])('is left out of lists unless only its tags are denied: %s, %s', async (operation, name, listed) => {
    let isClosed = false;
    const { device } = await openStubbedKms({
      stub: async (asked, nth) => (isClosed && asked === operation && nth % 2 === 0 ? refusal(name) : null),
    });
    for (const label of ['a', 'b', 'c', 'd']) await createdKey(device, { like: sourceKey({ label }) });
    isClosed = true;
    expect(await inventory(device)).toBe(listed);
    isClosed = false;
    expect(await inventory(device)).toBe(4);
    await device.close();
  });

  it.each([
    ['may be the new key if the playbook sets a policy', { policy: POLICY }, 'ambiguous'],
    ['is not the new key if the policy is the default one', {}, 'absent'],
  ])('%s', async (_name, more, state) => {
    const { device } = await openStubbedKms({
      stub: async (operation, nth, carryOut) => {
        if (operation === 'DescribeKey') return refusal('AccessDeniedException');
        return await dropping('CreateKey', 2)(operation, nth, carryOut);
      },
    });
    await createdKey(device, { like: undefined, spec: 'SYMMETRIC_DEFAULT' });
    const args = { spec: 'SYMMETRIC_DEFAULT', ...more };
    const { expectation } = await device.expect({ action: 'create-key', args }, null);
    const call = { action: 'create-key', args, expectation };
    expect(await caught(device.perform(call))).toMatchObject({ outcome: 'unknown' });
    await device.close();
    // Another process, which has no cached keys.
    const later = await openStubbedKms({
      stub: async (operation) => {
        if (operation === 'ListKeys') return jsonAnswer(200, { Keys: [{ KeyId: 'closed' }], Truncated: false });
        return operation === 'DescribeKey' ? refusal('AccessDeniedException') : null;
      },
    });
    expect(await later.device.reconcile(call, null)).toMatchObject({ state });
    await later.device.close();
  });
});

describe('create-key checks the new key', () => {
  it('and reports missing tags', async () => {
    const { device } = await openStubbedKms({
      stub: answering('ListResourceTags', jsonAnswer(200, { Tags: [], Truncated: false })),
    });
    const { violations } = await create(device, 'create-key', { like: sourceKey() });
    expect(violations).toMatchObject([{ code: 'attribute-mismatch', message: expect.stringContaining('tags') }]);
    await device.close();
  });

  it('and waits for late tags, but only for the first key', async () => {
    const { device, sent } = await openStubbedKms({
      stub: async (operation, nth) =>
        operation === 'ListResourceTags' && nth < 4 ? jsonAnswer(200, { Tags: [], Truncated: false }) : null,
    });
    for (const label of ['a', 'b', 'c']) {
      const { violations } = await create(device, 'create-key', { like: sourceKey({ label }) });
      expect(violations).toEqual([]);
    }
    expect(sent.filter((operation) => operation === 'ListResourceTags')).toHaveLength(4);
    await device.close();
  });

  it('and accepts that it may not read the tags', async () => {
    const { device } = await openStubbedKms({ stub: answering('ListResourceTags', refusal('AccessDeniedException')) });
    const { violations } = await create(device, 'create-key', { like: sourceKey() });
    expect(violations).toEqual([]);
    await device.close();
  });

  it('and reports a wrong origin, and creates no alias', async () => {
    const { device, sent } = await openStubbedKms({
      stub: async (operation, _nth, carryOut) => {
        if (operation !== 'CreateKey') return null;
        const { KeyMetadata: made } = JSON.parse(Buffer.from((await carryOut()).body).toString());
        return jsonAnswer(200, { KeyMetadata: { ...made, Origin: 'AWS_KMS' } });
      },
    });
    const { violations } = await create(device, 'create-key', { like: sourceKey(), alias: 'alias/payments' });
    expect(violations).toMatchObject([{ message: expect.stringContaining('has Origin AWS_KMS, not EXTERNAL') }]);
    expect(sent).not.toContain('CreateAlias');
    await device.close();
  });
});
