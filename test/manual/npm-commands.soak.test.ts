/** Runs the commands of the manual that install or measure keyferry. They need the npm registry, and many minutes. */
import { cpSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { REPOSITORY } from '../support/built-cli.ts';
import { blockOf, commandsOf } from './page.ts';
import { Reader } from './reader.ts';

const printedIn = (page: string): string[] => commandsOf(page).map(({ command }) => command);

async function inClone(): Promise<Reader> {
  const reader = new Reader();
  // npm needs the settings of this account, and the Node.js of this test.
  Object.assign(reader.env, { HOME: process.env.HOME, PATH: process.env.PATH, NODE_OPTIONS: '' });
  await reader.do(`git clone --quiet '${REPOSITORY}' clone`, 'cd clone');
  return reader;
}

/** Goes to a new folder beside the clone, which gets the package files of these folders. */
async function enterFolder(reader: Reader, clone: string, name: string, ...folders: readonly string[]): Promise<void> {
  await reader.do(`cd ${clone}/..`, `mkdir ${name}`, `cd ${name}`);
  for (const folder of folders.map((each) => join(clone, each)))
    for (const file of readdirSync(folder).filter((each) => each.endsWith('.tgz')))
      cpSync(join(folder, file), join(reader.dir, file));
}

test('a package file and a git address install outside the clone, and run the demo and the example of the library', async () => {
  const reader = await inClone();
  const clone = reader.dir;
  const [pack = '', ...rest] = printedIn('docs/1-start/install.md');
  await reader.do(pack);
  reader.typesInstead.set('/srv/git/keyferry.git', clone);
  for (const [name, commands] of Object.entries({ file: rest.slice(0, 2), git: rest.slice(2) })) {
    await enterFolder(reader, clone, name, '.');
    expect(await reader.do(...commands)).toContain('all match their sources');
    reader.write('example.mjs', blockOf('docs/7-automate/library.md', 'ts'));
    const example = await reader.do(
      'npx keyferry init --from pkcs11 --to pkcs11',
      'npx keyferry simulator fill source --count 2 --prefix payments- --nonextractable-share 0',
      'node example.mjs',
    );
    expect(example).toContain('source can go');
  }
});

test('the packages of a fleet install outside the clone', async () => {
  const reader = await inClone();
  const clone = reader.dir;
  const commands = printedIn('docs/7-automate/fleet.md').filter((command) => !command.startsWith('keyferry-fleet'));
  await reader.do(...commands.slice(0, -1));
  await enterFolder(reader, clone, 'site', '.', 'integrations/temporal');
  expect(await reader.do(...commands.slice(-1), 'npx keyferry-fleet --help')).toContain('worker');
});

test('every case of the benchmark works', async () => {
  const reader = await inClone();
  const [quick = ''] = printedIn('docs/benchmark.md').filter((command) => command.includes('--quick'));
  expect(await reader.do('npm ci', quick)).toMatch(/^network .*^start-up /ms);
});
