/**
 * Tests playbooks/cluster-to-cluster-plaintext.yaml, and the export to a file. One key passes through this computer in
 * plaintext, and must leave no trace.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { lastJson } from '../../support/cli/built-cli.ts';
import {
  materials,
  type PlaintextFixture,
  plaintextFixture,
  shipped,
} from '../../support/secrets/plaintext-fixture.ts';

const PLAYBOOK = shipped('cluster-to-cluster-plaintext');

const errorOf = (stderr: string): unknown => JSON.parse(stderr.trim().split('\n').at(-1) ?? '{}').error;

async function clusters(): Promise<PlaintextFixture> {
  const fixture = plaintextFixture({ old: '', new: '' });
  await fixture.run(
    'simulator',
    'fill',
    'old',
    '--prefix',
    'payments-',
    '--count',
    '5',
    '--nonextractable-share',
    '0.4',
  );
  return fixture;
}

describe('cluster-to-cluster-plaintext', () => {
  it('moves the extractable keys, and leaves no transit key on either side', async () => {
    const fixture = await clusters();
    const before = fixture.seen('old');
    const run = await fixture.run('run', PLAYBOOK, '--yes', '--allow-plaintext', '--json');
    expect(run.code, run.stderr).toBe(0);
    expect(lastJson(run)).toMatchObject({
      state: 'done',
      summary: { total: 5, migrated: 3, skipped: 2 },
      leftovers: [],
    });
    expect(materials(fixture.seen('new'))).toEqual(materials(before.filter(({ extractable }) => extractable)));
    expect(materials(fixture.seen('old'))).toEqual(materials(before));
    const there = (await fixture.keys('old')).map(({ label, kcv }) => `${label}/${kcv}`);
    for (const { label, kcv } of await fixture.keys('new')) expect(there).toContain(`${label}/${kcv}`);
  });

  it('does nothing without --allow-plaintext', async () => {
    const fixture = await clusters();
    const before = materials(fixture.seen('old'));
    const run = await fixture.run('run', PLAYBOOK, '--yes', '--json');
    expect(run.code).toBe(2);
    expect(errorOf(run.stderr)).toMatchObject({ code: 'plaintext-not-allowed' });
    expect(materials(fixture.seen('old'))).toEqual(before);
    expect(await fixture.keys('new')).toEqual([]);
  });
});

const EXPORT = `keyferry: 1
playbook: export-in-clear
title: Export keys in plaintext
devices: { old: cloudhsm }
keys:
  from: old
  where: key.class == "secret"
each:
  - id: clear
    do: old.export-key
    exposes: plaintext
    with: { key: "\${{ key }}" }
  - do: file.write-plaintext
    exposes: plaintext
    with: { path: "out/\${{ key.label }}.key", data: "\${{ steps.clear.material }}" }
policy: { stop-when: failed > 0 }
`;

async function exporting(playbook = EXPORT): Promise<PlaintextFixture> {
  const fixture = plaintextFixture({ old: '' });
  await fixture.run('simulator', 'fill', 'old', '--prefix', 'k', '--count', '3');
  writeFileSync(join(fixture.dir, 'export.yaml'), playbook);
  mkdirSync(join(fixture.dir, 'out'), { mode: 0o700 });
  return fixture;
}

describe('export-key and file.write-plaintext', () => {
  it('write each key completely, for the owner only', async () => {
    const fixture = await exporting();
    const run = await fixture.run('run', 'export.yaml', '--yes', '--allow-plaintext', '--json');
    expect(run.code, run.stderr).toBe(0);
    for (const { label, material } of fixture.seen('old')) {
      const path = join(fixture.dir, 'out', `${label}.key`);
      expect(readFileSync(path).toString('hex')).toBe(material);
      expect(statSync(path).mode & 0o777).toBe(0o600);
    }
    expect(readdirSync(join(fixture.dir, 'out'))).toHaveLength(3);
  });

  it('never replace a file, and name the files that an interrupted run has left', async () => {
    const fixture = await exporting();
    const [first, second] = fixture
      .seen('old')
      .map(({ label }) => label)
      .sort();
    writeFileSync(join(fixture.dir, 'out', `${first}.key`), 'mine');
    writeFileSync(join(fixture.dir, 'out', `${second}.key.keyferry-part`), randomBytes(11));
    const plan = await fixture.run('plan', 'export.yaml', '--json');
    expect(plan.code).toBe(3);
    const items = (
      JSON.parse(plan.stdout) as { items: { label: string; action: string; reason: string; notes?: string[] }[] }
    ).items;
    expect(items.find(({ label }) => label === first)).toMatchObject({
      action: 'block',
      reason: expect.stringContaining('already exists, and keyferry never replaces it'),
    });
    const shown = await fixture.run('plan', 'export.yaml', '--items');
    expect(`${plan.stdout}${shown.stdout}`).toContain('keyferry-part');
    expect(readFileSync(join(fixture.dir, 'out', `${first}.key`), 'utf8')).toBe('mine');
  });

  it('name the files with keys in plaintext if a later step fails', async () => {
    const later = `  - do: file.write\n    with: { path: "out/\${{ key.label }}.again", data: "\${{ steps.clear.material }}" }\n`;
    const fixture = await exporting(EXPORT.replace('policy:', `${later}policy:`));
    const run = await fixture.run('run', 'export.yaml', '--yes', '--allow-plaintext', '--json');
    expect(run.code).toBe(1);
    const { leftovers } = lastJson(run) as { leftovers: { object: string; reason: string }[] };
    expect(leftovers.map(({ object }) => object).sort()).toEqual(
      readdirSync(join(fixture.dir, 'out')).map((file) => `out/${file}`),
    );
    expect(leftovers[0]?.reason).toContain('a key in plaintext');
  });

  it('refuse a key that is not extractable, and file.write refuses a key in plaintext', async () => {
    const fixture = await exporting(EXPORT.replace('file.write-plaintext\n    exposes: plaintext', 'file.write'));
    const run = await fixture.run('run', 'export.yaml', '--yes', '--allow-plaintext', '--json');
    expect(run.code).toBe(1);
    expect(readdirSync(join(fixture.dir, 'out'))).toEqual([]);
    await fixture.run('simulator', 'fill', 'old', '--prefix', 'stuck', '--count', '1', '--nonextractable-share', '1');
    writeFileSync(join(fixture.dir, 'export.yaml'), EXPORT);
    const plan = await fixture.run('plan', 'export.yaml', '--json');
    expect(plan.code).toBe(3);
    const { items } = JSON.parse(plan.stdout) as { items: { label: string; reason: string }[] };
    expect(items.find(({ label }) => label.startsWith('stuck'))?.reason).toContain('not extractable');
    expect(existsSync(join(fixture.dir, 'out', 'stuck0001.key'))).toBe(false);
  });
});
