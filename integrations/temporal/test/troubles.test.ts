/** What goes wrong at one site. All commands reach the server with mutual TLS. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { openSqlite } from '../../../src/primitives/storage/sqlite.ts';
import { readFleet } from '../src/fleet-file.ts';
import { type Standing, taskQueueOf, WORKFLOW_TYPE, workflowIdOf } from '../src/protocol.ts';
import { start } from '../src/start.ts';
import { DAY_MS, FleetFixture } from './support/fleet-fixture.ts';
import { searchServer } from './support/history-search.ts';
import type { MigrationFixture } from './support/migration-fixture.ts';
import type { Started } from './support/processes.ts';
import { freePort } from './support/temporal-server.ts';

const WRONG_PIN = 'a-wrong-pin';

let fleet: FleetFixture;
let worker: Started;
const startWorker = (): Started => fleet.startWorker('north', { WRONG_PIN });
const fleetFile = () => readFleet(join(fleet.folder, 'fleet.yaml'));

beforeAll(async () => {
  fleet = await FleetFixture.create();
  Object.assign(fleet.env, await fleet.server.behindMutualTls());
  fleet.write('keyferry: 1\nfleet: bank\nsites: { north: { home: h } }\nmigrations: { a: { site: north, file: f } }');
  worker = startWorker();
  await fleet.until(() => fleet.logs().includes('listens'));
});
afterAll(() => fleet.close());

function startAll(name?: string): Promise<string> {
  fleet.write(fleet.describe(fleet.migrations, 60));
  return start(fleet.server.client, fleetFile(), name);
}

function failedLoginsOn({ folder }: MigrationFixture): number {
  const [file = ''] = readdirSync(join(folder, 'source')).filter((name) => name.endsWith('.db'));
  const database = openSqlite({ path: join(folder, 'source', file), busyTimeoutMs: 5000 });
  const { value } = database.prepare("SELECT value FROM records WHERE id = 'user'").get() ?? {};
  database.close();
  return JSON.parse(String(value)).failures;
}

test('a wrong PIN is tried once, also by two migrations', async () => {
  const both = [fleet.add('north', 'wrong', 1), fleet.add('north', 'wrong-too', 1)] as const;
  const [first] = both;
  const devices = first
    .read('devices.yaml')
    .replace('state: source', 'state: ../wrong/source, pin: { env: WRONG_PIN }');
  for (const each of both) each.write('devices.yaml', devices);
  await startAll();
  const lines = [await fleet.reach(first, 'attention'), await fleet.reach(both[1], 'attention')];
  expect(lines.map((line) => /login-\w+/.exec(line)?.[0]).sort()).toEqual(['login-refused', 'login-remembered']);
  expect(failedLoginsOn(first)).toBe(1);
  expect((await searchServer(fleet, [{ name: 'PIN', bytes: Buffer.from(WRONG_PIN) }])).findings).toEqual([]);
});

test('cancel and Ctrl-C pause a run, and only a start by name begins a cancelled migration again', async () => {
  const cards = fleet.add('north', 'cards', 20);
  const stopped = (times: number) => fleet.until(() => fleet.logs().split('cards: Stopping').length > times);
  cards.planAccident('hold');
  await startAll();
  await fleet.until(cards.hasHadAccident);
  await fleet.handle(cards).signal('cancel');
  await stopped(1);
  expect(await fleet.lineOf(cards)).toMatch(/^cancelling/);
  cards.release();
  await fleet.reach(cards, 'cancelled');
  expect(cards.arrived().length).toBeLessThan(20);
  expect(await startAll()).toMatch(/^Started 0 of/);
  expect(await fleet.lineOf(cards)).toMatch(/^cancelled/);

  cards.planAccident('hold');
  expect(await startAll('cards')).toBe('Started cards.');
  await fleet.until(cards.hasHadAccident);
  const ended = worker.stop('SIGINT');
  await stopped(2);
  cards.release();
  expect(await ended).toBe(0);
  expect(await fleet.lineOf(cards)).toBe('queued migrate, again after interrupted');
  worker = startWorker();
  await fleet.reach(cards, 'ready for step 1');
  expect(cards.arrived()).toEqual(cards.expected());
});

test('a changed fleet file starts nothing, and a worker opens only what its own file names', async () => {
  const loans = fleet.add('north', 'loans', 1);
  const text = fleet.describe(fleet.migrations, 60);
  fleet.write(text.replace('north/loans/', 'elsewhere/'), 'other.yaml');
  fleet.write(text);
  await start(fleet.server.client, readFleet(join(fleet.folder, 'other.yaml')), 'loans');
  await fleet.reach(loans, 'attention migrate has stopped: the site has another fleet file');
  expect(await fleet.status()).toContainEqual(expect.objectContaining({ name: 'loans', entry: 'changed' }));
  await expect(startAll()).rejects.toThrow('loans is under way at north, and its entry was changed');
  fleet.write(text.replace(/ {2}loans.*\n/, ''));
  await fleet.until(async () => (await fleet.status()).some(({ entry }) => entry === 'removed'));
  await expect(start(fleet.server.client, fleetFile(), undefined)).rejects.toThrow('its entry was removed');

  await fleet.handle(loans).signal('cancel');
  await fleet.reach(loans, 'cancelled');
  loans.write('migration.yaml', loans.read('migration.yaml').replace('migration: loans', 'migration: cards'));
  await startAll('loans');
  await fleet.reach(loans, 'attention migrate has stopped: its file has another name');
  expect(loans.arrived()).toEqual([]);
  await fleet.handle(loans).terminate();
  expect(await fleet.lineOf(loans)).toMatch(/^ended/);
});

test('a timer holds the waiting time, no signal shortens it, and many signals begin a new history', async () => {
  const standing: Standing = { state: 'waiting-time', until: new Date(Date.now() + DAY_MS).toISOString() };
  const job = { fleet: 'bank', site: 'north', name: 'timer' };
  const options = { workflowId: workflowIdOf(job), taskQueue: taskQueueOf(job), args: [job, standing] };
  const workflow = await fleet.server.client.workflow.start(WORKFLOW_TYPE, options);
  const signals = Array.from({ length: 120 }, (_, at) => workflow.signal(at % 2 === 0 ? 'approve' : 'continue', 3));
  await Promise.all(signals);
  await fleet.until(async () => (await workflow.describe()).runId !== workflow.firstExecutionRunId);
  expect((await workflow.describe()).memo?.standing).toEqual(standing);
  expect(await workflow.query('standing')).toEqual(standing);
  const timers = (await workflow.fetchHistory()).events?.flatMap((event) => event.timerStartedEventAttributes ?? []);
  expect(timers?.map(({ startToFireTimeout }) => Math.round(Number(startToFireTimeout?.seconds) / 3600))).toEqual([24]);
  await workflow.terminate();
});

test('after a rollback at the site, "continue" asks for step 2 again, and switches nothing off', async () => {
  const rents = fleet.add('north', 'rents', 1);
  await startAll('rents');
  for (const step of [1, 2]) {
    await fleet.reach(rents, `ready for step ${step}`);
    await fleet.handle(rents).signal('approve', step);
  }
  const waiting = await fleet.reach(rents, 'waiting-time');
  expect(waiting).not.toContain('disabled');
  expect(await fleet.run('continue rents')).toMatchObject({ code: 0 });
  await fleet.until(() => fleet.logs().includes('rents: Ended look'));
  expect(await fleet.reach(rents, 'waiting-time')).toBe(waiting);

  const runs = readdirSync(join(rents.folder, '../.keyferry/runs')).sort();
  await rents.keyferry('rollback', runs.at(-1) ?? '', '--yes');
  expect(await fleet.run('continue rents')).toMatchObject({ code: 0 });
  await fleet.reach(rents, 'ready for step 2');
  expect(readdirSync(join(rents.folder, '../.keyferry/runs'))).toHaveLength(runs.length);
});

test('a wrong namespace is an error, and no empty fleet', async () => {
  expect(await fleet.run('status', { TEMPORAL_NAMESPACE: 'typo' })).toMatchObject({
    code: 7,
    stdout: '',
    stderr: expect.stringMatching(/namespace typo, cannot be used \(.*not found.*\); nothing was changed/),
  });
});

test('a worker waits for a server that is away, and ends if the server refuses it', async () => {
  const away = { TEMPORAL_ADDRESS: `127.0.0.1:${await freePort()}` };
  const waiting = fleet.startWorker('north --connect-timeout 1', away);
  await fleet.until(() => waiting.output.stderr.includes('tries again in 2 s'));
  expect(await waiting.stop('SIGINT')).toBe('SIGINT');
  expect(await fleet.startWorker('north', { TEMPORAL_NAMESPACE: 'typo' }).ended).toBe(7);
});
