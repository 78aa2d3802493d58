/**
 * Runs playbooks/cluster-to-cluster.yaml on two simulated clusters. The keys move under a transit key. The transit key
 * itself is transferred with RSA-OAEP, and is deleted at the end.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { lastJson } from '../../support/cli/built-cli.ts';
import { changed } from '../../support/engine/engine-harness.ts';
import {
  materials,
  type PlaintextFixture,
  plaintextFixture,
  shipped,
} from '../../support/secrets/plaintext-fixture.ts';

const PLAYBOOK = shipped('cluster-to-cluster');

async function clusters(count = 6): Promise<PlaintextFixture> {
  const fixture = plaintextFixture({ old: '', new: '' });
  const fill = ['simulator', 'fill', 'old', '--prefix', 'payments-'];
  await fixture.run(...fill, '--count', String(count), '--nonextractable-share', '0.34');
  await fixture.run(...fill, '--count', '2', '--type', 'des3', '--prefix', 'payments-des-');
  await fixture.run(...fill, '--count', '1', '--prefix', 'other-');
  return fixture;
}

describe('cluster-to-cluster', () => {
  it('moves all extractable keys, names the others, and leaves no wrapping key on either side', async () => {
    const fixture = await clusters();
    const before = fixture.seen('old');
    const run = await fixture.run('run', PLAYBOOK, '--yes', '--json');
    expect(run.code, run.stderr).toBe(0);
    expect(lastJson(run)).toMatchObject({ state: 'done', summary: { total: 8, migrated: 6, skipped: 2, failed: 0 } });

    const arrived = fixture.seen('new');
    const movable = before.filter(({ extractable }) => extractable);
    expect(materials(arrived)).toEqual(materials(movable, 'payments-'));
    expect(arrived.every((key) => key.extractable && key.sensitive)).toBe(true);
    expect(materials(fixture.seen('old'))).toEqual(materials(before));
    const kcvs = (keys: readonly { label: string; kcv: string | null }[]) =>
      keys.map(({ label, kcv }) => `${label}/${kcv}`);
    const there = kcvs(await fixture.keys('old'));
    expect(kcvs(await fixture.keys('new')).filter((kcv) => !there.includes(kcv))).toEqual([]);
  });

  it('moves nothing in a second run', async () => {
    const fixture = await clusters(3);
    expect((await fixture.run('run', PLAYBOOK, '--yes', '--json')).code).toBe(0);
    const arrived = materials(fixture.seen('new'));
    const again = await fixture.run('run', PLAYBOOK, '--yes', '--json');
    expect(lastJson(again)).toMatchObject({ summary: { migrated: 0, failed: 0 } });
    expect(materials(fixture.seen('new'))).toEqual(arrived);
  });

  it('stops before the first key if the transit keys differ, and deletes both transit keys', async () => {
    const fixture = await clusters(2);
    // Another key takes the place of the copied transit key. The check before the first wrap must notice it.
    const text = readFileSync(PLAYBOOK, 'utf8');
    const stranger =
      '  - id: stranger\n    do: new.generate-key\n    with: { type: aes, bits: 256, purpose: wrapping, label: stranger }\n';
    let swapped = changed(text, /\n#[^\n]*\ncanary:/, `${stranger}$&`);
    swapped = changed(
      swapped,
      `unwrapping-key: "\${{ steps.twin.key }}"`,
      `unwrapping-key: "\${{ steps.stranger.key }}"`,
    );
    swapped = changed(
      swapped,
      '\nfinally:\n',
      `\nfinally:\n  - do: new.delete-key\n    with: { key: "\${{ steps.stranger.key }}" }\n`,
    );
    writeFileSync(join(fixture.dir, 'swapped.yaml'), swapped);
    const run = await fixture.run('run', 'swapped.yaml', '--yes', '--json');
    expect(JSON.parse(run.stderr.trim().split('\n').at(-1) ?? '{}').error).toMatchObject({
      code: 'wrapping-key-swapped',
    });
    expect(run.code).not.toBe(0);
    expect(fixture.seen('new')).toEqual([]);
    expect(fixture.seen('old').filter(({ label }) => label.startsWith('transit'))).toEqual([]);
  });
});
