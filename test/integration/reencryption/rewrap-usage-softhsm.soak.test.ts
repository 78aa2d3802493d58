/**
 * Data keys that the devices cannot re-wrap as they are: some pass through memory, and for others a key gets another
 * usage for one run. CI has these protections in rewrap-softhsm and recovery/crashes.
 */
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { lastJson } from '../../support/cli/built-cli.ts';
import { runCli } from '../../support/cli/cli-in-process.ts';
import { DataKeyFixture } from '../../support/files/data-key-fixture.ts';
import { type People, people } from '../../support/migration/approval-people.ts';
import { errorOf } from '../../support/secrets/canary-refusals.ts';

let fixture: DataKeyFixture;
let approvers: People;
const run = (...args: readonly string[]) => runCli([...args, '--json'], { cwd: fixture.dir, env: fixture.env });
const PLAYBOOK = ['rewrap-data-keys.yaml', '-i', 'manifest=keys.csv'];

beforeAll(() => {
  fixture = new DataKeyFixture('nss');
  approvers = people();
});
afterAll(() => {
  approvers.remove();
  rmSync(fixture.dir, { recursive: true, force: true });
});

async function expectOpened(): Promise<void> {
  expect((await run('run', 'commit-data.yaml', '-i', 'manifest=keys.csv', '--yes')).code).toBe(0);
  for (const row of fixture.rows('keys.csv.new'))
    expect([row.path, fixture.opened(row)?.toString('hex')]).toEqual([
      row.path,
      fixture.dataKeys.get(row.path ?? '')?.toString('hex'),
    ]);
}

it('a run re-wraps data keys in plaintext only if the operator allows it', async () => {
  fixture.add('gcm', 'aes-gcm');
  fixture.add('cbc', 'aes-cbc');
  fixture.add('inside', 'aes-cbc-nopad');
  fixture.writeManifest();
  const plan = JSON.parse((await run('plan', ...PLAYBOOK)).stdout) as { exposesPlaintext: boolean };
  expect(plan.exposesPlaintext).toBe(true);
  const refused = await run('run', ...PLAYBOOK, '--yes');
  expect([refused.code, errorOf(refused).code]).toEqual([2, 'plaintext-not-allowed']);
  const result = await run('run', ...PLAYBOOK, '--yes', '--allow-plaintext');
  expect(result.code, result.stderr).toBe(0);
  await expectOpened();
});

it('a run may add the usage wrap or unwrap to keys for its duration, after an approval', async () => {
  const auditor = approvers.person('auditor');
  writeFileSync(fixture.path('auditor.pem'), auditor.pem);
  writeFileSync(fixture.path('devices.yaml'), 'approvers:\n  auditor: { public-key: auditor.pem }\n', { flag: 'a' });
  fixture.add('data-only-key', 'aes-cbc-nopad', { row: { key: 'data-only' } });
  fixture.writeManifest();
  const usage = async () => {
    const lists = await Promise.all(['source', 'target'].map((device) => run('keys', device)));
    return lists.map(({ stdout }) =>
      (JSON.parse(stdout) as { keys: { label: string; handle: string }[] }).keys
        .filter(({ label }) => label === 'data-only')
        // A handle is valid in one process only.
        .map(({ handle: _handle, ...key }) => key),
    );
  };
  const before = await usage();
  const changes = ['-i', 'allow_unwrap=data-only', '-i', 'allow_wrap=data-only'];
  let result = await run('run', ...PLAYBOOK, ...changes, '--yes');
  for (let round = 0; result.code === 4 && round < 3; round += 1) {
    const folder = fixture.path(`to-sign-${round}`);
    expect((await run('approval-request', '--out', folder)).code).toBe(0);
    for (const name of readdirSync(folder)) {
      const signature = join(folder, `${name}.sig`);
      writeFileSync(signature, auditor.sign(readFileSync(join(folder, name), 'utf8')));
      const approval = await run('approve', String(lastJson(result).run), '--as', 'auditor', '--signature', signature);
      expect(approval.code, approval.stderr).toBe(0);
    }
    result = await run('resume');
  }
  expect(result.code, result.stderr).toBe(0);
  expect(lastJson(result)).toMatchObject({ leftovers: [] });
  expect(await usage()).toEqual(before);
  await expectOpened();
});
