/** With a moved key, CBC and no digest, a second conversion would destroy the first block without an error. */
import { createCipheriv, createDecipheriv, hash, randomBytes } from 'node:crypto';
import { renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { HEADING, OLD_KEY, readFile, STATED, screenOf } from '../../support/files/listed-data.ts';
import { MigrationFixture } from '../../support/migration/migration-fixture.ts';
import { filesUnder } from '../../support/playbooks/playbook-fixture.ts';

const ALL = ['--allow-plaintext', '--cut-over'];

async function cutOver() {
  const fixture = new MigrationFixture();
  await fixture.fill('archive-', 1);
  const key = filesUnder(fixture).keys.get(OLD_KEY)?.old ?? '';
  const write = (manifest: string) => {
    const [content, iv] = [randomBytes(200), randomBytes(16)];
    const cipher = createCipheriv('aes-256-cbc', key, iv);
    const row = `a,${OLD_KEY},aes-cbc,${iv.toString('hex')}`;
    fixture.write('a', Buffer.concat([cipher.update(content), cipher.final()]));
    fixture.write(manifest, `${HEADING}${row}\n`);
    const declare = () => fixture.write(manifest, `${HEADING.trim()},sha256\n${row},${hash('sha256', content)}\n`);
    return { content, declare };
  };
  const read = () => {
    const [iv = ''] = /[0-9a-f]{32}/.exec(readFile(fixture, 'files.csv.new').toString()) ?? [];
    const cipher = createDecipheriv('aes-256-cbc', key, Buffer.from(iv, 'hex'));
    return Buffer.concat([cipher.update(readFile(fixture, 'a')), cipher.final()]);
  };
  const remove = (...names: readonly string[]) => {
    for (const name of names) rmSync(join(fixture.dir, name), { recursive: true });
  };
  const { content } = write('files.csv');
  fixture.describe(`data: files.csv\n${STATED}`);
  await fixture.migrate(0, ...ALL);
  return { fixture, content, write, read, remove, migrate: () => screenOf(fixture, 'migrate', '--yes', ...ALL) };
}

test('a rewritten file waits for its digest', async () => {
  const { write, read, remove, migrate } = await cutOver();
  const { content, declare } = write('files.csv.new');
  remove('a.original');
  expect(await migrate()).toMatch(/^exit 3: .*nothing proves with which key and IV/);
  declare();
  expect(await migrate()).toMatch(/^exit 0: .*can go/);
  expect(read()).toEqual(content);
});

test.each([[[]], [['files.csv.new']], [['.keyferry']]])(
  'a tidied file stays as it is, also without %j',
  async (more) => {
    const { fixture, remove, migrate } = await cutOver();
    const result = readFile(fixture, 'a');
    remove('a.original', 'a.reencrypted.json', ...more);
    for (const _attempt of [1, 2]) expect(await migrate()).toMatch(/^exit 3: .*its record is missing/);
    fixture.write('files.csv', HEADING);
    expect(await migrate()).toMatch(/^exit 0: .*can go/);
    expect(readFile(fixture, 'a')).toEqual(result);
  },
);

test('an original that was put back by hand is converted again', async () => {
  const { fixture, content, read, remove, migrate } = await cutOver();
  remove('a.reencrypted.json');
  renameSync(join(fixture.dir, 'a.original'), join(fixture.dir, 'a'));
  expect(await migrate()).toMatch(/^exit 3: .*if it is still the old file, delete its row/);
  fixture.write('files.csv.new', HEADING);
  expect(await migrate()).toMatch(/^exit 0: .*can go/);
  expect(read()).toEqual(content);
});
