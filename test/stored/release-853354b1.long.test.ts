/** Opens the signed plans, the escrow, the DEKs and the decisions of release 0.3.0. */
import { cp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { done, openSample, type StoredSample } from '../support/repository/stored-sample.ts';

const open = (name: string): Promise<StoredSample> => openSample(`853354b1/${name}`);
const read = ({ dir }: StoredSample, name: string): Promise<string> => readFile(join(dir, name), 'utf8');

/** The stored signatures expire on 2027-01-06. */
const WHILE_SIGNED = new Date('2026-12-31T12:00:00Z');
const A_YEAR_LATER = new Date('2027-12-31T12:00:00Z');
const MAPPING = ['report', '--all', '--format', 'mapping'];

async function ledgerFile({ dir }: StoredSample, kind: string): Promise<string> {
  const folder = join(dir, '.keyferry/ledger');
  return join(folder, (await readdir(folder)).find((name) => name.startsWith(kind)) ?? kind);
}

async function replaceIn(path: string, pattern: RegExp, text: string): Promise<void> {
  await writeFile(path, (await readFile(path, 'utf8')).replace(pattern, text));
}

async function jsonOf(sample: StoredSample, code: number, ...args: readonly string[]): Promise<unknown> {
  const result = await sample.run(...args, '--json');
  expect(result.code, result.stdout + result.stderr).toBe(code);
  return result.json;
}

describe('what release 853354b1 stored', () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ['Date'], now: WHILE_SIGNED, shouldAdvanceTime: true }));
  afterEach(() => void vi.useRealTimers());

  test('a signed plan runs with its digest and its signatures', async () => {
    const sample = await open('signed');
    const digest = (await read(sample, 'digest.txt')).trim();
    await sample.expect(new RegExp(digest), 'plan', 'show', 'friday.plan');
    expect(await sample.json('migrate', 'friday.plan', '--yes', '--expect-digest', digest)).toMatchObject({
      runs: [done(2), { summary: { replaced: 1 } }],
      check: { canGo: true },
    });
    await sample.expect(/payments-0001,.*ledger-2027/, ...MAPPING);
    await sample.expect(/payments-0003,.*replaced/, ...MAPPING);
  });

  test('a year later, that plan waits for new signatures', async () => {
    vi.setSystemTime(A_YEAR_LATER);
    const sample = await open('signed');
    expect(await jsonOf(sample, 4, 'migrate', 'friday.plan', '--yes')).toMatchObject({
      waitingFor: [{ what: 'signatures' }],
    });
    expect(await sample.keys('target')).toEqual([]);
  });

  test('a signed plan that was killed goes on, and starts its next stage with the same signatures', async () => {
    const sample = await open('halfway');
    expect(await sample.json('status')).toMatchObject({ summary: { total: 4, migrated: 2 } });
    expect(await sample.json('migrate', 'friday.plan', '--yes')).toMatchObject({
      runs: [done(4), { summary: { replaced: 1 } }],
      check: { canGo: true, counts: { same: 4, replaced: 1 } },
    });
  });

  test('a migration to KMS with an escrow needs only the cut-over and the trust in its new pair', async () => {
    const sample = await open('escrow');
    expect(await jsonOf(sample, 5, 'check')).toMatchObject({ counts: { same: 1, 'open-data': 1 } });
    await sample.expect(/data-0001,.*arn:aws:kms:.*alias\/keyferry\/data-0001,aes,replaced/, ...MAPPING);
    await sample.expect(/sign-0002,.*arn:aws:kms:.*,ec,replaced/, ...MAPPING);
    expect(await jsonOf(sample, 4, 'migrate', '--cut-over', '--yes')).toMatchObject({
      runs: [],
      check: { open: 1, counts: { 'open-trust': 1 } },
    });
  });

  test('a rewrapped DEK and the record of a cut-over let the old Vault go', async () => {
    const sample = await open('deks');
    const dek = await read(sample, 'customer-1.dek');
    expect(await sample.json('check')).toMatchObject({ canGo: true, counts: { replaced: 2 } });
    await sample.expect(/1 file compared again: all match/, 'verify', '--all');
    expect(await sample.json('migrate', '--yes')).toMatchObject({ runs: [] });
    expect(await read(sample, 'customer-1.dek')).toBe(dek);
  });

  test('without that record, the key without files is needed again', async () => {
    const sample = await open('deks');
    await rm(await ledgerFile(sample, 'cut-over-'));
    expect(await jsonOf(sample, 5, 'check')).toMatchObject({ counts: { 'open-data': 1 } });
  });

  test('a successor gets the certificate for its stored CSR', async () => {
    const sample = await open('certificate');
    expect(await jsonOf(sample, 5, 'check')).toMatchObject({ counts: { uncertified: 1 } });
    await cp(join(sample.dir, 'issued.crt'), join(sample.dir, 'certificates/issued.crt'));
    expect(await jsonOf(sample, 4, 'migrate', '--yes')).toMatchObject({
      runs: [done(1)],
      check: { open: 1, counts: { 'open-trust': 1 } },
    });
  });

  test('a decision counts for its key, but not for other content', async () => {
    const check = ['check', '--migration', 'job.yaml'];
    const [same, other] = [await open('decisions'), await open('decisions')];
    expect(await same.json(...check)).toMatchObject({ canGo: true, counts: { 'left-behind': 1 } });
    await replaceIn(
      await ledgerFile(other, 'decisions-'),
      /"tag":"[^"]*","kcv":"[^"]*"/,
      '"tag":"AAAAAAAAAAAAAAAA","kcv":"000000"',
    );
    expect(await jsonOf(other, 5, ...check)).toMatchObject({ open: 1, items: [{ label: 'unused-0001' }] });
  });

  test('the gate remembers a migration whose file is missing', async () => {
    const sample = await open('decisions');
    await rm(join(sample.dir, 'job.yaml'));
    expect(await sample.run('plan', 'retire-keys-1-stop-encrypting')).toMatchObject({
      code: 3,
      stdout: expect.stringContaining('job.yaml is missing'),
    });
  });

  test('the evidence is valid after its approvals have expired, and covers the build', async () => {
    vi.setSystemTime(A_YEAR_LATER);
    const sample = await open('decisions');
    const verify = ['evidence', 'verify', 'evidence', '--key', 'operator.pub'];
    await sample.expect(/Valid.* 2 valid approvals/, ...verify, '--with-journal');
    await replaceIn(join(sample.dir, 'evidence/build.json'), /853354b1/, '00000000');
    const { code, stdout, stderr } = await sample.run(...verify);
    expect([code, stdout + stderr]).toEqual([5, expect.stringContaining('build.json')]);
  });
});
