/** SoftHSM can store a whole key with CKA_TOKEN = false. These tests change that byte in the file of a key. */
import { execSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { type SignalAtEntry, startCli } from '../support/cli/built-cli.ts';
import { makeSoftHsmToken, SOFTHSM_MODULE } from '../support/modules/softhsm.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';
import { temporaryFolder } from '../support/runner/temporary-folder.ts';

/** A file has its generation, and then the type, kind and value of each attribute. Numbers have eight bytes. */
const CLASS_AT = 31;
const TOKEN_AT = 48;
const SECRET_KEY = 4;

function tokensWithKey(keyOptions: string) {
  const dir = temporaryFolder();
  const env = { SOFTHSM2_CONF: makeSoftHsmToken({ dir, label: 'old' }).conf, PIN: '1234' };
  makeSoftHsmToken({ dir, label: 'new' });
  const device = (token: string) =>
    `${token}: { adapter: pkcs11, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: ${token}, pin: { env: PIN } }`;
  writeFileSync(join(dir, 'devices.yaml'), `devices: { ${device('old')}, ${device('new')} }`, { mode: 0o600 });
  const inputs = 'inputs: { wrapping_bits: 2048, elsewhere: "no data, says Security office" }';
  writeFileSync(join(dir, 'migration.yaml'), `keyferry: 1\nmigration: job\nfrom: old\nto: new\n${inputs}\n`);
  const tool = (line: string) =>
    execSync(`${line.replace('MODULE', SOFTHSM_MODULE)} --pin 1234`, {
      env: { ...process.env, ...env },
      stdio: 'pipe',
    });
  tool(`pkcs11-tool --module MODULE --token-label old --keygen --key-type AES:32 --label pay --id 0a ${keyOptions}`);
  const keyFiles = () =>
    readdirSync(dir, { recursive: true, encoding: 'utf8' })
      .filter((name) => /[0-9a-f]\.object$/.test(name))
      .map((name) => join(dir, name))
      .filter((path) => readFileSync(path)[CLASS_AT] === SECRET_KEY);
  const oldFiles = keyFiles();
  async function keyferry(args: readonly string[], signals: readonly SignalAtEntry[] = []) {
    const { code, stdout, stderr } = await startCli(args, { cwd: dir, env, signals }).result;
    return { code, text: `${stdout} ${stderr}`.replaceAll(/\s+/g, ' ') };
  }
  return { dir, tool, keyferry, oldFiles, newFiles: () => keyFiles().filter((path) => !oldFiles.includes(path)) };
}

function damage(files: readonly string[]): void {
  expect(files).toHaveLength(1);
  for (const file of files) writeFileSync(file, readFileSync(file).fill(0, TOKEN_AT, TOKEN_AT + 1));
}

// The number counts the outcomes up to that of the key. A move first creates wrapping keys and a canary.
// CI has this protection in the tests below.
soakTest.for(
  everyNth(2, [
    ['copy', '--sensitive --extractable', 7],
    ['successor', '--sensitive', 1],
  ] as const),
)('a resume reports a damaged %s, and its advice ends the migration', async ([, keyOptions, nth]) => {
  const { keyferry, tool, newFiles } = tokensWithKey(keyOptions);
  await keyferry(['migrate', '--yes'], [{ signal: 'SIGKILL', kind: 'outcome', nth }]);
  damage(newFiles());
  const { code, text } = await keyferry(['migrate', '--yes']);
  // The resumed run ends, and the next run of the same command meets the damaged key too.
  expect([code, text]).toEqual([5, expect.stringContaining('damaged secret key "pay"')]);
  expect(newFiles()).toHaveLength(1);
  expect(await keyferry(['check'])).toMatchObject({ code: 5 });
  tool(/`(pkcs11-tool .*?)`/.exec(text)?.[1] ?? 'false');
  const run = /\d{8}-\d{6}-[0-9a-f]{6}/.exec(text)?.[0] ?? '';
  expect(await keyferry(['retry', run, '--yes'])).toMatchObject({ code: 0 });
  expect(await keyferry(['check'])).toMatchObject({ code: 0 });
  expect(newFiles()).toHaveLength(1);
});

test('a run from another state directory puts no second key beside a damaged copy', async () => {
  const { keyferry, newFiles } = tokensWithKey('--sensitive --extractable');
  await keyferry(['migrate', '--yes']);
  damage(newFiles());
  const result = await keyferry(['migrate', '--yes', '--home', 'other']);
  expect(result).toEqual({ code: 5, text: expect.stringContaining('--delete-object') });
  expect(newFiles()).toHaveLength(1);
});

test('a damaged key keeps the old token until somebody leaves it behind', async () => {
  const { dir, keyferry, oldFiles } = tokensWithKey('--sensitive --extractable');
  damage(oldFiles);
  const named = expect.stringContaining('damaged secret key "pay"');
  expect(await keyferry(['survey', 'old'])).toMatchObject({ text: named });
  expect(await keyferry(['check'])).toEqual({ code: 5, text: expect.stringContaining('it is damaged') });
  writeFileSync(join(dir, 'leave.csv'), 'label,reason,by\npay,moved by hand,Security office\n');
  expect(await keyferry(['check', '--leave', 'leave.csv'])).toMatchObject({ code: 0 });
});
