/** Tests the command `rollback`: its questions, exit codes and output, and how it handles runs in different states. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { openRunStore } from '../../src/records/journal/run-store.ts';
import { lastJson, startCli } from '../support/cli/built-cli.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { type SimulatedMigration, simulatedMigration } from '../support/migration/simulated-migration.ts';

const folders: string[] = [];
afterEach(() => {
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true, force: true });
});

async function migration(count = 2): Promise<SimulatedMigration> {
  const made = await simulatedMigration({ count });
  folders.push(made.dir);
  return made;
}

/** Deletes the copies, as a person would do by hand. */
const WIPE = `keyferry: 1
playbook: wipe
title: Delete all keys of the cluster
devices: { cluster: cloudhsm }
keys: { from: cluster }
each:
  - do: cluster.delete-key
    with: { key: "\${{ key }}" }
`;

const runIn = async ({ dir }: SimulatedMigration): Promise<string> =>
  String(lastJson(await runCli(['run', 'playbook.yaml', '--yes', '--json'], { cwd: dir })).run);

describe('keyferry rollback', () => {
  it('asks for confirmation, and needs the name of the run with --yes', async () => {
    const made = await migration();
    const run = await runIn(made);
    const asked = await runCli(['rollback'], { cwd: made.dir });
    expect(asked).toMatchObject({ code: 2, stderr: expect.stringContaining('confirmation-required') });
    expect(asked.stdout).toMatch(/delete +2 keys .* the copies on cluster/);
    for (const args of [[], ['latest']])
      expect(await runCli(['rollback', ...args, '--yes'], { cwd: made.dir })).toMatchObject({
        code: 2,
        stderr: expect.stringContaining(`keyferry rollback ${run} --yes`),
      });
    expect(await made.keys('cluster')).toHaveLength(2);
    const done = await runCli(['rollback', run, '--yes', '--json'], { cwd: made.dir });
    expect(done.code, done.stderr).toBe(0);
    expect(lastJson(done)).toMatchObject({
      run,
      state: 'rolled-back',
      summary: { total: 2, migrated: 0, rolledBack: 2 },
    });
    expect(await made.keys('cluster')).toEqual([]);
    const page = await runCli(['report', '--format', 'html'], { cwd: made.dir });
    expect(page.stdout).toContain('The run was rolled back: the objects that it had created for 2 keys were deleted.');
    const again = await runCli(['rollback', run, '--yes'], { cwd: made.dir });
    expect(again).toMatchObject({ code: 0, stdout: expect.stringContaining('nothing to roll back') });
    const retry = await runCli(['retry', run, '--yes'], { cwd: made.dir });
    expect(retry).toMatchObject({ code: 2, stderr: expect.stringContaining('run-finished') });
  });

  it('exits with 3 if nothing can be deleted, for example because a later run moved the same keys', async () => {
    const made = await migration(1);
    const first = await runIn(made);
    writeFileSync(join(made.dir, 'wipe.yaml'), WIPE);
    const wiped = await runCli(['run', 'wipe.yaml', '--yes', '--override', 'somebody deletes a key'], {
      cwd: made.dir,
    });
    expect(wiped.code, wiped.stderr).toBe(0);
    expect(await made.keys('cluster')).toEqual([]);
    const second = await runIn(made);
    const plan = await runCli(['rollback', first, '--dry-run', '--json'], { cwd: made.dir });
    expect(plan.code, plan.stderr).toBe(3);
    expect(JSON.parse(plan.stdout)).toMatchObject({
      run: first,
      items: [{ label: 'payments-0001', action: 'stay', reason: expect.stringContaining(second) }],
      summary: { delete: 0, stay: 1 },
    });
    const refused = await runCli(['rollback', first, '--yes'], { cwd: made.dir });
    expect(refused).toMatchObject({ code: 3, stderr: expect.stringContaining('plan-blocked') });
    expect(await made.keys('cluster')).toHaveLength(1);
  });

  it('keeps keys that another run has moved since the rollback was killed', async () => {
    const made = await migration();
    const first = await runIn(made);
    const atDeletion = { signal: 'SIGKILL', nth: 1, kind: 'intent', action: 'delete-key' } as const;
    const killed = startCli(['rollback', first, '--yes'], { cwd: made.dir, signals: [atDeletion] });
    expect((await killed.result).signal).toBe('SIGKILL');
    writeFileSync(join(made.dir, 'wipe.yaml'), WIPE);
    await runCli(['run', 'wipe.yaml', '--yes', '--override', 'somebody deletes a key'], { cwd: made.dir });
    const second = await runIn(made);
    const resumed = await runCli(['resume', first], { cwd: made.dir });
    expect(resumed.code, resumed.stderr).toBe(1);
    expect(await made.keys('cluster')).toHaveLength(2);
    const { stdout } = await runCli(['status', first, '--items'], { cwd: made.dir });
    expect(stdout).toContain(`not rolled back: run ${second} has moved this key`);
  });

  it('exits with 6 while another process owns the run', async () => {
    const made = await migration(1);
    const run = await runIn(made);
    const owned = await (await openRunStore(join(made.dir, '.keyferry'))).open(run);
    try {
      const held = await runCli(['rollback', run, '--yes'], { cwd: made.dir });
      expect(held).toMatchObject({ code: 6, stderr: expect.stringContaining('run-held') });
    } finally {
      await owned.close();
    }
    expect(await made.keys('cluster')).toHaveLength(1);
  });

  it('cancels an unfinished run first', async () => {
    const made = await migration(3);
    made.devices({ cluster: 'faults: [{ call: C_UnwrapKey, kind: gone, nth: 3 }]' });
    const run = await runIn(made);
    made.devices({});
    const before = lastJson(await runCli(['status', '--json'], { cwd: made.dir }));
    expect(before).toMatchObject({ run, state: 'paused' });
    const done = await runCli(['rollback', run, '--yes', '--json'], { cwd: made.dir });
    expect(done.code, done.stderr + done.stdout).toBe(0);
    expect(await made.keys('cluster')).toEqual([]);
    expect(await made.keys('classic')).toHaveLength(3);
  });
});
