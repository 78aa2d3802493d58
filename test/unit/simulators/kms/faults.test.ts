import { describe, expect, it } from 'vitest';
import { valueProblem } from '../../../../src/primitives/schema/check-value.ts';
import { KMS_FAULTS_SHAPE, type KmsFault, readKmsFaults } from '../../../../src/simulators/kms/faults.ts';
import { DroppedConnection } from '../../../../src/simulators/kms/http-messages.ts';
import { createdKey, openKms } from '../../../support/kms/kms-device-fixtures.ts';
import {
  type Answer,
  aKey,
  aKmsService,
  anExternalKey,
  type KmsUnderTest,
} from '../../../support/kms/kms-service-client.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

const withFaults = (...faults: KmsFault[]): Promise<KmsUnderTest> => aKmsService({ faults: { faults } });
const count = async (kms: KmsUnderTest): Promise<number> => (await kms.call('ListKeys')).Keys.length;

describe('calls that are refused as planned', () => {
  it.each([
    [
      'throttle',
      'ThrottlingException: You have exceeded the rate at which you may call KMS. Reduce the frequency of your calls.',
      400,
    ],
    ['internal-error', 'KMSInternalException: ', 500],
    ['access-denied', 'AccessDeniedException: ', 400],
  ] as const)('%s: creates nothing', async (kind, expected, status) => {
    const kms = await withFaults({ operation: 'CreateKey', kind, nth: 1 });
    const response = await kms.send('CreateKey');
    expect(response.status).toBe(status);
    expect(await count(kms)).toBe(0);
    const again = await withFaults({ operation: 'CreateKey', kind });
    expect(await again.refusalText('CreateKey')).toBe(expected);
  });

  it('name the missing permission', async () => {
    const kms = await withFaults({ operation: 'ListKeys', kind: 'access-denied' });
    const { Message } = JSON.parse(Buffer.from((await kms.send('ListKeys')).body).toString());
    expect(Message).toBe('User: arn:aws:iam::123456789012:user/keyferry is not authorized to perform: kms:ListKeys');
  });

  it('can be the nth, every nth or random calls', async () => {
    const outcome = async (fault: Partial<KmsFault>, calls: number): Promise<string> => {
      const kms = await aKmsService({
        faults: { seed: 7, faults: [{ operation: 'CreateKey', kind: 'throttle', ...fault }] },
      });
      let text = '';
      for (let n = 0; n < calls; n += 1) text += (await kms.refusal('CreateKey')) === 'none' ? '.' : 'x';
      return text;
    };
    expect(await outcome({ nth: 2 }, 5)).toBe('.x...');
    expect(await outcome({ every: 3 }, 7)).toBe('..x..x.');
    expect(await outcome({}, 3)).toBe('xxx');
    const chance = await outcome({ probability: 0.5 }, 40);
    expect(chance).toContain('x');
    expect(chance).toContain('.');
    expect(await outcome({ probability: 0.5 }, 40)).toBe(chance);
  });

  it('can count the calls of all operations together with *', async () => {
    const kms = await withFaults({ operation: '*', kind: 'throttle', nth: 2 });
    expect(await kms.refusal('CreateKey')).toBe('none');
    expect(await kms.refusal('ListAliases')).toBe('ThrottlingException');
    expect(await kms.refusal('ListKeys')).toBe('none');
  });
});

describe('connections that end', () => {
  it('drop-before: creates nothing', async () => {
    const kms = await withFaults({ operation: 'CreateKey', kind: 'drop-before', nth: 1 });
    await expect(kms.send('CreateKey')).rejects.toBeInstanceOf(DroppedConnection);
    expect(await count(kms)).toBe(0);
  });

  it('lose-reply: creates the key although no answer arrives', async () => {
    const kms = await withFaults({ operation: 'CreateKey', kind: 'lose-reply', nth: 1 });
    await expect(kms.send('CreateKey')).rejects.toMatchObject({ code: 'ECONNRESET' });
    expect(await count(kms)).toBe(1);
  });

  it('lose-reply: a refused call is still refused', async () => {
    const kms = await withFaults({ operation: 'DescribeKey', kind: 'lose-reply' });
    expect(await kms.refusal('DescribeKey', { KeyId: 'nonsense' })).toBe('NotFoundException');
  });

  it('invalid-state: answers as the real service may for a new key', async () => {
    const kms = await withFaults({ operation: 'GetParametersForImport', kind: 'invalid-state', nth: 1 });
    const KeyId = await anExternalKey(kms);
    const input = { KeyId, WrappingAlgorithm: 'RSAES_OAEP_SHA_256', WrappingKeySpec: 'RSA_2048' };
    expect(await kms.refusal('GetParametersForImport', input)).toBe('KMSInvalidStateException');
    expect(await kms.refusal('GetParametersForImport', input)).toBe('none');
  });

  it('delay: answers later', async () => {
    const kms = await withFaults({ operation: 'ListKeys', kind: 'delay', ms: 60 });
    const started = performance.now();
    await kms.call('ListKeys');
    expect(performance.now() - started).toBeGreaterThanOrEqual(55);
  });
});

