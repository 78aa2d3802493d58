/** Tests `evidence --all` as an operator writes it, and as an auditor checks it with keyferry and with VERIFY.txt. */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { aFixtureWithKeys, changeKey } from '../support/engine/fixture-changes.ts';
import { PlaybookFixture, prepareRetirement } from '../support/playbooks/playbook-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';

const openssl = ({ dir }: PlaybookFixture, args: string): string =>
  execFileSync('openssl', args.split(' '), { cwd: dir, encoding: 'utf8', stdio: 'pipe' });

function withOperator(fixture: PlaybookFixture): PlaybookFixture {
  openssl(fixture, 'ecparam -name prime256v1 -genkey -noout -out operator.pem');
  openssl(fixture, 'pkey -in operator.pem -pubout -out operator.pub');
  return fixture;
}

async function aMigration(): Promise<{ fixture: PlaybookFixture; runs: readonly string[] }> {
  const fixture = withOperator(await aFixtureWithKeys(['a', 'b']));
  const runs: string[] = [];
  for (const prefix of ['a', 'b'])
    runs.push(String((await fixture.json('run', 'hsm-to-hsm.yaml', '--yes', '-i', `prefix=${prefix}`)).run));
  return { fixture, runs };
}

const writing = (out: string, key = 'operator.pem') => ['evidence', '--all', '--key', key, '--out', out];
const checking = (folder: string) => ['evidence', 'verify', folder, '--key', 'operator.pub'];
const textOf = ({ dir }: PlaybookFixture, ...names: string[]): string => readFileSync(join(dir, ...names), 'utf8');
const filesIn = (fixture: PlaybookFixture, folder: string): string[] =>
  textOf(fixture, folder, 'SHA256SUMS')
    .trimEnd()
    .split('\n')
    .map((line) => line.slice(66));

/** Runs the commands of VERIFY.txt. `find` must print nothing. */
function isAcceptedByHand(fixture: PlaybookFixture, folder: string): boolean {
  const [commands = ''] = textOf(fixture, folder, 'VERIFY.txt').split(/^5\. /m);
  const input = commands
    .split('\n')
    .filter((line) => line.startsWith('    '))
    .join('\n');
  const { status, stdout } = spawnSync('sh', ['-e'], { cwd: join(fixture.dir, folder), input, encoding: 'utf8' });
  return (
    status === 0 &&
    stdout
      .trimEnd()
      .split('\n')
      .every((line) => line.endsWith(' OK'))
  );
}

