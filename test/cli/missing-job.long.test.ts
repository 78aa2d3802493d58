/** A package that lacks the adapter for files still moves keys, but never clears a key that files may need. */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { REPOSITORY } from '../support/built-cli.ts';
import { MANIFEST, OLD_KEY, STATED, withListedFiles } from '../support/listed-data.ts';
import { MigrationFixture } from '../support/migration-fixture.ts';

const DESTROY = `keyferry: 1
playbook: destroy
devices: { source: pkcs11 }
keys: { from: source }
each:
  - do: source.delete-key
    with: { key: "\${{ key }}" }
`;

const damaged = mkdtempSync(join(tmpdir(), 'keyferry-damaged-'));
afterAll(() => rmSync(damaged, { recursive: true, force: true }));
beforeAll(() => {
  for (const name of ['node_modules', 'package.json', 'playbooks'])
    symlinkSync(join(REPOSITORY, name), join(damaged, name));
  cpSync(join(REPOSITORY, 'dist'), join(damaged, 'dist'), { recursive: true });
  rmSync(join(damaged, 'dist/adapters/files'), { recursive: true });
});

function runDamaged({ dir }: MigrationFixture, args: readonly string[]): { code: number | null; output: string } {
  const command = [join(damaged, 'dist/main.js'), ...args];
  const { status, stdout, stderr } = spawnSync(process.execPath, command, { cwd: dir, encoding: 'utf8' });
  return { code: status, output: stdout + stderr };
}

async function expectRefusals(fixture: MigrationFixture): Promise<void> {
  fixture.write('destroy.yaml', DESTROY);
  // The complete package keeps the key because of the files.
  const { stdout, stderr } = await fixture.keyferry('run', 'destroy.yaml', '--yes');
  expect((stdout + stderr).replace(/\s+/g, ' ')).toContain('a.bin still needs it');
  for (const args of [
    ['check'],
    ['retire', '--step', '1', '--yes'],
    ['run', 'destroy.yaml', '--yes'],
    ['run', 'destroy.yaml', '--yes', '--override', 'the files are obsolete, says Anna Berg'],
  ]) {
    const { code, output } = runDamaged(fixture, [...args, '--json']);
    expect([args, code], output).toEqual([args, 8]);
    expect(output).toContain('"package-unloadable"');
    expect(output).toContain('adapters/files');
  }
  expect(await fixture.labels('source', 'key.encrypt && key.decrypt')).toEqual([OLD_KEY]);
}

test('the key stays if only migration.yaml names its files', async () => {
  await expectRefusals(await withListedFiles());
});

test('the key stays if only a stored run names its files', async () => {
  const fixture = await withListedFiles();
  fixture.describe(STATED);
  await fixture.migrate(0);
  await fixture.json(0, 'run', 'reencrypt-data', '-i', `manifest=${MANIFEST}`, '--allow-plaintext', '--yes');
  await expectRefusals(fixture);
});

test('keys without files still move', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('payments-', 2);
  const { code, output } = runDamaged(fixture, ['migrate', '--yes']);
  expect(code, output).toBe(0);
  expect(await fixture.labels('target')).toEqual(['payments-0001', 'payments-0002']);
});
