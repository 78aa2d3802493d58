import { randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { type KeyDevice, notYet } from '../../../../src/device/adapter.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import { DroppedConnection } from '../../../../src/simulators/kms/http-messages.ts';
import type { KmsService } from '../../../../src/simulators/kms/kms-service.ts';
import { caught } from '../../../support/kms/kms-device-errors.ts';
import {
  answering,
  createdKey,
  dropping,
  importInto,
  jsonAnswer,
  losing,
  openStubbedKms,
  refusal,
  type Stub,
  type StubbedKms,
  sourceKey,
} from '../../../support/kms/kms-device-fixtures.ts';

interface Checked extends StubbedKms {
  readonly key: KeyRef;
}

async function ready(stub?: Stub): Promise<Checked> {
  const opened = await openStubbedKms(stub === undefined ? {} : { stub });
  const key = await createdKey(opened.device);
  await importInto(opened.device, key, randomBytes(32));
  opened.sent.length = 0;
  return { ...opened, key };
}

const check = (device: KeyDevice, key: KeyRef, more: Readonly<Record<string, unknown>> = {}) =>
  device.perform({ action: 'check-envelope-use', args: { key, ...more } });

/** Asked past the adapter. */
async function grants(service: KmsService, key: KeyRef): Promise<readonly unknown[]> {
  const { body } = await service.respond({
    method: 'POST',
    path: '/',
    headers: { 'x-amz-target': 'TrentService.ListGrants', 'content-type': 'application/x-amz-json-1.1' },
    body: Buffer.from(JSON.stringify({ KeyId: key.locator.id })),
  });
  return (JSON.parse(Buffer.from(body).toString()) as { Grants: unknown[] }).Grants;
}

describe('check-envelope-use', () => {
  it('shows that the key works, claims nothing more, and leaves no grant', async () => {
    const { device, service, sent, key } = await ready();
    const { outputs, violations } = await check(device, key);
    expect(outputs).toEqual({ method: 'functional', strength: 'none' });
    expect(violations).toEqual([]);
    expect(sent).toEqual([
      'DescribeKey',
      'CreateGrant',
      'GenerateDataKeyWithoutPlaintext',
      'Decrypt',
      'Decrypt',
      'RevokeGrant',
    ]);
    expect(await grants(service, key)).toEqual([]);
    await device.close();
  });

  it('grants two operations with the encryption context, to the account or to the given grantee', async () => {
    const seen: unknown[] = [];
    const { device, service, key } = await ready(async (operation, _nth, carryOut) => {
      if (operation !== 'GenerateDataKeyWithoutPlaintext') return null;
      seen.push(...(await grants(service, key)));
      return await carryOut();
    });
    await check(device, key);
    const grantee = 'arn:aws:iam::123456789012:role/volumes';
    await check(device, key, { grantee });
    const context = { 'aws:ebs:id': `vol-keyferry-check-${key.locator.id}` };
    expect(seen).toMatchObject([
      {
        GranteePrincipal: `arn:aws:iam::${service.account}:root`,
        RetiringPrincipal: `arn:aws:iam::${service.account}:root`,
        Operations: ['Decrypt', 'GenerateDataKeyWithoutPlaintext'],
        Constraints: { EncryptionContextSubset: context },
      },
      { GranteePrincipal: grantee, RetiringPrincipal: grantee },
    ]);
    expect(await caught(check(device, key, { grantee: 'somebody' }))).toMatchObject({ code: 'argument-invalid' });
    await device.close();
  });

  it('fails if KMS ignores the encryption context, and leaves no grant', async () => {
    const opened = jsonAnswer(200, { Plaintext: randomBytes(64).toString('base64') });
    const { device, service, key } = await ready(answering('Decrypt', opened, 2));
    const error = await caught(check(device, key));
    expect(error).toMatchObject({ code: 'verification-failed', outcome: 'not-applied' });
    expect(error.message).toContain('without its encryption context');
    expect(await grants(service, key)).toEqual([]);
    await device.close();
  });

  it('also accepts a refusal that comes from the grant', async () => {
    const { device, key } = await ready(answering('Decrypt', refusal('AccessDeniedException'), 2));
    expect((await check(device, key)).outputs.method).toBe('functional');
    await device.close();
  });

  it.each([
    ['GenerateDataKeyWithoutPlaintext', 'AccessDeniedException', 'permission-missing'],
    ['Decrypt', 'InvalidCiphertextException', 'device-refused'],
    ['Decrypt', 'ThrottlingException', 'device-busy'],
  ])('fails when %s answers %s, and leaves no grant', async (operation, name, code) => {
    const { device, service, key } = await ready(answering(operation, refusal(name)));
    expect(await caught(check(device, key))).toMatchObject({ code, outcome: 'not-applied' });
    expect(await grants(service, key)).toEqual([]);
    await device.close();
  });

  it('fails if the answer has the wrong length', async () => {
    const { device, service, key } = await ready(answering('Decrypt', jsonAnswer(200, { Plaintext: 'AAAA' }), 1));
    expect(await caught(check(device, key))).toMatchObject({ code: 'verification-failed' });
    expect(await grants(service, key)).toEqual([]);
    await device.close();
  });

  it.each([
    ['lost', losing('CreateGrant')],
    ['dropped', dropping('CreateGrant')],
    ['throttled', answering('CreateGrant', refusal('ThrottlingException'), 1)],
  ])('creates one grant and revokes it if the reply was %s', async (_name, stub) => {
    const { device, service, key } = await ready(stub);
    expect((await check(device, key)).violations).toEqual([]);
    expect(await grants(service, key)).toEqual([]);
    await device.close();
  });

  it.each([
    ['lost', losing('RevokeGrant')],
    ['dropped', dropping('RevokeGrant')],
    ['stale', answering('RevokeGrant', refusal('NotFoundException'), 1)],
  ])('repeats the revocation until the grant no longer exists: %s', async (_name, stub) => {
    const { device, service, key } = await ready(stub);
    expect((await check(device, key)).violations).toEqual([]);
    expect(await grants(service, key)).toEqual([]);
    await device.close();
  });

  it('reports a violation if the grant could not be revoked', async () => {
    const { device, service, key } = await ready(answering('RevokeGrant', refusal('AccessDeniedException')));
    const { violations } = await check(device, key);
    const [{ GrantId: id }] = (await grants(service, key)) as [{ GrantId: string }];
    expect(violations).toEqual([
      {
        code: 'attribute-mismatch',
        message: expect.stringContaining(`aws kms revoke-grant --key-id ${key.locator.id} --grant-id ${id}`),
      },
    ]);
    await device.close();
  });

  it('reports both problems if the key fails and the grant could not be revoked', async () => {
    const stub: Stub = async (operation) => {
      if (operation === 'RevokeGrant') return refusal('AccessDeniedException');
      return operation === 'Decrypt' ? refusal('DisabledException') : null;
    };
    const { device, key } = await ready(stub);
    const error = await caught(check(device, key));
    expect(error).toMatchObject({ code: 'key-not-permitted', outcome: 'applied' });
    expect(error.message).toMatch(/disabled\. Besides, the grant .* may still exist/);
    await device.close();
  });

  it('has an unknown outcome without any answer, and the next try reuses the grant', async () => {
    let isOut = true;
    const { device, service, key } = await ready(async (operation, _nth, carryOut) => {
      if (!isOut || operation !== 'CreateGrant') return null;
      await carryOut();
      throw new DroppedConnection();
    });
    expect(await caught(check(device, key))).toMatchObject({ code: 'outcome-unknown', outcome: 'unknown' });
    // Repeated requests create only one grant.
    expect(await grants(service, key)).toHaveLength(1);
    expect(await device.reconcile({ action: 'check-envelope-use', args: { key } }, null)).toEqual({ state: 'absent' });
    isOut = false;
    await check(device, key);
    expect(await grants(service, key)).toEqual([]);
    await device.close();
  });

  it('creates no grant without permission', async () => {
    const { device, service, key } = await ready(answering('CreateGrant', refusal('AccessDeniedException')));
    const error = await caught(check(device, key));
    expect(error).toMatchObject({ code: 'permission-missing', outcome: 'not-applied', scope: 'item' });
    expect(error.hint).toContain('kms:CreateGrant');
    expect(await grants(service, key)).toEqual([]);
    await device.close();
  });

  it('works only for symmetric keys with material', async () => {
    const { device, sent, key } = await ready();
    const hmac = await createdKey(device, { like: sourceKey({ type: 'generic-secret' }) });
    expect(await caught(check(device, hmac))).toMatchObject({ code: 'capability-missing' });
    const findings = await device.preview('check-envelope-use', [{ key: hmac }, { key }, { key: notYet('key') }], null);
    expect(findings.map((list) => list.map(({ level }) => level))).toEqual([['block'], [], []]);
    expect(sent).not.toContain('CreateGrant');
    const empty = await createdKey(device, { like: sourceKey({ label: 'empty' }) });
    expect(await caught(check(device, empty))).toMatchObject({ code: 'device-refused' });
    await device.close();
  });
});
