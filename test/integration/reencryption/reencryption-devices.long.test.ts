/**
 * Re-encryption for a device with limits, a CloudHSM cluster: it takes about 16 KB in one call, and chooses the IV for
 * AES-GCM itself.
 */
import { createDecipheriv, createHash, randomBytes } from 'node:crypto';
import { truncateSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { filesUnder, PlaybookFixture, REENCRYPTING } from '../../support/playbooks/playbook-fixture.ts';

const DEVICES = `devices:
  source: { adapter: pkcs11, driver: simulated, state: simulated/source }
  target: { adapter: cloudhsm, driver: simulated, state: simulated/target }
`;
const KEYS = `keyferry: 1
playbook: make-keys
title: Make keys
devices: { source: pkcs11 }
prepare:
  - { do: source.generate-key, with: { type: aes, bits: 256, label: payments-aes } }
  - { do: source.generate-key, with: { type: des3, bits: 192, label: payments-3des } }
`;

it('re-encryption passes CBC files in pieces, takes the IV of the device for GCM, and names too large files', async () => {
  const fixture = new PlaybookFixture();
  fixture.write('devices.yaml', DEVICES);
  fixture.write('make-keys.yaml', KEYS);
  await fixture.json('run', 'make-keys.yaml', '--yes');
  await fixture.json('run', 'replace-keys.yaml', '--yes', '-i', 'type=aes-256');
  const files = filesUnder(fixture);
  files.add('pieces', 'aes-cbc', randomBytes(100_000), { key: 'payments-aes' });
  files.add('small', 'aes-gcm', randomBytes(16_196), { key: 'payments-aes' });
  // An AES key has taken the place of the 3DES key, so the cipher changes with it.
  files.add('old-cipher', 'des3-cbc', randomBytes(50_001), { key: 'payments-3des' });
  files.writeManifest('files.csv');
  await fixture.run('reencrypt-data.yaml', ...REENCRYPTING);
  const commit = await fixture.keyferry('run', 'commit-data.yaml', '--yes', '-i', 'manifest=files.csv');
  expect(commit.stderr).toMatch(/IVs of the files are in .*files\.csv\.new\n/);
  expect(files.wrongFiles('files.csv.new')).toEqual([]);

  files.clear();
  files.add('large', 'aes-gcm', randomBytes(16_197), { key: 'payments-aes' });
  files.writeManifest('large.csv');
  const plan = await fixture.keyferry('plan', 'reencrypt-data.yaml', '--json', '-i', 'manifest=large.csv');
  expect(plan.code).toBe(3);
  expect(JSON.parse(plan.stdout).items).toMatchObject([
    {
      label: 'large',
      action: 'block',
      reason: 'large.csv:2: target accepts at most 16,196 bytes of aes-gcm in one call',
    },
  ]);
});

it('a file that begins with its IV gets a result that begins with the new IV', async () => {
  const fixture = new PlaybookFixture();
  fixture.write('devices.yaml', DEVICES);
  fixture.write('make-keys.yaml', KEYS);
  await fixture.json('run', 'make-keys.yaml', '--yes');
  await fixture.json('run', 'replace-keys.yaml', '--yes');
  const files = filesUnder(fixture);
  const content = randomBytes(1_048_576);
  const row = { key: 'payments-aes', sha256: createHash('sha256').update(content).digest('hex') };
  files.add('pieces', 'aes-cbc', content, row, true);
  files.add('gcm', 'aes-gcm', randomBytes(1000), { key: 'payments-aes' }, true);
  files.add('3des', 'des3-cbc', Buffer.from('Dear customer, '.repeat(20)), { key: 'payments-3des' }, true);
  files.writeManifest('files.csv');
  await fixture.run('reencrypt-data.yaml', ...REENCRYPTING);
  expect((await fixture.keyferry('verify')).code).toBe(0);
  await fixture.json('run', 'commit-data.yaml', '--yes', '-i', 'manifest=files.csv');
  expect(files.wrongFiles('files.csv.new')).toEqual([]);
  expect((await fixture.keyferry('verify')).code).toBe(0);
});

it('re-encryption distinguishes readable content from the possible result of a wrong key', async () => {
  const fixture = new PlaybookFixture();
  fixture.write('devices.yaml', DEVICES);
  fixture.write('make-keys.yaml', KEYS);
  await fixture.json('run', 'make-keys.yaml', '--yes');
  await fixture.json('run', 'replace-keys.yaml', '--yes');
  const files = filesUnder(fixture);
  files.add('letter', 'aes-cbc', Buffer.from('Dear customer, '.repeat(20)), { key: 'payments-aes' });
  // After a decryption with a wrong key, about 1 of 256 files happens to end with valid padding.
  const key = files.keys.get('payments-aes')?.old ?? Buffer.alloc(0);
  const iv = Buffer.alloc(16);
  for (let file = randomBytes(4096); ; file = randomBytes(4096)) {
    const decipher = createDecipheriv('aes-256-cbc', key, iv).setAutoPadding(false);
    if (decipher.update(file).at(-1) !== 1) continue;
    fixture.write('stranger', file);
    break;
  }
  const stranger = { path: 'stranger', key: 'payments-aes', algorithm: 'aes-cbc', iv: iv.toString('hex') };
  files.writeManifest('files.csv', [stranger]);
  await fixture.run('reencrypt-data.yaml', ...REENCRYPTING);
  const lines = (await fixture.keyferry('status', '--items', '--json')).stdout.trim().split('\n').slice(0, -1);
  expect(lines.map((line) => JSON.parse(line).verification)).toEqual([
    { method: 'readable', strength: 'weak', result: 'same' },
    { method: 'not authenticated', strength: 'none', result: 'not-compared' },
  ]);
  // A sparse file needs no disk space itself, but its result does.
  fixture.write('huge', '');
  truncateSync(join(fixture.dir, 'huge'), 2 ** 43);
  // An IV of zeros would be found inside this file.
  files.writeManifest('huge.csv', [{ ...stranger, path: 'huge', iv: '01'.repeat(16) }]);
  const { warnings } = await fixture.json('plan', 'reencrypt-data.yaml', '-i', 'manifest=huge.csv');
  expect(warnings).toContainEqual(
    expect.stringMatching(/^the results need 8,796,093,022,208 bytes on the disk of .* less room$/),
  );
});
