/** A package that lacks the file of a job still moves keys, but never clears a key whose proof needs that job. */

import { spawnSync } from 'node:child_process';
import { createCipheriv } from 'node:crypto';
import { cpSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { basename, join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { REPOSITORY } from '../support/cli/built-cli.ts';
import { joinedFileOf } from '../support/cli/joined-files.mjs';
import { MANIFEST, OLD_KEY, STATED, withListedFiles } from '../support/files/listed-data.ts';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';
import { filesUnder } from '../support/playbooks/playbook-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';
import { folderOfFile } from '../support/runner/test-folders.ts';

const DESTROY = `keyferry: 1
playbook: destroy
devices: { source: pkcs11 }
keys: { from: source }
each:
  - do: source.delete-key
    with: { key: "\${{ key }}" }
`;

const fileOf = (module: string): string => `joined/${basename(joinedFileOf(`dist/${module}`).pathname)}`;
const FILES = fileOf('adapters/files/adapter.js');
const PKCS11_JOBS = fileOf('adapters/pkcs11/jobs/jobs.js');

const packages = folderOfFile();
beforeAll(() => {
  for (const job of [FILES, PKCS11_JOBS]) {
    cpSync(join(REPOSITORY, 'dist'), join(packages, job, 'dist'), { recursive: true });
    for (const name of ['node_modules', 'package.json', 'playbooks'])
      symlinkSync(join(REPOSITORY, name), join(packages, job, name));
    rmSync(join(packages, job, 'dist', job), { recursive: true });
  }
});

function runWithout(job: string, { dir }: MigrationFixture, args: readonly string[]) {
  const command = [join(packages, job, 'dist/main.js'), ...args];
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
    ['run', 'destroy.yaml', '--yes', '--override', 'the files are obsolete, says Security office'],
  ]) {
    const { code, output } = runWithout(FILES, fixture, [...args, '--json']);
    expect([args, code], output).toEqual([args, 8]);
    expect(output).toContain('"package-unloadable"');
    expect(output).toContain(FILES);
  }
  expect(await fixture.labels('source', 'key.encrypt && key.decrypt')).toEqual([OLD_KEY]);
}

test('the key stays if only migration.yaml names its files', async () => {
  await expectRefusals(await withListedFiles());
});

// CI has this protection in the test above.
soakTest('the key stays if only a stored run names its files', async () => {
  const fixture = await withListedFiles();
  fixture.describe(STATED);
  await fixture.migrate(0);
  await fixture.json(0, 'run', 'reencrypt-data', '-i', `manifest=${MANIFEST}`, '--allow-plaintext', '--yes');
  await expectRefusals(fixture);
});

// CI has this protection in the first test.
soakTest('the key stays if its successor must decrypt a file, and the device cannot load its jobs', async () => {
  const fixture = await withListedFiles();
  await fixture.migrate(0, '--allow-plaintext', '--cut-over');
  // An application writes the file again, so no record shows which key reads it.
  const iv = /^a\.bin,.*?,aes-cbc,(?:0x)?(\w+)/m.exec(readFileSync(join(fixture.dir, `${MANIFEST}.new`), 'utf8'))?.[1];
  const key = filesUnder(fixture).keys.get(OLD_KEY)?.new ?? '';
  const cipher = createCipheriv('aes-256-cbc', key, Buffer.from(iv ?? '', 'hex'));
  fixture.write(
    'data/a.bin',
    Buffer.concat([cipher.update('A later version of this file. '.repeat(9)), cipher.final()]),
  );
  fixture.write('destroy.yaml', DESTROY);
  await fixture.json(0, 'check');
  for (const args of [['check'], ['retire', '--step', '1', '--yes'], ['run', 'destroy.yaml', '--yes']]) {
    const { code, output } = runWithout(PKCS11_JOBS, fixture, args);
    expect(code, output).toBeGreaterThan(1);
    expect(output).toContain(PKCS11_JOBS);
  }
  expect(await fixture.labels('source', 'key.encrypt && key.decrypt')).toEqual([OLD_KEY]);
});

test.each(everyNth(2, [FILES, PKCS11_JOBS]))('exportable keys still move without %s', async (job) => {
  const fixture = new MigrationFixture();
  await fixture.fill('payments-', 2);
  const { code, output } = runWithout(job, fixture, ['migrate', '--yes']);
  expect(code, output).toBe(0);
  expect(await fixture.labels('target')).toEqual(['payments-0001', 'payments-0002']);
});
