/** Opens the effects, the statements about trust, the signatures, the DEKs and the reasons of release 0.5.0. */
import { createDecipheriv, hash } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { commandsIn } from '../support/cli/folder-commands.ts';
import { openSample } from '../support/repository/stored-sample.ts';

/** The stored signatures expire within a week of this day. */
const NEXT_DAY = new Date('2027-01-02T12:00:00Z');

async function open(name: string) {
  const sample = await openSample(`0f64ddba/${name}`);
  const read = (file: string) => readFileSync(join(sample.dir, file), 'latin1');
  return {
    ...commandsIn(sample.dir),
    read,
    list: (folder: string) => readdirSync(join(sample.dir, folder)),
    edit: (file: string, old: string, next: string) =>
      writeFileSync(join(sample.dir, file), read(file).replaceAll(old, next), 'latin1'),
    labels: async (device: string) => (await sample.keys(device)).map(({ label }) => label).sort(),
  };
}

async function waitingDestruction() {
  const sample = await open('destruction');
  const request = sample.list('to-sign').find((name) => name.endsWith('-bob.txt'));
  const [, run = ''] = /^run: (.*)$/m.exec(sample.read(`to-sign/${request}`)) ?? [];
  return { sample, approve: () => sample.run('approve', run, '--as', 'bob', '--signature', 'bob.sig') };
}

describe('what release 0f64ddba stored', () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ['Date'], now: NEXT_DAY, shouldAdvanceTime: true }));
  afterEach(() => void vi.useRealTimers());

  test('a signed plan shows its effects, and they come true', async () => {
    const sample = await open('effects');
    expect((await sample.exitsWith(0, 'plan', 'show', 'rename.plan', '--json')).stdout).toContain('prod-app-0002');
    await sample.exitsWith(0, 'migrate', 'friday.plan', '--yes', '--expect-digest', sample.read('digest.txt').trim());
    expect(await sample.labels('target')).toEqual(['prod-app-0001', 'prod-app-0002']);
  });

  test('a signed plan with another effect moves nothing', async () => {
    const sample = await open('effects');
    sample.edit('friday.plan', 'prod-app-0002', 'prod-app-0009');
    expect((await sample.run('migrate', 'friday.plan', '--yes')).code).not.toBe(0);
    expect(await sample.labels('target')).toEqual([]);
  });

  test('a statement about trust stays bound to its first successor', async () => {
    const sample = await open('trust');
    const items = [{ label: 'web-0002', finding: 'open-trust' }];
    expect(await sample.json(5, 'check')).toMatchObject({ counts: { replaced: 1 }, items });
    sample.edit('migration.yaml', 'the portal has the new key', 'the portal has the newest key');
    await sample.exitsWith(0, 'check');
  });

  test('a destruction goes on with its second signature', async () => {
    const { sample, approve } = await waitingDestruction();
    await sample.exitsWith(4, 'retire', '--step', '3', '--yes');
    expect((await approve()).code).toBe(0);
    await sample.exitsWith(0, 'retire', '--step', '3', '--yes');
    expect(await sample.labels('source')).toEqual([]);
  });

  test('that signature is refused a year later', async () => {
    const { sample, approve } = await waitingDestruction();
    vi.setSystemTime(new Date('2028-01-02T12:00:00Z'));
    expect((await approve()).code).not.toBe(0);
    expect(await sample.labels('source')).toHaveLength(2);
  });

  test('rewrapped DEKs are cut over without plaintext, in their encodings and chosen algorithms', async () => {
    const sample = await open('deks');
    const original = sample.read('deks/users.hex');
    expect(await sample.json(5, 'check')).toMatchObject({ items: [{ label: 'users', finding: 'open-data' }] });
    expect(await sample.json(0, 'migrate', '--cut-over', '--yes')).toMatchObject({ check: { canGo: true } });
    const forms = [
      { encoding: 'hex', cipher: 'id-aes256-wrap', iv: Buffer.alloc(8, 0xa6) },
      { encoding: 'base64url', cipher: 'id-aes256-wrap-pad', iv: Buffer.from('a65959a6', 'hex') },
    ] as const;
    // In this sample, each KEK is the SHA-256 of its label, and each DEK that of its path.
    for (const name of ['users', 'orders'])
      for (const { encoding, cipher, iv } of forms) {
        const path = `deks/${name}.${encoding}`;
        const unwrapping = createDecipheriv(cipher, hash('sha256', `${name}-2027`, 'buffer'), iv);
        expect(unwrapping.update(sample.read(path).trim(), encoding, 'hex')).toBe(hash('sha256', path));
      }
    expect(sample.read('deks/users.hex.original')).toBe(original);
    expect(sample.read('deks.csv.new').match(/-2027,aes-kwp?,/g)).toHaveLength(4);
  });

  test('blocked and failed keys keep their reasons, and a retry moves only the failed one', async () => {
    const sample = await open('reasons');
    expect((await sample.exitsWith(3, 'plan', 'show', 'blocked.plan', '--json')).stdout).toContain('rename.yaml:32');
    const { stdout, json } = await sample.exitsWith(0, 'status', '--items', '--json');
    expect(json).toMatchObject({ summary: { skippedBy: { cannotLeave: 1, leftOut: 1 } } });
    for (const text of ['rename.yaml:32', 'outcome-unknown']) expect(stdout).toContain(text);
    await sample.exitsWith(0, 'retry', '20270101-221109-21e1ea', '--yes');
    expect(await sample.json(5, 'check', 'source', 'target')).toMatchObject({ counts: { same: 2 } });
  });
});
