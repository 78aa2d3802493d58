/**
 * Runs playbooks/import-plaintext-key.yaml from the command line. Tests which keys are imported, which are refused, and
 * what happens to the files.
 */
import { randomBytes } from 'node:crypto';
import { chmodSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { lastJson } from '../../support/cli/built-cli.ts';
import { changed } from '../../support/engine/engine-harness.ts';
import { type PlaintextFixture, plaintextFixture, shipped } from '../../support/secrets/plaintext-fixture.ts';

const PLAYBOOK = shipped('import-plaintext-key');

const command = (verb: 'plan' | 'run', ...more: string[]): string[] => [
  verb,
  PLAYBOOK,
  '--json',
  '-i',
  'files=keys/*.key',
  ...more,
];
const runs = (fixture: PlaintextFixture, ...more: string[]) =>
  fixture.run(...command('run', '--yes', '--allow-plaintext', ...more));
const filesIn = (fixture: PlaintextFixture): string[] => readdirSync(join(fixture.dir, 'keys')).sort();
const errorOf = (stderr: string): unknown => JSON.parse(stderr.trim().split('\n').at(-1) ?? '{}').error;

interface Plan {
  readonly exposesPlaintext: boolean;
  readonly items: readonly { readonly label: string; readonly action: string; readonly reason: string }[];
}

describe('import-plaintext-key', () => {
  it('imports each key once, shreds its file, and a second run finds nothing', async () => {
    const fixture = plaintextFixture({ cluster: '' });
    const keys = [16, 24, 32].map((length) => randomBytes(length));
    keys.forEach((bytes, index) => {
      fixture.keyFile(`k${index}.key`, bytes);
    });
    fixture.keyFile('other.txt', 'not matched');
    const run = await runs(fixture, '-i', 'after=shred', '-i', 'prefix=made-');
    expect(run.code, run.stderr).toBe(0);
    expect(lastJson(run)).toMatchObject({ state: 'done', summary: { total: 3, migrated: 3 }, leftovers: [] });
    const seen = fixture
      .seen('cluster')
      .map(({ label, material, extractable, sensitive }) => [label, material, extractable, sensitive]);
    expect(seen.sort()).toEqual(keys.map((bytes, index) => [`made-k${index}.key`, bytes.toString('hex'), false, true]));
    expect(filesIn(fixture)).toEqual(['other.txt']);
    const items = await fixture.run('status', String(lastJson(run).run), '--items', '--json');
    const lines = items.stdout.trim().split('\n').slice(0, 3);
    for (const line of lines)
      expect(JSON.parse(line).verification).toMatchObject({
        method: 'encrypt-ecb',
        strength: 'strong',
        result: 'same',
      });
    const verify = await fixture.run('verify', String(lastJson(run).run), '--json');
    expect(verify.code, verify.stderr).toBe(0);
  });

  it('warns of a deletion only if the plan shreds the files', async () => {
    const fixture = plaintextFixture({ cluster: '' });
    fixture.keyFile('a.key', randomBytes(32));
    const shown = async (after: string): Promise<string> =>
      (await fixture.run('plan', PLAYBOOK, '-i', 'files=keys/*.key', '-i', `after=${after}`, '--verbose')).stdout;
    expect(await shown('shred')).toContain('deletes source keys');
    const marking = await shown('mark');
    expect(marking).toContain('file.mark');
    expect(marking).not.toMatch(/file\.shred|deletes source keys/);
  });

  it('marks imported files or keeps them, and skips keys that are already on the device', async () => {
    const fixture = plaintextFixture({ cluster: '' });
    fixture.keyFile('a.key', randomBytes(32));
    expect((await runs(fixture)).code).toBe(0);
    expect(filesIn(fixture)).toEqual(['a.key.imported']);
    const same = readFileSync(join(fixture.dir, 'keys', 'a.key.imported'));
    fixture.keyFile('copy.key', same);
    fixture.keyFile('b.key', randomBytes(16));
    const again = await runs(fixture, '-i', 'after=keep');
    expect(again.code, again.stderr).toBe(0);
    expect(lastJson(again)).toMatchObject({ summary: { total: 2, migrated: 1, skipped: 1 } });
    expect(filesIn(fixture)).toEqual(['a.key.imported', 'b.key', 'copy.key']);
    expect(fixture.seen('cluster')).toHaveLength(2);
    const third = await runs(fixture, '-i', 'after=shred');
    expect(lastJson(third)).toMatchObject({ summary: { total: 2, migrated: 0, skipped: 2 } });
    // A run shreds only the files whose keys it has imported itself.
    expect(filesIn(fixture)).toEqual(['a.key.imported', 'b.key', 'copy.key']);
    expect(fixture.seen('cluster')).toHaveLength(2);
  });

  it('says for each wrong file what it seems to contain, and imports none', async () => {
    const fixture = plaintextFixture({ cluster: '' });
    fixture.keyFile('good.key', randomBytes(32));
    fixture.keyFile('hex.key', `${randomBytes(32).toString('hex')}\n`);
    fixture.keyFile('base64.key', randomBytes(32).toString('base64'));
    fixture.keyFile('long.key', randomBytes(33));
    chmodSync(fixture.keyFile('open.key', randomBytes(32)), 0o666);
    const plan = await fixture.run(...command('plan'));
    expect(plan.code).toBe(3);
    const { items, exposesPlaintext } = JSON.parse(plan.stdout) as Plan;
    expect(exposesPlaintext).toBe(true);
    const reasons = Object.fromEntries(items.map(({ label, action, reason }) => [label, `${action}: ${reason}`]));
    expect(reasons).toEqual({
      'good.key': 'move: null',
      'hex.key': expect.stringMatching(/^block: .*hex\.key .*65 bytes.*64 hex digits/),
      'base64.key': expect.stringMatching(/^block: .*base64\.key .*44 bytes.*base64: the text of 32 bytes/),
      'long.key': expect.stringMatching(/^block: .*long\.key .*33 bytes.*16, 24 or 32/),
      'open.key': expect.stringMatching(/^block: .*open\.key can be written by others/),
    });
    const run = await runs(fixture, '-i', 'after=shred');
    expect(run.code).toBe(3);
    expect(errorOf(run.stderr)).toMatchObject({ code: 'plan-blocked' });
    expect(filesIn(fixture)).toHaveLength(5);
    expect(await fixture.keys('cluster')).toEqual([]);
  });

  it('refuses to run without --allow-plaintext, before anything changes', async () => {
    const fixture = plaintextFixture({ cluster: '' });
    fixture.keyFile('a.key', randomBytes(32));
    const run = await fixture.run(...command('run', '--yes', '-i', 'after=shred'));
    expect(run.code).toBe(2);
    expect(errorOf(run.stderr)).toMatchObject({ code: 'plaintext-not-allowed' });
    expect(filesIn(fixture)).toEqual(['a.key']);
    expect(await fixture.keys('cluster')).toEqual([]);
    const plan = await fixture.run('plan', PLAYBOOK, '-i', 'files=keys/*.key');
    expect(plan.stdout).toContain('exposes key bytes in plaintext to this computer');
  });

  it('refuses a playbook without "exposes", and a playbook that shreds too early', async () => {
    const fixture = plaintextFixture({ cluster: '' });
    fixture.keyFile('a.key', randomBytes(32));
    const text = readFileSync(PLAYBOOK, 'utf8');
    writeFileSync(join(fixture.dir, 'quiet.yaml'), changed(text, '    exposes: plaintext\n', ''));
    const quiet = await fixture.run('validate', 'quiet.yaml');
    expect(quiet.code).toBe(2);
    expect(quiet.stdout).toContain('exposes key bytes to this computer');
    writeFileSync(join(fixture.dir, 'early.yaml'), changed(text, 'after-each:\n', ''));
    const early = await fixture.run(
      'run',
      'early.yaml',
      '-i',
      'files=keys/*.key',
      '-i',
      'after=shred',
      '--json',
      '--yes',
      '--allow-plaintext',
    );
    expect(early.code).toBe(3);
    expect(filesIn(fixture)).toEqual(['a.key']);
    expect(await fixture.keys('cluster')).toEqual([]);
  });

  it('keeps the file if the device is lost, and continues with it later', async () => {
    const fixture = plaintextFixture({ cluster: '' });
    fixture.keyFile('a.key', randomBytes(32));
    const sound = readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8');
    const faulty = changed(sound, 'state/cluster', 'state/cluster, faults: [{ call: C_GenerateKeyPair, kind: gone }]');
    writeFileSync(join(fixture.dir, 'devices.yaml'), faulty);
    const run = await runs(fixture, '-i', 'after=shred');
    expect(run.code, run.stderr).toBe(7);
    expect(filesIn(fixture)).toEqual(['a.key']);
    writeFileSync(join(fixture.dir, 'devices.yaml'), sound);
    expect(fixture.seen('cluster')).toEqual([]);
    const resumed = await fixture.run('resume', '--json');
    expect(lastJson(resumed)).toMatchObject({ state: 'done', summary: { migrated: 1 } });
    expect(filesIn(fixture)).toEqual([]);
    expect(fixture.seen('cluster')).toHaveLength(1);
  });
});
