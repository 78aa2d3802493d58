/** Tests that the demo fits on one screen, and that its folder confirms what the demo has said. */
import { createPublicKey } from 'node:crypto';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type CliResult, startCli } from '../support/cli/built-cli.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { temporaryFolder } from '../support/runner/temporary-folder.ts';

const root = temporaryFolder();
const newFolder = (): string => mkdtempSync(join(root, 'place-'));

const keyServicePlace = newFolder();
let keyServiceDemo: Promise<CliResult>;

beforeAll(() => {
  // This demo mostly waits for the quota of the key service, so it runs beside the other tests.
  keyServiceDemo = startCli(['demo', '--yes', '--to', 'kms'], { cwd: keyServicePlace }).result;
});

afterAll(async () => {
  await keyServiceDemo;
  rmSync(root, { recursive: true });
});

function expectOneScreen({ code, stdout, stderr }: CliResult): void {
  const text = stdout + stderr;
  expect(code, text).toBe(0);
  const lines = text.trimEnd().split('\n');
  expect(lines.length, text).toBeLessThanOrEqual(60);
  expect(lines.filter((line) => line.length > 100)).toEqual([]);
  expect(lines[0]).toContain('SIMULATED');
  expect(text).not.toMatch(/digest|canary|prefix|PRIVATE KEY/i);
}

async function expectSignedEvidence(cwd: string): Promise<void> {
  const keyFile = join(cwd, 'operator.pem');
  expect(statSync(keyFile).mode & 0o777).toBe(0o600);
  const publicKey = createPublicKey(readFileSync(keyFile)).export({ type: 'spki', format: 'pem' });
  writeFileSync(join(cwd, 'operator.pub'), publicKey);
  const verified = await runCli(['evidence', 'verify', 'evidence', '--key', 'operator.pub'], { cwd });
  expect(verified.stdout, verified.stderr).toMatch(/^Valid: .* the whole migration/);
  expect(existsSync(join(cwd, 'evidence/report.html'))).toBe(true);
}

describe('the demo in a pipe', () => {
  const place = newFolder();
  const cwd = join(place, 'keyferry-demo');
  let demo: CliResult;

  beforeAll(async () => {
    demo = await runCli(['demo', '--yes'], { cwd: place });
  });

  test('fits on one screen, and names its playbooks and the page of the evidence', () => {
    expectOneScreen(demo);
    expect(demo.stdout).toMatch(/move +23 keys .*playbook to-hsm/);
    expect(demo.stdout).toContain('keyferry-demo/evidence/report.html');
  });

  test('pauses a run half-way, and continues that run with the same command', async () => {
    const paused =
      /\$ keyferry migrate\n +Paused after .*: 11 migrated, 12 to do {2}run (\S+)\n +\$ keyferry migrate\n/;
    expect(demo.stdout).toMatch(paused);
    const [, run = ''] = paused.exec(demo.stdout) ?? [];
    expect(demo.stdout).toContain(`Continuing run ${run}`);
    const status = await runCli(['status', run, '--json'], { cwd });
    expect(status.json).toMatchObject({ state: 'done', summary: { migrated: 23, pending: 0 } });
  });

  test('leaves an old device that can go, and signed evidence', async () => {
    await expectSignedEvidence(cwd);
    const check = await runCli(['check', '--json'], { cwd });
    expect(check.json).toMatchObject({ canGo: true, total: 24 });
    expect(demo.stdout).toContain(check.json.sentence);
  });

  test('suggests commands that work in its folder', async () => {
    const closing = demo.stdout.slice(demo.stdout.indexOf('The folder stays'));
    const commands = [...closing.matchAll(/^ +\$ .*keyferry (.+)$/gm)].map(([, words = '']) => words.split(' '));
    expect(commands).toHaveLength(2);
    for (const words of commands) expect((await runCli(words, { cwd })).code, words.join(' ')).toBe(0);
  });
});

test('on a terminal, the demo asks once and fits on one screen, also with the line for npm', async () => {
  const env = { npm_lifecycle_event: 'demo' };
  const demo = await runCli(['demo'], { cwd: newFolder(), env, columns: 100, isOnScreen: true });
  expectOneScreen(demo);
  expect(demo.stdout.match(/\[Y\/n\]/g)).toHaveLength(1);
  expect(demo.stdout).toContain('$ npm link\n');
});

test('the demo refuses a device for which it has no migration, and creates no folder', async () => {
  const cwd = newFolder();
  const demo = await runCli(['demo', '--yes', '--to', 'vault'], { cwd });
  expect(demo.code).toBe(2);
  expect(demo.stderr).toContain('cloudhsm, kms');
  expect(readdirSync(cwd)).toEqual([]);
});

test('the demo of a key service fits on one screen, and ends with escrow copies and signed evidence', async () => {
  const demo = await keyServiceDemo;
  expectOneScreen(demo);
  expect(demo.stdout).toContain('2 escrow copies on spare');
  expect(demo.stdout).toContain('token can go');
  await expectSignedEvidence(join(keyServicePlace, 'keyferry-demo'));
});
