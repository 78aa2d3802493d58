/** A signed run of `retire` skips the keys that the migration no longer lets go, and destroys the others. */
import { generateKeyPairSync } from 'node:crypto';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { STATED } from '../support/files/listed-data.ts';
import { MigrationFixture, preparedOnce, waits } from '../support/migration/migration-fixture.ts';
import { signFile } from '../support/migration/sign-file.ts';
import { atDay } from '../support/playbooks/playbook-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const [FIRST, SECOND] = ['archive-0001', 'archive-0002'];
const LISTS = 'keys: keys.csv\nleave: leave.csv';
const LEAVE = 'label,by,reason\n';
const TYPED = ['-i', 'elsewhere=nothing else, says Treasury'];

const switchedOff = preparedOnce(async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('archive-', 2, { isExportable: false });
  fixture.write('keys.csv', `label,wave\n${FIRST},1\n${SECOND},1\n`);
  fixture.write('leave.csv', LEAVE);
  fixture.describe(`${LISTS}\n${STATED}`);
  await fixture.migrate(0);
  for (const step of [1, 2]) await fixture.retire(0, step);
  return fixture;
});

async function sign(fixture: MigrationFixture, ...args: readonly string[]): Promise<MigrationFixture> {
  expect(waits(await fixture.retire(4, 3, '--skip-wait', ...args))).toEqual(['signatures']);
  await fixture.sign();
  return fixture;
}

const signed = preparedOnce(async () => await sign(await switchedOff()));

type Change = (fixture: MigrationFixture) => void;

const CHANGES: readonly (readonly [name: string, reason: string, staying: readonly string[], change: Change])[] = [
  [
    'leaves the list',
    'it is no longer in keys.csv',
    [FIRST],
    (fixture) => fixture.write('keys.csv', `label,wave\n${SECOND},1\n`),
  ],
  [
    'gets another wave',
    'in another wave',
    [FIRST],
    (fixture) => fixture.write('keys.csv', `label,wave\n${FIRST},2\n${SECOND},1\n`),
  ],
  [
    'enters leave',
    'left behind by Security office: old tapes need it',
    [FIRST],
    (fixture) => fixture.write('leave.csv', `${LEAVE}${FIRST},Security office,old tapes need it\n`),
  ],
  [
    'needs more signatures now',
    'a quorum of 3 now',
    [FIRST, SECOND],
    (fixture) => fixture.describe(`${LISTS}\n${STATED}\napproval: { quorum: 3 }`),
  ],
  [
    'loses its statement',
    'the statement "elsewhere" is no longer in migration.yaml',
    [FIRST, SECOND],
    (fixture) => fixture.describe(LISTS),
  ],
  [
    'gets another statement',
    'has changed since this run was planned',
    [FIRST, SECOND],
    (fixture) => fixture.describe(`${LISTS}\ninputs: { elsewhere: "old tapes still need it, says Treasury" }`),
  ],
];

