/** A migration on simulators with a non-exportable key and two listed files, and an oracle for these files. */
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { MigrationFixture, simulated } from '../migration/migration-fixture.ts';
import { filesUnder } from '../playbooks/playbook-fixture.ts';
import { sha256 } from './encrypted-files.ts';

export const OLD_KEY = 'archive-0001';
export const MANIFEST = 'data/files.csv';
export const HEADING = 'path,key,algorithm,iv\n';
export const STATED = 'inputs: { elsewhere: "no other data, says Security office" }';
export const LISTED = `data: ${MANIFEST}\n${STATED}`;

const contentOf = (name: string): string => `This is the content of ${name}, which must stay readable.`;

/**
 * Encrypts a file in the folder `data` under a key of the old device. Returns its row for the manifest. The row has no
 * digest, so the owner of the data accepts its result.
 */
export function encryptFile(fixture: MigrationFixture, name: string, key = OLD_KEY): string {
  fixture.acceptResults();
  const iv = randomBytes(16);
  const cipher = createCipheriv('aes-256-cbc', filesUnder(fixture).keys.get(key)?.old ?? '', iv);
  mkdirSync(join(fixture.dir, 'data'), { recursive: true });
  fixture.write(`data/${name}`, Buffer.concat([cipher.update(contentOf(name)), cipher.final()]));
  return `${name},${key},aes-cbc,0x${iv.toString('hex')}\n`;
}

/** No run has begun yet. */
export async function withListedFiles(): Promise<MigrationFixture> {
  const fixture = new MigrationFixture();
  await fixture.fill('archive-', 1, { isExportable: false });
  fixture.write(MANIFEST, HEADING + encryptFile(fixture, 'a.bin') + encryptFile(fixture, 'b.bin'));
  fixture.describe(LISTED);
  return fixture;
}

/** Returns the files of a manifest that this key decrypts with the IVs of their rows. */
export function filesReadBy(fixture: MigrationFixture, key: Buffer | undefined, manifest: string): string[] {
  const rows = readFileSync(join(fixture.dir, manifest), 'utf8').trimEnd().split('\n').slice(1);
  return rows.flatMap((row) => {
    const [name = '', , , iv = ''] = row.split(',');
    const cipher = createDecipheriv('aes-256-cbc', key ?? '', Buffer.from(iv.replace('0x', ''), 'hex'));
    const content = cipher.setAutoPadding(false).update(readFileSync(join(fixture.dir, 'data', name)));
    return content.toString().startsWith(contentOf(name)) ? name : [];
  });
}

/** Maps every file below a folder to its digest and the time of its last write. */
export const snapshotOf = (folder: string): Record<string, string> =>
  Object.fromEntries(
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => {
      const stats = statSync(join(folder, name));
      return [name, `${stats.mtimeMs} ${stats.isFile() ? sha256(readFileSync(join(folder, name))) : ''}`];
    }),
  );

export const readFile = ({ dir }: MigrationFixture, name: string): Buffer => readFileSync(join(dir, name));

/** Replaces the first match in a text file. */
export function editFile(fixture: MigrationFixture, name: string, old: string | RegExp, next: string): void {
  const text = readFile(fixture, name).toString();
  if (text.replace(old, next) === text) throw new Error(`${name} does not have ${old}`);
  fixture.write(name, text.replace(old, next));
}

/** Returns the exit code and all output of a command, on one line. */
export async function screenOf(fixture: MigrationFixture, ...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await fixture.keyferry(...args);
  return `exit ${code}: ${stdout} ${stderr}`.replace(/\s+/g, ' ');
}

/** Adds the device `third`, and a migration from `target` to it. Returns the options that choose this migration. */
export function addSecondMigration(fixture: MigrationFixture, lines: string, adapter = 'pkcs11'): string[] {
  editFile(fixture, 'devices.yaml', 'approvers:', `${simulated('third', adapter)}approvers:`);
  fixture.write('second.yaml', `keyferry: 1\nmigration: second\nfrom: target\nto: third\n${lines}\n`);
  return ['--migration', 'second.yaml'];
}
