/**
 * Some playbooks handle keys in plaintext. Tests that the key bytes are only in the files that the operator named: not
 * in the output, plans, journals, reports or command lines, nor in files that a killed run leaves behind.
 */
import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { OBJECT_TYPE } from '../../../src/adapters/yubihsm/wire/objects.ts';
import { DeviceState } from '../../../src/simulators/yubihsm/device-state.ts';
import { lastJson } from '../../support/cli/built-cli.ts';
import { sized, soakTest } from '../../support/runner/sizes.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';
import { CanaryFixture } from '../../support/secrets/canary-fixture.ts';
import { type Canary, CanarySearch, filesBelow } from '../../support/secrets/canary-search.ts';
import { simulatedKeys } from '../../support/secrets/canary-simulated-keys.ts';
import { shipped } from '../../support/secrets/plaintext-fixture.ts';

function plaintextCanaries(): CanaryFixture {
  const dir = folderOfTest();
  const names = ['old', 'new', 'cluster'];
  const lines = names.map((name) => `  ${name}: { adapter: cloudhsm, driver: simulated, state: state/${name} }`);
  writeFileSync(join(dir, 'devices.yaml'), ['devices:', ...lines, ''].join('\n'), { mode: 0o600 });
  mkdirSync(join(dir, 'keys'), { mode: 0o700 });
  mkdirSync(join(dir, 'out'), { mode: 0o700 });
  return new CanaryFixture(dir);
}

/** Creates key files, and returns their names and bytes. */
function keyFiles(fixture: CanaryFixture, count: number): Canary[] {
  return Array.from({ length: count }, (_, index) => {
    const bytes = randomBytes([16, 24, 32][index % 3] ?? 32);
    writeFileSync(join(fixture.dir, 'keys', `${index}.key`), bytes, { mode: 0o600 });
    return { name: `key file ${index}`, bytes };
  });
}

const IMPORT = ['-i', 'files=keys/*.key'];
const ALLOWED = ['--yes', '--allow-plaintext'];

