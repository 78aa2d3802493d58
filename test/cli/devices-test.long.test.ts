/** Runs `keyferry devices --test` as an operator does, on a simulated token that holds keys. */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type CliResult, lastJson, startCli } from '../support/cli/built-cli.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { soakTest } from '../support/runner/sizes.ts';
import { temporaryFolder } from '../support/runner/temporary-folder.ts';

const cwd = temporaryFolder();
const TEST = ['devices', '--test', 'token', '--yes'];
/** Handles differ from process to process. */
const listing = async (): Promise<string> =>
  (await runCli(['keys', 'token', '--json'], { cwd })).stdout.replace(/"handle":"\d+"/g, '');

/** Sends the signal after the third case, when the wrapping pair of the test is on the device. */
function signalled(signal: NodeJS.Signals): Promise<CliResult> {
  const { child, result } = startCli(TEST, { cwd });
  let stdout = '';
  child.stdout?.on('data', (text: string) => {
    stdout += text;
    if (stdout.includes(' 3/') && !child.killed) child.kill(signal);
  });
  return result;
}

describe('devices --test', () => {
  let before: string;
  beforeAll(async () => {
    const entry = '{ adapter: pkcs11, driver: simulated, state: token, crypto-workers: 0 }';
    writeFileSync(join(cwd, 'devices.yaml'), `devices:\n  token: ${entry}\n`, { mode: 0o600 });
    await runCli(['simulator', 'fill', 'token', '--count', '2', '--prefix', 'payments-'], { cwd });
    before = await listing();
    expect(before).toContain('payments-');
  });
  afterAll(() => rmSync(cwd, { recursive: true }));

  it('changes nothing without consent, and refuses options that do not go together', async () => {
    const { code, stderr } = await runCli(['devices', '--test', 'token'], { cwd });
    expect([code, stderr]).toEqual([2, expect.stringContaining('confirmation-required')]);
    expect(existsSync(join(cwd, '.keyferry', 'device-tests'))).toBe(false);
    expect((await runCli(['devices', '--yes'], { cwd })).stderr).toContain('need --test');
    expect((await runCli([...TEST, 'other', 'third'], { cwd })).stderr).toContain('takes one device');
  });

  // CI has this protection in "deletes the keys of a killed test, passes, and writes a page without labels".
  soakTest('deletes its keys after Ctrl-C', async () => {
    const { code, stdout } = await signalled('SIGINT');
    expect([code, stdout]).toEqual([130, expect.stringMatching(/not run\.\nAll keys of this test are deleted/)]);
    expect(await listing()).toBe(before);
  });

  it('deletes the keys of a killed test, passes, and writes a page without labels', async () => {
    await signalled('SIGKILL');
    expect(await listing()).toContain('keyferry-test');
    const result = await startCli([...TEST, '--json', '--out', 'page.html'], { cwd }).result;
    expect(result.code, result.stdout).toBe(0);
    expect(lastJson(result)).toMatchObject({ device: 'token', left: [], ofOtherTests: [] });
    expect(lastJson(result).deletedLeftovers).toBeGreaterThan(0);
    expect(await listing()).toBe(before);
    const page = readFileSync(join(cwd, 'page.html'), 'utf8');
    expect(page).toContain('leaves nothing behind');
    expect(page).not.toMatch(/payments|<script|https?:/);
  });
});
