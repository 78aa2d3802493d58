/** The inputs, screens and reports of a migration to AWS KMS say what really happens there. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { packagedPlaybook } from '../../src/operations/project/package-files.ts';
import type { Mapping } from '../../src/operations/report/mapping.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';

const QUICK = ', wrapping-keys: 1, quotas: { GetParametersForImport: 100 }';
const toKms = (): MigrationFixture =>
  new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'kms', QUICK));

soakTest(
  'all keys from a YubiHSM become multi-Region keys, have an ARN in the mapping, and can be renewed',
  async () => {
    const fixture = toKms();
    await fixture.fill('disk-', 1);
    await fixture.fill('locked-', 1, { isExportable: false });
    await fixture.fill('web-', 1, { type: 'ec-p256', isExportable: false });
    fixture.describe('inputs: { multi_region: "yes", subject: "CN={label}" }');
    await fixture.migrate(4, '--allow-plaintext');
    const { keys } = await fixture.json<{ keys: Mapping[] }>(0, 'report', '--all', '--format', 'mapping');
    expect(keys.map(({ label }) => label).sort()).toEqual(['disk-0001', 'locked-0001', 'web-0001']);
    for (const { arn, new_id: id } of keys) {
      expect(id).toMatch(/^mrk-/);
      expect(arn).toMatch(new RegExp(`^arn:aws:kms:.*:key/${id}$`));
    }

    const roles = ['--device', 'cluster=source', '--device', 'account=target'];
    const renewal = await fixture.keyferry(
      'run',
      'kms-reimport',
      ...roles,
      '-i',
      'prefix=disk-',
      '--allow-plaintext',
      '-y',
    );
    expect(renewal.stdout).toMatch(/1 of 1 keys will be imported[\s\S]*: 1 imported/);
    expect(renewal.stdout).not.toMatch(/will move|^ +move |can never be exported|not compared/m);
  },
);

soakTest(
  'the evidence has what people have said, and warns that AWS KMS cannot read the data of a moved key',
  async () => {
    const fixture = new MigrationFixture(
      simulated('source', 'yubihsm') + simulated('target', 'kms', QUICK) + simulated('spare', 'yubihsm'),
    );
    await fixture.fill('disk-', 1);
    await fixture.fill('locked-', 1, { isExportable: false });
    fixture.describe('escrow: spare\ninputs: { wrapping_bits: 2048, elsewhere: "nothing, says Security office" }');
    expect((await fixture.keyferry('plan', '--format', 'html')).stdout).toMatch(
      /How to back out.*target has encrypted with a copy cannot be decrypted.*cannot undo that a computer has seen/s,
    );
    expect((await fixture.migrate(4, '--allow-plaintext')).simulated).toEqual(['source', 'target', 'spare']);
    const { stdout } = await fixture.keyferry('migrate', '--cut-over', '--yes');
    expect(stdout).toMatch(/Recorded: your applications no longer use 1 replaced key\.\nsource can go/);
    expect(stdout).toContain('target has 1 AES key of source, but reads only its own format of ciphertext.');
    expect(stdout.match(/still work/g)).toHaveLength(1);

    await fixture.json(0, 'evidence', '--all', '--key', 'admin1.key', '--out', 'evidence');
    const read = (name: string): string => readFileSync(join(fixture.dir, 'evidence', name), 'utf8');
    expect(JSON.parse(read('checks/1-source.json')).items).toContainEqual(
      expect.objectContaining({ label: 'locked-0001', statement: 'nothing, says Security office' }),
    );
    expect(read('report.html')).toMatch(
      /nothing, says Security office.*the applications no longer use 1 replaced key/s,
    );
    expect(read('report.html')).toMatch(/"moved \(spare\)".*"moved \(target\)"/s);
    expect(read('report.html')).not.toContain('spare (target)');
    const [answers, attention] = read('report.html').split('<h2>');
    expect(answers).toMatch(/class="verdict">.*reads only its own format of ciphertext/);
    expect(answers).toMatch(/has seen key bytes in plaintext<\/b> in run \S+ The run was for 1 key: disk-0001\./);
    expect(answers).toContain('1 exportable copy on the escrow device spare');
    expect(answers).not.toContain('The records do not say');
    expect(attention).toMatch(/^What needs attention<\/h2>\s*<div class="attention none">Nothing\.<\/div>\s*$/);
    expect(read('report.html')).toMatch(/<h2>Notes<\/h2>\s*.*gets alias\//);
    expect(read('keys.csv').match(/,disk-0001,.*/g)).toEqual([
      expect.stringMatching(/,moved,spare,/),
      expect.stringMatching(/,moved,target,/),
    ]);
  },
);

