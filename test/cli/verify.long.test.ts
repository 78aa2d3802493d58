/** Tests `verify` for keys that have lost a use or whose source has changed, and for migrations with several runs. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { runCommandLine } from '../../src/cli/command-line.ts';
import { createShell } from '../../src/cli/shell.ts';
import { createInterrupts } from '../../src/cli/terminal/interrupts.ts';
import { aTerminal } from '../support/cli/terminal-input.ts';
import { aFixtureWithKeys, changeKey, generateKey, setUse } from '../support/engine/fixture-changes.ts';
import {
  filesToReencrypt,
  PlaybookFixture,
  REENCRYPTING,
  RETIREMENT,
  withAccount,
} from '../support/playbooks/playbook-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const move = async (fixture: PlaybookFixture, prefix = ''): Promise<string> =>
  String((await fixture.json('run', 'hsm-to-hsm.yaml', '--yes', '-i', `prefix=${prefix}`)).run);

async function failures(fixture: PlaybookFixture, ...args: string[]): Promise<readonly string[]> {
  const { code, stdout } = await fixture.keyferry('verify', '--json', ...args);
  expect(code).toBe(5);
  const result = JSON.parse(stdout);
  const runs: { items: { error: { message: string } | null }[] }[] = result.runs ?? [result];
  return runs.flatMap(({ items }) => items.flatMap(({ error }) => error?.message ?? []));
}

/** The retry must leave the keys as they are, and must not call them done. */
async function expectHarmlessRetry(fixture: PlaybookFixture, device: string): Promise<void> {
  const keys = async () => (await fixture.keys(device)).map((key) => ({ ...key, handle: null }));
  const before = await keys();
  const { code, stdout } = await fixture.keyferry('retry', '--yes', '--json');
  expect(code).toBe(1);
  expect(JSON.parse(stdout.trimEnd().split('\n').at(-1) ?? '').summary).toMatchObject({ needsAttention: 1, failed: 0 });
  expect(await keys()).toEqual(before);
}

