/** The old keys stay while nothing confirms a conversion, and while applications cannot follow its cut-over. */
import { createCipheriv, createDecipheriv, hash, randomBytes } from 'node:crypto';
import { linkSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { editFile, readFile, STATED, screenOf } from '../../support/files/listed-data.ts';
import { addLosses } from '../../support/migration/accepted-results.ts';
import { MigrationFixture, waits } from '../../support/migration/migration-fixture.ts';
import { materialsOn } from '../../support/playbooks/playbook-fixture.ts';
import { soakTest } from '../../support/runner/sizes.ts';

const ALL = ['--allow-plaintext', '--cut-over'];
const [FIRST, SECOND] = ['kek-0001', 'kek-0002'];
const TEXT = Buffer.from('A line of readable text.\n'.repeat(40));
const HEADING = 'path,key,algorithm,iv,sha256\n';

class Project extends MigrationFixture {
  static async with(manifest: string, { isExportable = false } = {}): Promise<Project> {
    const project = new Project();
    await project.fill('kek-', 2, { isExportable });
    project.describe(`${manifest}\n${STATED}`);
    return project;
  }

  /** Returns the row of the file, without the cell `sha256` and the line end. */
  encrypt(name: string, content: Buffer, { key = FIRST, iv = randomBytes(16), algorithm = 'aes-cbc' } = {}): string {
    const cipher = createCipheriv('aes-256-cbc', materialsOn(this, 'source').get(key) ?? '', iv);
    cipher.setAutoPadding(algorithm === 'aes-cbc');
    this.write(name, Buffer.concat([cipher.update(content), cipher.final()]));
    return `${name},${key},${algorithm},0x${iv.toString('hex')},`;
  }

  /** Decrypts a file as an application does after the cut-over. */
  decrypt(name: string, manifest: string): Buffer {
    const rows = String(readFile(this, `${manifest}.new`)).split('\n');
    const [, key = '', algorithm, iv = ''] = rows.find((row) => row.startsWith(`${name},`))?.split(',') ?? [];
    const material = materialsOn(this, 'target').get(key) ?? '';
    const cipher = createDecipheriv('aes-256-cbc', material, Buffer.from(iv.replace('0x', ''), 'hex'));
    cipher.setAutoPadding(algorithm === 'aes-cbc');
    return Buffer.concat([cipher.update(readFile(this, name)), cipher.final()]);
  }

  async neededKeys(): Promise<string[]> {
    const { json } = await this.keyferry('check', '--json', '--items');
    const items = json.items as { label: string; mayGo: boolean }[];
    return items.flatMap(({ label, mayGo }) => (mayGo ? [] : label)).sort();
  }

  /** Adds the word that the screen offers to the migration. */
  accept(screen: string, kind: string): void {
    const [word] = new RegExp(`${kind}:[0-9a-f]+`).exec(screen) ?? [];
    expect(word, screen).toBeDefined();
    addLosses(join(this.dir, 'migration.yaml'), [word ?? '']);
  }

  remove(...names: readonly string[]): void {
    for (const name of names) rmSync(join(this.dir, name), { recursive: true });
  }
}

test('a row with the wrong KEK keeps the right one, also without the state directory', async () => {
  const project = await Project.with('deks: deks.csv');
  const dataKey = randomBytes(32);
  const row = project.encrypt('a.dek', dataKey, { key: SECOND, algorithm: 'aes-cbc-nopad' });
  project.write('deks.csv', `${HEADING}${row.replace(SECOND, FIRST)}\n`);
  expect(await screenOf(project, 'migrate', '--dry-run', '--verbose')).toMatch(/Later.*Nothing will confirm/);
  expect(waits(await project.migrate(4, ...ALL))).toEqual(['data']);
  expect(project.decrypt('a.dek', 'deks.csv')).not.toEqual(dataKey);
  expect(await project.neededKeys()).toEqual([FIRST, SECOND]);
  project.remove('.keyferry');
  expect(await screenOf(project, 'migrate', '--yes', ...ALL)).not.toMatch(/^exit 0/);
  expect(await project.neededKeys()).toEqual([FIRST, SECOND]);
});

soakTest('a corrected row with its digest lets both KEKs go', async () => {
  const project = await Project.with('deks: deks.csv');
  const dataKey = randomBytes(32);
  const row = project.encrypt('a.dek', dataKey, { key: SECOND, algorithm: 'aes-cbc-nopad' });
  project.write('deks.csv', `${HEADING}${row.replace(SECOND, FIRST)}\n`);
  await project.migrate(4, ...ALL);
  project.write('deks.csv', `${HEADING}${row}${hash('sha256', dataKey)}\n`);
  await project.migrate(0, ...ALL);
  expect(project.decrypt('a.dek', 'deks.csv')).toEqual(dataKey);
});

test('only the right digest confirms a data key without its old file, and no second cut-over follows', async () => {
  const project = await Project.with('deks: deks.csv');
  const dataKey = randomBytes(32);
  const row = `${HEADING}${project.encrypt('a.dek', dataKey)}`;
  project.write('deks.csv', `${row}\n`);
  await project.migrate(4, ...ALL);
  project.remove('a.dek.original');
  project.write('deks.csv', `${row}${hash('sha256', 'another key')}\n`);
  await project.migrate(1, '--allow-plaintext');
  expect(await project.neededKeys()).toContain(FIRST);
  project.write('deks.csv', `${row}${hash('sha256', dataKey)}\n`);
  expect((await project.migrate(0, '--allow-plaintext')).next).toBe('keyferry retire --step 1');
  expect(project.decrypt('a.dek', 'deks.csv')).toEqual(dataKey);
});

test('readable content keeps only its own key, and a digest confirms it without the old file', async () => {
  const project = await Project.with('data: files.csv');
  project.write('files.csv', `${HEADING}${project.encrypt('a', TEXT)}\n`);
  await project.migrate(4, ...ALL);
  expect(await project.neededKeys()).toEqual([FIRST]);
  project.remove('a.original');
  editFile(project, 'files.csv', /,\n/, `,${hash('sha256', TEXT)}\n`);
  expect((await project.json(0, 'check')).grounds).toMatchObject({ confirmedFiles: 1, unconfirmedFiles: 0 });
});

test('a moved key stays for its own result, and not for that of another key', async () => {
  const project = await Project.with('data: files.csv', { isExportable: true });
  project.write('files.csv', `${HEADING}${project.encrypt('a', randomBytes(500))}\n`);
  await project.migrate(4, ...ALL);
  expect(await project.neededKeys()).toEqual([FIRST]);
});

test('a consent covers no other key and no later conversion, and leads to the destruction', async () => {
  const project = await Project.with('data: files.csv');
  const rows = [project.encrypt('a', TEXT), project.encrypt('b', TEXT, { key: SECOND })];
  project.write('files.csv', `${HEADING}${rows.join('\n')}\n`);
  await project.migrate(4, ...ALL);
  project.accept(await screenOf(project, 'check'), 'unconfirmed');
  expect(await project.neededKeys()).toEqual([SECOND]);
  project.write('files.csv', `${readFile(project, 'files.csv')}${project.encrypt('c', TEXT)}\n`);
  await project.migrate(4, ...ALL);
  expect(await project.neededKeys()).toEqual([FIRST, SECOND]);

  for (const step of [1, 2]) expect((await project.retire(0, step)).runs).toHaveLength(1);
  const destroy = ['retire', '--step', '3', '--skip-wait', '--yes'];
  const screen = await screenOf(project, ...destroy);
  const offered = screen.match(/(?<=^exit 4.*# allow-lost: ")[^"]+/g) ?? [];
  expect([offered.length, await project.labels('source')], screen).toEqual([2, [FIRST, SECOND]]);
  addLosses(join(project.dir, 'migration.yaml'), offered);
  await project.keyferry(...destroy);
  await project.sign();
  await project.keyferry(...destroy);
  expect(await project.labels('source')).toEqual([]);
});

soakTest('after single playbooks, the consent is given on the command line', async () => {
  const project = await Project.with('');
  project.remove('migration.yaml');
  project.write('files.csv', `${HEADING}${project.encrypt('a', randomBytes(500))}\n`);
  await project.json(0, 'run', 'replace-keys', '-i', 'prefix=kek-', '--yes');
  await project.json(0, 'run', 'reencrypt-data', '-i', 'manifest=files.csv', '--allow-plaintext', '--yes');
  await project.json(0, 'run', 'commit-data', '-i', 'manifest=files.csv', '--yes');
  const check = ['check', 'source', 'target', '-i', 'elsewhere=no other data, says Security office'];
  const refused = await project.json(5, ...check, '--items');
  expect(refused.counts).toMatchObject({ 'old-version': 2 });
  const [word] = /unconfirmed:\w+/.exec(JSON.stringify(refused)) ?? [];
  await project.json(0, ...check, '-i', `allow_lost=${word}`);
});

test('files that share an IV wait for a decision before their cut-over', async () => {
  const project = await Project.with('data: files.csv');
  const iv = randomBytes(16);
  const rows = [project.encrypt('a', TEXT, { iv }), project.encrypt('b', TEXT, { iv, key: SECOND })];
  project.write('files.csv', HEADING + rows.map((row) => `${row}${hash('sha256', TEXT)}\n`).join(''));
  const before = readFile(project, 'a');
  expect(await screenOf(project, 'migrate', '--dry-run')).toContain('2 listed files share an IV');
  expect((await project.migrate(4, '--allow-plaintext')).next).toBe('keyferry migrate');
  const commit = ['run', 'commit-data', '-i', 'manifest=files.csv', '--yes'];
  expect(await screenOf(project, ...commit)).toMatch(/^exit 3.*shares its IV/);
  await project.json(0, ...commit, '--dry-run', '-i', `allow_lost=iv:${iv.toString('hex')}`);
  const screen = await screenOf(project, 'migrate', '--yes', '--cut-over');
  expect([screen.slice(0, 6), readFile(project, 'a')]).toEqual(['exit 3', before]);
  project.accept(screen, 'iv');
  await project.migrate(0, '--cut-over');
  expect([project.decrypt('a', 'files.csv'), project.decrypt('b', 'files.csv')]).toEqual([TEXT, TEXT]);
});

soakTest(
  'the rollback of a cut-over names a manifest in Windows-1252, and finishes once it is saved again',
  async () => {
    const project = await Project.with('data: files.csv');
    const manifest = `${HEADING.trim()},team\n${project.encrypt('a.enc', TEXT)}${hash('sha256', TEXT)},Zürich\n`;
    const original = readFile(project, 'a.enc');
    project.write('files.csv', manifest);
    await project.migrate(0, ...ALL);
    const { run } = await project.json<{ run: string }>(0, 'status');
    project.write('files.csv', Buffer.from(manifest, 'latin1'));
    expect(await screenOf(project, 'rollback', run, '--yes')).toMatch(/^exit 2.*line 2.*save it as "CSV UTF-8"/);
    project.write('files.csv', manifest);
    await project.json(0, 'rollback', run, '--yes');
    expect(readFile(project, 'a.enc')).toEqual(original);
  },
);

soakTest('data keys that keep their shared IV need no decision', async () => {
  const project = await Project.with('deks: deks.csv');
  const [iv, dataKey] = [randomBytes(16), randomBytes(32)];
  const rows = ['a', 'b'].map((name) => `${project.encrypt(name, dataKey, { iv })}${hash('sha256', dataKey)}\n`);
  project.write('deks.csv', HEADING + rows.join(''));
  await project.migrate(0, ...ALL);
});

async function withHardLink(): Promise<Project> {
  const project = await Project.with('data: files.csv');
  project.write('files.csv', `${HEADING}${project.encrypt('a', TEXT)}${hash('sha256', TEXT)}\n`);
  await project.migrate(4, '--allow-plaintext');
  linkSync(join(project.dir, 'a'), join(project.dir, 'latest'));
  await project.migrate(4, '--cut-over');
  expect(await project.neededKeys()).toEqual([FIRST]);
  return project;
}

test('a second hard link keeps its key until it is replaced', async () => {
  const project = await withHardLink();
  project.remove('latest');
  symlinkSync('a', join(project.dir, 'latest'));
  await project.json(0, 'check');
});

test('a second hard link outlasts the old file, until somebody gives it up', async () => {
  const project = await withHardLink();
  project.remove('a.original');
  project.accept(await screenOf(project, 'check'), 'hard-links');
  await project.json(0, 'check');
});
