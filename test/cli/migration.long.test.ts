/** Runs the commands one after the other on simulated devices, as an operator would type them. */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  cpSync,
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { lockRun } from '../../src/records/journal/run-lock.ts';
import { openRunStore } from '../../src/records/journal/run-store.ts';
import { type CliResult, lastJson, MAIN, REPOSITORY, startCli, untilStopped } from '../support/cli/built-cli.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { commandsIn } from '../support/cli/folder-commands.ts';
import { changed } from '../support/engine/engine-harness.ts';
import { simulatedMigration } from '../support/migration/simulated-migration.ts';
import { soakTest } from '../support/runner/sizes.ts';
import { temporaryFolder } from '../support/runner/temporary-folder.ts';
import { folderOfTest } from '../support/runner/test-folders.ts';

// A command takes a second where two cores are shared with other tests.
const PLAYBOOK = 'classic-to-cloudhsm';

async function aFolder(count = 8): Promise<string> {
  const cwd = join(temporaryFolder(), 'work');
  expect((await runCli(['init', cwd], { cwd: tmpdir() })).code).toBe(0);
  const fill = [
    'simulator',
    'fill',
    'classic',
    '--count',
    String(count),
    '--prefix',
    'payments-',
    '--nonextractable-share',
    '0.25',
  ];
  expect(await runCli([...fill, '--json'], { cwd })).toMatchObject({
    code: 0,
    stdout: `{"device":"classic","made":${count}}\n`,
  });
  return cwd;
}
const errorCode = (result: CliResult): string => JSON.parse(result.stderr).error.code;

