/** The example adapter with a device that keeps less than it promises. */
import { mkdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { REPOSITORY } from '../support/cli/built-cli.ts';
import { MigrationFixture, simulated, work } from '../support/migration/migration-fixture.ts';

const shipped = (path: string): string => readFileSync(join(REPOSITORY, path), 'utf8');

async function withChanges(changes: Readonly<Record<string, string>>): Promise<MigrationFixture> {
  const target = '  target: { adapter: folder-vault, driver: folder, folder: vault, password: { env: PASSWORD } }\n';
  const adapters = 'adapters:\n  folder-vault: { file: ./adapter.mjs }\n';
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + target + adapters, { PASSWORD: 'sample' });
  mkdirSync(join(fixture.dir, 'node_modules'), { mode: 0o700 });
  symlinkSync(REPOSITORY, join(fixture.dir, 'node_modules/keyferry'));
  let code = shipped('examples/folder-vault/adapter.js');
  for (const [before, after] of Object.entries(changes)) {
    expect(code).toContain(before);
    code = code.replace(before, after);
  }
  fixture.write('adapter.mjs', code);
  await fixture.fill('payments-', 1);
  return fixture;
}

test('an import that has reported success is repeated neither by its run nor by a retry', async () => {
  const fixture = await withChanges({
    'await this.add(key, material);':
      "await this.add(key.label.startsWith('payments-') ? { ...key, id: crypto.randomBytes(8).toString('hex') } : key, material);",
  });
  for (const command of [
    ['run', 'to-hsm', '--yes'],
    ['retry', '--yes'],
    ['retry', '--yes'],
  ]) {
    expect(await fixture.json(1, ...command)).toMatchObject({ summary: { needsAttention: 1 } });
    expect((await fixture.keyferry('status', '--items', '--json')).stdout).toContain('A copy may exist on target');
    expect(await fixture.labels('target', 'key.class == "secret"')).toEqual(['payments-0001']);
  }
});

test('a retry counts the copy of an unanswered import for its run, so that a rollback deletes it', async () => {
  // While the file `trouble` exists, the device loses its reply to an import and cannot compare the new key.
  const failInTrouble = `if (key.label.startsWith('payments-') && existsSync(join(this.folder, '../trouble')))
    throw new KeyferryError('device-refused', 'The connection was lost.');`;
  const fixture = await withChanges({
    "import { join } from 'node:path';": "import { join } from 'node:path'; import { existsSync } from 'node:fs';",
    'await this.add(key, material);': `await this.add(key, material); ${failInTrouble}`,
    'async probe(key, method) {': `async probe(key, method) { ${failInTrouble}`,
  });
  fixture.write('trouble', '');
  // Without its stop-when, the run ends instead of pausing, so each retry begins a new generation.
  fixture.write('move.yaml', shipped('playbooks/to-hsm.yaml').replace(/^ *stop-when:.*\n/m, ''));
  expect(await fixture.json(1, 'run', 'move.yaml', '--yes')).toMatchObject({
    state: 'done',
    summary: { needsAttention: 1 },
  });
  expect(await fixture.json(1, 'retry', '--yes')).toMatchObject({ summary: { needsAttention: 1 } });
  rmSync(join(fixture.dir, 'trouble'));

  const { run, summary } = await fixture.json(0, 'retry', '--yes');
  expect(summary).toMatchObject({ migrated: 1, skipped: 0 });
  expect(await fixture.labels('target', 'key.class == "secret"')).toEqual(['payments-0001']);
  await fixture.json(0, 'rollback', String(run), '--yes');
  expect(await fixture.labels('target', 'key.class == "secret"')).toEqual([]);
});

test('migrate knows the copy that it has accepted without comparison, and no other key with its name', async () => {
  const fixture = await withChanges({
    "fingerprints: ['encrypt-ecb', 'public-key']": "fingerprints: ['mac', 'public-key']",
    "if (method !== 'encrypt-ecb') return null;": "if (key.type === 'aes') return null;",
  });
  fixture.write('to-hsm.yaml', shipped('playbooks/to-hsm.yaml').replace(/^title: .*/m, '$&\nverify: weak'));
  expect(work(await fixture.migrate(0))).toEqual({ move: 1 });
  expect(work(await fixture.migrate(0))).toEqual({});
  await fixture.migrate(3, '--home', 'another');
});

test('a plan warns if an adapter has only mac for AES keys, and does not declare that it works', async () => {
  const fixture = await withChanges({
    "fingerprints: ['encrypt-ecb', 'public-key']": "fingerprints: ['mac', 'public-key']",
    ', fingerprintsByType: BY_TYPE': '',
  });
  expect(await fixture.json(0, 'plan', 'to-hsm')).toMatchObject({
    items: [{ notes: [expect.stringContaining('does not declare whether it can compare aes keys')] }],
  });
});