test('a rotated KMS key without a proof is imported again by a saved plan, and a rollback of that run leaves it alone', async () => {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', 'kms', QUICK));
  await fixture.fill('disk-', 1);
  const summary = async (...args: string[]) => (await fixture.json<{ summary: unknown }>(0, ...args)).summary;
  expect(await summary('run', 'to-kms', '-i', 'verify=functional', '--yes')).toMatchObject({ migrated: 1 });
  expect(await summary('plan', 'to-kms', '-i', 'verify=functional')).toMatchObject({ duplicate: 1 });
  const rotation = ['--device', 'account=target', '--device', 'cluster=source', '-i', 'generation=2027'];
  await fixture.json(0, 'run', 'kms-rotate', ...rotation, '-i', 'prefix=disk-', '--yes');

  const plan = ['plan', 'to-kms', '-i', 'prefix=disk-'];
  expect((await fixture.keyferry(...plan, '--out', 'proof.plan')).stdout).toContain('no run has proved');
  const proof = await fixture.json<{ run: string }>(0, 'run', 'proof.plan', '--yes');
  expect(proof).toMatchObject({ summary: { migrated: 1 } });
  expect((await fixture.keyferry('rollback', proof.run, '--yes')).stdout).toContain('there is nothing to roll back');
  expect(await summary(...plan)).toMatchObject({ move: 0, duplicate: 1 });
  expect(await fixture.labels('target')).toEqual(['disk-0001']);
});

// CI has this protection in cli/escrow.long.test.ts.
soakTest('rotated keys with new labels get all their lost material back, and the mapping stays the same', async () => {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', 'kms', QUICK));
  await fixture.fill('disk-', 2);
  // The name of one generation will be in no alias, and the name of the other in the alias of another key.
  fixture.write('keys.csv', 'label,new-label\ndisk-0001,disk-0002\ndisk-0002,new\n');
  await fixture.json(0, 'run', 'to-kms', '--keys', 'keys.csv', '--yes');
  const mapping = async () => (await fixture.json(0, 'report', '--all', '--format', 'mapping')).keys;
  const moves = await mapping();
  const options = ['--device', 'account=target', '--device', 'cluster=source', '-i', 'prefix=disk-', '--yes'];
  fixture.write('rotation.csv', 'label,new-label\ndisk-0001,disk-other\ndisk-0002,\n');
  await fixture.json(0, 'run', 'kms-rotate', ...options, '--keys', 'rotation.csv', '-i', 'generation=2027');
  const each = [{ do: 'target.delete-imported-material', with: { key: '${{ key }}' } }];
  const loss = { keyferry: 1, playbook: 'lose', devices: { target: 'kms' }, keys: { from: 'target' }, each };
  fixture.write('lose.yaml', JSON.stringify(loss));
  await fixture.json(0, 'run', 'lose.yaml', '--yes', '--home', 'other', '--override', 'the material is lost');

  const renewal = await fixture.json(0, 'run', 'kms-reimport', ...options, '-i', 'lost=never');
  expect(renewal.summary).toMatchObject({ migrated: 4 });
  expect(await mapping()).toEqual(moves);
});

soakTest('the plan names the inputs that an edited playbook ignores', async () => {
  const fixture = toKms();
  await fixture.fill('disk-', 1);
  fixture.describe('inputs: { multi_region: "yes", expires: 90d }');
  const notes = async (): Promise<string> =>
    (await fixture.migrate(0, '--dry-run')).stages[0]?.notable.notes.join() ?? '';
  expect(await notes()).not.toContain('no effect');
  const name = 'yubihsm-to-kms-symmetric.yaml';
  const shipped = readFileSync(packagedPlaybook(name), 'utf8');
  fixture.write(name, shipped.replace(/ {2}multi_region:\n( {4}.*\n)+/, '').replace(/.*multi-region.*\n/, ''));
  expect(await notes()).toContain('no effect on its keys: multi_region.');
});

test('devices says that AWS KMS generates successors', async () => {
  expect((await toKms().keyferry('devices', 'target')).stdout).toMatch(/generates +only successors/);
});

soakTest('a warning that several stages share stands once, and counts all their keys', async () => {
  const fixture = toKms();
  await fixture.fill('disk-', 1);
  await fixture.fill('web-', 1, { type: 'ec-p256' });
  const { stdout } = await fixture.keyferry('migrate', '--dry-run');
  expect(stdout.match(/^.*can never be exported again.*$/gm)).toEqual([
    '  - The copies of 2 keys can never be exported again.',
  ]);
});
