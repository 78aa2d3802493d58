/** Opens the statements, the successors, the record of an audit log and the signed plan of release 0.4.0. */
import { cp, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { done, openSample, type StoredSample } from '../support/repository/stored-sample.ts';

const open = (name: string): Promise<StoredSample> => openSample(`20f977f8/${name}`);
const read = ({ dir }: StoredSample, name: string): Promise<string> => readFile(join(dir, name), 'latin1');

/** The stored signatures expire on 2027-01-07, and the waiting times end on 2027-01-30. */
const NEXT_DAY = new Date('2027-01-01T12:00:00Z');
const A_YEAR_LATER = new Date('2028-01-01T12:00:00Z');
const MAPPING = ['report', '--all', '--format', 'mapping'];

async function replaceIn(sample: StoredSample, name: string, pattern: RegExp, text: string): Promise<void> {
  await writeFile(join(sample.dir, name), (await read(sample, name)).replace(pattern, text), 'latin1');
}

async function jsonOf(sample: StoredSample, code: number, ...args: readonly string[]): Promise<unknown> {
  const result = await sample.run(...args, '--json');
  expect(result.code, result.stdout + result.stderr).toBe(code);
  return result.json;
}

async function destructionAYearLater(sample: StoredSample): Promise<string> {
  vi.setSystemTime(A_YEAR_LATER);
  const { code, stdout, stderr } = await sample.run('retire', '--step', '3', '--dry-run');
  expect([code, stdout + stderr]).toEqual([0, expect.stringMatching(/destroy +2 keys/)]);
  return stdout + stderr;
}

describe('what release 20f977f8 stored', () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ['Date'], now: NEXT_DAY, shouldAdvanceTime: true }));
  afterEach(() => void vi.useRealTimers());

  test('the destruction quotes the statement about trust, once elsewhere covers the newer key', async () => {
    const sample = await open('statements');
    expect((await sample.run('check', '--items')).stdout).toMatch(/late-0001.*appeared after/s);
    await replaceIn(sample, 'migration.yaml', /elsewhere: .*/, 'elsewhere: nothing under any of these keys, says Anna');
    const plan = await destructionAYearLater(sample);
    expect(plan).toMatch(/web-0001.*all verifiers have the new key, says the PKI team/);
    await replaceIn(sample, 'migration.yaml', /^trust:.*/ms, '');
    expect(await jsonOf(sample, 5, 'check')).toMatchObject({ counts: { 'open-trust': 1 } });
  });

  test('a successor with a derived id gets its certificate, and an adopted one stays adopted', async () => {
    const sample = await open('successors');
    const request = await read(sample, 'requests/zone.csr');
    expect(await sample.json('migrate', '--yes')).toMatchObject({ runs: [], check: { canGo: true } });
    expect(await read(sample, 'requests/zone.csr')).toBe(request);
    await cp(join(sample.dir, 'issued.crt'), join(sample.dir, 'certificates/issued.crt'));
    expect(await sample.json('migrate', '--yes')).toMatchObject({ runs: [done(1)] });
    await sample.expect(
      /^zone,.*,1652988af45c5440e1539d9a0be03dbbef4494ea,zone,.*,replaced,.*issued\.crt/m,
      ...MAPPING,
    );
    await sample.expect(/^root-ca,.*,target,b6,root-ca-2027,.*,replaced,/m, ...MAPPING);
  });

  test('a file that was migrated twice lets both devices go, and a rollback keeps its first original', async () => {
    const sample = await open('again');
    const first = await read(sample, 'data/sample-1.bin.original.1');
    const second = await read(sample, 'data/sample-1.bin.original');
    for (const migration of ['migration.yaml', 'second.yaml'])
      expect(await sample.json('check', '--migration', migration)).toMatchObject({
        canGo: true,
        counts: { replaced: 1 },
      });
    await sample.json('rollback', '20261231-192554-2843ea', '--yes');
    expect(await read(sample, 'data/sample-1.bin')).toBe(second);
    const names = await readdir(join(sample.dir, 'data'));
    expect(await Promise.all(names.map((name) => read(sample, `data/${name}`)))).toContain(first);
  });

  test('unused keys wait from their step 2 on, and the audit log continues at the stored entry', async () => {
    const sample = await open('unused');
    const { code, stdout, stderr } = await sample.run('retire', '--step', '3', '--yes');
    expect([code, stdout + stderr]).toEqual([4, expect.stringContaining('2027-01-30')]);
    const plan = await destructionAYearLater(sample);
    expect(plan).toContain('all applications use the new HSM, says the web team');
    expect(plan).not.toContain('has a gap');
  });

  test('a signed plan shows what it will ask for, and runs with its digest', async () => {
    const sample = await open('asks');
    const digest = (await read(sample, 'digest.txt')).trim();
    await sample.expect(/Data may still need 1 old key \(payments-0002\)/, 'plan', 'show', 'friday.plan');
    expect(await jsonOf(sample, 4, 'migrate', 'friday.plan', '--yes', '--expect-digest', digest)).toMatchObject({
      runs: [done(1), { summary: { replaced: 1 } }],
      check: { counts: { same: 1, 'open-data': 1 } },
    });
  });

  test('that plan is refused if it asks for something else', async () => {
    const sample = await open('asks');
    await replaceIn(sample, 'friday.plan', /may still need/, 'may never need');
    expect((await sample.run('migrate', 'friday.plan', '--yes', '--json')).stderr).toContain('"code":"plan-');
    expect(await sample.keys('target')).toEqual([]);
  });
});