describe('a migration', () => {
  test('works from init to prune', async () => {
    const cwd = await aFolder();
    const keyferry = commandsIn(cwd).run;

    const plan = await keyferry('plan', PLAYBOOK, '--json', '--out', 'friday.plan');
    expect(plan.code).toBe(0);
    const planned = JSON.parse(plan.stdout);
    expect(planned.summary).toEqual({ total: 8, move: 6, skip: 2, block: 0, duplicate: 0 });
    expect(planned.devices.map((device: { trust: string }) => device.trust)).toEqual(['simulated', 'simulated']);

    const shown = await keyferry('plan', 'show', 'friday.plan');
    expect(shown.code).toBe(0);
    expect(shown.stdout).toContain('SIMULATED');
    expect(shown.stdout).toContain(planned.digest);

    expect(errorCode(await keyferry('run', 'friday.plan', '--json'))).toBe('confirmation-required');
    const pinned = await keyferry('run', 'friday.plan', '--yes', '--json', '--expect-digest', '00'.repeat(32));
    expect(pinned.code).toBe(3);
    expect(errorCode(pinned)).toBe('plan-digest');
    expect((await keyferry('runs', '--json')).stdout).toBe('{"runs":[]}\n');

    const run = await keyferry('run', 'friday.plan', '--yes', '--json', '--expect-digest', planned.digest);
    expect(run.stderr).toBe('');
    expect(run.code).toBe(0);
    const summary = { total: 8, migrated: 6, skipped: 2, failed: 0, pending: 0, needsAttention: 0 };
    const ended = lastJson(run);
    expect(ended).toMatchObject({ state: 'done', summary, leftovers: [] });

    const status = await keyferry('status', '--items', '--json');
    expect(lastJson(status)).toMatchObject({ run: ended.run, state: 'done', summary, leftovers: [] });
    const items = status.stdout
      .trimEnd()
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line));
    expect(items).toHaveLength(8);
    for (const item of items) {
      expect(Object.keys(item)).toEqual([
        'key',
        'label',
        'state',
        'reason',
        'source',
        'target',
        'verification',
        'error',
      ]);
      if (item.state !== 'migrated') continue;
      expect(item.target.kcv).toBe(item.source.kcv);
      expect(item.verification).toMatchObject({ strength: 'strong', result: 'same' });
    }

    const keys = JSON.parse(
      (await keyferry('keys', 'cluster', '--json', '--where', 'key.label.startsWith("payments-")')).stdout,
    ).keys;
    expect(keys).toHaveLength(6);
    expect(keys[0]).toMatchObject({
      class: 'secret',
      exportable: true,
      attributes: { extractable: true, sensitive: true },
    });

    expect(JSON.parse((await keyferry('verify', '--json')).stdout).summary).toEqual({
      same: 6,
      different: 0,
      notCompared: 0,
    });
    expect((await keyferry('report', '--format', 'csv')).stdout.split('\r\n')).toHaveLength(10);
    expect(JSON.parse((await keyferry('report', '--format', 'json')).stdout)).toMatchObject({
      run: ended.run,
      summary,
    });

    const again = await keyferry('run', PLAYBOOK, '--dry-run', '--json');
    expect(JSON.parse(again.stdout).summary).toMatchObject({ move: 0, duplicate: 6 });

    expect(await keyferry('runs', 'prune', '--keep', '1', '--yes', '--json')).toMatchObject({
      code: 0,
      stdout: '{"pruned":[]}\n',
    });
  });

  test('knows where all keys are after prune', async () => {
    const bench = await simulatedMigration({ count: 4 });
    const keyferry = commandsIn(bench.dir).run;
    // The first run moves the keys, and the newest one has counted the keys of the source last.
    for (const _ of [1, 2, 3, 4]) expect((await keyferry('run', 'playbook.yaml', '--yes')).code).toBe(0);
    const before = lastJson(await keyferry('overview', '--json'));
    expect(before).toMatchObject({ runs: 4, counts: { moved: 4 } });
    expect(await keyferry('runs', 'prune', '--keep', '1', '--yes')).toEqual({
      code: 0,
      signal: null,
      stdout: 'Deleted the records of 1 run.\n',
      stderr: '2 finished runs stay, because they know where keys and files are.\n',
      json: {},
    });
    expect(lastJson(await keyferry('overview', '--json'))).toEqual({ ...before, runs: 3 });
    rmSync(bench.dir, { recursive: true });
  });

  test('records a failed verify until the missing keys are back', async () => {
    const bench = await simulatedMigration({ count: 4 });
    const keyferry = commandsIn(bench.dir).run;
    expect((await keyferry('run', 'playbook.yaml', '--yes')).code).toBe(0);
    const states = async (): Promise<string[]> =>
      (await keyferry('report')).stdout
        .trimEnd()
        .split('\r\n')
        .slice(1)
        .map((line) => line.split(',')[7] ?? '');
    const summary = async () => lastJson(await keyferry('status', '--json'));
    const run = String((await summary()).run);
    const lock = await lockRun(join(bench.dir, '.keyferry/runs', run), run);
    expect(await keyferry('verify')).toMatchObject({ code: 0, stderr: expect.stringContaining('was not recorded') });
    lock.release();
    expect(await summary()).toMatchObject({ verified: null });
    expect((await keyferry('verify')).code).toBe(0);
    expect(await summary()).toMatchObject({ summary: { migrated: 4 }, verified: { same: 4, hasPassed: true } });

    const folder = join(bench.dir, 'state/cluster');
    for (const name of readdirSync(folder)) if (name !== 'serial') rmSync(join(folder, name), { recursive: true });
    for (const _ of ['once', 'and again']) {
      expect((await keyferry('verify')).code).toBe(5);
      expect(await summary()).toMatchObject({
        summary: { migrated: 0, needsAttention: 4 },
        verified: { different: 4, hasPassed: false },
      });
      expect(await states()).toEqual(Array(4).fill('needs-attention'));
    }
    expect((await keyferry('status')).stdout).toMatch(/verified .*: 4 keys missing or different/);

    expect((await keyferry('retry', run, '--yes')).code).toBe(0);
    expect((await keyferry('verify')).code).toBe(0);
    expect(await states()).toEqual(Array(4).fill('migrated'));
    rmSync(bench.dir, { recursive: true });
  });

  test('can still be verified after the source keys were deleted', async () => {
    const bench = await simulatedMigration({ count: 3 });
    const keyferry = commandsIn(bench.dir).run;
    expect((await keyferry('run', 'playbook.yaml', '--yes')).code).toBe(0);
    const clear = (device: string): void => {
      const folder = join(bench.dir, 'state', device);
      for (const name of readdirSync(folder)) if (name !== 'serial') rmSync(join(folder, name), { recursive: true });
    };
    clear('classic');
    expect(await keyferry('verify')).toMatchObject({ code: 0, stdout: expect.stringContaining('all match') });
    expect(lastJson(await keyferry('status', '--json'))).toMatchObject({
      summary: { migrated: 3, needsAttention: 0 },
      verified: { same: 3, hasPassed: true },
    });
    const devices = join(bench.dir, 'devices.yaml');
    writeFileSync(devices, changed(readFileSync(devices, 'utf8'), '  classic:', '  other:'));
    expect(await keyferry('verify')).toMatchObject({ code: 2 });
    expect((await keyferry('verify', '--without', 'cluster')).stderr).toContain(
      'without classic, but not without cluster',
    );
    expect((await keyferry('verify', '--without', 'source')).code).toBe(0);
    const proven = await keyferry('verify', '--without', 'classic');
    expect(proven).toMatchObject({ code: 0, stdout: expect.stringContaining('all match') });
    clear('cluster');
    expect((await keyferry('verify', '--without', 'classic')).code).toBe(5);
    rmSync(bench.dir, { recursive: true });
  });

  // CI has this protection in "records a failed verify until the missing keys are back".
  soakTest('compares older keys with verify, and replaces deleted keys with retry', async () => {
    const bench = await simulatedMigration({ count: 4 });
    const keyferry = commandsIn(bench.dir).run;
    const summary = async () => lastJson(await keyferry('status', '--json'));
    expect((await keyferry('run', 'playbook.yaml', '--yes')).code).toBe(0);
    expect((await keyferry('run', 'playbook.yaml', '--yes')).code).toBe(0);
    expect((await keyferry('verify')).code).toBe(0);
    const isThere = { migrated: 0, skipped: 4, skippedBy: { alreadyThere: 4 } };
    expect(await summary()).toMatchObject({ summary: isThere, verified: { same: 4, notCompared: 0 } });

    const folder = join(bench.dir, 'state/cluster');
    const before = `${folder}.before`;
    cpSync(folder, before, { recursive: true });
    for (const name of readdirSync(folder)) if (name !== 'serial') rmSync(join(folder, name), { recursive: true });
    const missing = await keyferry('verify');
    expect([missing.code, missing.stdout]).toEqual([5, expect.stringContaining('no longer exists there')]);
    expect(await summary()).toMatchObject({ summary: { skipped: 0, needsAttention: 4 } });
    const gone = `${folder}.gone`;
    renameSync(folder, gone);
    renameSync(before, folder);
    expect((await keyferry('verify')).code).toBe(0);
    expect(await summary()).toMatchObject({ summary: isThere });

    rmSync(folder, { recursive: true });
    renameSync(gone, folder);
    expect((await keyferry('verify')).code).toBe(5);
    expect((await keyferry('retry', '--yes')).code).toBe(0);
    expect(await summary()).toMatchObject({ summary: { migrated: 4, skipped: 0, needsAttention: 0 } });
    expect((await keyferry('verify')).code).toBe(0);
    rmSync(bench.dir, { recursive: true });
  });

  soakTest('shows its progress on a page whose address contains a token (status --watch --html)', async () => {
    const bench = await simulatedMigration({ count: 2 });
    const keyferry = commandsIn(bench.dir).run;
    expect((await keyferry('run', 'playbook.yaml', '--yes')).code).toBe(0);
    const { run } = lastJson(await keyferry('status', '--json'));
    // A retry that has just begun: its process holds the run, and one key is to do.
    const owned = await (await openRunStore(join(bench.dir, '.keyferry'))).open(String(run));
    await owned.journal.append({ kind: 'phase', generation: 2, from: 'done', to: 'moving', reason: null });
    const watching = startCli(['status', '--watch', '--html', '--json'], { cwd: bench.dir });
    const [text] = await once(watching.child.stdout ?? watching.child, 'data');
    const { page } = JSON.parse(String(text).split('\n')[0] ?? '') as { page: string };
    expect(page).toMatch(/^http:\/\/127\.0\.0\.1:\d+\/[0-9a-f]{32}\/$/);
    expect(await (await fetch(page)).text()).toContain('<h1>So far, 2 of 2 keys moved.</h1>');
    await owned.journal.append({ kind: 'phase', generation: 2, from: 'moving', to: 'done', reason: null });
    await owned.close();
    for (;;) if ((await (await fetch(page)).text()).includes('<h1>2 of 2 keys moved, and nothing failed.</h1>')) break;
    expect(await watching.result).toMatchObject({ code: 0 });

    const alone = await keyferry('status', '--html', '--json');
    expect([alone.code, errorCode(alone)]).toEqual([2, 'usage']);
    rmSync(bench.dir, { recursive: true });
  });

  soakTest('can be planned with the files from init, without changes to them', async () => {
    const cwd = folderOfTest();
    const { routes } = JSON.parse(readFileSync(join(REPOSITORY, 'playbooks/starter.json'), 'utf8'));
    for (const { from, to } of routes) {
      const dir = join(cwd, `${from}-${to}`);
      expect(await runCli(['init', dir, '--from', from, '--to', to], { cwd })).toMatchObject({ code: 0 });
      expect(await runCli(['plan', '--json'], { cwd: dir })).toMatchObject({ code: 0, stderr: '' });
      for (const file of ['migration.yaml', 'devices.yaml']) {
        const text = readFileSync(join(dir, file), 'utf8');
        expect(text).not.toMatch(/ playbooks\//);
        expect(existsSync(new URL(/\$schema=(\S+)/.exec(text)?.[1] ?? ''))).toBe(true);
      }
    }
    const unknown = await runCli(['init', 'none', '--from', 'kms', '--json'], { cwd });
    expect([unknown.code, errorCode(unknown)]).toEqual([2, 'usage']);
  });

  test('refuses a second init, an altered plan, wrong inputs and a finished run', async () => {
    const cwd = await aFolder(2);
    const before = readFileSync(join(cwd, 'devices.yaml'));
    const keyferry = (...args: string[]): Promise<CliResult> => runCli([...args, '--json'], { cwd });
    const init = await keyferry('init', '.');
    expect([init.code, errorCode(init)]).toEqual([2, 'usage']);
    expect(readFileSync(join(cwd, 'devices.yaml'))).toEqual(before);
    // As if the first init had been killed between its two files.
    rmSync(join(cwd, 'migration.yaml'));
    expect((await keyferry('init', '.')).code).toBe(0);
    expect(readFileSync(join(cwd, 'devices.yaml'))).toEqual(before);

    await keyferry('plan', PLAYBOOK, '--out', 'a.plan');
    writeFileSync(
      join(cwd, 'b.plan'),
      readFileSync(join(cwd, 'a.plan'), 'utf8').replace('payments-0001', 'payments-0009'),
    );
    for (const args of [
      ['run', 'b.plan', '--yes'],
      ['plan', 'show', 'b.plan'],
    ]) {
      const result = await keyferry(...args);
      expect([result.code, errorCode(result)]).toEqual([3, 'plan-altered']);
    }
    expect(errorCode(await keyferry('run', 'a.plan', '--yes', '-i', 'prefix=other-'))).toBe('input-invalid');
    expect(errorCode(await keyferry('plan', PLAYBOOK, '-i', 'prefx=other-'))).toBe('input-invalid');
    expect(errorCode(await keyferry('plan', PLAYBOOK, '--device', 'clasic=classic'))).toBe('device-unknown');

    const { run } = lastJson(await keyferry('run', PLAYBOOK, '--yes'));
    for (const command of ['resume', 'retry', 'cancel']) {
      const result = await keyferry(command, String(run), ...(command === 'resume' ? [] : ['--yes']));
      expect([command, result.code, errorCode(result)]).toEqual([command, 2, 'run-finished']);
    }
  });

  test('refuses a devices file that others can write', async () => {
    const cwd = await aFolder(1);
    chmodSync(join(cwd, 'devices.yaml'), 0o666);
    const result = await runCli(['devices', '--json'], { cwd });
    expect([result.code, errorCode(result)]).toEqual([2, 'file-unsafe']);
  });

  test('has safe file permissions after init, whatever the umask is', async () => {
    const cwd = join(temporaryFolder(), 'work');
    expect(spawnSync('bash', ['-c', `umask 000; node '${MAIN}' init '${cwd}'`]).status).toBe(0);
    expect(statSync(join(cwd, 'devices.yaml')).mode & 0o777).toBe(0o644);
    expect((await runCli(['devices', '--json'], { cwd })).code).toBe(0);
  });
});

