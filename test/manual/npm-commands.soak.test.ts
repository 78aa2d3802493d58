/**
 * Runs the commands of the manual that install, change or measure keyferry. They need the npm registry, and many
 * minutes.
 */
import { expect, test } from 'vitest';
import { REPOSITORY } from '../support/cli/built-cli.ts';
import { OWN_LOCK_FOLDER } from '../support/runner/lock-folder.ts';
import { blockOf, commandsOf, stepsOf } from './page.ts';
import { Reader } from './reader.ts';

const printedIn = (page: string): string[] => commandsOf(page).map(({ command }) => command);

async function inClone(): Promise<Reader> {
  const reader = new Reader();
  // npm needs the settings of this account, and the Node.js of this test.
  Object.assign(reader.env, { HOME: process.env.HOME, PATH: process.env.PATH, NODE_OPTIONS: OWN_LOCK_FOLDER });
  await reader.do(`git clone --quiet '${REPOSITORY}' clone`, 'cd clone');
  return reader;
}

test('a package file and a git address install outside the clone, and run the demo and the example of the library', async () => {
  const reader = await inClone();
  const clone = reader.dir;
  const printed = printedIn('docs/start/install.md').filter((command) => /^np[mx] /.test(command));
  await reader.do('npm ci', 'npm pack');
  reader.typesInstead.set('/srv/git/keyferry.git', clone);
  for (const [name, commands] of Object.entries({ file: printed.slice(0, 2), git: printed.slice(2) })) {
    await reader.do(`cd ${clone}/..`, `mkdir ${name}`, `cd ${name}`, `cp ${clone}/*.tgz .`);
    expect(await reader.do(...commands)).toContain('classic can go: none of its 24 objects needs it.');
    reader.write('example.mjs', blockOf('docs/automate/library.md', 'ts'));
    const example = await reader.do(
      'npx keyferry init --from pkcs11 --to pkcs11',
      'npx keyferry simulator fill source --count 2 --prefix payments- --nonextractable-share 0',
      'node example.mjs',
    );
    expect(example).toContain('source can go');
  }
});

test('the first change of a contributor compiles, and its test passes', async () => {
  const reader = await inClone();
  for (const step of stepsOf('CONTRIBUTING.md')) if ('path' in step) reader.save(step);
  const [jobs, loader] = ['src/adapters/pkcs11/jobs/jobs.ts', 'src/adapters/pkcs11/load-jobs.ts'];
  const listed = reader.read(jobs).replace('  findKey,\n', '$&  countKeys,\n');
  reader.write(jobs, `import { countKeys } from './single-keys/count-keys.ts';\n${listed}`);
  reader.write(loader, reader.read(loader).replace("  'find-key',\n", "$&  'count-keys',\n"));
  expect(await reader.do('npm ci', 'npm run types', 'npx vitest run count-keys')).toContain('1 passed');
  expect(await reader.do('npm run generate', 'npm run keyferry -- help count-keys')).toContain('Count the keys');
});

test('every case of the benchmark works', async () => {
  const reader = await inClone();
  const [quick = ''] = printedIn('docs/reference/speed.md').filter((command) => command.includes('--quick'));
  expect(await reader.do('npm ci', quick)).toMatch(/^network .*^start-up /ms);
});
