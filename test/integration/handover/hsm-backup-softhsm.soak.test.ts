/**
 * Backs up a SoftHSM token into a folder, for a spare HSM and for custodians, and restores the keys from there.
 *
 * CI has this kind of test in hsm-backup.long.test.ts and backup-versions.long.test.ts.
 */
import { execFileSync } from 'node:child_process';
import { createCipheriv, createPrivateKey } from 'node:crypto';
import { copyFileSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { CKA } from '../../../src/adapters/pkcs11/module/constants.ts';
import { lastJson } from '../../support/cli/built-cli.ts';
import { ParcelFixture } from '../../support/files/parcel-fixture.ts';
import { aPair, aSecret, see, write } from '../../support/modules/object-kinds.ts';
import { CK, CLASS, KEY } from '../../support/modules/plain-module.ts';

const UNSIGNED = ['-i', 'allow_lost=signature'];

const FINGERPRINT = /(?:[0-9a-f]{4}-){7}[0-9a-f]{4}/;
const aes = aSecret('Zahlungen Süd', KEY.AES, 32);
const ec = aPair('sign', 'P-256', { certificates: 1 });
const objects = [aes, aSecret('triple', KEY.DES3, 24), aSecret('mac', KEY.GENERIC_SECRET, 37), ec];

function fill(fixture: ParcelFixture<'office' | 'vault'>): void {
  fixture.withToken('office', (module, session) => {
    for (const object of objects) write(module, session, object);
    module.create(session, [
      [CK.CLASS, CLASS.SECRET_KEY],
      [CK.KEY_TYPE, KEY.AES],
      [CK.TOKEN, true],
      [CK.LABEL, 'stays'],
      [CK.ID, Buffer.from([9])],
      [CK.EXTRACTABLE, false],
      [CK.VALUE, Buffer.alloc(32, 7)],
    ]);
  });
}

describe('a backup for a spare HSM', () => {
  const fixture = new ParcelFixture({ office: 'source', vault: 'target' });
  const replaced = aSecret('new', KEY.AES, 16);
  let fingerprint = '';
  let older = '';
  const objectsIn = (place: 'office' | 'vault') =>
    fixture.withToken(place, (module, session) => module.objects(session).length);
  afterAll(() => fixture.delete());
  beforeAll(async () => {
    fill(fixture);
    const opened = await fixture.keyferry(
      'vault',
      'run',
      'handover-1-open',
      '-i',
      'name=spare',
      '-i',
      `folder=${fixture.folder}`,
      '--yes',
    );
    expect(opened, opened.stderr).toMatchObject({ code: 0 });
    fingerprint = FINGERPRINT.exec(opened.stdout + opened.stderr)?.[0] ?? '';
  });

  test('names the non-exportable key, and ends with exit code 1', async () => {
    const input = `fingerprint=${fingerprint}`;
    const run = await fixture.keyferry('office', 'run', 'hsm-backup', '-i', input, '--yes');
    expect(run, run.stderr).toMatchObject({ code: 1 });
    expect(run.stdout).toMatch(/^ +missing +1 key +stays +not extractable/m);
    expect(run.stdout).toMatch(
      /Incomplete after .*4 packed, 1 skipped.*\n1 key was not packed:\n {2}stays: not extractable/,
    );
    expect((await fixture.keyferry('office', 'status')).stdout).toMatch(/^stays .* not extractable$/m);
    const report = (await fixture.keyferry('office', 'report', '--format', 'html')).stdout.replaceAll(/<[^>]*>/g, ' ');
    expect(report).toContain('4 of 5 keys were packed, and 1 key needs attention.');
    expect(report).toMatch(/1 key: non-exportable \(not extractable\)\s+stays\s/);
  });

  test('names a key that the HSM refuses to wrap, and backs up the others if asked to', async () => {
    fixture.withToken('office', (module, session) => {
      write(module, session, replaced);
      module.create(session, [
        [CK.CLASS, CLASS.SECRET_KEY],
        [CK.KEY_TYPE, KEY.AES],
        [CK.TOKEN, true],
        [CK.LABEL, 'tied'],
        [CK.ID, Buffer.from([8])],
        [CK.EXTRACTABLE, true],
        [CKA.WRAP_WITH_TRUSTED, true],
        [CK.VALUE, Buffer.alloc(32, 8)],
      ]);
    });
    const args = ['run', 'hsm-backup', '-i', `fingerprint=${fingerprint}`, '--yes'];
    expect(await fixture.keyferry('office', ...args)).toMatchObject({ code: 3 });
    const run = await fixture.keyferry('office', ...args, '--skip-blocked');
    expect(run.code).toBe(1);
    expect(run.stdout).toMatch(
      /2 keys were not packed:\n {2}stays: .*\n {2}tied: only a trusted wrapping key may wrap it\n/,
    );
    fixture.withToken('office', (module, session) => {
      for (const object of module.objects(session, [[CK.LABEL, 'tied']])) module.destroy(session, object);
    });
  });

  test('packs only changed keys the next time', async () => {
    const names = readdirSync(fixture.folder);
    const again = await fixture.keyferry(
      'office',
      'run',
      'hsm-backup',
      '-i',
      `fingerprint=${fingerprint}`,
      '--yes',
      '--json',
    );
    // The file of the MAC key shows no fingerprint, but the state directory has recorded it.
    expect(lastJson(again)).toMatchObject({
      complete: false,
      summary: { migrated: 0, skippedBy: { alreadyThere: 5 } },
    });
    const added = readdirSync(fixture.folder).filter((name) => !names.includes(name));
    expect(added).toEqual([]);
  });

  test('is tried on the spare HSM, where nothing stays', async () => {
    const before = objectsIn('vault');
    const trial = await fixture.keyferry('vault', 'run', 'hsm-backup-trial', '-i', 'name=spare', '--yes');
    expect(trial, trial.stderr).toMatchObject({ code: 0 });
    expect(trial.stdout).toContain('5 tried');
    expect(trial.stdout).toContain('This was a trial.');
    const items = (await fixture.keyferry('vault', 'status', '--items')).stdout;
    expect(items.match(/tried +(encrypt-ecb|digest|use of the private key) \(same\)/g)).toHaveLength(5);
    expect(objectsIn('vault')).toEqual(before);

    const killed = await fixture.start(
      'vault',
      ['run', 'hsm-backup-trial', '-i', 'name=spare', '--yes'],
      [{ signal: 'SIGKILL', nth: 2, kind: 'item' }],
    ).result;
    expect(killed.signal).toBe('SIGKILL');
    expect(objectsIn('vault')).toEqual(before);
    const resumed = await fixture.keyferry('vault', 'resume');
    expect(resumed, resumed.stderr).toMatchObject({ code: 0 });
    expect(objectsIn('vault')).toEqual(before);
  });

  test('asks which version of a replaced key is restored', async () => {
    fixture.withToken('office', (module, session) => {
      for (const object of module.objects(session, [[CK.LABEL, 'new']])) module.destroy(session, object);
      write(module, session, { ...replaced, value: Buffer.alloc(16, 5) });
    });
    await fixture.keyferry('office', 'run', 'hsm-backup', '-i', `fingerprint=${fingerprint}`, '--yes');
    const plan = lastJson(
      await fixture.keyferry('vault', 'plan', 'hsm-restore', '-i', 'name=spare', ...UNSIGNED, '--json'),
    );
    expect(plan.summary).toMatchObject({ move: 4, block: 2 });
    const { reason } =
      (plan.items as { action: string; reason: string }[]).find(({ action }) => action === 'block') ?? {};
    expect(reason).toMatch(/^the backup has 2 versions of this key: new-\w+\.wrap \(KCV .* and new-\w+\.wrap \(KCV /);
    const checkValue = createCipheriv('aes-128-ecb', replaced.value, null)
      .update(Buffer.alloc(16))
      .toString('hex', 0, 3);
    older = new RegExp(`(new-\\w+\\.wrap) \\(KCV ${checkValue}`).exec(reason ?? '')?.[1] ?? '';
  });

  test('is restored with usable keys and certificates', async () => {
    const restored = await fixture.keyferry(
      'vault',
      'run',
      'hsm-restore',
      ...UNSIGNED,
      '-i',
      'name=spare',
      '-i',
      `without=${older}`,
      '--yes',
    );
    expect(restored, restored.stderr).toMatchObject({ code: 0 });
    const look = (place: 'office' | 'vault') =>
      fixture.withToken(place, (module, session) => see(module, session, [ec]));
    const restoredKeys = look('vault').filter(({ label }) => label !== 'spare');
    expect(restoredKeys).toEqual(look('office').filter(({ label }) => label !== 'stays'));
    const before = objectsIn('vault');
    const again = await fixture.keyferry(
      'vault',
      'run',
      'hsm-restore',
      ...UNSIGNED,
      '-i',
      'name=spare',
      '-i',
      `without=${older}`,
      '--yes',
    );
    expect(again, again.stderr).toMatchObject({ code: 0 });
    expect(objectsIn('vault')).toBe(before);
  });
});

describe('a backup for custodians', () => {
  const fixture = new ParcelFixture({ office: 'source', vault: 'target' });
  afterAll(() => fixture.delete());

  test('opens with the commands of its README.txt and openssl alone', async () => {
    fill(fixture);
    const shell = (script: string, cwd: string) => execFileSync('sh', ['-e'], { cwd, input: script, encoding: 'utf8' });
    const digest = shell(
      `openssl genrsa -out custodians.pem 3072 2>/dev/null
       openssl rsa -in custodians.pem -pubout -out backup/to.pem 2>/dev/null
       openssl pkey -pubin -in backup/to.pem -outform DER | sha256sum`,
      fixture.dir,
    );
    const args = ['run', 'hsm-backup', '-i', `fingerprint=${digest.split(' ')[0]}`, '-i', 'custodians=true', '--yes'];
    const refused = await fixture.keyferry('office', ...args);
    expect([refused.code, refused.stderr]).toEqual([2, expect.stringContaining('--allow-plaintext')]);
    const run = await fixture.keyferry('office', ...args, '--allow-plaintext');
    expect(run, run.stderr).toMatchObject({ code: 1 });

    copyFileSync(join(fixture.dir, 'custodians.pem'), join(fixture.folder, 'PRIVATE_KEY.pem'));
    const readme = readFileSync(join(fixture.folder, 'README.txt'), 'utf8');
    const [, check = ''] = /^ {4}(openssl pkey .*)$/m.exec(readme) ?? [];
    expect(shell(check, fixture.folder)).toBe('');
    const open = (name: string): Buffer => {
      const file = readdirSync(fixture.folder).find((each) => each.startsWith(name)) ?? '';
      copyFileSync(join(fixture.folder, file), join(fixture.folder, 'FILE.wrap'));
      const [algorithm = ''] = /^Wrapping-Algorithm: .*$/m.exec(readFileSync(join(fixture.folder, file), 'utf8')) ?? [];
      const [, commands = ''] = readme.split(`IF THE LINE IS  ${algorithm}\n`);
      shell(commands.split('# ---- end')[0] ?? '', fixture.folder);
      return readFileSync(join(fixture.folder, 'key.bin'));
    };
    expect(open('zahlungen-sud')).toEqual(aes.value);
    expect(createPrivateKey({ key: open('sign'), format: 'der', type: 'pkcs8' }).equals(ec.privateKey)).toBe(true);
    for (const name of ['FILE.wrap', 'PRIVATE_KEY.pem']) rmSync(join(fixture.folder, name));
  });

  test('can be tried and restored on an HSM that got the private key', async () => {
    fixture.importPrivateKey('vault', join(fixture.dir, 'custodians.pem'), 'custodians');
    for (const playbook of ['hsm-backup-trial', 'hsm-restore']) {
      const run = await fixture.keyferry(
        'vault',
        'run',
        playbook,
        '-i',
        'name=custodians',
        ...(playbook === 'hsm-restore' ? UNSIGNED : []),
        '--yes',
        '--json',
      );
      expect(run, run.stderr).toMatchObject({ code: 0 });
      expect(lastJson(run).summary).toMatchObject({ total: 4, migrated: 4 });
    }
  });
});
