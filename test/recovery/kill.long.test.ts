/**
 * Kills a run again and again with kill -9. No key may be lost or exist twice, and the journal's hash chain must stay
 * valid.
 */

import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { openJournal } from '../../src/records/journal/sqlite/sqlite-journal.ts';
import { lastJson, REPOSITORY, startCli, untilStopped } from '../support/cli/built-cli.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { runKilling, withoutEmptyObjects } from '../support/cli/killed-runs.ts';
import { withDefaultPrefix } from '../support/cli/sample-prefix.ts';
import {
  copyHome,
  keyName,
  type SimulatedMigration,
  simulatedMigration,
} from '../support/migration/simulated-migration.ts';
import { aPair, see, write } from '../support/modules/object-kinds.ts';
import { PlainModule } from '../support/modules/plain-module.ts';
import { SOFTHSM_MODULE } from '../support/modules/softhsm.ts';
import {
  SOURCE_PIN,
  type SoftHsmMigration,
  softHsmMigration,
  TARGET_PIN,
} from '../support/modules/softhsm-migration.ts';
import type { SeenKey } from '../support/modules/token-oracle.ts';
import { sized, soakTest } from '../support/runner/sizes.ts';

const RUN = ['run', 'playbook.yaml', '--yes'];
const KILLS = sized(3, 10);

async function expectWhole(migration: SimulatedMigration, count: number): Promise<void> {
  const source = (await migration.keys('classic')).filter((key) => key.class === 'secret');
  const target = await migration.keys('cluster');
  expect(source).toHaveLength(count);
  expect(target.map(keyName).sort()).toEqual(source.map(keyName).sort());
  expect(target.every((key) => key.attributes.extractable === true && key.attributes.sensitive === true)).toBe(true);
}

async function expectChain(dir: string, run: string): Promise<void> {
  const journal = await openJournal({ dir: join(dir, '.keyferry/runs', run), run, readOnly: true });
  await expect(journal.verifyChain()).resolves.toMatchObject({ entries: expect.any(Number) });
  await journal.close();
}

const folders: string[] = [];
afterEach(() => {
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true, force: true });
});

