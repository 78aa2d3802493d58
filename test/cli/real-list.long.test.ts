/** A migration with a list, waves and new names reaches its end, and every object has a line on the way. */
import { X509Certificate } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { CheckDocument } from '../../src/operations/report/documents.ts';
import { storeInHsm } from '../sequences/device-keys.ts';
import { MigrationFixture, trusting, waits, work } from '../support/migration/migration-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';

const QUICK = 'inputs: { wrapping_bits: 2048 }';
const ALL = ['--allow-plaintext', '--cut-over'];

const read = ({ dir }: MigrationFixture, name: string): string => readFileSync(join(dir, name), 'utf8');

async function withDataObject(label: string): Promise<MigrationFixture> {
  const fixture = new MigrationFixture();
  await fixture.fill('key-', 2);
  await storeInHsm(join(fixture.dir, 'simulated/source'), label, Buffer.from('active=key-0001'));
  return fixture;
}

test('an object that no list names is named, and moves with its wave once it has a row', async () => {
  const fixture = await withDataObject('config');
  fixture.describe(`keys: keys.csv\n${QUICK}`);
  fixture.write('keys.csv', 'label,wave\nkey-0001,pilot\nkey-0002,rest\n');
  const { unlisted } = await fixture.migrate(0, '--wave', 'pilot', ...ALL);
  expect(unlisted).toEqual({ count: 1, text: expect.stringMatching(/\(config\).* keys\.csv.* disposition "leave"/) });

  fixture.write('keys.csv', 'label,wave\nkey-0001,pilot\nkey-0002,rest\nconfig,rest\n');
  const pilot = await fixture.migrate(0, '--wave', 'pilot', ...ALL);
  expect([work(pilot), pilot.unlisted]).toEqual([{}, undefined]);
  await fixture.json(0, 'migrate', '--wave', 'rest', '--out', 'rest.plan');
  const rest = await fixture.migrate(4, 'rest.plan');
  expect([waits(rest), rest.unlisted]).toEqual([['plaintext'], undefined]);
  expect(await fixture.migrate(0, 'rest.plan', ...ALL)).toMatchObject({ check: { canGo: true } });
  expect(work(await fixture.retire(0, 1))).toEqual({ 'retire-1': 2 });
});

test('check writes the open objects as a list for leave, which counts only with decisions', async () => {
  const fixture = await withDataObject('=config, old');
  await fixture.json(5, 'check', '--write-leave', 'open.csv');
  const written = read(fixture, 'open.csv');
  expect(written.split('\r\n')).toHaveLength(5);
  await fixture.json(2, 'check', '--leave', 'open.csv');
  fixture.write('open.csv', written.replaceAll(/,,,(?=aes|data)/g, ',Security office,not in use,'));
  await fixture.json(2, 'check', '--write-leave', 'open.csv');
  expect(await fixture.json(0, 'check', '--leave', 'open.csv')).toMatchObject({ counts: { 'left-behind': 3 } });
});

// CI has this protection in "the destruction leaves a key alone for which only another owner has spoken".
soakTest('a wave has the files of its keys, and each owner speaks only for their own keys', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('key-', 2, { isExportable: false });
  await fixture.json(0, 'simulator', 'encrypt', 'source', '--count', '2', '--dir', 'data');
  fixture.describe('keys: keys.csv\ndata: data/files.csv');
  const list = (first: string, second: string): void =>
    fixture.write(
      'keys.csv',
      `label,new-label,wave,Elsewhere\nkey-0001,one,pilot,${first}\nkey-0002,two,rest,${second}\n`,
    );
  list('none', 'tbd');
  await fixture.json(0, 'migrate', '--wave', 'pilot', '--out', 'pilot.plan');
  const pilot = await fixture.migrate(0, 'pilot.plan', ...ALL);
  expect([work(pilot), pilot.unlisted]).toEqual([{ replace: 1, data: 1, 'cut-over': 1 }, undefined]);
  expect(work(await fixture.migrate(0, '--wave', 'pilot', ...ALL))).toEqual({});
  expect(readdirSync(join(fixture.dir, 'data')).filter((name) => /original|reencrypted$/.test(name))).toHaveLength(1);

  const destroy = (code: number) => fixture.retire(code, 3, '--wave', 'pilot', '--skip-wait');
  for (const step of [1, 2]) await fixture.retire(0, step, '--wave', 'pilot');
  // Until the file of the other wave is converted, it may be under the key of the pilot.
  expect(await fixture.json(5, 'check')).toMatchObject({ counts: { 'untried-data': 1 } });
  expect((await destroy(4)).waitingFor[0]?.text).toMatch(/sample-2.bin may need it.* run: keyferry migrate$/);
  expect(work(await fixture.migrate(4, '--allow-plaintext'))).toEqual({ replace: 1, data: 1 });
  await destroy(4);
  await fixture.sign();
  const changed = MigrationFixture.copyOf(fixture.dir);
  changed.write('keys.csv', read(fixture, 'keys.csv').replace('none', 'expendable'));
  await changed.keyferry('resume');
  expect(await changed.labels('source')).toHaveLength(2);
  await destroy(0);
  expect(await fixture.labels('source')).toEqual(['key-0002']);

  // The file of the destroyed key holds nothing back.
  const rest = await fixture.migrate(4, ...ALL);
  expect([work(rest), waits(rest)]).toEqual([{ 'cut-over': 1 }, ['data']]);
  const { items } = await fixture.json<CheckDocument>(5, 'check');
  expect(items).toMatchObject([{ label: 'key-0002', reason: expect.stringMatching(/"tbd" .* does not count/) }]);
  list('none', 'nothing');
  await fixture.json(0, 'check');
});

