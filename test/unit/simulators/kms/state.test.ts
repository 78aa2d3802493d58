import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { chmodSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { KeyferryError } from '../../../../src/primitives/errors/keyferry-error.ts';
import {
  type Answer,
  aKmsService,
  anExternalKey,
  anImportedKey,
  importInput,
  type KmsUnderTest,
  START_MS,
  stateOf,
} from '../../../support/kms/kms-service-client.ts';
import { supportProgram } from '../../../support/runner/support-program.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

const folders: string[] = [];
function aFolder(): string {
  const parent = temporaryFolder();
  folders.push(parent);
  return join(parent, 'state');
}
afterEach(() => {
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true, force: true });
});

const ids = async (kms: KmsUnderTest): Promise<string[]> =>
  (await kms.call('ListKeys', { Limit: 1000 })).Keys.map((key: Answer) => key.KeyId).sort();
const codeOf = async (act: () => Promise<unknown>): Promise<string> => {
  try {
    await act();
  } catch (error) {
    if (error instanceof KeyferryError) return error.code;
    throw error;
  }
  return 'none';
};

describe('the state folder', () => {
  it('is readable only by its owner, and has a README', async () => {
    const dir = aFolder();
    await anExternalKey(await aKmsService({ stateDir: dir }));
    expect(statSync(dir).mode & 0o777).toBe(0o700);
    for (const name of readdirSync(dir)) expect([name, statSync(join(dir, name)).mode & 0o777]).toEqual([name, 0o600]);
    expect(readFileSync(join(dir, 'README'), 'utf8')).toContain('CLEAR TEXT');
  });

  it('is refused if others can write to it', async () => {
    const dir = aFolder();
    await aKmsService({ stateDir: dir });
    chmodSync(dir, 0o770);
    expect(await codeOf(() => aKmsService({ stateDir: dir }))).toBe('state-unsafe');
  });

  it('keeps keys, aliases, tags, policies, grants and tokens', async () => {
    const dir = aFolder();
    const first = await aKmsService({ stateDir: dir });
    const KeyId = await anImportedKey(first);
    const waiting = await anExternalKey(first, { Tags: [{ TagKey: 'a', TagValue: 'b' }], Description: 'd' });
    await first.call('CreateAlias', { AliasName: 'alias/a', TargetKeyId: KeyId });
    const role = 'arn:aws:iam::123456789012:role/r';
    await first.call('CreateGrant', { KeyId, GranteePrincipal: role, Operations: ['Encrypt'] });
    const usual = JSON.parse((await first.call('GetKeyPolicy', { KeyId })).Policy);
    const forRole = { Effect: 'Allow', Principal: { AWS: role }, Action: 'kms:Decrypt', Resource: '*' };
    const Policy = JSON.stringify({ ...usual, Statement: [...usual.Statement, forRole] });
    await first.call('PutKeyPolicy', { KeyId, Policy });
    const { CiphertextBlob } = await first.call('Encrypt', { KeyId, Plaintext: 'aGk=' });
    const input = await importInput(first, waiting, randomBytes(32));
    const described = await first.call('DescribeKey', { KeyId });
    await first.service.close();
    const second = await aKmsService({ stateDir: dir });
    expect(await second.call('DescribeKey', { KeyId: 'alias/a' })).toEqual(described);
    expect((await second.call('Decrypt', { CiphertextBlob })).Plaintext).toBe('aGk=');
    expect((await second.call('GetKeyPolicy', { KeyId })).Policy).toBe(Policy);
    expect((await second.call('ListGrants', { KeyId })).Grants).toHaveLength(1);
    expect((await second.call('ListResourceTags', { KeyId: waiting })).Tags).toEqual([{ TagKey: 'a', TagValue: 'b' }]);
    await second.call('ImportKeyMaterial', input);
    expect(await stateOf(second, waiting)).toBe('Enabled');
  });

  it('keeps deletions, and carries out what became due while it was closed', async () => {
    const dir = aFolder();
    const first = await aKmsService({ stateDir: dir });
    const KeyId = await anExternalKey(first);
    const more = { ValidTo: START_MS / 1000 + 60 };
    await first.call('ImportKeyMaterial', await importInput(first, KeyId, randomBytes(32), { more }));
    await first.call('CreateAlias', { AliasName: 'alias/a', TargetKeyId: KeyId });
    await first.call('DeleteAlias', { AliasName: 'alias/a' });
    const gone = await anExternalKey(first);
    await first.call('ScheduleKeyDeletion', { KeyId: gone, PendingWindowInDays: 7 });
    await first.service.close();
    const second = await aKmsService({ stateDir: dir });
    second.clock.nowMs = START_MS + 8 * 24 * 3_600_000;
    expect(await ids(second)).toEqual([KeyId]);
    expect(await stateOf(second, KeyId)).toBe('PendingImport');
    expect((await second.call('ListAliases', { KeyId })).Aliases).toEqual([]);
  });

  it('separates accounts and Regions', async () => {
    const dir = aFolder();
    const here = await aKmsService({ stateDir: dir });
    await anExternalKey(here);
    const there = await aKmsService({ stateDir: dir, region: 'us-east-1' });
    expect(await ids(there)).toEqual([]);
    expect(await ids(await aKmsService({ stateDir: dir, account: '111122223333' }))).toEqual([]);
    expect(await ids(here)).toHaveLength(1);
  });
});

