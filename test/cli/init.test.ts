/** Runs `init` without a terminal: the names of adapters, its screen, and the examples in migration.yaml. */
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { parse } from 'yaml';
import { runCli, type Said } from '../support/cli/cli-in-process.ts';
import { temporaryFolder } from '../support/runner/temporary-folder.ts';

let cwd: string;
beforeEach(() => {
  cwd = temporaryFolder();
});
afterEach(() => rmSync(cwd, { recursive: true, force: true }));

const keyferry = (...args: readonly string[]): Promise<Said> => runCli(args, { cwd, env: {} });
const textOf = (file: string): string => readFileSync(join(cwd, file), 'utf8');

test.each([
  ['luna', 'CloudHSM', ['luna-classic', 'cloudhsm']],
  ['Yubi', 'v', ['yubihsm', 'vault']],
])('--from %s --to %s stand for the adapters that begin like that', async (from, to, adapters) => {
  const { code, stderr } = await keyferry('init', '--from', from, '--to', to);
  expect([code, stderr]).toEqual([0, expect.stringContaining(`--from ${from} means the adapter ${adapters[0]}.`)]);
  const { devices } = parse(textOf('devices.yaml'));
  const migration = parse(textOf('migration.yaml'));
  expect([devices[migration.from].adapter, devices[migration.to].adapter]).toEqual(adapters);
});

test.each(['classic', ''])('--from "%s" begins no single name, and is refused with the names', async (from) => {
  const { code, stderr } = await keyferry('init', '--from', from, '--to', 'cloudhsm');
  expect([code, stderr]).toEqual([2, expect.stringContaining('pkcs11, luna-classic, cloudhsm')]);
  expect(existsSync(join(cwd, 'devices.yaml'))).toBe(false);
});

test('init writes two files and no playbook, and the screen explains both', async () => {
  const [written, ...rest] = (await keyferry('init', '--yes')).stdout.split('\n');
  expect(written).toBe('Wrote devices.yaml, migration.yaml.');
  expect(readdirSync(cwd).sort()).toEqual(['devices.yaml', 'migration.yaml']);
  expect(rest.join('\n').match(/[\w-]+\.yaml/g)).toEqual(['devices.yaml', 'migration.yaml']);
});

test('the examples in migration.yaml are valid without their comment signs', async () => {
  await keyferry('init', '--from', 'pkcs11', '--to', 'pkcs11');
  const [required = '', examples = ''] = textOf('migration.yaml').split(/^#.* are optional:\n/m);
  expect(Object.keys(parse(required + examples))).toEqual(['keyferry', 'migration', 'from', 'to']);
  const { inputs, decisions } = parse(required + examples.replaceAll(/^# /gm, ''));
  expect([inputs.subject, decisions]).toEqual([
    'CN={label}, O=Example',
    [{ keys: ['tmp-0001'], disposition: 'destroy', 'decided-by': 'NAME', 'decision-reason': 'REASON' }],
  ]);

  const filledIn = JSON.stringify({ ...parse(required), inputs, decisions })
    .replace('REASON', 'nobody has ever used it')
    .replaceAll('NAME', 'Security office');
  writeFileSync(join(cwd, 'migration.yaml'), filledIn);
  const pair = ['--type', 'ec-p256', '--count', '1', '--prefix', 'web-', '--nonextractable-share', '1'];
  await keyferry('simulator', 'fill', 'source', ...pair);
  await keyferry('simulator', 'fill', 'source', '--count', '1', '--prefix', 'tmp-');
  const { json } = await keyferry('migrate', '--dry-run', '--json');
  expect(json.stages).toMatchObject([{ stage: 'replace-pairs', summary: { move: 1, block: 0 } }]);
});
