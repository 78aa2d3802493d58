/** Tests `playbooks`, `help` for playbooks and actions, and the hints for unknown commands. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { packagedPlaybooks } from '../../src/operations/project/package-files.ts';
import type { ListedPlaybook } from '../../src/operations/project/playbook-jobs.ts';
import { ERROR_CODES } from '../../src/primitives/errors/codes.ts';
import { FINDINGS } from '../../src/records/ledger/findings.ts';
import { keyferry } from '../support/cli/cli-in-process.ts';

const widest = (text: string): number =>
  Math.max(...text.split('\n').map((line) => (/^(File|Manual): /.test(line) ? 0 : line.length)));

test('every shipped playbook has a job and a title, the two usual moves come first, and the examples last', async () => {
  const listed = (await keyferry(['playbooks', '--json'])).json.playbooks as ListedPlaybook[];
  expect(listed.map(({ name }) => name).sort()).toEqual([...packagedPlaybooks()].sort());
  expect(listed.filter(({ job, title }) => job === 'other' || title === '')).toEqual([]);
  expect([...new Set(listed.map(({ job }) => job))]).toEqual([
    'move',
    'replace',
    'check or retire',
    'back up',
    'hand over',
    'administer',
  ]);
  expect(listed.slice(0, 2).map(({ name }) => name)).toEqual(['to-hsm', 'to-kms']);
  const [usual = '', examples = ''] = (await keyferry(['playbooks'])).stdout.split(/^Examples .*/m);
  expect(usual).toMatch(/^Most people need only to-hsm or to-kms\..*\n\nMove\n {2}to-hsm .*\n {2}to-kms /);
  const { stdout } = await keyferry(['playbooks'], 80);
  expect(stdout).toMatch(/^Move\n {2}to-hsm +Move/m);
  expect(widest(stdout)).toBeLessThanOrEqual(80);
  const names = (text: string): string[] => text.match(/(?<=^ {2})[a-z][a-z\d…-]+(?= {2})/gm) ?? [];
  expect(names(examples)).toEqual([
    'classic-to-cloudhsm',
    'classic-to-kms',
    'cloudhsm-to-kms',
    'hsm-to-hsm',
    'yubihsm-to-kms',
  ]);
  expect(names(stdout)).toHaveLength(13);
  expect(names(stdout)).toEqual(expect.arrayContaining(['hsm-backup', 'handover-…', 'retire-keys-…']));
  for (const whole of [await keyferry(['playbooks', '--all'], 80), await keyferry(['playbooks'])])
    expect(names(whole.stdout).sort()).toEqual(listed.map(({ name }) => name).sort());
});

test.each([
  [
    'to-hsm',
    [/^to-hsm, a playbook\nMove keys/, /source +key-source/, /prefix .*Default: ""/s, /Delete an auxiliary key/],
  ],
  ['retire-keys-3-destroy.yaml', [/Needs a quorum of/, /Destroy a key/]],
  ['unwrap-key', [/an action of pkcs11, luna-classic, cloudhsm/, /an action of yubihsm/, /Required\./, /Outputs/]],
  ['target.unwrap-key', [/^unwrap-key, an action/]],
  ['file.write', [/^file\.write, an action of every playbook/, /path +Required/]],
  [
    'lost-use',
    [/^lost-use, a finding/, /the copy on target cannot do all/, /You still need/, /check\.md#lost-key-usage$/m],
  ],
  ['same', [/^same, a finding/, /You no longer need the old device/]],
])('help explains %s within 80 columns', async (name, patterns) => {
  const { code, stdout } = await keyferry(['help', name], 80);
  expect(code).toBe(0);
  for (const pattern of patterns) expect(stdout).toMatch(pattern);
  expect(widest(stdout)).toBeLessThanOrEqual(80);
});

test.each([
  ['apply', 'keyferry run PLAYBOOK'],
  ['to-hsm', 'keyferry plan to-hsm'],
  ['zzzzzz', 'keyferry playbooks'],
  ['help unwrap-kye', 'Did you mean unwrap-key?'],
  ['playbooks yubihsm-to-ksm', 'Did you mean yubihsm-to-kms?'],
  ['playbooks retire-keys-…', 'retire-keys-1-stop-encrypting or retire-keys-2'],
  ['playbooks zzzzzz', 'keyferry playbooks --all'],
  ['help zzzzzz', 'keyferry playbooks'],
])('keyferry %s says what to do', async (line, hint) => {
  const { code, stdout, stderr } = await keyferry(line.split(' '));
  expect({ code, stdout }).toEqual({ code: 2, stdout: '' });
  expect(stderr).toContain(hint);
});

test('playbooks NAME gives a pipe only the YAML, and --json has it too', async () => {
  const { json } = await keyferry(['playbooks', 'to-hsm.yaml', '--json']);
  const yaml = readFileSync(String(json.file), 'utf8');
  expect(json).toMatchObject({ name: 'to-hsm', job: 'move', yaml });
  expect((await keyferry(['playbooks', 'to-hsm'])).stdout).toBe(yaml);
});

test('the help begins with the commands of a whole migration, in their order', async () => {
  const [, group] = (await keyferry(['--help'])).stdout.split('\n\n');
  expect(group?.match(/^A .*:$|(?<=^ {2})\w+/gm)?.join(' ')).toBe(
    'A whole migration: demo init survey migrate overview check retire report evidence',
  );
});

test.each(Object.keys(FINDINGS))('help explains the finding %s, which no error code hides', async (name) => {
  expect(ERROR_CODES).not.toHaveProperty(name);
  expect((await keyferry(['help', name], 80)).stdout).toContain(`${name}, a finding of keyferry check`);
});
