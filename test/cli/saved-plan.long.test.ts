/** Tests the plan file of a migration: one digest, signatures before the day, and runs that keep to what was signed. */

import { generateKeyPairSync, randomBytes, sign } from 'node:crypto';
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { openSession } from '../../src/index.ts';
import type { MigrationDocument } from '../../src/operations/report/documents.ts';
import { deleteFromHsm } from '../sequences/device-keys.ts';
import { startCli } from '../support/cli/built-cli.ts';
import { leavingUsers } from '../support/cloudhsm/other-users.ts';
import {
  MigrationFixture,
  preparedOnce,
  simulated,
  trusting,
  waits,
  work,
} from '../support/migration/migration-fixture.ts';
import { atDay, filesUnder } from '../support/playbooks/playbook-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const INPUTS = 'inputs: { wrapping_bits: 2048, elsewhere: "no other data, says Security office" }';
const QUORUM = 'approval: { quorum: 2 }';
const LIST = 'label,new-label,wave,owner\npay-0001,ledger,pilot,Security office\npay-0002,,pilot,\npay-0003,,later,\n';

const read = (fixture: MigrationFixture, name: string): string => readFileSync(join(fixture.dir, name), 'utf8');
const save = (fixture: MigrationFixture, name: string, ...args: string[]) =>
  fixture.json<MigrationDocument>(0, 'migrate', '--out', name, ...args);
const refusal = async (fixture: MigrationFixture, code: number, ...args: string[]) =>
  (await fixture.json<{ error: { code: string; message: string } }>(code, ...args)).error;

/** Two keys of the wave `pilot` are in friday.plan, which needs two signatures. */
const aPilot = preparedOnce(async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('pay-', 3);
  fixture.write('keys.csv', LIST);
  fixture.describe(`keys: keys.csv\n${INPUTS}\n${QUORUM}`);
  await save(fixture, 'friday.plan', '--wave', 'pilot');
  return fixture;
});

async function aSignedPilot(): Promise<MigrationFixture> {
  const fixture = await aPilot();
  await fixture.sign('friday.plan');
  return fixture;
}

async function withEveryStage(): Promise<MigrationFixture> {
  const fixture = new MigrationFixture();
  await fixture.fill('pay-', 2);
  await fixture.fill('data-', 1, { isExportable: false });
  await fixture.fill('web-', 1, { type: 'ec-p256', isExportable: false });
  const files = filesUnder(fixture);
  for (const key of ['data-0001', 'pay-0001']) files.add(`${key}.bin`, 'aes-gcm', randomBytes(100), { key });
  fixture.describe(`data: ${files.writeManifest()}\n${INPUTS}\n${QUORUM}\n${trusting('web-0001')}`);
  return fixture;
}

