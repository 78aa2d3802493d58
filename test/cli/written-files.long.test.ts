/**
 * Tests that no file of a run replaces a file of another key, run or person, and that a run still recognises its own
 * files.
 */
import { generateKeyPairSync } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { lastJson, startCli } from '../support/cli/built-cli.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { temporaryFolder } from '../support/runner/temporary-folder.ts';

const makeKeys = (...labels: readonly string[]): string => `keyferry: 1
playbook: make-keys
devices: { token: yubihsm }
prepare:
${labels.map((label) => `  - { do: token.generate-key, with: { type: aes, bits: 256, label: "${label}", extractable: true } }`).join('\n')}
`;
const DESTINATION = 'projects/p/locations/l/keyRings/r/importJobs/j';
const PACK = ['yubihsm-to-cloud-package', '-i', 'service=google', '-i', 'wrapping_key=service.pem'].concat(
  ['-i', `destination=${DESTINATION}`],
  ['-i', 'folder=packages'],
);

let dir = '';
beforeEach(() => {
  dir = temporaryFolder();
  mkdirSync(join(dir, 'packages'));
  const devices = 'devices:\n  token: { adapter: yubihsm, driver: simulated, state: state }\n';
  writeFileSync(join(dir, 'devices.yaml'), devices, { mode: 0o600 });
  const { publicKey } = generateKeyPairSync('rsa', { modulusLength: 4096 });
  writeFileSync(join(dir, 'service.pem'), publicKey.export({ type: 'spki', format: 'pem' }));
});
afterEach(() => rmSync(dir, { recursive: true, force: true }));

const keyferry = (...args: readonly string[]) => runCli(args, { cwd: dir });
const packages = (): readonly string[] =>
  readdirSync(join(dir, 'packages')).filter((name) => !name.endsWith('.upload.sh'));

async function withKeys(...labels: readonly string[]): Promise<void> {
  writeFileSync(join(dir, 'make.yaml'), makeKeys(...labels));
  expect(await keyferry('run', 'make.yaml', '--yes')).toMatchObject({ code: 0 });
}

test.each([
  ['the same label', 'payments-a', 'payments-a'],
  ['labels that give the same file name', 'payments-a b', 'payments-a.b'],
])('a plan blocks the second of two keys with %s, and names both', async (_what, first, second) => {
  await withKeys(first, second);
  const plan = await keyferry('plan', ...PACK, '--json');
  const { items } = lastJson(plan) as { items: { action: string; label: string; reason: string | null }[] };
  const [blocked] = items.filter(({ action }) => action === 'block');
  const [moving] = items.filter(({ action }) => action === 'move');
  expect([plan.code, items.length, [blocked?.label, moving?.label].sort()]).toEqual([3, 2, [first, second].sort()]);
  expect(blocked?.reason).toMatch(new RegExp(`the same name as that of "${moving?.label}" \\(id [0-9a-f]+\\)`));
  expect(await keyferry('run', ...PACK, '--yes', '-i', 'with_id=true')).toMatchObject({ code: 0 });
  expect(packages()).toHaveLength(2);
});

test('a plan names a missing wrapping key once, although the playbook writes files later', async () => {
  await withKeys('payments-a');
  rmSync(join(dir, 'service.pem'));
  const { code, stdout } = await keyferry('plan', ...PACK);
  expect([code, stdout]).toEqual([3, expect.stringContaining('(file.read): ')]);
  expect(stdout).toContain('service.pem cannot be read as a file');
});

test('a run leaves a file as it is that another run has written since the plan', async () => {
  await withKeys('payments-a', 'payments-b');
  expect(await keyferry('plan', ...PACK, '--out', 'plan.json')).toMatchObject({ code: 0 });
  writeFileSync(join(dir, 'packages/payments-a.wrapped'), 'of another run');
  const run = await keyferry('run', 'plan.json', '--yes', '--json');
  expect([run.code, lastJson(run).summary]).toEqual([1, expect.objectContaining({ migrated: 1, failed: 1 })]);
  expect(readFileSync(join(dir, 'packages/payments-a.wrapped'), 'utf8')).toBe('of another run');
  expect(readdirSync(join(dir, 'packages'))).not.toContain('payments-a.upload.sh');

  const { stdout } = await keyferry('plan', ...PACK);
  expect(stdout).toMatch(/payments-a\.wrapped already exists, and keyferry never replaces it/);

  rmSync(join(dir, 'packages/payments-a.wrapped'));
  expect(await keyferry('retry', '--yes')).toMatchObject({ code: 0 });
  expect(packages()).toEqual(['payments-a.wrapped', 'payments-b.wrapped']);
});

test.each([
  ['before it writes a file', { kind: 'intent', isStored: true }],
  ['after it has written a file', { kind: 'outcome' }],
] as const)('a run that is killed %s recognises its own files', async (_when, at) => {
  await withKeys('payments-a', 'payments-b');
  writeFileSync(
    join(dir, 'write.yaml'),
    `keyferry: 1
playbook: write
devices: { token: yubihsm }
keys: { from: token, where: key.label.startsWith("payments-") }
prepare:
  - { id: public, do: file.read, with: { path: service.pem, as: public-key } }
each:
  - { do: file.write, with: { path: "packages/\${{ key.label }}", data: "\${{ steps.public.data }}" } }
policy: { concurrency: 1 }
`,
  );
  const killed = startCli(['run', 'write.yaml', '--yes'], {
    cwd: dir,
    signals: [{ signal: 'SIGKILL', nth: 2, ...at }],
  });
  expect((await killed.result).signal).toBe('SIGKILL');
  expect(await keyferry('resume')).toMatchObject({ code: 0 });
  expect(packages()).toEqual(['payments-a', 'payments-b']);
});
