/** Tests `--trace FILE`. secrets.long.test.ts searches traces of whole migrations for PINs and keys. */
import { mkdirSync, readFileSync, statSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { CKA, CKM } from '../../src/adapters/pkcs11/module/constants.ts';
import type { Cryptoki } from '../../src/adapters/pkcs11/module/cryptoki.ts';
import { encodeTemplate } from '../../src/adapters/pkcs11/module/nested-template.ts';
import { tracedModule } from '../../src/adapters/pkcs11/module/traced-module.ts';
import { endTrace, startTrace, traced } from '../../src/primitives/storage/trace.ts';
import { installCli, REPOSITORY } from '../support/cli/built-cli.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { badModule } from '../support/modules/bad-modules/compile.ts';
import { makeToken, PlaybookFixture, withAccount, withTokens } from '../support/playbooks/playbook-fixture.ts';

type Line = Readonly<Record<string, unknown>>;

const TRACE = ['--trace', 'trace.jsonl'];
const textIn = ({ dir }: PlaybookFixture): string => readFileSync(join(dir, 'trace.jsonl'), 'utf8');
const linesIn = (fixture: PlaybookFixture): Line[] => JSON.parse(`[${textIn(fixture).trim().replaceAll('\n', ',')}]`);
const having = (fields: Line): unknown => expect.objectContaining(fields);

function unanswered(lines: readonly Line[]): unknown[] {
  const answered = new Set(lines.filter((line) => 'result' in line).map(({ id }) => id));
  return lines.filter(({ id }) => id !== undefined && !answered.has(id)).map(({ call }) => call);
}

test('has the mechanism, public attributes, result and duration of each call, for one command after the other', async () => {
  const fixture = new PlaybookFixture();
  fixture.devices = 'devices.pkcs11.yaml';
  await fixture.fill('source', 1, 0);
  await fixture.json('keys', 'source', ...TRACE);
  await fixture.json('run', 'hsm-to-hsm', '--yes', ...TRACE);
  const lines = linesIn(fixture);
  expect(lines.filter((line) => 'exitCode' in line).map(({ command }) => command)).toEqual(['keys', 'run']);
  const template = having({ CKA_KEY_TYPE: 'CKK_AES', CKA_SENSITIVE: true, CKA_LABEL: expect.stringMatching(/^pay/) });
  const call = { device: 'target', call: 'C_UnwrapKey' };
  expect(lines).toContainEqual(having({ ...call, mechanism: 'CKM_RSA_PKCS_OAEP', wrapped: { length: 384 }, template }));
  expect(lines).toContainEqual(having({ ...call, result: 'CKR_OK', ms: expect.any(Number) }));
  expect(unanswered(lines)).toEqual([]);
  expect(statSync(join(fixture.dir, 'trace.jsonl')).mode & 0o777).toBe(0o600);
});

test.each([
  ['crash', {}, 'crashed (SIGSEGV)'],
  ['hang', {}, 'was ended (SIGKILL)'],
  ['crash', { host: 'there' }, 'crashed (SIGSEGV)'],
])('shows the function in which a module has its %s (%j)', async (fault, settings, end) => {
  const fixture = new PlaybookFixture();
  mkdirSync(join(fixture.dir, 'bin'));
  symlinkSync(join(REPOSITORY, 'test/support/hosts/fake-ssh.mjs'), join(fixture.dir, 'bin/ssh'));
  installCli(join(fixture.dir, 'bin'));
  const module = { module: badModule('bad-module'), 'library-parameters': `${fault}:C_FindObjectsInit` };
  const bad = { adapter: 'pkcs11', driver: 'pkcs11', ...module, pin: { env: 'PIN' }, ...settings };
  fixture.write('devices.yaml', JSON.stringify({ devices: { bad } }));
  const env = { PIN: '1234', PATH: `${fixture.dir}/bin:${process.env.PATH}`, FAKE_SSH: fixture.dir };
  const command = runCli(['keys', 'bad', ...TRACE], { cwd: fixture.dir, env });
  if (fault === 'hang') {
    // The line is there while the function hangs. Its id begins with the process of the module.
    const hanging = () => linesIn(fixture).find(({ call }) => call === 'C_FindObjectsInit') ?? expect.fail();
    process.kill(Number.parseInt(String((await vi.waitFor(hanging, 100_000)).id), 10), 'SIGKILL');
  }
  const { code, stderr } = await command;
  expect([code, stderr]).toEqual([7, expect.not.stringContaining('"call"')]);
  const lines = linesIn(fixture);
  expect(lines).toContainEqual(having({ call: 'C_Login', pin: { length: 4 } }));
  expect(unanswered(lines)).toEqual(expect.arrayContaining(['findObjects', 'C_FindObjectsInit']));
  expect(lines).toContainEqual(having({ device: 'bad', process: expect.stringContaining(end) }));
});

test('has the commands of a YubiHSM, and only the length of a wrap key and of wrapped objects', async () => {
  const fixture = new PlaybookFixture();
  withTokens(fixture);
  await makeToken(fixture, '{ do: token.generate-key, with: { type: aes, bits: 256, label: pay, extractable: true } }');
  mkdirSync(join(fixture.dir, 'backup'));
  await fixture.json('run', 'yubihsm-backup', '--yes', '-i', 'folder=backup', '-i', 'wrap_key=env:WRAP_KEY', ...TRACE);
  const lines = linesIn(fixture);
  expect(lines).toContainEqual(having({ call: 'authenticate-session', result: 'ok' }));
  expect(lines).toContainEqual(having({ call: 'put-wrap-key', request: having({ key: { length: 32 } }) }));
  expect(lines).toContainEqual(having({ call: 'export-wrapped', reply: { length: expect.any(Number) } }));
  expect(textIn(fixture)).not.toMatch(/5a5a5a|ZZZZ|Wlpa|90,90/);
});

test('has the operations of KMS, and only the length of import tokens and key material', async () => {
  const fixture = new PlaybookFixture();
  withAccount(fixture, 'classic', 'luna-classic');
  await fixture.fill('classic', 1, 0);
  await fixture.json('run', 'classic-to-kms', '--yes', ...TRACE);
  const lines = linesIn(fixture);
  const request = having({ ImportToken: { length: expect.any(Number) }, EncryptedKeyMaterial: { length: 256 } });
  expect(lines).toContainEqual(having({ device: 'kms eu-west-1', call: 'ImportKeyMaterial', request }));
  expect(lines).toContainEqual(having({ call: 'ImportKeyMaterial', result: 'IncorrectKeyMaterialException' }));
  expect(lines).toContainEqual(having({ request: having({ WrappingAlgorithm: 'RSAES_OAEP_SHA_1' }) }));
  expect(textIn(fixture)).not.toMatch(/[\w+]{65}/);
});

test('has the commands of cloudhsm-cli, and no password', async () => {
  const fixture = new PlaybookFixture();
  fixture.devices = 'devices.cluster.yaml';
  const prepare = [
    {
      do: 'cluster.create-user',
      with: { username: 'auditor', role: 'crypto-user', password: `\${{ inputs.password }}` },
    },
  ];
  const playbook = { devices: { cluster: 'cloudhsm' }, inputs: { password: { type: 'secret' } }, prepare };
  fixture.write('user.yaml', JSON.stringify({ keyferry: 1, playbook: 'user', ...playbook }));
  await fixture.json('run', 'user.yaml', '--yes', '-i', 'password=env:NEW_PASSWORD', ...TRACE);
  const args = expect.arrayContaining(['user', 'create', '--username', 'auditor']);
  expect(linesIn(fixture)).toContainEqual(having({ call: 'cloudhsm-cli', args, role: 'admin' }));
  expect(textIn(fixture)).not.toMatch(/correct-horse|simulated-password/);
});

test('has only the length of key values, unknown attributes, IVs and data, also in nested templates', async () => {
  const lines: string[] = [];
  const value = Buffer.from('a secret value');
  const attributes = [CKA.VALUE, CKA.PRIME_1, CKA.CHECK_VALUE, CKA.SENSITIVE, CKA.CLASS, 0x8000_0001].map((type) => ({
    type,
    value,
  }));
  const answers = {
    C_GetAttributeValue: async () => attributes,
    C_CreateObject: async () => 1n,
    decrypt: async () => value,
  };
  startTrace((line) => lines.push(line));
  const module = tracedModule('hsm', answers as unknown as Cryptoki);
  await module.C_CreateObject(1n, [...attributes, { type: CKA.UNWRAP_TEMPLATE, value: encodeTemplate(attributes) }]);
  await module.C_GetAttributeValue(1n, 2n, [CKA.VALUE]);
  await module.decrypt(1n, { type: CKM.AES_CBC, parameter: { kind: 'bytes', value } }, 2n, value);
  endTrace();
  expect(lines.join().match(/\{"length":14\}/g)).toHaveLength(3 * attributes.length + 3);
  expect(lines.join()).not.toMatch(/secret|736563/);
});

test('lets a call go on if the trace can no longer be written', async () => {
  const full = new Error('no space left');
  startTrace(() => {
    throw full;
  });
  const described = { device: 'hsm', call: 'call', input: {}, output: () => ({}) };
  const result = await traced(
    async () => 'done',
    () => described,
  );
  expect([result, endTrace()]).toEqual(['done', full]);
});

test.each([
  ['missing/trace.jsonl', 8, 'The trace cannot be written to missing/trace.jsonl'],
  ['hsm-to-hsm.yaml', 2, 'exists and is not a trace'],
])('refuses the file %s', async (file, code, message) => {
  const fixture = new PlaybookFixture();
  const result = await fixture.keyferry('devices', '--trace', file);
  expect(result).toMatchObject({ code, stderr: expect.stringContaining(message) });
});