// In CI, each change meets one of the two commands.
describe.each([
  ['retire', 0, () => ['retire', '--yes', '--step', '3', '--skip-wait']],
  ['resume RUN', 1, (run: string) => ['resume', run]],
])('%s', (_, turn, command) => {
  test.each(everyNth(2, CHANGES, turn))('skips a key that %s', async (_, reason, staying, change) => {
    const fixture = await signed();
    const [{ run }] = (await fixture.json<{ runs: [{ run: string }] }>(0, 'runs')).runs;
    change(fixture);
    const { code, stdout, stderr } = await fixture.keyferry(...command(run));
    expect(code).toBe(1);
    expect(stdout).toContain(`${2 - staying.length} destroyed, ${staying.length} skipped`);
    for (const label of staying) expect(stderr).toMatch(new RegExp(`${label} stays: .*${reason}`));
    expect(await fixture.labels('source')).toEqual(staying);
  });

  test.each(
    everyNth(
      2,
      [
        ['has left', '', [FIRST, SECOND]],
        ['has a new key', '  admin2: { public-key: new.pem }\n', [FIRST, SECOND]],
        ['has a new name', '  robert: { public-key: admin2.pem }\n', []],
      ] as const,
      turn,
    ),
  )('counts only the keys in the devices file, if an approver %s', async (_, line, staying) => {
    const fixture = await signed();
    const [{ run }] = (await fixture.json<{ runs: [{ run: string }] }>(0, 'runs')).runs;
    const { publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    fixture.write('new.pem', publicKey.export({ format: 'pem', type: 'spki' }));
    fixture.write(
      'devices.yaml',
      readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8').replace(/ {2}admin2:.*\n/, line),
    );
    const { stderr } = await fixture.keyferry(...command(run));
    expect(await fixture.labels('source')).toEqual(staying);
    if (staying.length === 0) return;
    expect(stderr).toContain(`keyferry cancel ${run}`);
    await fixture.keyferry('cancel', run, '--yes');
    expect((await fixture.json<{ runs: [{ state: string }] }>(0, 'runs')).runs[0].state).toBe('cancelled');
  });
});

test('check suggests no destruction while a key of the signed run is still needed', async () => {
  const fixture = await signed();
  expect((await fixture.keyferry('check')).stdout).toContain('Next: keyferry retire --step 3');
  fixture.describe(LISTS);
  expect((await fixture.keyferry('check')).stdout).toMatch(/needed for 2 retired keys.*Next: keyferry check/s);
  fixture.describe(`${LISTS}\ninputs: { elsewhere: none }`);
  expect((await fixture.keyferry('check')).stdout).toContain('Next: keyferry retire --step 3');
});

soakTest('a rollback of step 2 does not count a destroyed key as disabled', async () => {
  const fixture = await signed();
  const [, stepTwo] = (await fixture.json<{ runs: { run: string }[] }>(0, 'runs')).runs;
  fixture.write('keys.csv', `label,wave\n${SECOND},1\n`);
  await fixture.keyferry('resume');
  const { stdout } = await fixture.keyferry('rollback', stepTwo?.run ?? '', '--yes');
  expect(stdout).toContain('1 rolled back, 1 not rolled back');
});

soakTest('no screen or page says that a destruction has skipped a key for being non-exportable', async () => {
  const fixture = await signed();
  fixture.describe(LISTS);
  await fixture.keyferry('resume');
  expect((await fixture.keyferry('status', 'latest')).stdout).toContain('skipped: 2 left out');
  const { stdout: page } = await fixture.keyferry('report', 'latest', '--format', 'html');
  expect(page).toContain('"left out"');
  expect(page).not.toContain('"non-exportable"');
});

soakTest('an approver whose key has left the devices file gets no text to sign', async () => {
  const fixture = await switchedOff();
  await fixture.retire(4, 3, '--skip-wait');
  const asked = async (): Promise<readonly string[]> => {
    const { requests } = await fixture.json<{ requests: { approver: string }[] }>(0, 'approval-request');
    return requests.map(({ approver }) => approver);
  };
  const devices = join(fixture.dir, 'devices.yaml');
  fixture.write('devices.yaml', readFileSync(devices, 'utf8').replace(/ {2}admin2:.*\n/, ''));
  expect(await asked()).toEqual(['admin1']);
  expect((await fixture.keyferry('approval-request', '--as', 'admin2')).stderr).toContain('no longer has the key');
  rmSync(devices);
  expect(await asked()).toEqual(['admin1', 'admin2']);
});

soakTest('approve does not suggest an approver whose key has left the devices file', async () => {
  const fixture = await switchedOff();
  await fixture.retire(4, 3, '--skip-wait');
  fixture.write('devices.yaml', readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8').replace(/ {2}admin2:.*\n/, ''));
  const { requests } = await fixture.json<{ requests: { file: string }[] }>(0, 'approval-request');
  signFile(fixture.dir, { key: 'admin1.key', file: requests[0]?.file ?? '', signature: 'admin1.sig' });
  const { stdout } = await fixture.keyferry('approve', '--as', 'admin1', '--signature', 'admin1.sig');
  expect(stdout).toContain('1 of 2 (admin1); may still sign: nobody');
  expect(stdout).toMatch(/no longer has enough approvers.*Next: keyferry cancel/s);
  expect(stdout).not.toContain('admin2');
  const status = (await fixture.keyferry('status')).stdout;
  expect(status).toMatch(/may still sign: nobody.*Next: keyferry cancel/s);
  expect(status).not.toMatch(/admin2|nobody has signed/);
  expect(await fixture.json(0, 'status')).toMatchObject({ approvals: [{ mayStillSign: [] }] });
});

test('status calls a step approved only while the devices file has the keys of its signers', async () => {
  const fixture = await signed();
  const devices = readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8');
  fixture.write('devices.yaml', devices.replace(/ {2}admin2:.*\n/, ''));
  expect((await fixture.keyferry('status')).stdout).toMatch(
    /No longer approved.*admin2 has signed.*Next: keyferry cancel/s,
  );
  fixture.write('devices.yaml', devices);
  expect((await fixture.keyferry('status')).stdout).toMatch(/Approved: .*admin1, admin2.*Next: keyferry resume/s);
  expect((await fixture.keyferry('report', '--format', 'html')).stdout).not.toContain('nobody has signed');
});

test.each<[string, string, Change]>([
  ['keys.csv', `label,wave\n${FIRST},1\n${SECOND},1\n`, (fixture) => rmSync(join(fixture.dir, 'keys.csv'))],
  ['leave.csv', LEAVE, (fixture) => fixture.write('leave.csv', `${FIRST}\n`)],
])('a signed run keeps its keys and its signatures while %s cannot be read', async (name, text, damage) => {
  const fixture = await signed();
  damage(fixture);
  await fixture.retire(2, 3, '--skip-wait');
  await fixture.json(2, 'resume');
  expect(await fixture.labels('source')).toEqual([FIRST, SECOND]);
  fixture.write(name, text);
  await fixture.json(0, 'resume');
  expect(await fixture.labels('source')).toEqual([]);
});

test('a statement that is given with -i counts, although the file has lost its own', async () => {
  const fixture = await switchedOff();
  fixture.describe(LISTS);
  await fixture.json(5, 'check');
  await fixture.json(0, 'check', ...TYPED);
  expect(await fixture.retire(4, 3, '--skip-wait')).toMatchObject({ runs: [], standing: { stillNeeded: 2 } });
  await sign(fixture, ...TYPED);
  await fixture.json(0, 'resume');
  expect(await fixture.labels('source')).toEqual([]);
});

test('a key that was skipped needs new signatures when the migration lets it go again', async () => {
  const fixture = await signed();
  fixture.describe(LISTS);
  await fixture.keyferry('resume');
  fixture.describe(`${LISTS}\n${STATED}`);
  await fixture.keyferry('retry', '--yes');
  expect(await fixture.labels('source')).toEqual([FIRST, SECOND]);
  await sign(fixture);
  await fixture.retire(0, 3, '--skip-wait');
  expect(await fixture.labels('source')).toEqual([]);
});

describe('a destruction that is signed on day 10, with a waiting time of 5 days', () => {
  const withDays = (days: string): string => `${LISTS}\n${STATED.replace('{', `{ after_days: ${days},`)}`;
  const signedEarly = preparedOnce(async () => {
    const fixture = await switchedOff();
    fixture.describe(withDays('5'));
    await atDay(10, () => fixture.retire(4, 3).then(() => fixture.sign()));
    return fixture;
  });

  test.each([
    ['is 365 days now', withDays('365')],
    ['is 30 days now', `${LISTS}\n${STATED}`],
    ['is no number of days', withDays('one year')],
  ])('keeps the keys if the time %s', async (reason, lines) => {
    const fixture = await signedEarly();
    fixture.describe(lines);
    expect((await atDay(10, () => fixture.keyferry('resume'))).stderr).toContain(reason);
    expect(await fixture.labels('source')).toEqual([FIRST, SECOND]);
  });

  test('keeps the keys if retire finds a longer time in an edited playbook', async () => {
    const fixture = await signedEarly();
    const shipped = readFileSync(new URL('../../playbooks/retire-keys-3-destroy.yaml', import.meta.url), 'utf8');
    fixture.write('own.yaml', shipped.replace('default: 30', 'default: 90'));
    fixture.describe(`${LISTS}\n${STATED}\nplaybooks: { retire-3: own.yaml }`);
    const { stderr } = await atDay(10, () => fixture.keyferry('retire', '--yes', '--step', '3'));
    expect([stderr, await fixture.labels('source')]).toEqual([
      expect.stringContaining('is 90 days now'),
      [FIRST, SECOND],
    ]);
  });

  test('goes on if the longer time is over too', async () => {
    const fixture = await signedEarly();
    fixture.describe(withDays('9'));
    await atDay(10, () => fixture.retire(0, 3));
    expect(await fixture.labels('source')).toEqual([]);
  });
});