describe('a plan that two people have signed', () => {
  // CI has this kind of test in crashes.long.test.ts.
  soakTest('runs through all its stages without further signatures, also after a kill in each', async () => {
    const fixture = await withEveryStage();
    const { digest = '' } = await save(fixture, 'friday.plan');
    expect([await fixture.labels('target'), readdirSync(fixture.dir)]).toEqual([
      [],
      expect.not.arrayContaining(['requests']),
    ]);
    const run = ['migrate', 'friday.plan', '--yes', '--expect-digest', digest, '--allow-plaintext', '--cut-over'];
    expect(await fixture.json(4, ...run)).toMatchObject({ runs: [], waitingFor: [{ what: 'signatures' }] });
    await fixture.sign('friday.plan');
    for (const action of ['unwrap-key', 'generate-successor', 'generate-successor-pair', 'reencrypt', 'commit']) {
      const signals = [{ signal: 'SIGKILL', kind: 'intent', action, nth: 1, isStored: true }] as const;
      const { signal, stdout, stderr } = await startCli(run, { cwd: fixture.dir, signals }).result;
      expect([action, signal], stdout + stderr).toEqual([action, 'SIGKILL']);
    }
    expect(await fixture.json(4, ...run)).toMatchObject({
      waitingFor: [{ what: 'certificates', text: expect.stringContaining('run: keyferry migrate friday.plan') }],
    });
    expect(await fixture.labels('target')).toEqual(['data-0001', 'pay-0001', 'pay-0002', 'web-0001']);
    expect(await fixture.json(4, ...run)).toMatchObject({ runs: [], digest });

    await fixture.json(0, 'evidence', '--all', '--key', 'admin1.key', '--out', 'evidence');
    const checked = await fixture.json(0, 'evidence', 'verify', 'evidence', '--key', 'admin1.pem');
    expect([checked.runs, checked.approvals]).toEqual([Array(5).fill(expect.any(String)), 10]);

    fixture.certify();
    expect(work(await fixture.migrate(0, 'friday.plan'))).toEqual({ certificates: 1 });
  });

  test('touches no key that has appeared since, and names it', async () => {
    const fixture = await aSignedPilot();
    await fixture.fill('new-', 2);
    fixture.write('keys.csv', `${LIST}new-0001,,pilot,\n`);
    const { appeared, waitingFor } = await fixture.migrate(4, 'friday.plan');
    expect(waitingFor).toMatchObject([{ text: expect.stringContaining('new-0001') }]);
    expect(appeared?.flatMap(({ examples }) => examples)).toEqual(['new-0001', 'new-0002']);
    expect(await fixture.labels('target')).toEqual(['ledger', 'pay-0002']);
  });

  test('takes the files of its wave, and no file that has appeared since', async () => {
    const fixture = new MigrationFixture();
    await fixture.fill('data-', 2, { isExportable: false });
    const files = filesUnder(fixture);
    for (const key of ['data-0001', 'data-0002']) files.add(`${key}.bin`, 'aes-cbc', randomBytes(100), { key });
    fixture.write('keys.csv', 'label,new-label,wave\ndata-0001,ledger,pilot\ndata-0002,,later\n');
    fixture.describe(`keys: keys.csv\ndata: ${files.writeManifest()}\n${INPUTS}`);
    await save(fixture, 'friday.plan', '--wave', 'pilot');
    files.add('new.bin', 'aes-cbc', randomBytes(100), { key: 'data-0001' });
    files.writeManifest();
    const result = await fixture.migrate(4, 'friday.plan', '--allow-plaintext');
    expect([work(result), result.appeared]).toMatchObject([{ replace: 1, data: 1 }, [{ examples: ['new.bin'] }]]);
  });

  test('blocks a key that another has replaced, and names one that is gone', async () => {
    const fixture = await aSignedPilot();
    const source = join(fixture.dir, 'simulated/source');
    const { keys } = await fixture.json<{ keys: { label: string; id: string }[] }>(0, 'keys', 'source');
    const id = keys.find(({ label }) => label === 'pay-0001')?.id;

    for (const label of ['pay-0001', 'pay-0002']) deleteFromHsm(source, label);
    const step = `{ do: source.generate-key, with: { label: pay-0001, id: "${id}", type: aes, bits: 256, extractable: true } }`;
    fixture.write('other.yaml', `{ keyferry: 1, playbook: other, devices: { source: pkcs11 }, prepare: [${step}] }`);
    await fixture.json(0, 'run', 'other.yaml', '--yes', '--home', 'elsewhere');
    const { stages, runs } = await fixture.migrate(3, 'friday.plan');
    expect([runs, stages[0]?.blocked.map(({ examples, reason }) => `${examples}: ${reason}`).sort()]).toEqual([
      [],
      [
        'pay-0001: it has changed since the plan was made: another key now has its class, type, id and label',
        'pay-0002: the plan has it, but the device no longer does',
      ],
    ]);
  });

  test('blocks the keys of a changed decision and says which, but not for a list that was saved again', async () => {
    const fixture = await aSignedPilot();
    const description = read(fixture, 'migration.yaml');
    fixture.write('leave.csv', 'label,by,reason\npay-0002,Payments,no longer used\n');
    for (const [file, text, change] of [
      ['keys.csv', LIST.replace('ledger', 'books'), 'it now becomes \\"books'],
      ['keys.csv', LIST.replaceAll('pilot', 'later'), 'it is in another wave of keys.csv now'],
      ['keys.csv', LIST.replace('pay-0002,,pilot,\n', ''), 'it is no longer in keys.csv'],
      ['migration.yaml', description.replace('quorum: 2', 'quorum: 1'), 'the quorum was 2, and is 1'],
      ['migration.yaml', description.replace('2048', '3072'), 'the input wrapping_bits was 2048, and is 3072'],
      ['migration.yaml', `${description}leave: leave.csv\n`, 'it is left behind by Payments'],
    ] as const) {
      const before = read(fixture, file);
      fixture.write(file, text);
      expect(JSON.stringify(await fixture.json(3, 'migrate', 'friday.plan', '--dry-run'))).toContain(change);
      fixture.write(file, before);
    }
    const rows = [
      ['Owner', 'wave', 'label', 'new label'],
      ['', 'next year', 'a typo'],
      ['', 'pilot', 'pay-0002'],
    ];
    fixture.write('keys.csv', fixture.workbook([...rows, ['Security office', 'pilot', 'pay-0001', 'ledger']]));
    expect(work(await fixture.migrate(0, 'friday.plan'))).toEqual({ move: 2 });
  });
});