test('the destruction leaves a key alone for which only another owner has spoken', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('key-', 2);
  fixture.describe(`keys: keys.csv\n${QUICK}`);
  fixture.write('keys.csv', 'label,elsewhere\nkey-0001,none\nkey-0002,\n');
  await fixture.migrate(0);
  for (const step of [1, 2]) await fixture.retire(0, step);
  const planned = await fixture.retire(0, 3, '--skip-wait', '--dry-run');
  expect(planned.stages).toMatchObject([{ summary: { total: 1, move: 1 } }]);
  expect(planned.waitingFor).toEqual([{ what: 'data', text: expect.stringContaining('(key-0002)') }]);
});

soakTest('each CSR is named, and its certificate counts under any name, in PEM or DER', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('web-', 2, { type: 'ec-p256', isExportable: false });
  const { stdout } = await fixture.keyferry('migrate', '--yes', '--verbose');
  for (const name of ['web-0001', 'web-0002']) expect(stdout).toContain(`CSR written: requests/${name}.csr`);
  fixture.certify();
  fixture.describe(trusting('web-0001', 'web-0002'));
  const path = (name: string): string => join(fixture.dir, 'certificates', name);
  renameSync(path('web-0001.csr.pem'), path('www.example.com'));
  // The file has the certificate of the issuer first.
  const [, own = ''] = read(fixture, 'certificates/web-0002.csr.pem').split(/(?=-----BEGIN)/);
  const der = new X509Certificate(own).raw;
  rmSync(path('web-0002.csr.pem'));
  fixture.write('certificates/answer.zip', 'PK');
  const { waitingFor } = await fixture.migrate(4);
  expect(waitingFor).toEqual([{ what: 'certificates', text: expect.stringMatching(/\(web-0002\).*answer\.zip/) }]);
  fixture.write('certificates/4711', der);
  expect(work(await fixture.migrate(0))).toEqual({ certificates: 1 });
});

soakTest('the plan says what a successor means for a MAC key, and for a pair without a certificate', async () => {
  const fixture = new MigrationFixture();
  const steps = [
    '{ do: source.generate-key, with: { type: generic-secret, bits: 256, label: tokens, extractable: false } }',
    '{ do: source.generate-ec-key-pair, with: { curve: P-256, label: firmware, id: "07" } }',
  ];
  fixture.write('two.yaml', `keyferry: 1\nplaybook: two\ndevices: { source: pkcs11 }\nprepare: [${steps.join()}]\n`);
  await fixture.json(0, 'run', 'two.yaml', '--yes');
  fixture.describe(`inputs: { subject: "CN={label}", elsewhere: nothing }\n${trusting('firmware')}`);
  const { stages, requests } = await fixture.migrate(0);
  const notes = stages.flatMap((stage) => stage.notes).join('\n');
  expect(notes).toMatch(/1 MAC key \(tokens\).*verifies no old MAC/);
  expect(notes).toContain('without a readable certificate: firmware');
  expect(requests?.map((path) => existsSync(join(fixture.dir, path)))).toEqual([true]);
  const [retiring] = (await fixture.retire(0, 1, '--dry-run')).stages;
  expect(retiring?.notes[0]).toContain('About trust in 1 signing key (firmware)');
});