describe('eventual consistency', () => {
  const seen = async (kms: KmsUnderTest, KeyId: string, reads: number): Promise<string> => {
    let text = '';
    for (let n = 0; n < reads; n += 1) text += (await kms.refusal('DescribeKey', { KeyId })) === 'none' ? 'y' : '-';
    return text;
  };

  it('hides a new key for a number of reads', async () => {
    const kms = await withFaults({ operation: 'CreateKey', kind: 'stale', reads: 3 });
    expect(await seen(kms, await anExternalKey(kms), 5)).toBe('---yy');
  });

  it('hides a new key at every second read', async () => {
    const kms = await withFaults({ operation: 'CreateKey', kind: 'stale', reads: 2, isFlipping: true });
    expect(await seen(kms, await anExternalKey(kms), 6)).toBe('-y-yyy');
  });

  it('hides a new key for some time', async () => {
    const kms = await withFaults({ operation: 'CreateKey', kind: 'stale', reads: 0, ms: 5000 });
    const KeyId = await anExternalKey(kms);
    expect(await seen(kms, KeyId, 3)).toBe('---');
    kms.clock.nowMs += 5000;
    expect(await seen(kms, KeyId, 2)).toBe('yy');
  });

  it('also affects lists and tags', async () => {
    const kms = await withFaults({ operation: 'CreateKey', kind: 'stale', reads: 2 });
    const KeyId = await anExternalKey(kms);
    expect((await kms.call('ListKeys')).Keys).toEqual([]);
    expect(await kms.refusal('ListResourceTags', { KeyId })).toBe('NotFoundException');
    expect((await kms.call('ListKeys')).Keys).toHaveLength(1);
  });

  it('shows the old key of an alias, or a deleted alias', async () => {
    const kms = await aKmsService({
      faults: {
        faults: [
          { operation: 'UpdateAlias', kind: 'stale', reads: 1 },
          { operation: 'DeleteAlias', kind: 'stale', reads: 1 },
        ],
      },
    });
    const [one, two] = [await aKey(kms), await aKey(kms)];
    await kms.call('CreateAlias', { AliasName: 'alias/a', TargetKeyId: one });
    await kms.call('UpdateAlias', { AliasName: 'alias/a', TargetKeyId: two });
    const named = async (): Promise<string> => (await kms.call('DescribeKey', { KeyId: 'alias/a' })).KeyMetadata.KeyId;
    expect([await named(), await named()]).toEqual([one, two]);
    await kms.call('DeleteAlias', { AliasName: 'alias/a' });
    const listed = async (): Promise<boolean> =>
      (await kms.call('ListAliases')).Aliases.some((alias: Answer) => alias.AliasName === 'alias/a');
    expect([await listed(), await listed()]).toEqual([true, false]);
  });

  it('hides a new key also from calls that change something', async () => {
    const kms = await withFaults({ operation: 'CreateKey', kind: 'stale', reads: 2 });
    const TargetKeyId = await anExternalKey(kms);
    const alias = { AliasName: 'alias/a', TargetKeyId };
    expect([await kms.refusal('CreateAlias', alias), await kms.refusal('CreateAlias', alias)]).toEqual([
      'NotFoundException',
      'NotFoundException',
    ]);
    expect(await kms.refusal('CreateAlias', alias)).toBe('none');
  });

  it('does not let calls that change something work on an old state', async () => {
    const kms = await withFaults({ operation: 'DisableKey', kind: 'stale', reads: 9 });
    const KeyId = await aKey(kms);
    await kms.call('DisableKey', { KeyId });
    expect((await kms.call('DescribeKey', { KeyId })).KeyMetadata.KeyState).toBe('Enabled');
    expect(await kms.refusal('Encrypt', { KeyId, Plaintext: 'aGk=' })).toBe('DisabledException');
  });

  it('hides a new key for some time from other processes too', async () => {
    const stateDir = folderOfTest();
    const kms = await aKmsService({
      ...{ stateDir, faults: { faults: [{ operation: 'CreateKey', kind: 'stale', reads: 0, ms: 5000 }] } },
    });
    const KeyId = await anExternalKey(kms);
    const other = await aKmsService({ stateDir });
    expect(await seen(other, KeyId, 2)).toBe('--');
    expect(await count(other)).toBe(0);
    other.clock.nowMs += 5000;
    expect(await seen(other, KeyId, 1)).toBe('y');
    await kms.service.close();
    await other.service.close();
  });

  it('counts only reads that look at the record', async () => {
    const kms = await withFaults({ operation: 'CreateKey', kind: 'stale', reads: 1, nth: 2 });
    const [one, two] = [await anExternalKey(kms), await anExternalKey(kms)];
    expect(await seen(kms, one, 2)).toBe('yy');
    expect(await seen(kms, two, 2)).toBe('-y');
  });
});