describe('the signatures of a plan', () => {
  test('are of no use for another plan, for a run, or twice', async () => {
    const fixture = await aSignedPilot();
    const [folder = ''] = readdirSync(fixture.dir).filter((name) => name.startsWith('signing-'));
    const [signature = ''] = readdirSync(join(fixture.dir, folder)).filter((name) => name.endsWith('admin1.txt.sig'));
    const hand = (to: string) =>
      refusal(fixture, 2, 'approve', to, '--as', 'admin1', '--signature', `${folder}/${signature}`);
    expect((await hand('friday.plan')).message).toContain('admin1 has already signed');
    await save(fixture, 'other.plan', '--wave', 'pilot');
    await fixture.json(0, 'approval-request', 'other.plan');
    expect((await hand('other.plan')).message).toContain('it matches no request');
    expect(waits(await fixture.migrate(4, 'other.plan'))).toEqual(['signatures']);
    expect(waits(await fixture.migrate(4, '--wave', 'pilot'))).toEqual(['signatures']);
    expect((await hand('latest')).message).toContain('it matches no request');
    expect(await fixture.labels('target')).toEqual([]);
  });

  test('end with a rollback, and cover no second run of a stage', async () => {
    const fixture = await aSignedPilot();
    const { runs } = await fixture.migrate(0, 'friday.plan');
    deleteFromHsm(join(fixture.dir, 'simulated/target'), 'ledger');
    const second = await fixture.migrate(4, 'friday.plan');
    expect([second.runs, second.waitingFor[0]?.text]).toEqual([[], expect.stringContaining('has had its run')]);
    await fixture.keyferry('rollback', runs[0]?.run ?? '', '--yes');
    expect((await fixture.migrate(4, 'friday.plan')).waitingFor[0]?.text).toContain('rolled back');
    await fixture.sign('friday.plan');
    expect(work(await fixture.migrate(0, 'friday.plan'))).toEqual({ move: 2 });
  });

  test('expire after seven days, and count only with the keys of today', async () => {
    const fixture = await aSignedPilot();
    const late = await atDay(8, () => fixture.keyferry('migrate', 'friday.plan', '--yes'));
    expect([late.code, late.stdout]).toEqual([4, expect.stringContaining('expired')]);
    const { publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    fixture.write('admin2.pem', publicKey.export({ format: 'pem', type: 'spki' }));
    expect((await fixture.migrate(2, 'friday.plan')).error?.message).toContain('too few of its approvers');
  });

  test('do not count for an approval that the playbook asks for itself', async () => {
    const fixture = await aPilot();
    const shipped = readFileSync(new URL('../../playbooks/to-hsm.yaml', import.meta.url), 'utf8');
    fixture.write('to-hsm.yaml', shipped.replace(/^prepare:\n(?: *#.*\n)* {2}- /m, '$&approval: { quorum: 1 }\n    '));
    await save(fixture, 'own.plan');
    await fixture.sign('own.plan');
    expect((await fixture.migrate(4, 'own.plan')).runs).toMatchObject([{ state: 'waiting' }]);
    await fixture.sign();
    await fixture.migrate(0, 'own.plan');
    expect(await fixture.labels('target')).toHaveLength(3);
  });
});

describe('the plan file', () => {
  test('is refused if any line was changed or is missing, and survives a mail program', async () => {
    const fixture = await aPilot();
    const text = read(fixture, 'friday.plan');
    const lines = text.trimEnd().split('\n');
    const damaged = [
      ...lines.slice(1).map((_line, at) => lines.toSpliced(at + 1, 1).join('\n')),
      text.replace('"quorum":2', '"quorum":0'),
      text.replaceAll('ledger', 'books!'),
      text.replace('another wave', 'the last wave'),
      text.slice(0, -20),
    ];
    for (const each of damaged) {
      fixture.write('damaged.plan', each);
      expect((await refusal(fixture, 3, 'plan', 'show', 'damaged.plan')).code).toMatch(/^plan-(altered|format)$/);
    }
    fixture.write('mailed.plan', `\ufeff${text.replaceAll('\n', '\r\n\r\n')}`);
    expect(await fixture.json(0, 'plan', 'show', 'mailed.plan')).toMatchObject({ wave: 'pilot' });
    expect((await refusal(fixture, 3, 'migrate', 'friday.plan', '--expect-digest', '00')).code).toBe('plan-digest');
    expect((await refusal(fixture, 2, 'approval-request', 'fridy.plan')).message).toBe('There is no plan fridy.plan.');
    expect((await refusal(fixture, 3, 'run', 'friday.plan', '--yes')).message).toContain('plan of a whole migration');
  });

  test('has a page with one row for each object, which says first what cannot be undone', async () => {
    const fixture = await withEveryStage();
    fixture.write('keys.csv', 'label,new-label,owner\npay-0001,<b>ledger,Security office\ndata-0001,,\nweb-0001,,\n');
    fixture.write('migration.yaml', `${read(fixture, 'migration.yaml')}keys: keys.csv\n`);
    await fixture.json(0, 'plan', '--out', 'friday.plan');
    rmSync(join(fixture.dir, 'simulated'), { recursive: true });
    await fixture.json(0, 'plan', 'show', 'friday.plan', '--html', 'friday.html');
    const page = read(fixture, 'friday.html');
    expect(page).toMatch(
      /What will happen.*What cannot be undone.*A rollback keeps.*What needs consent.*--allow-plaintext.*What stays behind/s,
    );
    expect(page).not.toContain('<b>ledger');
    const { rows } = JSON.parse(/type="application\/json">(.*?)<\/script>/s.exec(page)?.[1] ?? '');
    expect(rows.map((row: string[]) => row.filter(Boolean).join(' | '))).toEqual([
      expect.stringMatching(/^data-0001 .* gets a successor \| it cannot leave source.* \| data-0001.bin$/),
      'pay-0001 | <b>ledger | aes-256 | Security office | copied to target | pay-0001.bin',
      'pay-0002 | aes-256 | stays behind | the list of keys does not name it',
      expect.stringMatching(/^web-0001 .* private \| gets a successor and a CSR/),
    ]);
  });
});

test('a plan between two clusters also covers the sharing of keys that do not exist yet', async () => {
  const cluster = (name: string) => simulated(name, 'cloudhsm', ', nodes: 2, crypto-users: [owner, app], user: owner');
  const application = cluster('target').replace('target:', 'application:').replace('r: owner', 'r: app');
  const fixture = new MigrationFixture(cluster('source') + cluster('target') + application);
  const share = (prefix: string) =>
    fixture.json(
      0,
      'run',
      'share-keys',
      '--yes',
      '-i',
      'user=app',
      '-i',
      `prefix=${prefix}`,
      '--device',
      'cluster=source',
      '--home',
      'setup',
    );
  await fixture.fill('pay-', 2);
  await share('pay-0001');
  fixture.describe(`${leavingUsers('app')}\n${INPUTS}\n${QUORUM}`);
  await save(fixture, 'friday.plan');
  await fixture.sign('friday.plan');
  await share('pay-0002');
  const result = await fixture.migrate(4, 'friday.plan');
  expect([work(result), waits(result)]).toEqual([{ move: 2, share: 1 }, ['uses']]);
  expect(await fixture.labels('application')).toEqual(['pay-0001']);
});

// CI has these protections for the command line.
soakTest('a program saves a plan, hands in its signatures, runs it and writes the evidence', async () => {
  const fixture = await aPilot();
  const at = (name: string): string => join(fixture.dir, name);
  const session = await openSession({ devices: at('devices.yaml'), home: at('.keyferry') });
  const [file, plan] = [at('migration.yaml'), at('program.plan')];
  const signAll = async (subject: string) => {
    const states: string[] = [];
    for (const { approver, text } of await session.approvalRequest(subject)) {
      const signature = sign('sha256', Buffer.from(text), read(fixture, `${approver}.key`));
      states.push((await session.approve(subject, approver, signature)).state);
    }
    return states;
  };
  const { digest } = await session.migrate(file, { wave: 'pilot', out: plan });
  await expect(session.approve(plan, 'admin1', randomBytes(70))).rejects.toMatchObject({ code: 'approval-refused' });
  expect(await signAll(plan)).toEqual(['waiting', 'approved']);
  expect(await session.migrate(file, { plan, expectDigest: digest })).toMatchObject({ state: 'done' });

  await session.migrate(file, { wave: 'later' });
  const [waiting, ...others] = await session.runs({ unfinished: true });
  expect([waiting, others]).toEqual([expect.objectContaining({ state: 'waiting', migration: 'leave' }), []]);
  expect(await signAll(waiting?.run ?? '')).toEqual(['waiting', 'approved']);
  await session.migrate(file, { wave: 'later' });
  const written = await session.evidence({ out: at('evidence'), key: read(fixture, 'admin1.key') });
  expect(written).toMatchObject({ isSigned: true });
  expect(await fixture.json(0, 'evidence', 'verify', 'evidence', '--key', 'admin1.pem')).toMatchObject({
    approvals: 4,
  });
});

test.each(
  everyNth(2, [
    ['a plain migrate', []],
    ['another plan', ['other.plan']],
  ]),
)('a plan does not continue the run of %s, and starts after a cancel', async (_, other) => {
  const fixture = await aSignedPilot();
  if (other.length > 0) {
    await save(fixture, 'other.plan');
    await fixture.sign('other.plan');
  }
  const signals = [{ signal: 'SIGKILL', kind: 'intent', action: 'import-public-key', nth: 1 }] as const;
  await startCli(['migrate', '--yes', ...other], { cwd: fixture.dir, signals }).result;
  const { run } = await fixture.json<{ run: string }>(0, 'status');
  expect(await refusal(fixture, 3, 'migrate', 'friday.plan', '--yes')).toMatchObject({
    code: 'plan-blocked',
    hint: expect.stringContaining(`keyferry cancel ${run}`),
  });
  await fixture.keyferry('cancel', run, '--yes');
  await fixture.migrate(0, 'friday.plan');
  expect(await fixture.labels('target')).toEqual(['ledger', 'pay-0002']);
});
