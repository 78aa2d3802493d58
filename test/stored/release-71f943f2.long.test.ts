/** Opens the receipts, the shared records, the listed files, the skipped items and the decisions of release 0.6.0. */
import { createDecipheriv, hash } from 'node:crypto';
import {
  appendFileSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { commandsIn, type FolderCommands } from '../support/cli/folder-commands.ts';
import { PostgresServer } from '../support/hosts/postgres.ts';
import { itemsOf, openSample } from '../support/repository/stored-sample.ts';

/** The stored receipts expire within a month of this day. */
const NEXT_DAY = new Date('2027-01-04T12:00:00Z');

async function open(name: string, folder = '.') {
  const { dir } = await openSample(`71f943f2/${name}`);
  const at = (path: string): string => join(dir, path);
  return { ...commandsIn(at(folder)), at, read: (path: string) => readFileSync(at(path)) };
}

async function findingsOf(commands: FolderCommands, ...args: readonly string[]) {
  const { result, items } = await itemsOf(commands, 5, 'check', '--items', ...args);
  return {
    result,
    findings: Object.fromEntries(Object.entries(items).map(([label, { finding }]) => [label, finding])),
  };
}

describe('what release 71f943f2 stored', () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ['Date'], now: NEXT_DAY, shouldAdvanceTime: true }));
  afterEach(() => void vi.useRealTimers());

  test('a denial and a lost use count, and the other two receipts need a new answer', async () => {
    expect(await findingsOf(await open('handover', 'london'), 'source', 'parcel')).toMatchObject({
      result: { open: 4, total: 4 },
      findings: { 'payments-0001': 'taken-name', 'payments-0002': 'denied', 'payments-0003': 'lost-use' },
    });
  });

  test('the state directory remembers the denial against an earlier copy of the folder', async () => {
    const sample = await open('handover', 'london');
    rmSync(sample.at('stick'), { recursive: true });
    renameSync(sample.at('stick-earlier'), sample.at('stick'));
    const { result, findings } = await findingsOf(sample, 'source', 'parcel');
    expect(findings['payments-0002']).toBe('denied');
    expect(result.open).toBeGreaterThanOrEqual(2);
  });

  test('the copied objection of another computer holds without the database', async () => {
    const sample = await open('shared', 'second');
    rmSync(sample.at('second/.keyferry/shared/address'));
    expect(await sample.json(5, 'check')).toMatchObject({ counts: { objected: 2 } });
  });

  test('a third computer gets the objection and the successors from the database', async () => {
    const sample = await open('shared', 'third');
    const server = await PostgresServer.start();
    onTestFinished(() => server.close());
    const database = await server.createDatabase();
    await database.load(sample.at('journal.sql'));
    mkdirSync(sample.at('third'), { mode: 0o700 });
    for (const name of ['devices.yaml', 'migration.yaml'])
      cpSync(sample.at(`second/${name}`), sample.at(`third/${name}`));
    const check = ['check', '--journal', database.url()];
    expect(await sample.json(5, ...check)).toMatchObject({ counts: { objected: 2 } });
    expect(
      await sample.json(0, ...check, '--without-computer', 'first:/srv/samples/shared/first/.keyferry'),
    ).toMatchObject({
      canGo: true,
      counts: { replaced: 2 },
    });
  });

  test('seven listed files keep their states, and the ways on of the manual finish the work', async () => {
    const sample = await open('files');
    const migrate = ['migrate', '--allow-plaintext', '--cut-over'];
    const contentOf = (number: number): Buffer => sample.read(`data/sample-${number}.bin`);
    const expected = [...[1, 2, 4].map(contentOf), sample.read('data/sample-6.bin.reencrypted')];

    type Plan = { stages: { playbook: string; blocked: { examples: string[] }[] }[] };
    const { stages } = await sample.json<Plan>(3, ...migrate, '--dry-run');
    const blocked = stages.find(({ playbook }) => playbook === 'reencrypt-data')?.blocked;
    expect(blocked?.flatMap(({ examples }) => examples).sort()).toEqual([
      'sample-3.bin',
      'sample-4.bin',
      'sample-5.bin',
    ]);
    const { findings } = await findingsOf(sample);
    expect([1, 2, 3, 4, 6, 7].filter((number) => findings[`payments-000${number}`] === 'open-data')).toEqual([
      3, 4, 6, 7,
    ]);

    rmSync(sample.at('data/sample-3.bin.original'));
    writeFileSync(
      sample.at('data/files.csv'),
      String(sample.read('data/files.csv')).replaceAll(/^sample-[45].*\n/gm, ''),
    );
    expect(await sample.json(0, ...migrate, '--yes')).toMatchObject({ check: { canGo: true } });
    expect([1, 2, 4, 6].map(contentOf)).toEqual(expected);

    const keys = JSON.parse(String(sample.read('new-keys.json')));
    const [heading = [], ...rows] = String(sample.read('data/files.csv.new'))
      .trim()
      .split(/\r?\n/)
      .map((line) => line.split(','));
    for (const number of [1, 2, 3, 6, 7]) {
      const cell = (name: string): string =>
        rows.find(([path]) => path === `sample-${number}.bin`)?.[heading.indexOf(name)] ?? '';
      const key = Buffer.from(keys[`payments-000${number}`], 'hex');
      const cipher = createDecipheriv('aes-256-cbc', key, Buffer.from(cell('iv'), 'hex'));
      expect(hash('sha256', Buffer.concat([cipher.update(contentOf(number)), cipher.final()]))).toBe(cell('sha256'));
    }
  });

  test('keys that a condition has left out stay skipped, and are still needed', async () => {
    const sample = await open('skipped');
    expect((await itemsOf(sample, 0, 'plan', 'show', 'some.plan')).items).toMatchObject({
      'short-0001': { action: 'skip' },
      'long-0002': { effects: expect.arrayContaining([expect.objectContaining({ isUncertain: true })]) },
    });
    const skipped = { state: 'skipped', reason: expect.stringMatching(/./) };
    expect(await itemsOf(sample, 0, 'status', '--items')).toMatchObject({
      result: { summary: { migrated: 1, skippedBy: { leftOut: 2 } } },
      items: { 'long-0001': { state: 'migrated' }, 'long-0002': skipped, 'short-0001': skipped },
    });
    expect(await sample.json(5, 'check', 'source', 'target')).toMatchObject({ counts: { same: 1 }, open: 2 });
  });

  test('HMAC keys keep their hashes, and a decision fits only its own secret', async () => {
    const sample = await open('secrets');
    expect(await findingsOf(sample)).toMatchObject({
      result: { open: 1 },
      findings: { tokens: 'same', sessions: 'guessed-hash', legacy: expect.any(String) },
    });
    for (const name of readdirSync(sample.at('simulated/source')).filter((each) => /\.db-(wal|shm)$/.test(each)))
      rmSync(sample.at(`simulated/source/${name}`));
    cpSync(sample.at('other-source'), sample.at('simulated/source'), { recursive: true });
    expect(await findingsOf(sample, '-i', 'hmac_hash=sha512')).toMatchObject({
      result: { open: 2 },
      findings: { tokens: 'other-hash', sessions: 'same' },
    });
  });

  test('a use counts after it has left the audit log', async () => {
    const { findings } = await findingsOf(await open('used'));
    // The log was overwritten by signatures of signing-0001, under the login that keyferry has too.
    expect(findings).toMatchObject({ 'signing-0001': 'in-use', 'signing-0002': 'in-use' });
  });

  test('the input unused does not cover a key that is newer than its step 2', async () => {
    const { exitsWith, at } = await open('used');
    await exitsWith(0, 'simulator', 'fill', 'source', '--type', 'ec-p256', '--count', '1', '--prefix', 'late-');
    await exitsWith(0, 'migrate', '--yes');
    const step2 = async () => JSON.parse((await exitsWith(4, 'retire', '--step', '2', '--yes', '--json')).stdout);
    expect((await step2()).runs).toEqual([]);
    appendFileSync(at('migration.yaml'), 'decisions: [{ keys: [late-0001], unused: "it is idle, says Bert" }]\n');
    expect((await step2()).runs).toMatchObject([{ summary: { migrated: 1 } }]);
  });
});