describe('an interruption', () => {
  /** At most eight keys are under way at any time, so most keys are left when the run stops. */
  const RUN_SLOWLY = ['run', PLAYBOOK, '--yes', '--concurrency', '4'];

  test('by Ctrl-C lets running calls finish and exits with 130, and resume completes the run', async () => {
    const cwd = await aFolder(80);
    renameSync(join(cwd, 'devices.yaml'), join(cwd, 'friday.yaml'));
    const signals = [{ signal: 'SIGINT', kind: 'item', nth: 30 }] as const;
    const interrupted = await startCli([...RUN_SLOWLY, '-d', 'friday.yaml'], { cwd, signals }).result;
    expect(interrupted.code).toBe(130);
    expect(interrupted.stderr).toContain('waiting for the running device calls');
    const status = lastJson(await runCli(['status', '--json'], { cwd }));
    expect(status).toMatchObject({ state: 'paused' });
    const resumed = await runCli(['resume', '--json'], { cwd });
    expect(resumed.code).toBe(0);
    expect(lastJson(resumed)).toMatchObject({
      run: status.run,
      state: 'done',
      summary: { total: 80, migrated: 60, skipped: 20, failed: 0, pending: 0, needsAttention: 0 },
    });
  });

  soakTest.each([
    [true, 130, 'paused'],
    [false, 0, 'done'],
  ])('by a hangup pauses a run only if it has a terminal (%s)', async (hasTerminal, code, state) => {
    const cwd = await aFolder(80);
    const signals = [20, 21].map((nth) => ({ signal: 'SIGHUP', kind: 'item', nth }) as const);
    const hungUp = await startCli(RUN_SLOWLY, { cwd, signals, hasTerminal }).result;
    expect(hungUp.code, hungUp.stdout).toBe(code);
    expect(lastJson(await runCli(['status', '--json'], { cwd }))).toMatchObject({ state });
  });

  test('by cancel in a second process reaches the owner of the run, even if the owner is stopped', async () => {
    const cwd = await aFolder(80);
    const signals = [{ signal: 'SIGSTOP', kind: 'item', nth: 30 }] as const;
    const running = startCli(RUN_SLOWLY, { cwd, signals });
    await untilStopped(running);
    const [{ run }] = JSON.parse((await runCli(['runs', '--json'], { cwd })).stdout).runs;
    const held = await runCli(['resume', run, '--json'], { cwd });
    expect([held.code, errorCode(held)]).toEqual([6, 'run-held']);
    const asked = await runCli(['cancel', run, '--yes', '--json'], { cwd });
    expect(asked).toMatchObject({ code: 0, stdout: `{"run":"${run}","cancel":"requested"}\n` });
    running.child.kill('SIGCONT');
    await running.result;
    const status = lastJson(await runCli(['status', run, '--json'], { cwd }));
    expect(status).toMatchObject({ run, state: 'cancelled', leftovers: [] });
  });
});

test('a command ends without an error when the reader of its output exits', async () => {
  const cwd = await aFolder(400);
  const piped = spawnSync('bash', ['-c', `node '${MAIN}' keys classic --json | head -1; echo "\${PIPESTATUS[0]}"`], {
    cwd,
  });
  expect(piped.stderr.toString()).toBe('');
  expect(piped.stdout.toString().trimEnd().split('\n').at(-1)).toBe('0');
});

test('fill refuses a real device without opening it', async () => {
  const cwd = await aFolder(1);
  const devices =
    'devices:\n  real: { adapter: luna-classic, driver: pkcs11, module: /nowhere.so, token: t, pin: { env: PIN } }\n';
  writeFileSync(join(cwd, 'real.yaml'), devices, { mode: 0o600 });
  const result = await runCli(['simulator', 'fill', 'real', '--count', '1', '-d', 'real.yaml', '--json'], { cwd });
  expect([result.code, errorCode(result)]).toEqual([2, 'not-simulated']);
});
