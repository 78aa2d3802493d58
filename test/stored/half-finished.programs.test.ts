/** A migration that an earlier release has begun can be finished, up to the destruction of the old keys. */
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { people } from '../support/migration/approval-people.ts';
import { atDay } from '../support/playbooks/playbook-fixture.ts';
import { done, openSample, type StoredSample } from '../support/repository/stored-sample.ts';

const KEYS = 4;
const OPTIONS = ['-i', 'elsewhere=nothing, says the security office', '--yes'];
const APPROVERS = ['auditor', 'custodian'];

/** Runs the last two steps of the retirement. Two people approve the destruction after the waiting time. */
async function destroyOldKeys(
  sample: StoredSample,
  args: readonly string[],
  count: number,
  total = KEYS,
): Promise<void> {
  const signers = people();
  onTestFinished(() => signers.remove());
  const person = (name: string) => signers.person(name, 'p-256');
  for (const name of APPROVERS) await writeFile(join(sample.dir, `${name}.pem`), person(name).pem);
  const approvers = APPROVERS.map((name) => `  ${name}: { public-key: ${name}.pem }\n`);
  // The private keys of the approvers in a sample are not kept.
  const [devices] = (await readFile(join(sample.dir, 'devices.yaml'), 'utf8')).split(/^approvers:/m);
  await writeFile(join(sample.dir, 'devices.yaml'), `${devices}approvers:\n${approvers.join('')}`);

  expect(await sample.json('run', 'retire-keys-2-stop-decrypting', ...args, ...OPTIONS)).toMatchObject(done(count));
  await atDay(31, async () => {
    const { code, stdout, stderr } = await sample.run('run', 'retire-keys-3-destroy', ...args, ...OPTIONS);
    expect(code, stderr + stdout).toBe(4);
    const { run, requests } = await sample.json('approval-request');
    for (const { approver, file } of requests as readonly { approver: string; file: string }[]) {
      const signature = person(approver).sign(await readFile(join(sample.dir, file), 'utf8'));
      await writeFile(join(sample.dir, 'signature'), signature);
      await sample.json('approve', String(run), '--as', approver, '--signature', 'signature');
    }
    expect(await sample.json('resume')).toMatchObject(done(count));
    expect(await sample.json('overview')).toMatchObject({ total, counts: { destroyed: count } });
  });
}

test.each([
  ['b476b39f', 'classic', 'cluster'],
  ['c665038d', 'classic', 'cluster'],
  ['5f26468d', 'source', 'target'],
])('a migration of release %s that was killed in its first run', async (release, source, target) => {
  const sample = await openSample(`${release}/interrupted`);
  const original = (await sample.keyNames(source)).filter((name) => name.startsWith('payments-'));
  expect(original).toHaveLength(KEYS);
  expect(await sample.json('resume')).toMatchObject(done(KEYS));
  expect((await sample.json('verify')).summary).toMatchObject({ same: KEYS });

  const roles = ['--device', `source=${source}`, '--device', `target=${target}`];
  expect(await sample.json('run', 'retire-keys-1-stop-encrypting', ...roles, ...OPTIONS)).toMatchObject(done(KEYS));
  await destroyOldKeys(sample, roles, KEYS);
  expect(await sample.json('overview')).toMatchObject({ attention: [] });
  expect(await sample.keys(source)).toEqual([]);
  expect(await sample.keyNames(target)).toEqual(original);
});

test('a migration of release 5f26468d with successors, files that are not in place, and a begun retirement', async () => {
  const sample = await openSample('5f26468d/migration');
  const onTarget = await sample.keyNames('target');
  expect(await sample.json('run', 'commit-data', '-i', 'manifest=data/files.csv', '--yes')).toMatchObject(done(2));
  // The journals name the files by the absolute paths of another computer.
  expect(await sample.run('run', 'retire-keys-1-stop-encrypting', ...OPTIONS)).toMatchObject({ code: 0 });
  await destroyOldKeys(sample, [], KEYS);
  expect(await sample.keys('source')).toEqual([]);
  expect(await sample.keyNames('target')).toEqual(onTarget);
});

test('a migration of release 97c406a7 that was killed in its first stage, with a key that needs a successor', async () => {
  const sample = await openSample('97c406a7/interrupted');
  expect(await sample.json('migrate', ...OPTIONS)).toMatchObject({
    runs: [done(KEYS), { state: 'done', summary: { replaced: 1 } }],
  });
  const onTarget = await sample.keyNames('target');
  expect(await sample.json('retire', '--step', '1', ...OPTIONS)).toMatchObject({ runs: [done(KEYS + 1)] });
  await destroyOldKeys(sample, ['-i', 'prefix='], KEYS + 1, KEYS + 1);
  expect(await sample.keys('source')).toEqual([]);
  expect(await sample.keyNames('target')).toEqual(onTarget);
});

test('a signed plan of release 853354b1 that was killed in its first stage', async () => {
  vi.useFakeTimers({ toFake: ['Date'], now: new Date('2026-12-31T12:00:00Z'), shouldAdvanceTime: true });
  onTestFinished(() => void vi.useRealTimers());
  const sample = await openSample('853354b1/halfway');
  await sample.json('migrate', 'friday.plan', '--yes');
  const onTarget = await sample.keyNames('target');
  await sample.json('run', 'retire-keys-1-stop-encrypting', '-i', 'prefix=', ...OPTIONS);
  await destroyOldKeys(sample, ['-i', 'prefix='], KEYS + 1, KEYS + 1);
  expect(await sample.keys('source')).toEqual([]);
  expect(await sample.keyNames('target')).toEqual(onTarget);
});

test.each(['c665038d/reencrypted', '5f26468d/migration'])(
  'the data run of %s is rolled back in another folder',
  async (name) => {
    const sample = await openSample(name);
    const results = async () =>
      (await readdir(join(sample.dir, 'data'))).filter((file) => file.includes('.reencrypted'));
    const { runs } = (await sample.json('runs')) as { runs: { run: string; playbook: string }[] };
    expect(await results()).toHaveLength(4);
    await sample.json('rollback', runs.find(({ playbook }) => playbook === 'reencrypt-data')?.run ?? '', '--yes');
    expect(await results()).toEqual([]);
  },
);
