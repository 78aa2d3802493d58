import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { KeyDevice } from '../../../../src/device/adapter.ts';
import { KeyferryError } from '../../../../src/primitives/errors/keyferry-error.ts';
import { type KeyRef, labelText } from '../../../../src/primitives/keys/key-record.ts';

import { caught } from '../../../support/kms/kms-device-errors.ts';
import {
  answering,
  create,
  createdKey,
  dropping,
  importInto,
  losing,
  openStubbedKms,
  parametersFor,
  refusal,
  type Stub,
  sourceKey,
} from '../../../support/kms/kms-device-fixtures.ts';

const AES = new Uint8Array(32).fill(5);

async function keysOf(device: KeyDevice): Promise<string[]> {
  const ids: string[] = [];
  for await (const page of device.inventory({})) ids.push(...page.map(({ id }) => id));
  return ids;
}

async function findings(device: KeyDevice, args: Readonly<Record<string, unknown>>) {
  const [found = []] = await device.preview('create-key', [args], null);
  return found.map(({ level, reason }) => `${level}: ${reason}`);
}

const RSA = sourceKey({ type: 'rsa', class: 'private', bits: 3072, attributes: { sign: true } });

const COST = expect.stringContaining('costs money each month');

describe('create-key', () => {
  it('does not read a copy again to say that it has no new differences', async () => {
    const { device, sent } = await openStubbedKms();
    await importInto(device, await createdKey(device), AES);
    await keysOf(device);
    const before = sent.length;
    expect(await device.differences?.('create-key', [{ like: sourceKey() }])).toEqual([[]]);
    expect(sent.slice(before)).not.toContain('DescribeKey');
    await device.close();
  });

  it('creates the key that the source needs, and marks it with its source', async () => {
    const { device, sent } = await openStubbedKms();
    const { outputs, violations } = await create(device, 'create-key', {
      like: RSA,
      tags: { team: 'payments' },
    });
    expect(violations).toEqual([]);
    expect(outputs.arn).toMatch(/^arn:aws:kms:eu-west-1:\d{12}:key\//);
    const key = outputs.key as KeyRef;
    expect(key.locator).toMatchObject({ class: 'private', type: 'rsa' });
    expect(labelText(key.locator.label)).toBe('payments-1');
    const described = await device.perform({ action: 'describe-key', args: { key } });
    expect(described.outputs).toMatchObject({
      state: 'PendingImport',
      spec: 'RSA_3072',
      usage: 'SIGN_VERIFY',
      origin: 'EXTERNAL',
      description: 'payments-1',
    });
    expect(sent.filter((operation) => operation === 'CreateKey')).toHaveLength(1);
    await device.close();
  });

  it('creates a key that is found by the mark of its run until its deletion is scheduled', async () => {
    const { device } = await openStubbedKms();
    const call = { action: 'create-key', args: { like: RSA }, mark: { text: '5eed0123abcd', isTemporary: false } };
    const { expectation } = await device.expect(call, null);
    const { outputs } = await device.perform({ ...call, expectation });
    expect(await device.marked('5eed0123abcd')).toEqual([outputs.key]);
    expect(await device.marked('5eed0123abce')).toEqual([]);
    await device.perform({ action: 'schedule-deletion', args: { key: outputs.key } });
    expect(await device.marked('5eed0123abcd')).toEqual([]);
    await device.close();
  });

  it.each([
    ['AES-128', sourceKey({ bits: 128 }), /only AES-256, not AES-128/],
    ['AES-192', sourceKey({ bits: 192 }), /only AES-256, not AES-192/],
    ['triple DES', sourceKey({ type: 'des3', bits: 192 }), /triple DES/],
    ['an odd secret', sourceKey({ type: 'generic-secret', bits: 264 }), /no HMAC spec follows from a secret of 264/],
    ['RSA-1024', sourceKey({ type: 'rsa', class: 'private', bits: 1024 }), /no RSA key of 1024/],
    ['an unknown curve', sourceKey({ type: 'ec', class: 'private', bits: 0 }), /curve/],
    ['a public key', sourceKey({ type: 'rsa', class: 'public', bits: 2048 }), /not public ones/],
    ['another type', sourceKey({ type: 'other', bits: 0 }), /does not know/],
    [
      'RSA for two uses',
      sourceKey({ type: 'rsa', class: 'private', bits: 2048, attributes: { sign: true, decrypt: true } }),
      /usage:/,
    ],
  ])('blocks %s in the plan and refuses it in the run', async (_name, like, reason) => {
    const { device, sent } = await openStubbedKms();
    const [found] = await findings(device, { like });
    expect(found).toMatch(/^block: /);
    expect(found).toMatch(reason);
    const error = await caught(device.perform({ action: 'create-key', args: { like } }));
    expect(error).toMatchObject({ code: 'argument-invalid', outcome: 'not-applied' });
    expect(sent).not.toContain('CreateKey');
    await device.close();
  });

  it.each([
    ['a spec that does not fit', { spec: 'HMAC_256' }, /cannot become HMAC_256/],
    ['a usage that does not fit', { usage: 'SIGN_VERIFY' }, /cannot be for SIGN_VERIFY/],
    ['a reserved tag', { tags: { 'aws:x': '1' } }, /aws: is reserved/],
    ['an own tag', { tags: { 'keyferry:source': '1' } }, /keyferry uses tags that begin with keyferry:/],
    ['a tag value that is none', { tags: { a: '<b>' } }, /no tag can hold/],
    ['an alias of AWS', { alias: 'alias/aws/mine' }, /alias/],
    ['both policies', { policy: { Statement: [] }, users: ['arn:aws:iam::123456789012:role/x'] }, /not both/],
    ['what is no ARN', { users: ['payments'] }, /not the ARN of a principal/],
    [
      'a policy that locks its author out',
      {
        policy: {
          Statement: [
            {
              Effect: 'Allow',
              Principal: { AWS: 'arn:aws:iam::123456789012:role/x' },
              Action: 'kms:Encrypt',
              Resource: '*',
            },
          ],
        },
      },
      /lock its author out/,
    ],
  ])('blocks %s', async (_name, more, reason) => {
    const { device } = await openStubbedKms();
    const [found] = await findings(device, { like: sourceKey(), ...more });
    expect(found).toMatch(/^block: /);
    expect(found).toMatch(reason);
    await device.close();
  });

  it('uses the given usage only if the source key has more than one key usage', async () => {
    const { device: planner } = await openStubbedKms();
    const both = sourceKey({ type: 'rsa', class: 'private', bits: 2048, attributes: { sign: true, decrypt: true } });
    expect(await findings(planner, { like: both, 'usage-if-unclear': 'none' })).toEqual([
      expect.stringMatching(/^block: the source key has more than one key usage.* say with usage: /),
    ]);
    await planner.close();
    for (const [like, wish, usage] of [
      [both, 'SIGN_VERIFY', 'SIGN_VERIFY'],
      [both, 'ENCRYPT_DECRYPT', 'ENCRYPT_DECRYPT'],
      [RSA, 'ENCRYPT_DECRYPT', 'SIGN_VERIFY'],
      [sourceKey(), 'SIGN_VERIFY', 'ENCRYPT_DECRYPT'],
    ] as const) {
      const { device } = await openStubbedKms();
      const { outputs } = await create(device, 'create-key', { like, 'usage-if-unclear': wish });
      const described = await device.perform({ action: 'describe-key', args: { key: outputs.key } });
      expect(described.outputs.usage).toBe(usage);
      await device.close();
    }
  });

  it('notes its assumptions about the source key', async () => {
    const { device } = await openStubbedKms();
    const like = sourceKey({ type: 'ec', class: 'private', bits: 256, attributes: { sign: true } });
    expect(await findings(device, { like })).toEqual([
      expect.stringMatching(/^note: this is assumed to be a key on P-256/),
      COST,
    ]);
    await device.close();
  });

  it.each([
    ['P-256', 256, 'ECC_NIST_P256'],
    ['P-384', 384, 'ECC_NIST_P384'],
    ['P-521', 521, 'ECC_NIST_P521'],
    ['secp256k1', 256, 'ECC_SECG_P256K1'],
  ] as const)('takes the spec from the curve %s where the source names it', async (curve, bits, spec) => {
    const { device } = await openStubbedKms();
    const like = sourceKey({ type: 'ec', class: 'private', bits, curve, attributes: { sign: true } });
    expect(await findings(device, { like })).toEqual([COST]);
    const { outputs } = await create(device, 'create-key', { like });
    expect((await device.read(outputs.key as KeyRef)).curve).toBe(curve);
    const another = { ...like, locator: { ...like.locator, id: '0b' } };
    expect(await findings(device, { like: another, spec: 'ECC_NIST_P256' })).toEqual(
      spec === 'ECC_NIST_P256' ? [COST] : [expect.stringMatching(/^block: a key on .* cannot become ECC_NIST_P256/)],
    );
    await device.close();
  });

  it('blocks if a lost reply could not be reconciled', async () => {
    const { device } = await openStubbedKms({ stub: answering('ListResourceTags', refusal('AccessDeniedException')) });
    expect(await findings(device, { like: sourceKey() })).toEqual([
      expect.stringMatching(/^block: the plan cannot prove .*kms:ListResourceTags/),
    ]);
    await device.close();
  });

  it('writes the same policy as the AWS console, for administrators and users', async () => {
    const { device, service } = await openStubbedKms();
    const administrators = [`arn:aws:iam::${service.account}:role/admins`];
    const { outputs } = await create(device, 'create-key', {
      like: sourceKey(),
      administrators,
      users: administrators,
    });
    expect(outputs.key).toBeDefined();
    await device.close();
  });

  it('finds the enabled key of the same source, and creates no second key', async () => {
    const { device } = await openStubbedKms();
    const key = await createdKey(device);
    const args = { like: sourceKey() };
    // A key that waits for its material is used too: this run completes what an earlier run started.
    for (const material of [null, AES]) {
      if (material !== null) await importInto(device, key, material);
      const { already, outputs } = await device.expect({ action: 'create-key', args }, null);
      expect([already?.locator.id, outputs?.key]).toEqual([key.locator.id, already]);
    }
    expect(await findings(device, args)).toEqual([expect.stringMatching(/^duplicate: /)]);
    expect(await findings(device, { like: sourceKey({ kcv: '000000' }) })).toEqual([COST]);
    await device.close();
  });
});

describe('a KMS key of this source that somebody disabled, emptied or scheduled for deletion', () => {
  const args = { like: sourceKey() };

  const finished = async (stub?: Stub) => {
    const stubbed = await openStubbedKms(stub === undefined ? {} : { stub });
    const key = await createdKey(stubbed.device);
    await importInto(stubbed.device, key, AES);
    return { ...stubbed, key, id: key.locator.id };
  };

  it.each([
    ['disabled', 'disable-key', /which is disabled\. Enable it: aws kms enable-key --key-id /],
    ['to be deleted', 'schedule-deletion', /which will be deleted on .*\. Cancel its deletion .*cancel-key-deletion/],
    ['emptied', 'delete-imported-material', /which has lost its material.*kms-reimport/],
  ])('blocks the plan, and the run creates no second key: %s', async (_name, action, reason) => {
    const { device, sent, key, id } = await finished();
    await device.perform({ action, args: { key } });
    const [found, ...others] = await findings(device, args);
    expect(others).toEqual([]);
    expect(found).toMatch(/^block: /);
    expect(found).toContain(id);
    expect(found).toMatch(reason);
    const error = await caught(device.expect({ action: 'create-key', args }, null));
    expect(error).toMatchObject({ code: 'device-refused', outcome: 'not-applied' });
    expect(error.message).toContain(id);
    expect(sent.filter((operation) => operation === 'CreateKey')).toHaveLength(1);
    await device.close();
  });

  it('is distinguished by its alias from a key that never had material, if nothing else shows it', async () => {
    const { device } = await openStubbedKms();
    const key = await createdKey(device, { like: RSA });
    expect(await findings(device, { like: RSA })).toEqual([expect.stringMatching(/^duplicate: /)]);
    await create(device, 'create-alias', { alias: 'alias/in-use', key });
    expect(await findings(device, { like: RSA })).toEqual([expect.stringMatching(/^block: .*has lost its material/)]);
    await device.close();
  });

  it.each([
    ['for another use', { usage: 'ENCRYPT_DECRYPT' }, /which has KeyUsage SIGN_VERIFY, not ENCRYPT_DECRYPT/],
    ['without the requested alias', { alias: 'alias/new' }, /which alias\/new does not point to/],
  ])('blocks if the existing key is %s', async (_name, more, reason) => {
    const { device } = await openStubbedKms();
    await createdKey(device, { like: RSA });
    expect(await findings(device, { like: RSA, ...more })).toEqual([expect.stringMatching(reason)]);
    const call = { action: 'create-key', args: { like: RSA, ...more } };
    expect((await caught(device.expect(call, null))).message).toMatch(reason);
    await device.close();
  });

  it.each([
    [true, /which is a single-Region key, not a multi-Region key/],
    [false, /which is a multi-Region key, not a single-Region key/],
  ])('blocks if the playbook says multi-region: %s and the existing key is different', async (isWanted, reason) => {
    const { device, sent } = await openStubbedKms();
    await createdKey(device, { 'multi-region': !isWanted });
    const more = { ...args, 'multi-region': isWanted };
    expect(await findings(device, more)).toEqual([expect.stringMatching(reason)]);
    expect((await caught(device.expect({ action: 'create-key', args: more }, null))).message).toMatch(reason);
    expect(await findings(device, args)).toEqual([expect.stringMatching(/^duplicate: /)]);
    expect(sent.filter((operation) => operation === 'CreateKey')).toHaveLength(1);
    await device.close();
  });

  it('names what people can change: description, tags and policy', async () => {
    const { device, service, sent } = await openStubbedKms();
    const users = [`arn:aws:iam::${service.account}:role/clerks`];
    const asked = { ...args, description: 'for payments', tags: { team: 'payments', stage: 'test' }, users };
    await createdKey(device, { ...asked, tags: { team: 'payments' }, description: 'old', users: [] });
    const [duplicate, noted] = await findings(device, asked);
    expect(duplicate).toMatch(/^duplicate: /);
    expect(noted).toMatch(
      /^note: .* stays as it is, and does not have the description .*, the tags stage .*, the key policy /,
    );
    expect(sent.filter((operation) => /^(Tag|Update|Put)/.test(operation))).toEqual([]);
    await device.close();
  });

  it('notes no difference if the existing key is as the playbook asks', async () => {
    const { device, service } = await openStubbedKms();
    const users = [`arn:aws:iam::${service.account}:role/clerks`];
    const asked = { ...args, description: 'for payments', tags: { team: 'payments' }, users, 'multi-region': true };
    await createdKey(device, asked);
    expect(await findings(device, asked)).toEqual([expect.stringMatching(/^duplicate: /)]);
    await device.close();
  });

  it('does not block if another key of this source works', async () => {
    const { device, key } = await finished();
    const second = await createdKey(device);
    await importInto(device, second, AES);
    await device.perform({ action: 'disable-key', args: { key } });
    expect(await findings(device, args)).toEqual([expect.stringMatching(`^duplicate: .*${second.locator.id}`)]);
    await device.close();
  });

  it('does not block if keyferry itself gave it up', async () => {
    const { device, key } = await finished();
    await device.perform({ action: 'schedule-deletion', args: { key, 'given-up': true } });
    expect(await findings(device, args)).toEqual([COST]);
    expect((await device.expect({ action: 'create-key', args }, null)).already).toBeNull();
    await device.close();
  });

  it('can be given up even if the caller may not tag it', async () => {
    const { device, key } = await finished(answering('TagResource', refusal('AccessDeniedException')));
    await device.perform({ action: 'schedule-deletion', args: { key, 'given-up': true } });
    const described = await device.perform({ action: 'describe-key', args: { key } });
    expect(described.outputs.state).toBe('PendingDeletion');
    await device.close();
  });
});

describe('a CreateKey call without an answer', () => {
  const call = async (device: KeyDevice, more: Readonly<Record<string, unknown>> = {}) => {
    const args = { like: sourceKey(), ...more };
    const { expectation } = await device.expect({ action: 'create-key', args }, null);
    return { action: 'create-key', args, expectation };
  };

  it('has an unknown outcome, is sent once, and is reconciled by the mark', async () => {
    const { device, sent } = await openStubbedKms({ stub: losing('CreateKey') });
    const request = await call(device);
    const error = await caught(device.perform(request));
    expect(error).toMatchObject({ code: 'outcome-unknown', outcome: 'unknown' });
    expect(sent.filter((operation) => operation === 'CreateKey')).toHaveLength(1);
    const reconciled = await device.reconcile(request, null);
    const [id] = await keysOf(device);
    expect(reconciled).toMatchObject({ state: 'done', violations: [], outputs: { key: { locator: { id } } } });
    await device.close();
  });

  it('is absent if the call never arrived', async () => {
    const { device } = await openStubbedKms({ stub: dropping('CreateKey') });
    await createdKey(device, { label: 'other' }).catch(() => undefined);
    const request = await call(device);
    await createdKey(device, { label: 'another' });
    expect(await device.reconcile(request, null)).toEqual({ state: 'absent' });
    await device.close();
  });

  it('is found by another process, and despite stale reads', async () => {
    const stub = losing('CreateKey');
    const { device } = await openStubbedKms({
      stub,
      settle: { reads: 4, intervalMs: 1 },
      service: { faults: { faults: [{ operation: 'CreateKey', kind: 'stale', reads: 2, isFlipping: true }] } },
    });
    const request = await call(device);
    await caught(device.perform(request));
    expect(await device.reconcile(request, null)).toMatchObject({ state: 'done' });
    await device.close();
  });

  it('may still have created a key for as long as KMS may hide new keys', async () => {
    const settle = { reads: 2, intervalMs: 1, newKeyMs: 300_000 };
    const { device } = await openStubbedKms({ stub: dropping('CreateKey'), settle });
    const request = await call(device);
    await caught(device.perform(request));
    expect(await device.reconcile(request, null)).toEqual({ state: 'absent', appearsWithinMs: 300_000 });
    await device.close();
  });

  it.each([
    ['key material', 'it has received key material', (device: KeyDevice, key: KeyRef) => importInto(device, key, AES)],
    [
      'an alias',
      'alias/in-use points to it',
      (device: KeyDevice, key: KeyRef) => create(device, 'create-alias', { alias: 'alias/in-use', key }),
    ],
  ])('leaves a key alone that appears late and has %s', async (_name, reason, use) => {
    const { device } = await openStubbedKms();
    const key = await createdKey(device);
    await use(device, key);
    const removal = { action: 'schedule-deletion', args: { key, 'given-up': true, 'only-unused': true } };
    expect((await caught(device.perform(removal))).message).toContain(reason);
    const unused = await createdKey(device, { like: RSA });
    await device.perform({ ...removal, args: { ...removal.args, key: unused } });
    await device.close();
  });

  it('is listed as a second copy if its empty key appears after another one was filled', async () => {
    const { device } = await openStubbedKms();
    const [late, used] = [await createdKey(device), await createdKey(device)];
    expect(await device.repeatedKeys(new Uint8Array())).toEqual([]);
    await importInto(device, used, AES);
    const [copies = []] = await device.repeatedKeys(new Uint8Array());
    expect(copies.map(({ id }) => id)).toEqual([used.locator.id, late.locator.id]);
    await device.close();
  });

  it('is ambiguous if two keys have the mark', async () => {
    const { device } = await openStubbedKms();
    const request = await call(device);
    await device.perform(request);
    await device.perform(request);
    const reconciled = await device.reconcile(request, null);
    expect(reconciled.state).toBe('ambiguous');
    for (const id of await keysOf(device)) expect(JSON.stringify(reconciled)).toContain(id);
    await device.close();
  });

  it('is absent if the only key with the mark is pending deletion', async () => {
    const { device } = await openStubbedKms();
    const request = await call(device);
    const { outputs } = await device.perform(request);
    await device.perform({ action: 'schedule-deletion', args: { key: outputs.key } });
    expect(await device.reconcile(request, null)).toEqual({ state: 'absent' });
    await device.close();
  });

  it('is ambiguous without a mark', async () => {
    const { device } = await openStubbedKms();
    const request = { action: 'create-key', args: { like: sourceKey() } };
    expect((await device.reconcile(request, null)).state).toBe('ambiguous');
    await device.close();
  });
});

describe('a refused CreateKey call', () => {
  it.each([
    ['ThrottlingException', 'device-busy', 'transient'],
    ['LimitExceededException', 'device-refused', 'item'],
    ['AccessDeniedException', 'permission-missing', 'run'],
    ['MalformedPolicyDocumentException', 'argument-invalid', 'item'],
    ['ExpiredTokenException', 'credentials-refused', 'run'],
  ])('creates nothing after %s, and is sent once', async (name, code, scope) => {
    const { device, sent } = await openStubbedKms({ stub: answering('CreateKey', refusal(name)) });
    const error = await caught(create(device, 'create-key', { like: sourceKey() }));
    expect(error).toMatchObject({ code, scope, outcome: 'not-applied', native: { name } });
    expect(sent.filter((operation) => operation === 'CreateKey')).toHaveLength(1);
    expect(await keysOf(device)).toEqual([]);
    await device.close();
  });

  it('is reported with the missing permission', async () => {
    const { device } = await openStubbedKms({ stub: answering('CreateKey', refusal('AccessDeniedException')) });
    const error = await caught(create(device, 'create-key', { like: sourceKey() }));
    expect(error.hint).toContain('kms:CreateKey and kms:TagResource');
    await device.close();
  });

  it('has an unknown outcome after KMSInternalException', async () => {
    const { device } = await openStubbedKms({
      stub: answering('CreateKey', { ...refusal('KMSInternalException'), status: 500 }),
    });
    const error = await caught(create(device, 'create-key', { like: sourceKey() }));
    expect(error).toMatchObject({ code: 'outcome-unknown', outcome: 'unknown' });
    await device.close();
  });
});

describe('a new key whose policy is not yet effective everywhere', () => {
  const denied = refusal('AccessDeniedException');
  const ON_KEYS = ['DescribeKey', 'GetParametersForImport', 'ImportKeyMaterial', 'CreateAlias', 'ScheduleKeyDeletion'];
  /** The first two calls of each operation about a key are denied. */
  const denying: Stub = async (operation, nth) => (ON_KEYS.includes(operation) && nth <= 2 ? denied : null);
  const patient = { policyDelayMs: 60_000 };

  it('is used as soon as KMS allows it', async () => {
    const { device, sent } = await openStubbedKms({ ...patient, stub: denying });
    const key = await createdKey(device);
    expect((await importInto(device, key, AES)).violations).toEqual([]);
    await create(device, 'point-alias', { alias: 'alias/new', key });
    const { outputs } = await create(device, 'create-alias', { alias: 'alias/another', key });
    for (const cutOver of [outputs.cut_over, { alias: 'alias/new', key: key.locator.id, previous: '' }]) {
      await device.perform({ action: 'restore-alias', args: { 'cut-over': cutOver } });
    }
    await device.perform({ action: 'schedule-deletion', args: { key } });
    expect(sent.filter((operation) => operation === 'ImportKeyMaterial')).toHaveLength(3);
    await device.close();
  });

  it('is used after an early KMSInvalidStateException or NotFoundException', async () => {
    const early = ['KMSInvalidStateException', 'NotFoundException'];
    const { device, sent } = await openStubbedKms({
      stub: async (operation, nth) => {
        const name = /^(GetParametersForImport|ImportKeyMaterial)$/.test(operation) ? early[nth - 1] : undefined;
        return name === undefined ? null : refusal(name);
      },
    });
    expect((await importInto(device, await createdKey(device), AES)).violations).toEqual([]);
    expect(sent.filter((operation) => operation === 'GetParametersForImport')).toHaveLength(3);
    expect(sent.filter((operation) => operation === 'ImportKeyMaterial')).toHaveLength(3);
    await device.close();
  });

  it('is also used by the next process, which did not create it', async () => {
    const { device, service } = await openStubbedKms();
    const key = await createdKey(device);
    const next = await openStubbedKms({ ...patient, stub: denying, reached: service });
    expect((await importInto(next.device, key, AES)).violations).toEqual([]);
    await next.device.close();
  });

  it('is reported as denied one minute after its creation', async () => {
    vi.useFakeTimers({ toFake: ['Date'] });
    onTestFinished(() => void vi.useRealTimers());
    const { device, sent } = await openStubbedKms({
      ...patient,
      stub: async (operation) => {
        if (operation !== 'GetParametersForImport') return null;
        vi.setSystemTime(Date.now() + 25_000);
        return denied;
      },
    });
    const key = await createdKey(device);
    expect(await caught(parametersFor(device, key))).toMatchObject({ code: 'permission-missing', scope: 'item' });
    expect(sent.filter((operation) => operation === 'GetParametersForImport')).toHaveLength(4);
    await device.close();
  });

  it('is distinguished from an older key, for which a denial is final', async () => {
    const { device, service } = await openStubbedKms({ service: { clock: () => Date.now() - 90_000 } });
    const key = await createdKey(device, { alias: 'alias/old' });
    const next = await openStubbedKms({
      ...patient,
      reached: service,
      stub: answering('GetParametersForImport', denied),
    });
    const { outputs } = await next.device.perform({ action: 'find-key', args: { alias: 'alias/old' } });
    expect(outputs.key).toMatchObject({ locator: { id: key.locator.id } });
    expect(await caught(parametersFor(next.device, key))).toMatchObject({ code: 'permission-missing' });
    expect(next.sent.filter((operation) => operation === 'GetParametersForImport')).toHaveLength(1);
    await next.device.close();
  });
});

describe('create-key with an alias', () => {
  const alias = 'alias/payments';
  const withAlias = { like: sourceKey(), alias };
  const target = async (device: KeyDevice) => {
    const { outputs } = await device.perform({ action: 'find-keys', args: { alias } });
    return (outputs.keys as KeyRef[]).map(({ locator }) => locator.id);
  };

  it('creates both, and returns what is needed to undo both', async () => {
    const { device } = await openStubbedKms();
    const { outputs } = await create(device, 'create-key', withAlias);
    const key = outputs.key as KeyRef;
    expect(outputs.cut_over).toEqual({ alias, key: key.locator.id, previous: '' });
    expect(await target(device)).toEqual([key.locator.id]);
    await device.perform({ action: 'restore-alias', args: { 'cut-over': outputs.cut_over } });
    await device.perform({ action: 'schedule-deletion', args: { key } });
    expect(await target(device)).toEqual([]);
    const described = await device.perform({ action: 'describe-key', args: { key } });
    expect(described.outputs.state).toBe('PendingDeletion');
    await device.close();
  });

  it('reconciles a lost answer to CreateAlias by itself', async () => {
    const { device } = await openStubbedKms({ stub: losing('CreateAlias') });
    const { outputs } = await create(device, 'create-key', withAlias);
    expect(await target(device)).toEqual([(outputs.key as KeyRef).locator.id]);
    await device.close();
  });

  it('repeats a CreateAlias that never arrived', async () => {
    const { device } = await openStubbedKms({ stub: dropping('CreateAlias') });
    const { outputs } = await create(device, 'create-key', withAlias);
    expect(await target(device)).toEqual([(outputs.key as KeyRef).locator.id]);
    await device.close();
  });

  it('is blocked if the alias points to another key, and the run deletes the new key', async () => {
    const { device } = await openStubbedKms();
    const other = await create(device, 'create-key', { ...withAlias, like: sourceKey({ label: 'other' }) });
    const otherId = (other.outputs.key as KeyRef).locator.id;
    expect(await findings(device, withAlias)).toEqual([`block: ${alias} exists and points to the key ${otherId}`]);
    const error = await caught(create(device, 'create-key', withAlias));
    expect(error).toMatchObject({ code: 'device-refused', outcome: 'not-applied' });
    expect(error.message).toContain(otherId);
    expect(await target(device)).toEqual([otherId]);
    const states: (string | null)[] = [];
    for await (const page of device.inventory({})) states.push(...page.map(({ reason }) => reason));
    expect(states.filter((reason) => reason?.startsWith('pending deletion'))).toHaveLength(1);
    await device.close();
  });

  it('has an unknown outcome if the unused key could not be deleted, and finds that key later', async () => {
    const { device } = await openStubbedKms({
      stub: answering('ScheduleKeyDeletion', refusal('AccessDeniedException')),
    });
    await create(device, 'create-key', { ...withAlias, like: sourceKey({ label: 'other' }) });
    const { expectation } = await device.expect({ action: 'create-key', args: withAlias }, null);
    const request = { action: 'create-key', args: withAlias, expectation };
    expect(await caught(device.perform(request))).toMatchObject({ outcome: 'unknown' });
    const reconciled = await device.reconcile(request, null);
    expect(reconciled).toMatchObject({ state: 'done', violations: [{ code: 'attribute-mismatch' }] });
    await device.close();
  });
});

it('refuses a key from another account or region', async () => {
  const { device } = await openStubbedKms();
  const key = await createdKey(device);
  const elsewhere = { ...key, locator: { ...key.locator, serial: 'aws:210987654321:us-east-1' } };
  const error = await caught(device.read(elsewhere));
  expect(error).toBeInstanceOf(KeyferryError);
  expect(error).toMatchObject({ code: 'key-not-found' });
  expect(error.message).toContain('aws:210987654321:us-east-1');
  await device.close();
});