describe('several services on one folder', () => {
  it('see the changes of the others', async () => {
    const dir = aFolder();
    const [one, two] = [await aKmsService({ stateDir: dir }), await aKmsService({ stateDir: dir })];
    const KeyId = await anImportedKey(one);
    expect(await stateOf(two, KeyId)).toBe('Enabled');
    await two.call('DisableKey', { KeyId });
    expect(await stateOf(one, KeyId)).toBe('Disabled');
    await two.call('EnableKey', { KeyId });
    const { CiphertextBlob } = await one.call('Encrypt', { KeyId, Plaintext: 'aGk=' });
    expect((await two.call('Decrypt', { CiphertextBlob })).Plaintext).toBe('aGk=');
  });

  it('give an alias to one key only', async () => {
    const dir = aFolder();
    const services = [await aKmsService({ stateDir: dir }), await aKmsService({ stateDir: dir })];
    const [one] = services;
    if (one === undefined) throw new Error('no service');
    const TargetKeyId = await anExternalKey(one);
    for (let n = 0; n < 20; n += 1) {
      const answers = await Promise.all(
        services.map((kms) => kms.refusal('CreateAlias', { AliasName: `alias/${n}`, TargetKeyId })),
      );
      expect(answers.sort()).toEqual(['AlreadyExistsException', 'none']);
    }
  });
});

describe('kill -9', () => {
  it('at random moments loses nothing that was answered', async () => {
    const dir = aFolder();
    const answered: { KeyId: string; CiphertextBlob: string; plaintext: string }[] = [];
    for (const lines of [1, 13, 30, 5]) {
      const child = spawn(process.execPath, [supportProgram('kms/kms-service-child'), dir], {
        stdio: ['ignore', 'pipe', 'inherit'],
      });
      let text = '';
      await new Promise<void>((resolve) => {
        child.stdout.setEncoding('utf8').on('data', (part: string) => {
          text += part;
          if (text.split('\n').length > lines) child.kill('SIGKILL');
        });
        child.once('close', () => resolve());
      });
      for (const line of text.slice(0, text.lastIndexOf('\n')).split('\n')) answered.push(JSON.parse(line));
    }
    const kms = await aKmsService({ stateDir: dir });
    const listed = new Set(await ids(kms));
    expect(answered.length).toBeGreaterThanOrEqual(49);
    for (const { KeyId, CiphertextBlob, plaintext } of answered) {
      expect(listed.has(KeyId)).toBe(true);
      expect((await kms.call('DescribeKey', { KeyId: `alias/${KeyId}` })).KeyMetadata.KeyState).toBe('Enabled');
      expect((await kms.call('Decrypt', { CiphertextBlob })).Plaintext).toBe(plaintext);
    }
    await anImportedKey(kms);
  });
});
