/** A command changes only its own project, and finds the state directory of that project. */
import { cpSync, existsSync, mkdirSync, readdirSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { openSession } from '../../src/index.ts';
import { readMigrationPlan, sealedPlan, writeMigrationPlan } from '../../src/plan/saved/migration-plan-file.ts';
import { commandsIn } from '../support/cli/folder-commands.ts';
import { editFile, MANIFEST, STATED, screenOf, snapshotOf, withListedFiles } from '../support/files/listed-data.ts';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';
import { folderOfTest } from '../support/runner/test-folders.ts';

const PLAN = 'saved.plan';
const CONSENTS = ['--allow-plaintext', '--cut-over'];
const REFUSED = /^exit 2.*The plan was made in \S+ and would write/;

async function withKey(type = 'ec-p256'): Promise<MigrationFixture> {
  const fixture = new MigrationFixture();
  await fixture.fill('web-', 1, { type, isExportable: false });
  fixture.describe(STATED);
  return fixture;
}

describe.each([true, false])('a saved plan (it names its project: %s)', (namesProject) => {
  async function savePlan(fixture: MigrationFixture, ...args: readonly string[]): Promise<void> {
    await fixture.migrate(0, '--out', PLAN, ...args);
    if (namesProject) return;
    const { head, stages, ...rest } = await readMigrationPlan(join(fixture.dir, PLAN));
    for (const { plan } of stages) Reflect.deleteProperty(plan.head, 'project');
    const { digest: _digest, bodyHash: _bodyHash, ...fields } = head;
    await writeMigrationPlan(join(fixture.dir, PLAN), sealedPlan(fields, { stages, ...rest }), true);
  }

  test('does not replace the files of the original, on the command line or in the library', async () => {
    const original = await withListedFiles();
    await savePlan(original);
    const [copy, before] = [MigrationFixture.copyOf(original.dir), snapshotOf(original.dir)];
    expect(await screenOf(copy, 'migrate', PLAN, '--yes', ...CONSENTS)).toMatch(REFUSED);
    const session = await openSession({ devices: join(copy.dir, 'devices.yaml'), home: join(copy.dir, '.keyferry') });
    await expect(session.migrate(join(copy.dir, 'migration.yaml'), { plan: join(copy.dir, PLAN) })).rejects.toThrow(
      'would write',
    );
    expect(snapshotOf(original.dir)).toEqual(before);
    expect(await copy.labels('target')).toEqual([]);

    symlinkSync(original.dir, join(copy.dir, 'link'));
    const link = join(copy.dir, 'link');
    // The rows have no digests, so the migration ends with a question about the results.
    await commandsIn(folderOfTest()).exitsWith(
      4,
      'migrate',
      join(link, PLAN),
      '-m',
      join(link, 'migration.yaml'),
      '-y',
      ...CONSENTS,
    );
    expect(existsSync(join(original.dir, 'data/a.bin.original'))).toBe(true);
  });

  test('does not replace the files above a migration in a subfolder', async () => {
    const [original, file] = [await withListedFiles(), 'waves/first.yaml'];
    editFile(original, 'migration.yaml', MANIFEST, `../${MANIFEST}`);
    mkdirSync(join(original.dir, 'waves'));
    renameSync(join(original.dir, 'migration.yaml'), join(original.dir, file));
    await savePlan(original, '-m', file, '--home', '.keyferry');
    const screen = await screenOf(
      MigrationFixture.copyOf(original.dir),
      'migrate',
      PLAN,
      '-m',
      file,
      '--home',
      '.keyferry',
      '-y',
      ...CONSENTS,
    );
    expect(screen).toMatch(REFUSED);
    expect(screen).toContain(`Run the plan in ${original.dir}.`);
  });

  test('does not follow a link of the original, if this project has its own files there', async () => {
    const [original, volume] = [await withListedFiles(), join(folderOfTest(), 'data')];
    const copy = MigrationFixture.copyOf(original.dir);
    renameSync(join(original.dir, 'data'), volume);
    symlinkSync(volume, join(original.dir, 'data'));
    await savePlan(original);
    expect(await screenOf(copy, 'migrate', join(original.dir, PLAN), '--yes', ...CONSENTS)).toMatch(REFUSED);
  });

  test.each(['before', 'after'])('does not create the former folder again, if it moves %s the CSRs', async (when) => {
    const original = await withKey();
    await savePlan(original);
    if (when === 'after') await original.migrate(4, PLAN);
    const moved = MigrationFixture.copyOf(original.dir);
    rmSync(original.dir, { recursive: true });
    expect(await screenOf(moved, 'migrate', PLAN, '--yes')).toMatch(when === 'after' ? /^exit 4/ : REFUSED);
    expect(existsSync(original.dir)).toBe(false);
  });

  test('runs in a copy if it writes only outside the project', async () => {
    const [original, requests] = [await withKey(), folderOfTest()];
    original.describe(`requests: ${requests}`);
    await savePlan(original);
    await MigrationFixture.copyOf(original.dir).migrate(4, PLAN);
    expect(readdirSync(requests)).toContainEqual(expect.stringMatching(/\.csr$/));
  });

  test.each([
    ['replace-signing-keys', 'folder=data'],
    ['reencrypt-data', `manifest=${MANIFEST}`],
  ])('of %s is refused in a copy, and runs from a script', async (playbook, input) => {
    const original = await withListedFiles();
    await original.migrate(4);
    await original.fill('payments-', 1, { type: 'ec-p256', isExportable: false });
    await original.json(0, 'plan', playbook, '-i', input, '--out', PLAN);
    if (!namesProject) editFile(original, PLAN, /,"project":\{.*?\}/, '');
    const run = ['run', join(original.dir, PLAN), '--yes', '--allow-plaintext'];
    expect(await screenOf(MigrationFixture.copyOf(original.dir), ...run)).toMatch(REFUSED);
    const places = ['-d', join(original.dir, 'devices.yaml'), '--home', join(original.dir, '.keyferry')];
    await commandsIn(folderOfTest()).exitsWith(0, ...run, ...places);
  });
});

describe('--migration from another folder', () => {
  test('every command uses the state directory beside the file, and suggestions name that file', async () => {
    const [project, elsewhere] = [await withKey('aes-256'), folderOfTest()];
    const named = ['-m', join(project.dir, 'migration.yaml')];
    const { exitsWith } = commandsIn(elsewhere);
    expect((await exitsWith(0, 'migrate', '-y', ...named)).stdout).toContain(`--step 1 ${named.join(' ')}\n`);
    for (const command of [['check'], ['survey'], ['rehearse'], ['retire', '--step', '1', '-y']])
      await exitsWith(0, ...command, ...named);
    expect(existsSync(join(elsewhere, '.keyferry'))).toBe(false);
    await project.json(0, 'check');
  });

  test('records in the working folder need --home, and so do records in both folders', async () => {
    const [project, script] = [await withKey('aes-256'), folderOfTest()];
    const named = ['-m', join(project.dir, 'migration.yaml'), '-d', join(project.dir, 'devices.yaml')];
    const { exitsWith } = commandsIn(script);
    await exitsWith(0, 'migrate', '-y', ...named, '--home', '.keyferry');
    expect((await exitsWith(2, 'check', ...named)).stderr).toContain('Add --home .keyferry\n');
    expect(existsSync(join(project.dir, '.keyferry/migrations'))).toBe(false);
    await project.json(5, 'check');
    expect((await exitsWith(2, 'check', ...named)).stderr).toMatch(/add --home .keyferry or --home \S+\/.keyferry/);
    expect((await exitsWith(0, 'check', ...named, '--home', '.keyferry')).stderr).toBe('');
  });

  test('a project can keep the file in a subfolder', async () => {
    const project = await withKey('aes-256');
    const file = join(project.dir, 'waves/first.yaml');
    mkdirSync(join(project.dir, 'waves'));
    renameSync(join(project.dir, 'migration.yaml'), file);
    await project.migrate(0, '-m', file, '--home', '.keyferry');
    const { next } = await project.json<{ next: string }>(0, 'overview');
    expect(next).toContain('retire --step 1 -m waves/first.yaml --home .keyferry');
    await project.json(0, ...next.split(' ').slice(1), '--dry-run');
    const { exitsWith } = commandsIn(folderOfTest());
    const named = ['check', '-m', file, '-d', join(project.dir, 'devices.yaml')];
    await exitsWith(2, ...named);
    await exitsWith(0, ...named, '--home', join(project.dir, '.keyferry'));
    expect(existsSync(join(project.dir, 'waves/.keyferry'))).toBe(false);
  });

  test('a folder with other devices does not write into the state directory of the migration', async () => {
    const [project, rehearsal] = [await withKey('aes-256'), folderOfTest()];
    await project.migrate(0);
    for (const name of ['devices.yaml', 'admin1.pem', 'admin2.pem'])
      cpSync(join(project.dir, name), join(rehearsal, name));
    const before = snapshotOf(project.dir);
    const { exitsWith, run } = commandsIn(rehearsal);
    const check = ['check', '-m', join(project.dir, 'migration.yaml')];
    for (const home of [[], ['--home', join(project.dir, '.keyferry')]])
      expect((await exitsWith(2, ...check, ...home)).stderr).toContain('add -d devices.yaml');
    expect((await exitsWith(2, ...check, '-d', 'devices.yaml')).stderr).toContain('must, add --home .keyferry.');
    expect((await run(...check, '-d', 'devices.yaml', '--home', '.keyferry')).code).not.toBe(2);
    expect(snapshotOf(project.dir)).toEqual(before);
  });
});
