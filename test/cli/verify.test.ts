/** Tests `verify` for keys that have lost a use or whose source has changed, and for migrations with several runs. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { runCommandLine } from '../../src/cli/command-line.ts';
import { createShell } from '../../src/cli/shell.ts';
import { createInterrupts } from '../../src/cli/terminal/interrupts.ts';
import { filesToReencrypt, PlaybookSite, REENCRYPTING, RETIREMENT, withAccount } from '../support/playbook-site.ts';
import { aSiteWithKeys, changeKey, generateKey, setUse } from '../support/site-changes.ts';
import { aTerminal } from '../support/terminal-input.ts';

const move = async (site: PlaybookSite, prefix = ''): Promise<string> =>
  String((await site.json('run', 'hsm-to-hsm.yaml', '--yes', '-i', `prefix=${prefix}`)).run);

async function failures(site: PlaybookSite, ...args: string[]): Promise<readonly string[]> {
  const { code, stdout } = await site.keyferry('verify', '--json', ...args);
  expect(code).toBe(5);
  const result = JSON.parse(stdout);
  const runs: { items: { error: { message: string } | null }[] }[] = result.runs ?? [result];
  return runs.flatMap(({ items }) => items.flatMap(({ error }) => error?.message ?? []));
}

/** The retry must leave the keys as they are, and must not call them done. */
async function expectHarmlessRetry(site: PlaybookSite, device: string): Promise<void> {
  const keys = async () => (await site.keys(device)).map((key) => ({ ...key, handle: null }));
  const before = await keys();
  const { code, stdout } = await site.keyferry('retry', '--yes', '--json');
  expect(code).toBe(1);
  expect(JSON.parse(stdout.trimEnd().split('\n').at(-1) ?? '').summary).toMatchObject({ needsAttention: 1, failed: 0 });
  expect(await keys()).toEqual(before);
}

describe('a key that has lost a use', () => {
  test.each([
    ['that the run has moved', 1, { migrated: 2 }],
    ['that the run has found on the target', 2, { skipped: 2 }],
  ])('fails until the use is on again, for a copy %s', async (_which, runs, summary) => {
    const site = await aSiteWithKeys(['a', 'b']);
    for (let done = 0; done < runs; done += 1) await move(site);
    await setUse(site, 'target', 'a', 'decrypt', false);
    expect(await failures(site)).toEqual([expect.stringContaining('"a" on target cannot decrypt')]);
    await expectHarmlessRetry(site, 'target');
    expect(await failures(site, '--all')).toHaveLength(1);
    await setUse(site, 'target', 'a', 'decrypt', true);
    expect((await site.json('verify')).summary).toEqual({ same: 2, different: 0, notCompared: 0 });
    expect((await site.json('status')).summary).toMatchObject({ ...summary, needsAttention: 0 });
  });

  test('is moved again by retry after somebody has deleted it', async () => {
    const site = await aSiteWithKeys(['a']);
    await move(site);
    await setUse(site, 'target', 'a', 'encrypt', false);
    expect(await failures(site)).toEqual([expect.stringContaining('cannot encrypt')]);
    await changeKey(site, 'target', 'a', 'delete-key');
    expect((await site.keyferry('retry', '--yes')).code).toBe(0);
    expect((await site.json('verify')).summary).toMatchObject({ same: 1 });
  });

  test('does not fail if the plan has named the difference', async () => {
    const site = await aSiteWithKeys(['a']);
    const playbook = readFileSync(join(site.dir, 'hsm-to-hsm.yaml'), 'utf8');
    site.write(
      'hsm-to-hsm.yaml',
      playbook.replace('attributes: { extractable: "$', 'attributes: { decrypt: false, extractable: "$'),
    );
    await move(site);
    expect(await site.keys('target')).toMatchObject([{ attributes: { decrypt: false } }]);
    expect((await site.json('verify')).summary).toMatchObject({ same: 1, different: 0 });
  });

  test('fails if it is a successor, also of another type', async () => {
    const site = await aSiteWithKeys([]);
    await site.json(
      'simulator',
      'fill',
      'source',
      '--count',
      '1',
      '--type',
      'des3',
      '--prefix',
      'payments-',
      '--nonextractable-share',
      '1',
    );
    await site.json('run', 'replace-keys.yaml', '--yes', '-i', 'type=aes-256');
    await setUse(site, 'target', 'payments-0001', 'decrypt', false);
    expect(await failures(site)).toEqual([expect.stringMatching(/^the successor of .* cannot decrypt/)]);
    await expectHarmlessRetry(site, 'target');
    await setUse(site, 'target', 'payments-0001', 'decrypt', true);
    expect((await site.json('verify')).summary).toMatchObject({ replaced: 1, different: 0 });
  });

  test('fails if it is a disabled KMS key', async () => {
    const site = new PlaybookSite();
    withAccount(site, 'cluster', 'cloudhsm');
    await site.fill('cluster', 1, 0);
    await site.json('run', 'cloudhsm-to-kms.yaml', '--yes');
    await changeKey(site, 'account', 'alias/keyferry/payments-0001', 'disable-key');
    expect(await failures(site)).toEqual([expect.stringContaining('cannot be used (Disabled)')]);
    await expectHarmlessRetry(site, 'account');
    await changeKey(site, 'account', 'alias/keyferry/payments-0001', 'enable-key');
    expect((await site.json('verify')).summary).toMatchObject({ different: 0 });
    expect((await site.json('status')).summary).toMatchObject({ migrated: 1 });
  });
});

