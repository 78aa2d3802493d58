/** Tests that people get from the files of `init` to a migration by typing the commands that keyferry prints. */
import { existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { runCli, type Said } from '../support/cli/cli-in-process.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';
import { folderOfTest } from '../support/runner/test-folders.ts';

function emptyFolder(): { readonly cwd: string; readonly keyferry: (line: string) => Promise<Said> } {
  const cwd = folderOfTest();
  return { cwd, keyferry: (line) => runCli(line.split(' '), { cwd }) };
}

test.each(
  everyNth(3, [
    ['cloudhsm', 'cloudhsm'],
    ['luna-classic', 'vault'],
    ['pkcs11', 'kms'],
    ['vault', 'yubihsm'],
    ['yubihsm', 'luna-classic'],
  ]),
)('init writes a migration from %s to %s, which can be planned', async (from, to) => {
  const { cwd, keyferry } = emptyFolder();
  const { stdout } = await keyferry(`init --from ${from} --to ${to}`);
  expect(readdirSync(cwd).sort()).toEqual(['devices.yaml', 'migration.yaml']);
  const [fill = ''] = /simulator fill .* --count /.exec(stdout) ?? [];
  expect((await keyferry(`${fill}1`)).code).toBe(0);
  expect(await keyferry(`migrate --dry-run${to === 'yubihsm' ? ' -i domains=1' : ''}`)).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/move +1 key /),
  });
});

test('init writes nothing for an unknown pair, or beside another migration.yaml', async () => {
  const { cwd, keyferry } = emptyFolder();
  expect(await keyferry('init --from kms --to pkcs11')).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('Give both'),
  });
  writeFileSync(join(cwd, 'migration.yaml'), 'mine');
  expect((await keyferry('init --from vault --to vault')).code).toBe(2);
  expect(readdirSync(cwd)).toEqual(['migration.yaml']);
});

soakTest('migrate writes a lost CSR again, under the new name of its key', async () => {
  const { cwd, keyferry } = emptyFolder();
  await keyferry('init --from pkcs11 --to pkcs11');
  await keyferry('simulator fill source --count 1 --prefix web- --type ec-p256 --nonextractable-share 1');
  writeFileSync(join(cwd, 'keys.csv'), 'label,new-label\nweb-0001,shop\n');
  writeFileSync(join(cwd, 'migration.yaml'), 'keys: keys.csv\ninputs: { extractable: true, curve: P-384 }\n', {
    flag: 'a',
  });
  expect((await keyferry('migrate --yes')).stdout).not.toContain('get a new CSR');
  const request = join(cwd, 'requests', 'shop.csr');
  rmSync(request);
  expect((await keyferry('migrate --yes')).stdout).toContain('CSR written: requests/shop.csr');
  expect(existsSync(request)).toBe(true);
  expect((await keyferry('keys target')).stdout.match(/ private /g)).toHaveLength(1);
});
