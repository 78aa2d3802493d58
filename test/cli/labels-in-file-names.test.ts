/** Labels of any length and content become names of files, and a name that no file can have is blocked in the plan. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { filesToReencrypt, forCloudPackages, PlaybookSite } from '../support/playbook-site.ts';

const LABELS = ['prod/db', '../up', '-rf', "a'$(b)", 'x'.repeat(5000), `${'y'.repeat(300)}/z`, 'ü'.repeat(125)];

/** A source with one key for each label, whose ids have 64 bytes. */
async function siteWith(action: string, args: object): Promise<PlaybookSite> {
  const site = new PlaybookSite();
  site.devices = 'devices.pkcs11.yaml';
  forCloudPackages(site);
  const prepare = LABELS.map((label, index) => ({
    do: `source.${action}`,
    with: { ...args, label, id: `0${index}`.repeat(64) },
  }));
  site.write('make.yaml', JSON.stringify({ keyferry: 1, playbook: 'make', devices: { source: 'pkcs11' }, prepare }));
  await site.json('run', 'make.yaml', '--yes');
  return site;
}

const AES = { type: 'aes', bits: 256, extractable: true };
const inputs = (values: object): string[] => Object.entries(values).flatMap((pair) => ['-i', pair.join('=')]);
const PACKAGE = { prefix: '', folder: 'packages', service: 'vault', destination: 't', wrapping_key: 'wrapping.pem' };
const written = (site: PlaybookSite): string[] => readdirSync(join(site.dir, 'packages'));

test.each([false, true])('every key gets a package in the folder itself (with_id: %s)', async (withId) => {
  const site = await siteWith('generate-key', AES);
  await site.json('run', 'hsm-to-cloud-package', '--yes', ...inputs({ ...PACKAGE, with_id: withId }));
  expect(written(site).filter((name) => /^[\w-]+\.(b64|upload\.sh)$/.test(name))).toHaveLength(2 * LABELS.length);
  if (!withId) expect(written(site)).toContain('prod-db.b64');
});

test('every key gets a certificate request', async () => {
  const site = await siteWith('generate-ec-key-pair', { purpose: 'signing', curve: 'P-256' });
  const values = { prefix: '', folder: 'packages', subject: 'CN=new', with_id: true };
  await site.json('run', 'replace-signing-keys', '--yes', ...inputs(values));
  expect(written(site).filter((name) => /^[\w-]+\.csr$/.test(name))).toHaveLength(LABELS.length);
});

test('a playbook that names files by the label itself writes those that can exist', async () => {
  const site = await siteWith('generate-key', AES);
  const playbook = readFileSync(join(site.dir, 'hsm-to-cloud-package.yaml'), 'utf8');
  site.write('own.yaml', playbook.replace(': key.file_name }}', ": key.label.split('..').join('') }}"));
  const plan = await site.keyferry('plan', 'own.yaml', '--items', ...inputs(PACKAGE));
  expect(plan).toMatchObject({ code: 3, stdout: expect.stringContaining('file systems allow 255') });
  const run = await site.json('run', 'own.yaml', '--yes', '--skip-blocked', ...inputs(PACKAGE));
  expect(run).toMatchObject({ state: 'done', summary: { migrated: 3, failed: 0 } });
});

test('a key in plaintext can have a file name of 255 bytes', async () => {
  const site = await siteWith('generate-key', AES);
  const each = [
    { id: 'clear', do: 'source.export-key', exposes: 'plaintext', with: { key: `\${{ key }}` } },
    {
      do: 'file.write-plaintext',
      exposes: 'plaintext',
      with: { path: `packages/\${{ key.label }}.data`, data: `\${{ steps.clear.material }}` },
    },
  ];
  const keys = { from: 'source', where: '!key.label.startsWith("..")' };
  site.write('own.yaml', JSON.stringify({ keyferry: 1, playbook: 'own', devices: { source: 'pkcs11' }, keys, each }));
  await site.json('run', 'own.yaml', '--yes', '--skip-blocked', '--allow-plaintext');
  expect(written(site).sort()).toEqual(['-rf.data', "a'$(b).data", `${'ü'.repeat(125)}.data`]);
});

test('a file is re-encrypted only if its name leaves room for the files beside it', async () => {
  const site = new PlaybookSite();
  const files = await filesToReencrypt(site);
  const [key = ''] = files.keys.keys();
  for (const length of [224, 225]) files.add('n'.repeat(length), 'aes-cbc', Buffer.alloc(100), { key });
  files.writeManifest();
  const options = ['--yes', '--skip-blocked', '--allow-plaintext', '-i', 'manifest=files.csv'];
  const run = await site.json('run', 'reencrypt-data', ...options);
  expect(run).toMatchObject({ state: 'done', summary: { migrated: 3, skipped: 1, failed: 0 } });
});