describe('request quotas', () => {
  it('are enforced only if requested', async () => {
    const kms = await aKmsService();
    for (let n = 0; n < 20; n += 1) await kms.call('CreateKey');
    expect(await count(kms)).toBe(20);
  });

  it('allow one call of GetParametersForImport per second', async () => {
    const kms = await aKmsService({ rates: 'enforce' });
    const input = {
      KeyId: await anExternalKey(kms),
      WrappingAlgorithm: 'RSAES_OAEP_SHA_256',
      WrappingKeySpec: 'RSA_2048',
    };
    const answers: string[] = [];
    for (const waitMs of [0, 0, 999, 1, 1000, 2000, 0]) {
      kms.clock.nowMs += waitMs;
      answers.push(await kms.refusal('GetParametersForImport', input));
    }
    expect(answers).toEqual([
      'none',
      'ThrottlingException',
      'ThrottlingException',
      'none',
      'none',
      'none',
      'ThrottlingException',
    ]);
  });

  it('allow five calls of CreateKey in a second', async () => {
    const kms = await aKmsService({ rates: 'enforce' });
    const made = async (): Promise<number> => {
      let n = 0;
      while ((await kms.refusal('CreateKey')) === 'none') n += 1;
      return n;
    };
    expect(await made()).toBe(5);
    kms.clock.nowMs += 1000;
    expect(await made()).toBe(5);
    kms.clock.nowMs += 60_000;
    expect(await made()).toBe(5);
    for (let n = 0; n < 50; n += 1) {
      kms.clock.nowMs += 200;
      expect(await made()).toBe(1);
    }
  });

  it('can be set', async () => {
    const kms = await aKmsService({ rates: 'enforce', quotas: { CreateKey: 1, GenerateRandom: 2 } });
    expect([await kms.refusal('CreateKey'), await kms.refusal('CreateKey')]).toEqual(['none', 'ThrottlingException']);
    const random = [];
    for (let n = 0; n < 3; n += 1) random.push(await kms.refusal('GenerateRandom', { NumberOfBytes: 1 }));
    expect(random).toEqual(['none', 'none', 'ThrottlingException']);
  });

  it('of 0 mean no limit, also in the devices file', async () => {
    const kms = await aKmsService({ rates: 'enforce', quotas: { CreateKey: 0 } });
    for (let n = 0; n < 20; n += 1) await kms.call('CreateKey');
    expect(await count(kms)).toBe(20);

    const device = await openKms({ rates: 'enforce', quotas: { CreateKey: 0 } });
    for (let n = 0; n < 8; n += 1) await createdKey(device);
    await device.close();
  });
});

describe('faults in a devices file', () => {
  it('fit the shape and are read', () => {
    const values = [
      { operation: 'CreateKey', kind: 'stale', reads: 2, flipping: true },
      { operation: '*', kind: 'throttle', every: 10 },
    ];
    expect(valueProblem(values, KMS_FAULTS_SHAPE)).toBeUndefined();
    expect(readKmsFaults(values)).toEqual([
      { operation: 'CreateKey', kind: 'stale', reads: 2, isFlipping: true },
      { operation: '*', kind: 'throttle', every: 10 },
    ]);
  });

  it.each([
    ['an unknown kind', { operation: 'CreateKey', kind: 'explode' }],
    ['an operation that can be none', { operation: 'create key', kind: 'delay' }],
    ['no operation', { kind: 'delay' }],
    ['a zeroth call', { operation: '*', kind: 'delay', nth: 0 }],
  ])('%s does not fit', (_what, value) => {
    expect(valueProblem([value], KMS_FAULTS_SHAPE)).toBeDefined();
  });
});