describe('a source key that has changed', () => {
  test('is not called a match when it is gone, and fails when another key has its name', async () => {
    const site = await aSiteWithKeys(['a', 'b']);
    await move(site);
    await changeKey(site, 'source', 'a', 'delete-key');
    expect((await site.keyferry('verify')).stdout).toContain('1 with their sources and 1 with the fingerprints');
    await generateKey(site, 'source', 'a');
    expect(await failures(site)).toEqual([expect.stringContaining('"a" on source has other material now')]);
    await expectHarmlessRetry(site, 'target');
  });

  test('is compared by its record after its retirement, which verify passes over', async () => {
    const site = await aSiteWithKeys(['payments-1']);
    const run = await move(site);
    for (const playbook of RETIREMENT) {
      await site.json('run', playbook, '--yes');
      const { code, stdout, stderr } = await site.keyferry('verify');
      expect([code, stderr]).toEqual([0, expect.stringContaining(`Verifying run ${run}`)]);
      expect(stdout).toContain('all match the fingerprints that the run recorded');
    }
    expect((await site.json('verify', '--all')).summary).toMatchObject({ same: 1, byRecord: 1 });
    expect((await site.keyferry('verify', 'latest')).code).toBe(2);
  });
});

describe('a migration with several runs', () => {
  test('names the runs that verify leaves out, and --all compares each key once, in its own run', async () => {
    const site = await aSiteWithKeys(['a', 'b']);
    const [first, second] = [await move(site, 'a'), await move(site, 'b')];
    expect(await site.json('verify')).toMatchObject({ run: second, otherRuns: [first] });
    expect((await site.keyferry('verify')).stdout).toMatch(/1 other run has keys.*\n.*keyferry verify --all/);
    await move(site);
    expect(await site.json('verify')).not.toHaveProperty('otherRuns');
    expect(await site.json('verify', '--all')).toMatchObject({
      runs: [
        { run: first, items: [{ label: 'a' }] },
        { run: second, items: [{ label: 'b' }] },
      ],
      unverified: [],
      summary: { same: 2, different: 0 },
    });
    await changeKey(site, 'target', 'a', 'delete-key');
    for (const _ of ['once', 'and again']) {
      const { code, stdout } = await site.keyferry('verify', '--all');
      expect([code, stdout]).toEqual([5, expect.stringMatching(new RegExp(`^a .*${first}.*\\n1 of 2 keys`, 'm'))]);
    }
    expect(await site.json('status', first)).toMatchObject({ summary: { needsAttention: 1 } });
    expect((await site.keyferry('verify', '--all', first)).code).toBe(2);
  });

  test('leaves out the keys that a rollback has deleted', async () => {
    const site = await aSiteWithKeys(['a', 'b']);
    const [first, second] = [await move(site, 'a'), await move(site, 'b')];
    await move(site);
    await site.json('rollback', second, '--yes');
    expect(await site.json('verify', '--all')).toMatchObject({ runs: [{ run: first }], summary: { same: 1 } });
  });

  test('compares each re-encrypted file once, also after a run that found its result', async () => {
    const site = new PlaybookSite();
    await filesToReencrypt(site);
    for (const _ of ['once', 'and again']) await site.json('run', 'reencrypt-data.yaml', '--yes', ...REENCRYPTING);
    const summary = { same: 2, replaced: 2, different: 0, notCompared: 0 };
    expect((await site.json('verify', '--all')).summary).toEqual(summary);
    const { run } = await site.run('commit-data.yaml', '-i', 'manifest=files.csv');
    expect(await site.json('verify', '--all')).toMatchObject({ summary, runs: [{}, { run }] });
    site.write('payments-0001.bin', 'something else');
    expect(await failures(site, '--all')).toHaveLength(1);
  });

  test('is no success if a device or a journal cannot be opened, and still compares the other runs', async () => {
    const site = await aSiteWithKeys(['a', 'b']);
    const devices = readFileSync(join(site.dir, site.devices), 'utf8');
    site.write(site.devices, `${devices}  spare: { adapter: pkcs11, driver: simulated, state: simulated/spare }\n`);
    const { run: first } = await site.json('run', 'hsm-to-hsm.yaml', '--yes', '--device', 'target=spare');
    const second = await move(site);
    expect((await site.json('verify', '--all')).summary).toMatchObject({ same: 4 });
    site.write(site.devices, devices);
    const { code, stdout } = await site.keyferry('verify', '--all');
    expect([code, stdout]).toEqual([
      5,
      expect.stringMatching(new RegExp(`^2 keys .*\\nRun ${first} was not verified`)),
    ]);
    writeFileSync(join(site.dir, '.keyferry/runs', second, 'journal.db'), 'damaged');
    const damaged = await site.keyferry('verify', '--all', '--json');
    expect([damaged.code, JSON.parse(damaged.stdout)]).toMatchObject([
      5,
      { runs: [], unverified: [{ run: first }, { run: second }] },
    ]);
  });

  test('works without a source that no longer exists', async () => {
    const site = await aSiteWithKeys(['a', 'b']);
    for (const prefix of ['a', 'b']) await move(site, prefix);
    rmSync(join(site.dir, 'simulated/source'), { recursive: true });
    expect((await site.keyferry('verify', '--all')).code).toBe(5);
    expect((await site.json('verify', '--all', '--without', 'source')).summary).toMatchObject({ same: 2, byRecord: 2 });
  });

  test('asks for a PIN only once', async () => {
    const site = await aSiteWithKeys(['a', 'b']);
    for (const prefix of ['a', 'b']) await move(site, prefix);
    const devices = readFileSync(join(site.dir, site.devices), 'utf8');
    site.write(site.devices, devices.replace('state: simulated/target', '$&\n    pin: { prompt: PIN }'));
    const terminal = aTerminal();
    terminal.type('1234\n');
    terminal.end();
    const shell = createShell(
      terminal.io,
      createInterrupts(() => undefined),
    );
    const places = ['-d', join(site.dir, site.devices), '--home', join(site.dir, '.keyferry')];
    await runCommandLine(['verify', '--all', '--json', ...places], shell);
    expect([shell.exitCode, terminal.asked()]).toEqual([0, 'PIN (pin of target): \n']);
  });
});