test('has every run and the last check under one signature, without the salt or a fingerprint of the check', async () => {
  const { fixture, runs } = await aMigration();
  await fixture.json('check', 'source', 'target');
  await fixture.json('verify', '--all');
  expect(await fixture.json(...writing('proof'), '--time-stamp', 'proof.tsq')).toMatchObject({
    run: null,
    isSigned: true,
    checks: [
      expect.stringContaining('no object for which source was needed'),
      expect.stringContaining('This rests on'),
    ],
    warnings: [expect.stringContaining('simulated')],
  });
  const ofRuns = runs.flatMap((run) => [`runs/${run}/record.json`, `runs/${run}/journal.txt`]);
  const names = [
    'report.html',
    'keys.csv',
    'overview.json',
    'checks/1-source.json',
    ...ofRuns,
    'build.json',
    'VERIFY.txt',
  ];
  expect(filesIn(fixture, 'proof')).toEqual(names);
  expect(JSON.parse(textOf(fixture, 'proof/overview.json'))).toMatchObject({ total: 2, counts: { moved: 2 } });
  const check = { canGo: true, laterRuns: [], items: [{ label: 'a', finding: 'same' }, { label: 'b' }] };
  expect(JSON.parse(textOf(fixture, 'proof/checks/1-source.json'))).toMatchObject(check);
  expect(isAcceptedByHand(fixture, 'proof')).toBe(true);
  expect(await fixture.json(...checking('proof'), '--with-journal')).toMatchObject({ run: null, runs, laterRuns: [] });
  expect(openssl(fixture, 'ts -query -in proof.tsq -text')).toContain('sha256');

  const stored = readdirSync(join(fixture.dir, '.keyferry/ledger')).find((name) => name.startsWith('check-')) ?? '';
  const secrets = textOf(fixture, '.keyferry/ledger', stored).match(/(?<="(?:salt|value)":")\w+/g) ?? [];
  expect(secrets.length).toBeGreaterThan(2);
  const everything = names.map((name) => textOf(fixture, 'proof', name)).join();
  expect(secrets.filter((secret) => everything.includes(secret))).toEqual([]);
});

test('says on the screen and in the folder that a check is missing, has failed or is outdated', async () => {
  const { fixture, runs } = await aMigration();
  const expectWarning = async (out: string, warning: string): Promise<void> => {
    const { code, stdout } = await fixture.keyferry(...writing(out));
    expect(code).toBe(0);
    const files = ['VERIFY.txt', 'report.html', 'overview.json'].map((name) => textOf(fixture, out, name));
    for (const text of [stdout, ...files]) expect(text.replace(/\s+/g, ' ')).toContain(warning);
  };
  await expectWarning('missing', 'No check of source is recorded');
  await fixture.json('check', 'source', 'target');
  await fixture.json('rollback', String(runs[0]), '--yes');
  await expectWarning('outdated', `is outdated, because these runs have worked since: ${runs[0]}.`);
  expect((await fixture.keyferry('check', 'source', 'target')).code).toBe(5);
  await expectWarning('failed', 'found 1 of 2 objects for which source was needed');
});

test('shows where the operator has overridden the gate', async () => {
  const { fixture, runs } = await aMigration();
  await changeKey(fixture, 'source', 'a', 'delete-key');
  const reason = 'Payments team: key a was only a test';
  await fixture.json('rollback', String(runs[0]), '--yes', '--override', reason);
  expect((await fixture.keyferry(...writing('proof'))).stdout).toContain(reason);
  for (const name of ['VERIFY.txt', 'report.html', 'overview.json'])
    expect(textOf(fixture, 'proof', name).replace(/\s+/g, ' ')).toContain(reason);
});

test('is refused while a run is unfinished, and has the approvals of that run afterwards', async () => {
  const fixture = withOperator(new PlaybookFixture());
  await prepareRetirement(fixture, { stages: 2 });
  const destroying = ['run', 'retire-keys-3-destroy.yaml', '--yes', '-i', 'elsewhere=none'];
  expect((await fixture.keyferry(...destroying)).code).toBe(4);
  expect((await fixture.keyferry(...writing('proof'))).stderr).toContain('run-unfinished');
  expect(existsSync(join(fixture.dir, 'proof'))).toBe(false);
  expect((await fixture.finish(['resume'])).code).toBe(0);
  await fixture.json(...writing('proof'));
  expect(await fixture.json(...checking('proof'))).toMatchObject({ approvals: 2 });
  expect(textOf(fixture, 'proof/VERIFY.txt').match(/-verify runs\//g)).toHaveLength(2);
  expect(isAcceptedByHand(fixture, 'proof')).toBe(true);
});

test('is refused while a run cannot be read, and together with the name of a run', async () => {
  const { fixture, runs } = await aMigration();
  expect((await fixture.keyferry(...writing('proof'), 'latest')).code).toBe(2);
  fixture.write(`.keyferry/runs/${runs[0]}/journal.db`, 'damaged');
  const { code, stderr } = await fixture.keyferry(...writing('proof'));
  expect([code === 0, stderr]).toEqual([false, expect.stringContaining(`Run ${runs[0]} cannot be read`)]);
  expect(existsSync(join(fixture.dir, 'proof'))).toBe(false);
});

soakTest('covers a migration that has only a check, and takes a signature from another program', async () => {
  const fixture = withOperator(await aFixtureWithKeys(['a']));
  expect((await fixture.keyferry(...writing('proof'))).stderr).toContain('run-unknown');
  expect((await fixture.keyferry('check', 'source', 'target')).code).toBe(5);
  expect((await fixture.keyferry(...writing('proof', 'operator.pub'))).stdout).toContain(
    'keyferry evidence --all --key',
  );
  openssl(fixture, 'dgst -sha256 -sign operator.pem -out list.sig proof/SHA256SUMS');
  await fixture.json(...writing('proof', 'operator.pub'), '--signature', 'list.sig');
  expect(await fixture.json(...checking('proof'))).toMatchObject({ runs: [], files: 6 });
});

test('is no longer valid after a change in the folder of a run, or in a journal', async () => {
  const { fixture, runs } = await aMigration();
  const [home, earlier] = [join(fixture.dir, '.keyferry'), join(fixture.dir, 'earlier')];
  cpSync(home, earlier, { recursive: true });
  await fixture.json('verify');
  await fixture.json(...writing('proof'));
  const changes: Readonly<Record<string, (folder: string) => void>> = {
    changed: (folder) => cpSync(join(folder, 'journal.txt'), join(folder, 'record.json')),
    removed: (folder) => rmSync(folder, { recursive: true }),
    added: (folder) => mkdirSync(join(folder, 'approvals')),
  };
  for (const [name, change] of Object.entries(changes)) {
    cpSync(join(fixture.dir, 'proof'), join(fixture.dir, name), { recursive: true });
    change(join(fixture.dir, name, 'runs', String(runs[0])));
    expect([name, (await fixture.keyferry(...checking(name))).code, isAcceptedByHand(fixture, name)]).toEqual([
      name,
      5,
      false,
    ]);
  }
  const { run } = await fixture.json('run', 'hsm-to-hsm.yaml', '--yes');
  expect(await fixture.json(...checking('proof'), '--with-journal')).toMatchObject({ laterRuns: [run] });
  rmSync(home, { recursive: true });
  execFileSync('chmod', ['-R', 'go=', earlier]);
  renameSync(earlier, home);
  const { code, stderr } = await fixture.keyferry(...checking('proof'), '--with-journal');
  expect([code, stderr]).toEqual([5, expect.stringContaining(`journal of run ${runs[1]}`)]);
});