describe('a key that has lost a use', () => {
  test.each(
    everyNth(2, [
      ['that the run has moved', 1, { migrated: 2 }],
      ['that the run has found on the target', 2, { skipped: 2 }],
    ]),
  )('fails until the use is on again, for a copy %s', async (_which, runs, summary) => {
    const fixture = await aFixtureWithKeys(['a', 'b']);
    for (let done = 0; done < runs; done += 1) await move(fixture);
    await setUse(fixture, 'target', 'a', 'decrypt', false);
    expect(await failures(fixture)).toEqual([expect.stringContaining('"a" on target cannot decrypt')]);
    await expectHarmlessRetry(fixture, 'target');
    expect(await failures(fixture, '--all')).toHaveLength(1);
    await setUse(fixture, 'target', 'a', 'decrypt', true);
    expect((await fixture.json('verify')).summary).toEqual({ same: 2, different: 0, notCompared: 0 });
    expect((await fixture.json('status')).summary).toMatchObject({ ...summary, needsAttention: 0 });
  });

  soakTest('is moved again by retry after somebody has deleted it', async () => {
    const fixture = await aFixtureWithKeys(['a']);
    await move(fixture);
    await setUse(fixture, 'target', 'a', 'encrypt', false);
    expect(await failures(fixture)).toEqual([expect.stringContaining('cannot encrypt')]);
    await changeKey(fixture, 'target', 'a', 'delete-key');
    expect((await fixture.keyferry('retry', '--yes')).code).toBe(0);
    expect((await fixture.json('verify')).summary).toMatchObject({ same: 1 });
  });

  test('does not fail if the plan has named the difference', async () => {
    const fixture = await aFixtureWithKeys(['a']);
    const playbook = readFileSync(join(fixture.dir, 'hsm-to-hsm.yaml'), 'utf8');
    fixture.write(
      'hsm-to-hsm.yaml',
      playbook.replace('attributes: { extractable: "$', 'attributes: { decrypt: false, extractable: "$'),
    );
    await move(fixture);
    expect(await fixture.keys('target')).toMatchObject([{ attributes: { decrypt: false } }]);
    expect((await fixture.json('verify')).summary).toMatchObject({ same: 1, different: 0 });
  });

  test('fails if it is a successor, also of another type', async () => {
    const fixture = await aFixtureWithKeys([]);
    await fixture.json(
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
    await fixture.json('run', 'replace-keys.yaml', '--yes', '-i', 'type=aes-256');
    await setUse(fixture, 'target', 'payments-0001', 'decrypt', false);
    expect(await failures(fixture)).toEqual([expect.stringMatching(/^the successor of .* cannot decrypt/)]);
    await expectHarmlessRetry(fixture, 'target');
    await setUse(fixture, 'target', 'payments-0001', 'decrypt', true);
    expect((await fixture.json('verify')).summary).toMatchObject({ replaced: 1, different: 0 });
  });

  test('fails if it is a disabled KMS key', async () => {
    const fixture = new PlaybookFixture();
    withAccount(fixture, 'cluster', 'cloudhsm');
    await fixture.fill('cluster', 1, 0);
    await fixture.json('run', 'cloudhsm-to-kms.yaml', '--yes');
    await changeKey(fixture, 'account', 'alias/keyferry/payments-0001', 'disable-key');
    expect(await failures(fixture)).toEqual([expect.stringContaining('cannot be used (Disabled)')]);
    await expectHarmlessRetry(fixture, 'account');
    await changeKey(fixture, 'account', 'alias/keyferry/payments-0001', 'enable-key');
    expect((await fixture.json('verify')).summary).toMatchObject({ different: 0 });
    expect((await fixture.json('status')).summary).toMatchObject({ migrated: 1 });
  });
});

describe('a source key that has changed', () => {
  test('is not called a match when it is gone, and fails when another key has its name', async () => {
    const fixture = await aFixtureWithKeys(['a', 'b']);
    await move(fixture);
    await changeKey(fixture, 'source', 'a', 'delete-key');
    expect((await fixture.keyferry('verify')).stdout).toContain('1 with their sources and 1 with the fingerprints');
    await generateKey(fixture, 'source', 'a');
    expect(await failures(fixture)).toEqual([expect.stringContaining('"a" on source has other material now')]);
    await expectHarmlessRetry(fixture, 'target');
  });

  test('is compared by its record after its retirement, which verify passes over', async () => {
    const fixture = await aFixtureWithKeys(['payments-1']);
    const run = await move(fixture);
    for (const playbook of RETIREMENT) {
      await fixture.json('run', playbook, '--yes');
      const { code, stdout, stderr } = await fixture.keyferry('verify');
      expect([code, stderr]).toEqual([0, expect.stringContaining(`Verifying run ${run}`)]);
      expect(stdout).toContain('all match the fingerprints that the run recorded');
    }
    expect((await fixture.json('verify', '--all')).summary).toMatchObject({ same: 1, byRecord: 1 });
    expect((await fixture.keyferry('verify', 'latest')).code).toBe(2);
  });
});

describe('a migration with several runs', () => {
  test('names the runs that verify leaves out, and --all compares each key once, in its own run', async () => {
    const fixture = await aFixtureWithKeys(['a', 'b']);
    const [first, second] = [await move(fixture, 'a'), await move(fixture, 'b')];
    expect(await fixture.json('verify')).toMatchObject({ run: second, otherRuns: [first] });
    expect((await fixture.keyferry('verify')).stdout).toMatch(/1 other run has keys.*\n.*keyferry verify --all/);
    await move(fixture);
    expect(await fixture.json('verify')).not.toHaveProperty('otherRuns');
    expect(await fixture.json('verify', '--all')).toMatchObject({
      runs: [
        { run: first, items: [{ label: 'a' }] },
        { run: second, items: [{ label: 'b' }] },
      ],
      unverified: [],
      summary: { same: 2, different: 0 },
    });
    await changeKey(fixture, 'target', 'a', 'delete-key');
    for (const _ of ['once', 'and again']) {
      const { code, stdout } = await fixture.keyferry('verify', '--all');
      expect([code, stdout]).toEqual([5, expect.stringMatching(new RegExp(`^a .*${first}.*\\n1 of 2 keys`, 'm'))]);
    }
    expect(await fixture.json('status', first)).toMatchObject({ summary: { needsAttention: 1 } });
    expect((await fixture.keyferry('verify', '--all', first)).code).toBe(2);
  });

  soakTest('leaves out the keys that a rollback has deleted', async () => {
    const fixture = await aFixtureWithKeys(['a', 'b']);
    const [first, second] = [await move(fixture, 'a'), await move(fixture, 'b')];
    await move(fixture);
    await fixture.json('rollback', second, '--yes');
    expect(await fixture.json('verify', '--all')).toMatchObject({ runs: [{ run: first }], summary: { same: 1 } });
  });

  test('compares each re-encrypted file once, also after a run that found its result', async () => {
    const fixture = new PlaybookFixture();
    await filesToReencrypt(fixture);
    for (const _ of ['once', 'and again']) await fixture.json('run', 'reencrypt-data.yaml', '--yes', ...REENCRYPTING);
    const summary = { same: 2, replaced: 2, different: 0, notCompared: 0 };
    expect((await fixture.json('verify', '--all')).summary).toEqual(summary);
    const { run } = await fixture.run('commit-data.yaml', '-i', 'manifest=files.csv');
    expect(await fixture.json('verify', '--all')).toMatchObject({ summary, runs: [{}, { run }] });
    fixture.write('payments-0001.bin', 'something else');
    expect(await failures(fixture, '--all')).toHaveLength(1);
  });

  test('is no success if a device or a journal cannot be opened, and still compares the other runs', async () => {
    const fixture = await aFixtureWithKeys(['a', 'b']);
    const devices = readFileSync(join(fixture.dir, fixture.devices), 'utf8');
    fixture.write(
      fixture.devices,
      `${devices}  spare: { adapter: pkcs11, driver: simulated, state: simulated/spare }\n`,
    );
    const { run: first } = await fixture.json('run', 'hsm-to-hsm.yaml', '--yes', '--device', 'target=spare');
    const second = await move(fixture);
    expect((await fixture.json('verify', '--all')).summary).toMatchObject({ same: 4 });
    fixture.write(fixture.devices, devices);
    const { code, stdout } = await fixture.keyferry('verify', '--all');
    expect([code, stdout]).toEqual([
      5,
      expect.stringMatching(new RegExp(`^2 keys .*\\nRun ${first} was not verified`)),
    ]);
    writeFileSync(join(fixture.dir, '.keyferry/runs', second, 'journal.db'), 'damaged');
    const damaged = await fixture.keyferry('verify', '--all', '--json');
    expect([damaged.code, JSON.parse(damaged.stdout)]).toMatchObject([
      5,
      { runs: [], unverified: [{ run: first }, { run: second }] },
    ]);
  });

  soakTest('works without a source that no longer exists', async () => {
    const fixture = await aFixtureWithKeys(['a', 'b']);
    for (const prefix of ['a', 'b']) await move(fixture, prefix);
    rmSync(join(fixture.dir, 'simulated/source'), { recursive: true });
    expect((await fixture.keyferry('verify', '--all')).code).toBe(5);
    expect((await fixture.json('verify', '--all', '--without', 'source')).summary).toMatchObject({
      same: 2,
      byRecord: 2,
    });
  });

  soakTest('asks for a PIN only once', async () => {
    const fixture = await aFixtureWithKeys(['a', 'b']);
    for (const prefix of ['a', 'b']) await move(fixture, prefix);
    const devices = readFileSync(join(fixture.dir, fixture.devices), 'utf8');
    fixture.write(fixture.devices, devices.replace('state: simulated/target', '$&\n    pin: { prompt: PIN }'));
    const terminal = aTerminal();
    terminal.type('1234\n');
    terminal.end();
    const shell = createShell(
      terminal.io,
      createInterrupts(() => undefined),
    );
    const places = ['-d', join(fixture.dir, fixture.devices), '--home', join(fixture.dir, '.keyferry')];
    await runCommandLine(['verify', '--all', '--json', ...places], shell);
    expect([shell.exitCode, terminal.asked()]).toEqual([0, 'PIN (pin of target): \n']);
  });
});
