/**
 * Files on SoftHSM whose keys are non-exportable: re-encrypted under new keys, put in place, and taken back. Every kind
 * of bad input fails alone.
 */
import { randomBytes } from 'node:crypto';
import { linkSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { installCli, lastJson, REPOSITORY } from '../../support/cli/built-cli.ts';
import { runCli } from '../../support/cli/cli-in-process.ts';
import { runKilling } from '../../support/cli/killed-runs.ts';
import { DataFixture } from '../../support/files/data-fixture.ts';
import { type Algorithm, sha256 } from '../../support/files/encrypted-files.ts';

const ALGORITHMS: readonly Algorithm[] = ['aes-gcm', 'aes-cbc', 'des3-cbc'];
const REENCRYPT = ['run', 'reencrypt-data.yaml', '--yes', '--allow-plaintext'];
/** Every file that is long enough begins with these bytes in plaintext. */
const MARKER = randomBytes(32);
let fixture: DataFixture;
const run = (...args: readonly string[]) => runCli([...args, '--json'], { cwd: fixture.dir, env: fixture.env });
const at = (name: string): string => join(fixture.dir, name);

/**
 * Forgets the results and the rows of an earlier test. The tokens stay, because a process can use only one folder of
 * SoftHSM tokens.
 */
function startAgain(): void {
  for (const name of [...fixture.named('file'), ...fixture.named('.keyferry')]) rmSync(at(name), { recursive: true });
  fixture.clear();
}

/** The processes of the modules write the results, so they load the disturbances. */
function disturbWrites(): void {
  const disturbances = join(REPOSITORY, 'test/support/files/disturbed-writes.mjs');
  vi.stubEnv('NODE_OPTIONS', `${process.env.NODE_OPTIONS ?? ''} --import ${disturbances}`);
  onTestFinished(() => void vi.unstubAllEnvs());
}

beforeAll(() => {
  fixture = new DataFixture();
  fixture.addKey('only-decrypts', 'aes', ['decrypt']);
});
afterAll(() => rmSync(fixture.dir, { recursive: true, force: true }));

describe('a manifest of good files', () => {
  beforeAll(() => {
    for (let index = 0; index < 36; index += 1) {
      const algorithm = ALGORITHMS[index % 3] ?? 'aes-cbc';
      // Sizes around the blocks of the ciphers, and around the pieces in which CBC files are passed.
      const size = [0, 1, 15, 16, 17, 4096][Math.floor(index / 3) % 6] ?? 0;
      const content = randomBytes(index < 33 ? size : 1024 * 1024 - 1 + (index % 3));
      content.set(MARKER.subarray(0, size));
      fixture.add(`file-${index}`, algorithm, content, index % 2 === 0 ? { sha256: sha256(content) } : {});
    }
    fixture.writeManifest();
  });

  it('is re-encrypted beside the old files, although the run is killed three times', async () => {
    const before = fixture.originals();
    // A process was killed while it wrote these two.
    for (const name of ['file-0.reencrypted', 'file-0.reencrypted.json'])
      writeFileSync(at(`${name}.keyferry-part`), '');
    const options = { cwd: fixture.dir, env: fixture.env, concurrency: 4, kills: 3, seed: 7 };
    const status = await runKilling({ ...options, run: [...REENCRYPT, '-i', 'manifest=files.csv'] });
    expect(status).toMatchObject({ state: 'done', summary: { total: 36, migrated: 36 } });
    expect(fixture.originals()).toEqual(before);
    expect(fixture.named('.reencrypted')).toHaveLength(72);
    expect(fixture.named('keyferry-part')).toEqual([]);
    // Nothing on the disk has the content in plaintext: neither the journals nor the results.
    const files = readdirSync(fixture.dir, { recursive: true, encoding: 'utf8' }).filter((name) =>
      statSync(at(name)).isFile(),
    );
    expect(files.length).toBeGreaterThan(108);
    expect(files.filter((name) => readFileSync(at(name)).includes(MARKER))).toEqual([]);
  });

  it('replaces the old files, lists the new keys and IVs, and can be undone', async () => {
    const before = fixture.originals();
    const result = await run('run', 'commit-data.yaml', '-i', 'manifest=files.csv', '--yes');
    expect(result.code, result.stderr + result.stdout).toBe(0);
    expect(fixture.wrongFiles('files.csv.new')).toEqual([]);
    const back = await run('rollback', String(lastJson(result).run), '--yes');
    expect(back.code, back.stderr).toBe(0);
    expect(fixture.originals()).toEqual(before);
  });
});

describe('a manifest with bad files', () => {
  beforeAll(startAgain);

  it('blocks only the bad files, and says why', async () => {
    for (const name of ['file-good', 'file-twice', 'file-cut', 'file-hard'])
      fixture.add(name, 'aes-cbc', Buffer.from('good content'));
    fixture.add('file-iv', 'aes-cbc', randomBytes(9), { iv: '0011' });
    fixture.add('file-no-key', 'aes-cbc', randomBytes(9), { key: '' });
    fixture.add('file-unknown-key', 'aes-cbc', randomBytes(9), { key: 'nobody' });
    fixture.add('file-usage', 'aes-cbc', randomBytes(9), { key: 'only-decrypts' });
    fixture.add('file-algorithm', 'aes-cbc', randomBytes(9), { algorithm: 'aes-cbcc' });
    fixture.add('file-wrong-type', 'aes-cbc', randomBytes(9), { algorithm: 'des3-cbc', iv: '0011223344556677' });
    writeFileSync(at('file-cut'), readFileSync(at('file-cut')).subarray(0, 15));
    symlinkSync('file-twice', at('file-link'));
    linkSync(at('file-hard'), at('file-hard-link'));
    fixture.writeManifest('files.csv', [
      { path: 'file-link', key: 'aes' },
      { path: 'file-hard-link', key: 'aes' },
      { path: 'file-missing', key: 'aes' },
    ]);
    const before = fixture.originals();
    const plan = lastJson(await run('plan', 'reencrypt-data.yaml', '-i', 'manifest=files.csv'));
    const items = plan.items as readonly { label: string; action: string; reason: string | null }[];
    expect(Object.fromEntries(items.map(({ label, reason }) => [label, reason]))).toEqual({
      'file-good': null,
      'file-twice': 'files.csv:3: the same file is listed at files.csv:12',
      'file-link': 'files.csv:12: the same file is listed at files.csv:3',
      'file-hard': 'files.csv:5: the same file is listed at files.csv:13',
      'file-hard-link': 'files.csv:13: the same file is listed at files.csv:5',
      'file-cut':
        'files.csv:4: the file has 15 bytes, which is not a possible length for aes-cbc; the file may be cut off',
      'file-iv': 'files.csv:6: aes-cbc needs an IV of 16 bytes, and the row has 2 bytes',
      'file-no-key': 'files.csv:7:13: the row names no key',
      'file-unknown-key': expect.stringContaining('no secret or private key with the label or id "nobody"'),
      'file-usage':
        'files.csv:9: the key "only-decrypts" on target may not encrypt; allow that with the tools of the device, or name another key in the column new-key',
      'file-algorithm': 'files.csv:10: keyferry does not know the algorithm aes-cbcc; did you mean aes-cbc?',
      'file-wrong-type': expect.stringContaining('is aes, which des3-cbc cannot use'),
      'file-missing': 'files.csv:14: there is no file file-missing',
    });
    const result = await run(...REENCRYPT, '-i', 'manifest=files.csv', '--skip-blocked');
    expect([result.code, lastJson(result).summary]).toMatchObject([0, { migrated: 1, skipped: 12, failed: 0 }]);
    expect(fixture.originals()).toEqual(before);
    expect(fixture.named('.reencrypted')).toEqual(['file-good.reencrypted', 'file-good.reencrypted.json']);
  });

  it('fails only for files with wrong content, files that change during the run, and results that are not stored', async () => {
    startAgain();
    const content = randomBytes(3 * 1024 * 1024);
    for (const [name, algorithm] of [
      ['good', 'aes-cbc'],
      ['forged', 'aes-gcm'],
      ['busy', 'aes-cbc'],
      ['full', 'aes-cbc'],
      ['garbled', 'aes-cbc'],
    ] as const)
      fixture.add(`file-${name}`, algorithm, content);
    fixture.add('file-digest', 'aes-cbc', content, { sha256: sha256(content) });
    // In CBC mode, a changed byte damages only two blocks, and nothing but the digest shows it.
    for (const name of ['file-forged', 'file-digest']) {
      const file = readFileSync(at(name));
      file.writeUInt8(file.readUInt8(70) ^ 1, 70);
      writeFileSync(at(name), file);
    }
    fixture.writeManifest();
    const before = fixture.originals();
    const manifest = ['-i', 'manifest=files.csv', '--concurrency', '1'];
    disturbWrites();
    const result = await run(...REENCRYPT, ...manifest);
    expect([result.code, lastJson(result).summary]).toMatchObject([5, { migrated: 1, failed: 5 }]);
    const lines = (await run('status', '--items')).stdout.trimEnd().split('\n').slice(0, -1);
    const errors = lines.map((line) => JSON.parse(line)).map(({ label, error }) => [label, error?.code ?? null]);
    expect(Object.fromEntries(errors)).toEqual({
      'file-good': null,
      'file-forged': 'data-invalid',
      'file-digest': 'data-invalid',
      'file-busy': 'file-changed',
      'file-full': 'disk-full',
      'file-garbled': 'verification-failed',
    });
    expect([...fixture.originals()].filter(([path]) => path !== 'file-busy')).toEqual(
      [...before].filter(([path]) => path !== 'file-busy'),
    );
    expect(fixture.named('.reencrypted')).toEqual(['file-good.reencrypted', 'file-good.reencrypted.json']);
    expect(statSync(at('file-good.reencrypted')).mode & 0o777).toBe(statSync(at('file-good')).mode & 0o777);
  });
});

describe('a file of several pieces', () => {
  const content = randomBytes(5 * 1024 * 1024 + 3);

  async function expectCommitted(...devices: readonly string[]): Promise<void> {
    const result = await run('run', 'commit-data.yaml', '-i', 'manifest=files.csv', '--yes', ...devices);
    expect(result.code, result.stderr + result.stdout).toBe(0);
    expect(fixture.wrongFiles('files.csv.new')).toEqual([]);
  }

  it('stays as it is if the process of a module crashes in the middle of its result, and resume finishes it', async () => {
    startAgain();
    fixture.add('file-crash', 'aes-cbc', content);
    fixture.writeManifest();
    const before = fixture.originals();
    disturbWrites();
    const first = await run(...REENCRYPT, '-i', 'manifest=files.csv');
    expect([first.code, lastJson(first).state]).toEqual([7, 'paused']);
    expect(first.stderr).toContain('device-lost');
    expect(fixture.originals()).toEqual(before);
    expect(fixture.named('.reencrypted')).toEqual([]);
    const resumed = await run('resume');
    expect([resumed.code, lastJson(resumed).summary], resumed.stderr).toMatchObject([0, { migrated: 1 }]);
    await expectCommitted();
  });

  it('is re-encrypted with a device on another host, which opens none of the files', async () => {
    startAgain();
    // A process on the other host would fail to write this result.
    fixture.add('file-full', 'aes-cbc', content);
    fixture.add('file-small', 'aes-gcm', content.subarray(0, 100));
    fixture.writeManifest();
    mkdirSync(at('bin'));
    symlinkSync(join(REPOSITORY, 'test/support/hosts/fake-ssh.mjs'), at('bin/ssh'));
    installCli(at('bin'));
    disturbWrites();
    vi.stubEnv('PATH', `${at('bin')}:${process.env.PATH}`);
    vi.stubEnv('FAKE_SSH', fixture.dir);
    const there = `target: { host: there, environment: { SOFTHSM2_CONF: ${fixture.env.SOFTHSM2_CONF} },`;
    const devices = readFileSync(at('devices.yaml'), 'utf8').replace('target: {', there);
    writeFileSync(at('remote.yaml'), devices, { mode: 0o600 });
    const result = await run(...REENCRYPT, '-i', 'manifest=files.csv', '-d', 'remote.yaml');
    expect([result.code, lastJson(result).summary], result.stderr).toMatchObject([0, { migrated: 2 }]);
    expect(readFileSync(at('log'), 'utf8')).toContain('device-host');
    await expectCommitted();
  });
});