describe('keys in plaintext', () => {
  it('that come from files are only in these files and on the device', async () => {
    const fixture = plaintextCanaries();
    const canaries = keyFiles(fixture, 6);
    // This file is refused because of its length. The message says what the file seems to contain, but must not quote
    // it.
    const hex = randomBytes(20).toString('hex');
    writeFileSync(join(fixture.dir, 'keys', 'wrong.key'), hex, { mode: 0o600 });
    const search = new CanarySearch([...canaries, { name: 'refused', bytes: Buffer.from(hex) }]);
    const playbook = shipped('import-plaintext-key');
    await fixture.run(['plan', playbook, ...IMPORT]);
    await fixture.run(['plan', playbook, ...IMPORT, '--json', '--out', 'friday.plan']);
    expect((await fixture.run(['run', playbook, ...IMPORT, ...ALLOWED, '--json'])).code).toBe(3);
    rmSync(join(fixture.dir, 'keys', 'wrong.key'));
    const run = await fixture.run(['run', playbook, ...IMPORT, '-i', 'after=keep', ...ALLOWED, '--json']);
    expect(lastJson(run)).toMatchObject({ summary: { migrated: 6 } });
    for (const args of [
      ['status', '--items', '--json'],
      ['report', '--format', 'csv'],
      ['verify'],
      ['keys', 'cluster', '--json'],
    ])
      await fixture.run(args);
    expect(search.in(fixture.everything(['keys', 'state']))).toEqual([]);
    // Proves that the search works: it finds the keys where they should be.
    expect(search.in(fixture.everything(['state']))).toHaveLength(6);
    expect(search.in(fixture.everything(['keys']))).toHaveLength(6);
  });

  it('are only on the device after their files were shredded', async () => {
    const fixture = plaintextCanaries();
    const canaries = keyFiles(fixture, 3);
    const run = await fixture.run(['run', shipped('import-plaintext-key'), ...IMPORT, '-i', 'after=shred', ...ALLOWED]);
    expect(run.code, run.stderr).toBe(0);
    expect(new CanarySearch(canaries).in(fixture.everything(['state']))).toEqual([]);
    expect(readdirSync(join(fixture.dir, 'keys'))).toEqual([]);
  });

  it('that move between clusters are only on the clusters', async () => {
    const fixture = plaintextCanaries();
    await fixture.run(['simulator', 'fill', 'old', '--count', '3', '--prefix', 'payments-']);
    const run = await fixture.run(['run', shipped('cluster-to-cluster-plaintext'), ...ALLOWED, '--json']);
    expect(lastJson(run)).toMatchObject({ summary: { migrated: 3 } });
    const known = [...simulatedKeys(join(fixture.dir, 'state/old')), ...simulatedKeys(join(fixture.dir, 'state/new'))];
    // All keys that have ever existed here: the three keys, the canary, and the transit key that crossed in plaintext.
    expect(known.filter(({ name }) => name.startsWith('secret')).length).toBeGreaterThanOrEqual(5);
    expect(new CanarySearch(known).in(fixture.everything(['state']))).toEqual([]);
  });

  // CI has this kind of test in secrets.long.test.ts.
  soakTest('that move from a YubiHSM into KMS are only on the device and in KMS', async () => {
    const dir = folderOfTest();
    const quotas = '{ GetParametersForImport: 0, CreateKey: 0, ImportKeyMaterial: 0 }';
    writeFileSync(
      join(dir, 'devices.yaml'),
      [
        'devices:',
        '  token: { adapter: yubihsm, driver: simulated, state: state/token }',
        `  account: { adapter: kms, driver: simulated, region: eu-west-1, state: state/account, quotas: ${quotas} }`,
        '',
      ].join('\n'),
      { mode: 0o600 },
    );
    const fixture = new CanaryFixture(dir);
    const make = (label: string): string =>
      `  - { do: token.generate-key, with: { type: aes, bits: 256, label: ${label}, extractable: true } }\n`;
    const head = 'keyferry: 1\nplaybook: make-keys\ntitle: Make keys\ndevices: { token: yubihsm }\nprepare:\n';
    writeFileSync(join(dir, 'make.yaml'), head + make('payments-1') + make('payments-2'));
    expect((await fixture.run(['run', 'make.yaml', '--yes'])).code).toBe(0);
    for (const playbook of ['yubihsm-to-kms-symmetric', 'external-cmk']) {
      const named = [shipped(playbook), ...(playbook === 'external-cmk' ? ['-i', 'domains=1'] : [])];
      await fixture.run(['plan', ...named, '--json', '--out', `${playbook}.plan`]);
      const run = await fixture.run(['run', ...named, ...ALLOWED, '--json']);
      expect(lastJson(run), run.stderr).toMatchObject({ state: 'done', leftovers: [] });
      for (const args of [['status', '--items', '--json'], ['report', '--format', 'json'], ['verify']])
        await fixture.run(args);
    }
    const token = new DeviceState(join(dir, 'state/token'));
    const known = [...token.objects.values()]
      .filter(({ type }) => type === OBJECT_TYPE['symmetric-key'])
      .map(({ id, material }): Canary => ({ name: `key ${id}`, bytes: Uint8Array.from(material) }));
    token.close();
    // Two keys were moved. The third one was generated for the escrow.
    expect(known).toHaveLength(3);
    const search = new CanarySearch(known);
    expect(search.in(fixture.everything(['state']))).toEqual([]);
    const kept = search
      .in(filesBelow(join(dir, 'state')))
      .map(({ canary, where }) => `${canary} ${where.split('/')[0]}`);
    expect([...new Set(kept)]).toHaveLength(6);
  });

  it('are only in files with expected names after an export was killed', async () => {
    const fixture = plaintextCanaries();
    const count = sized(10, 40);
    await fixture.run(['simulator', 'fill', 'old', '--count', `${count}`, '--prefix', 'k']);
    writeFileSync(
      join(fixture.dir, 'export.yaml'),
      [
        'keyferry: 1',
        'playbook: export-in-clear',
        'title: Export keys in plaintext',
        'devices: { old: cloudhsm }',
        'keys: { from: old, where: key.class == "secret" }',
        'each:',
        '  - { id: clear, do: old.export-key, exposes: plaintext, with: { key: "${{ key }}" } }',
        '  - do: file.write-plaintext',
        '    exposes: plaintext',
        '    with: { path: "out/${{ key.label }}.key", data: "${{ steps.clear.material }}" }',
        '',
      ].join('\n'),
    );
    const signals = [{ signal: 'SIGKILL', kind: 'item', nth: 3 }] as const;
    expect((await fixture.start(['run', 'export.yaml', ...ALLOWED], { signals }).ended).signal).toBe('SIGKILL');
    const search = new CanarySearch(simulatedKeys(join(fixture.dir, 'state/old')));
    expect(search.in(fixture.everything(['state', 'out']))).toEqual([]);
    for (const name of readdirSync(join(fixture.dir, 'out'))) expect(name).toMatch(/^k\d{4}\.key(\.keyferry-part)?$/);
    const resumed = await fixture.run(['resume', '--json']);
    expect(lastJson(resumed), resumed.stderr).toMatchObject({ state: 'done', summary: { migrated: count } });
    expect(readdirSync(join(fixture.dir, 'out')).filter((name) => !/^k\d{4}\.key$/.test(name))).toEqual([]);
    expect(search.in(fixture.everything(['state', 'out']))).toEqual([]);
    expect(search.in(fixture.everything(['state']))).toHaveLength(count);
  });
});
