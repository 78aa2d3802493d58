import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { done, openSample, type StoredSample } from '../support/repository/stored-sample.ts';

const open = (name: string): Promise<StoredSample> => openSample(`5f26468d/${name}`);
const lineOf = async ({ dir }: StoredSample, name: string): Promise<string> =>
  (await readFile(join(dir, name), 'utf8')).trim();

describe('what release 5f26468d stored', () => {
  test('a finished run can be read, verified and rolled back, and its evidence is valid', async () => {
    const finished = await open('finished');
    const status = await finished.json('status');
    expect(status).toMatchObject(done(3));
    await finished.expect(/web-0001/, 'report', '--format', 'csv');
    expect((await finished.json('verify')).summary).toMatchObject({ same: 3, different: 0, notCompared: 0 });
    expect(
      await finished.json('evidence', 'verify', 'evidence', '--key', 'operator.pub', '--with-journal'),
    ).toMatchObject({ run: status.run, signature: 'SHA256SUMS.sig' });

    const source = await finished.keyNames('source');
    expect((await finished.json('rollback', String(status.run), '--yes')).summary).toMatchObject({ rolledBack: 3 });
    expect(await finished.keys('target')).toEqual([]);
    expect(await finished.keyNames('source')).toEqual(source);
  });

  test('a run that was killed half-way can be resumed', async () => {
    const interrupted = await open('interrupted');
    expect((await interrupted.json('status')).summary).toMatchObject({ total: 4, migrated: 2 });
    expect(await interrupted.json('resume')).toMatchObject(done(4));
    expect((await interrupted.json('verify')).summary).toMatchObject({ same: 4, different: 0, notCompared: 0 });
  });

  test('a saved plan has its digest and can be run', async () => {
    const planned = await open('planned');
    const digest = await lineOf(planned, 'digest.txt');
    expect(await planned.json('plan', 'show', 'friday.plan')).toMatchObject({ digest });
    expect(await planned.json('run', 'friday.plan', '--yes', '--expect-digest', digest)).toMatchObject(done(3));
  });

  test('a migration of several runs is known, its files can be put in place, and its retirement taken back', async () => {
    const migration = await open('migration');
    expect(await migration.json('overview')).toMatchObject({ total: 4 });
    await migration.expect(/^payments-stays-0002,.*,replaced/m, 'report', '--all', '--format', 'mapping');

    const data = (name: string): Promise<Buffer> => readFile(join(migration.dir, 'data', name));
    const before = [await data('sample-1.bin'), await data('sample-1.bin.reencrypted')];
    expect(await migration.json('run', 'commit-data', '-i', 'manifest=data/files.csv', '--yes')).toMatchObject(done(2));
    expect([await data('sample-1.bin.original'), await data('sample-1.bin')]).toEqual(before);
    expect(await readdir(join(migration.dir, 'data'))).toContain('files.csv.new');

    const canEncrypt = async () => (await migration.keys('source')).map(({ attributes }) => attributes.encrypt);
    expect(await canEncrypt()).toEqual([false, false, false, false]);
    const rollback = await migration.json('rollback', await lineOf(migration, 'retirement-run.txt'), '--yes');
    expect(rollback.summary).toMatchObject({ rolledBack: 4 });
    expect(await canEncrypt()).toEqual([true, true, true, true]);
  });

  test('a handover can be continued and closed, and its receipts allow the retirement', async () => {
    const handover = await open('handover');
    const [berlin, london] = [handover.within('berlin'), handover.within('london')];
    const name = ['-i', 'name=berlin-2026', '--yes'];
    expect(await berlin.json('run', 'handover-3-unpack', ...name)).toMatchObject(done(1, 2));
    expect(await london.json('run', 'handover-5-accept', '--yes')).toMatchObject(done(3));
    const fingerprint = `fingerprint=${await lineOf(handover, 'fingerprint.txt')}`;
    expect(await london.json('run', 'handover-2-pack', '-i', fingerprint, '--yes')).toMatchObject(done(0, 3));
    const retire = ['run', 'retire-keys-1-stop-encrypting', '--device', 'target=parcel', '--yes'];
    expect(await london.json(...retire)).toMatchObject(done(2));
    expect(await berlin.json('run', 'handover-4-close', ...name)).toMatchObject({ state: 'done' });
    expect(await berlin.keyNames('target')).toEqual(await london.keyNames('source'));
  });

  test('a second backup adds no key', async () => {
    const backup = await open('backup');
    const wrapped = async () => (await readdir(join(backup.dir, 'backup'))).filter((name) => name.endsWith('.wrap'));
    const before = await wrapped();
    const inputs = ['-i', `fingerprint=${await lineOf(backup, 'fingerprint.txt')}`, '-i', 'custodians=true'];
    expect(await backup.json('run', 'hsm-backup', ...inputs, '--allow-plaintext', '--yes')).toMatchObject(done(0, 3));
    expect(await wrapped()).toEqual(before);
  });

  test('a KMS key has its replica, and is rotated once for each generation', async () => {
    const kms = await open('kms');
    expect(await kms.keys('replica')).toMatchObject([{ label: 'payments-0001', id: expect.stringMatching(/^mrk-/) }]);
    expect(await kms.json('run', 'kms-rotate', '-i', 'generation=2027', '--yes')).toMatchObject(done(0, 1));
    expect(await kms.json('run', 'kms-rotate', '-i', 'generation=2028', '--yes')).toMatchObject(done(1));
  });

  test('material that KMS may need again cannot be retired', async () => {
    const kms = await open('kms');
    const roles = ['--device', 'source=cluster', '--device', 'target=cluster'];
    const inputs = ['-i', 'prefix=2027-', '-i', 'without_successor=true'];
    const { code, stdout } = await kms.run('plan', 'retire-keys-1-stop-encrypting', ...roles, ...inputs, '--json');
    expect(code).toBe(3);
    expect(JSON.parse(stdout).items).toMatchObject([
      { label: '2027-payments-0001', action: 'block', reason: expect.stringContaining('account') },
    ]);
  });

  test('a rehearsal has its keys, and a run in it moves the exportable ones', async () => {
    const rehearsal = await open('rehearsal');
    expect(await rehearsal.keys('source')).toContainEqual(expect.objectContaining({ label: 'stays-0001' }));
    expect(await rehearsal.json('run', 'hsm-to-hsm', '--yes')).toMatchObject(done(3, 1));
  });
});