describe('a run that is killed with kill -9', () => {
  // SoftHSM reads its configuration once per process, so both of its tests share the tokens.
  let softHsm: SoftHsmMigration;
  beforeAll(() => {
    softHsm = softHsmMigration();
  });
  afterAll(() => rmSync(softHsm.dir, { recursive: true, force: true }));

  // In CI, the next test kills such a run on SoftHSM.
  soakTest('moves each key between simulators once, despite many kills', async () => {
    const count = sized(45, 200);
    const migration = await simulatedMigration({ count });
    folders.push(migration.dir);
    const status = await runKilling({ cwd: migration.dir, run: RUN, kills: KILLS, seed: 20261122, concurrency: 4 });
    expect(status).toMatchObject({
      state: 'done',
      summary: { total: count, failed: 0, pending: 0, needsAttention: 0 },
      leftovers: [],
    });
    await expectWhole(migration, count);
    await expectChain(migration.dir, String(status.run));
  });

  it.each([
    { verify: 'strong', seed: 4711 },
    // In CI, lost-journal.long.test.ts kills runs with weak verification.
    ...sized([], [{ verify: 'weak', seed: 815 }]),
  ])('moves every key to SoftHSM once, despite many kills (verify: $verify)', async ({ verify, seed }) => {
    const count = sized(45, 150);
    const { dir, env, source, reopen } = softHsm;
    rmSync(join(dir, '.keyferry'), { recursive: true, force: true });
    const playbook = readFileSync(join(REPOSITORY, 'playbooks/classic-to-cloudhsm.yaml'), 'utf8');
    writeFileSync(join(dir, 'playbook.yaml'), `${withDefaultPrefix(playbook, `${verify}-`)}\nverify: ${verify}\n`);
    for (let n = 0; n < count; n += 1)
      source.make({ type: 'aes', label: `${verify}-${n % 50}`, id: Buffer.from([seed & 255, n >> 8, n & 255]) });
    const before = source.see();
    const status = await runKilling({ cwd: dir, env, run: RUN, kills: KILLS, seed, concurrency: 4 });
    expect(withoutEmptyObjects(status)).toMatchObject({
      state: 'done',
      summary: { total: count, migrated: count, failed: 0, pending: 0, needsAttention: 0 },
      leftovers: [],
    });
    // The oracle uses each key, and also sees objects that are incomplete.
    const name = ({ type, label, id, usage, check }: SeenKey): string => [type, label, id, usage, check].join('/');
    const after = reopen();
    expect(after.target.seeFinished().map(name).sort()).toEqual(before.map(name).sort());
    expect(after.source.seeFinished().map(name).sort()).toEqual(before.map(name).sort());
    await expectChain(dir, String(status.run));
  });

  // CI has this protection in "moves every key to SoftHSM once, despite many kills (verify: …)".
  soakTest('moves every key pair to SoftHSM once, despite many kills', async () => {
    const count = sized(20, 100);
    const { dir, env } = softHsm;
    rmSync(join(dir, '.keyferry'), { recursive: true, force: true });
    const playbook = readFileSync(join(REPOSITORY, 'playbooks/hsm-to-hsm.yaml'), 'utf8');
    writeFileSync(join(dir, 'playbook.yaml'), playbook.replace('default: ""', 'default: pair-'));
    const devices = readFileSync(join(dir, 'devices.yaml'), 'utf8');
    const names = { 'classic:': 'source:', 'cluster:': 'target:', 'luna-classic': 'pkcs11', cloudhsm: 'pkcs11' };
    const renamed = Object.entries(names).reduce((text, [from, to]) => text.replace(from, to), devices);
    writeFileSync(join(dir, 'devices.yaml'), renamed, { mode: 0o600 });
    const module = PlainModule.load(SOFTHSM_MODULE);
    const source = module.open('old-hsm', SOURCE_PIN);
    const pairs = Array.from({ length: count }, (_, n) =>
      aPair(`pair-${n}`, 'P-256', { certificates: n % 10 === 0 ? 1 : 0 }),
    );
    for (const pair of pairs) write(module, source, pair);
    const status = await runKilling({ cwd: dir, env, run: RUN, kills: sized(3, 12), seed: 1517, concurrency: 2 });
    expect(withoutEmptyObjects(status)).toMatchObject({
      state: 'done',
      summary: { total: count, migrated: count, failed: 0, pending: 0, needsAttention: 0 },
      leftovers: [],
    });
    expect(see(module, module.open('new-hsm', TARGET_PIN), pairs, 'pair-')).toEqual(
      see(module, source, pairs, 'pair-'),
    );
    await expectChain(dir, String(status.run));
  });
});

describe('a state directory restored from a copy', () => {
  it('creates no key twice', async () => {
    const migration = await simulatedMigration({ count: 60 });
    folders.push(migration.dir);
    const { dir } = migration;
    const signals = [
      { signal: 'SIGSTOP', kind: 'item', nth: 5 },
      { signal: 'SIGKILL', kind: 'item', nth: 12 },
    ] as const;
    const running = startCli([...RUN, '--json', '--concurrency', '2'], { cwd: dir, signals });
    await untilStopped(running);
    copyHome(migration, '.keyferry', 'backup');
    running.child.kill('SIGCONT');
    expect(await running.result).toMatchObject({ signal: 'SIGKILL' });
    rmSync(join(dir, '.keyferry'), { recursive: true });
    copyHome(migration, 'backup', '.keyferry');
    const resumed = await runCli(['resume', '--json'], { cwd: dir });
    expect(resumed.code, resumed.stderr).toBe(0);
    expect(lastJson(resumed)).toMatchObject({
      state: 'done',
      summary: { total: 60, failed: 0, pending: 0, needsAttention: 0 },
    });
    await expectWhole(migration, 60);
  });
});

describe('a stopped owner', () => {
  it('still holds its run: a second process exits with 6', async () => {
    const migration = await simulatedMigration({ count: 30 });
    folders.push(migration.dir);
    const running = startCli([...RUN, '--json'], { cwd: migration.dir, signals: [{ signal: 'SIGSTOP', nth: 20 }] });
    await untilStopped(running);
    const second = await runCli(['resume', '--json'], { cwd: migration.dir });
    expect(second.code, second.stderr).toBe(6);
    expect(JSON.parse(second.stderr).error).toMatchObject({ code: 'run-held', outcome: 'not-applied' });
    running.child.kill('SIGCONT');
    expect((await running.result).code).toBe(0);
  });
});
