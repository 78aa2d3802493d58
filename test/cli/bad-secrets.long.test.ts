/**
 * Tests secrets that are given in the wrong way, or that cannot be read. The error message never contains the secret.
 */
import { chmodSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { REPOSITORY } from '../support/cli/built-cli.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { temporaryFolder } from '../support/runner/temporary-folder.ts';
import { CanaryFixture } from '../support/secrets/canary-fixture.ts';
import { CanarySearch, text } from '../support/secrets/canary-search.ts';

const SECRET = 'Kf7-source-PIN-xk29';
const OTHER_SECRET = 'Kf8-target-PIN-wq51';
const search = new CanarySearch(
  Object.entries({ SECRET, OTHER_SECRET }).map(([name, value]) => ({ name, bytes: Buffer.from(value.slice(0, 8)) })),
);
const PLAYBOOK = readFileSync(join(REPOSITORY, 'playbooks/classic-to-cloudhsm.yaml'), 'utf8');

describe('the error message does not contain the secret', () => {
  const dir = temporaryFolder();
  const fixture = new CanaryFixture(dir);
  afterAll(() => rmSync(dir, { recursive: true, force: true }));
  /** The operator's own files that contain the secret. */
  const kept: string[] = [];

  test.each([
    ['in plaintext', `${SECRET}`],
    ['in plaintext, quoted', `"${SECRET}"`],
    ['in plaintext as env', `{ env: ${SECRET} }`],
    ['in plaintext under a name of its own', `{ value: ${SECRET} }`],
    ['in plaintext as a key', `{ ${SECRET}: env }`],
    ['in plaintext in a list', `[ ${SECRET} ]`],
    ['in plaintext as a command', `{ command: ${SECRET} }`],
    ['beside a reference', `{ env: PIN, value: ${SECRET} }`],
    ['with a tag', `!secret ${SECRET}`],
    ['with an anchor', `&pin ${SECRET}`],
    ['in broken YAML', `{ env: ${SECRET}`],
    ['in an unended string', `"${SECRET}`],
  ])('that is written %s in the devices file', async (name, pin) => {
    const file = `${name.replaceAll(/\W/g, '-')}.yaml`;
    kept.push(file);
    writeFileSync(
      join(dir, file),
      `devices:\n  classic:\n    adapter: luna-classic\n    driver: simulated\n    pin: ${pin}\n`,
      { mode: 0o600 },
    );
    for (const json of [[], ['--json']]) {
      const result = await runCli(['devices', '-d', file, ...json], { cwd: dir });
      expect([result.code, result.stdout]).toEqual([2, '']);
      expect(result.stderr).toContain('devices-invalid');
      expect(search.in([text('stderr', result.stderr)])).toEqual([]);
    }
    expect(search.in(fixture.everything(kept))).toEqual([]);
  });

  test('that a failing secret command prints', async () => {
    writeFileSync(join(dir, 'tell.sh'), `echo ${SECRET} >&2; echo ${SECRET}; exit 3\n`);
    writeFileSync(
      join(dir, 'failing.yaml'),
      'devices:\n  classic: { adapter: luna-classic, driver: simulated, pin: { command: [sh, tell.sh] } }\n',
      { mode: 0o600 },
    );
    const result = await fixture.run(['devices', '-d', 'failing.yaml', '--json']);
    expect([result.code, JSON.parse(result.stdout).devices[0].error.code]).toEqual([2, 'secret-unavailable']);
    expect(search.in(fixture.everything([...kept, 'tell.sh']))).toEqual([]);
  });

  test('from a file that others can read', async () => {
    writeFileSync(join(dir, 'open-pin'), `${SECRET}\n`);
    chmodSync(join(dir, 'open-pin'), 0o644);
    writeFileSync(
      join(dir, 'open.yaml'),
      'devices:\n  classic: { adapter: luna-classic, driver: simulated, pin: { file: open-pin } }\n',
      { mode: 0o600 },
    );
    const result = await fixture.run(['keys', 'classic', '-d', 'open.yaml', '--json']);
    expect([result.code, JSON.parse(result.stderr).error.code]).toEqual([2, 'file-unsafe']);
    expect(search.in(fixture.everything([...kept, 'tell.sh', 'open-pin']))).toEqual([]);
  });

  test('that is given as an input value, and a run with a secret reference does not print it either', async () => {
    const inputs = 'inputs:\n  token: { type: secret }\n';
    writeFileSync(join(dir, 'playbook.yaml'), PLAYBOOK.replace(/^inputs:\n/m, inputs));
    const states = ['classic: { adapter: luna-classic', 'cluster: { adapter: cloudhsm'];
    const lines = states.map((start, at) => `  ${start}, driver: simulated, state: state/${at} }\n`);
    writeFileSync(join(dir, 'devices.yaml'), `devices:\n${lines.join('')}`, { mode: 0o600 });
    const own = new CanaryFixture(dir, { TOKEN: OTHER_SECRET });
    const wrong = await own.run(['plan', 'playbook.yaml', '-i', `token=${SECRET}`, '--json']);
    expect([wrong.code, JSON.parse(wrong.stderr).error.code]).toEqual([2, 'input-invalid']);
    expect(search.in([text('stderr', wrong.stderr), text('stdout', wrong.stdout)])).toEqual([]);
    const right = new CanaryFixture(dir, { TOKEN: OTHER_SECRET });
    const fill = await right.run(['simulator', 'fill', 'classic', '--count', '2', '--prefix', 'payments-']);
    expect(fill.code, fill.stderr).toBe(0);
    const run = await right.run(['run', 'playbook.yaml', '-i', 'token=env:TOKEN', '--yes']);
    expect(run.code, run.stderr).toBe(0);
    expect(search.in(right.everything([...kept, 'tell.sh', 'open-pin', 'state']))).toEqual([]);
  });
});
