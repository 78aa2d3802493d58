/** Labels of any length and content become names of files, and a name that no file can have is blocked in the plan. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { filesToReencrypt, forCloudPackages, PlaybookFixture } from '../support/playbooks/playbook-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const LABELS = ['prod/db', '../up', '-rf', "a'$(b)", 'x'.repeat(5000), `${'y'.repeat(300)}/z`, 'ü'.repeat(125)];

/** A source with one key for each label, whose ids have 64 bytes. */
async function fixtureWith(action: string, args: object): Promise<PlaybookFixture> {
  const fixture = new PlaybookFixture();
  fixture.devices = 'devices.pkcs11.yaml';
  forCloudPackages(fixture);
  const prepare = LABELS.map((label, index) => ({
    do: `source.${action}`,
    with: { ...args, label, id: `0${index}`.repeat(64) },
  }));
  fixture.write('make.yaml', JSON.stringify({ keyferry: 1, playbook: 'make', devices: { source: 'pkcs11' }, prepare }));
  await fixture.json('run', 'make.yaml', '--yes');
  return fixture;
}

const AES = { type: 'aes', bits: 256, extractable: true };
const inputs = (values: object): string[] => Object.entries(values).flatMap((pair) => ['-i', pair.join('=')]);
const PACKAGE = { prefix: '', folder: 'packages', service: 'vault', destination: 't', wrapping_key: 'wrapping.pem' };
const written = (fixture: PlaybookFixture): string[] => readdirSync(join(fixture.dir, 'packages'));

test.each(everyNth(2, [false, true]))('every key gets a package in the folder itself (with_id: %s)', async (withId) => {
  const fixture = await fixtureWith('generate-key', AES);
  await fixture.json('run', 'hsm-to-cloud-package', '--yes', ...inputs({ ...PACKAGE, with_id: withId }));
  expect(written(fixture).filter((name) => /^[\w-]+\.(b64|upload\.sh)$/.test(name))).toHaveLength(2 * LABELS.length);
  if (!withId) expect(written(fixture)).toContain('prod-db.b64');
});

soakTest('every key gets a CSR', async () => {
  const fixture = await fixtureWith('generate-ec-key-pair', { purpose: 'signing', curve: 'P-256' });
  const values = { prefix: '', folder: 'packages', subject: 'CN=new', with_id: true };
  await fixture.json('run', 'replace-signing-keys', '--yes', ...inputs(values));
  expect(written(fixture).filter((name) => /^[\w-]+\.csr$/.test(name))).toHaveLength(LABELS.length);
});

test('a playbook that names files by the label itself writes those that can exist', async () => {
  const fixture = await fixtureWith('generate-key', AES);
  const playbook = readFileSync(join(fixture.dir, 'hsm-to-cloud-package.yaml'), 'utf8');
  fixture.write('own.yaml', playbook.replace(': key.file_name }}', ": key.label.split('..').join('') }}"));
  const plan = await fixture.keyferry('plan', 'own.yaml', '--items', ...inputs(PACKAGE));
  expect(plan).toMatchObject({ code: 3, stdout: expect.stringContaining('file systems allow 255') });
  const run = await fixture.json('run', 'own.yaml', '--yes', '--skip-blocked', ...inputs(PACKAGE));
  expect(run).toMatchObject({ state: 'done', summary: { migrated: 3, failed: 0 } });
});

test('a key in plaintext can have a file name of 255 bytes', async () => {
  const fixture = await fixtureWith('generate-key', AES);
  const each = [
    { id: 'clear', do: 'source.export-key', exposes: 'plaintext', with: { key: `\${{ key }}` } },
    {
      do: 'file.write-plaintext',
      exposes: 'plaintext',
      with: { path: `packages/\${{ key.label }}.data`, data: `\${{ steps.clear.material }}` },
    },
  ];
  const keys = { from: 'source', where: '!key.label.startsWith("..")' };
  fixture.write(
    'own.yaml',
    JSON.stringify({ keyferry: 1, playbook: 'own', devices: { source: 'pkcs11' }, keys, each }),
  );
  await fixture.json('run', 'own.yaml', '--yes', '--skip-blocked', '--allow-plaintext');
  expect(written(fixture).sort()).toEqual(['-rf.data', "a'$(b).data", `${'ü'.repeat(125)}.data`]);
});

test('a file is re-encrypted only if its name leaves room for the files beside it', async () => {
  const fixture = new PlaybookFixture();
  const files = await filesToReencrypt(fixture);
  const [key = ''] = files.keys.keys();
  for (const length of [224, 225]) files.add('n'.repeat(length), 'aes-cbc', Buffer.alloc(100), { key });
  files.writeManifest();
  const options = ['--yes', '--skip-blocked', '--allow-plaintext', '-i', 'manifest=files.csv'];
  const run = await fixture.json('run', 'reencrypt-data', ...options);
  expect(run).toMatchObject({ state: 'done', summary: { migrated: 3, skipped: 1, failed: 0 } });
});
