/**
 * Tests that --json prints each field that docs/reference/command-line.md promises, and that each output goes to the
 * right stream.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type CliResult, lastJson, MAIN, startCli } from '../support/cli/built-cli.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { commandsIn } from '../support/cli/folder-commands.ts';
import { type SimulatedMigration, simulatedMigration } from '../support/migration/simulated-migration.ts';
import { temporaryFolder } from '../support/runner/temporary-folder.ts';
import { errorOf } from '../support/secrets/canary-refusals.ts';

type Json = Readonly<Record<string, unknown>>;

const HEX = /^[0-9a-f]*$/;
const DIGEST = /^[0-9a-f]{64}$/;
const RUN = /^\d{8}-\d{6}-[0-9a-f]{6}$/;
const KCV = expect.stringMatching(/^[0-9a-f]{6}$/);
const ITEM_KEY = expect.stringMatching(/^[0-9a-f]{16}(-\d+)?$/);
const LOCATOR = expect.objectContaining({
  serial: expect.any(String),
  class: 'secret',
  type: expect.any(String),
  id: expect.stringMatching(HEX),
  label: expect.any(String),
});
const COUNTS = ['total', 'migrated', 'skipped', 'failed', 'pending', 'needsAttention'];

/** Parses output that must be exactly one JSON object, on one or more lines. */
function onlyJson(result: CliResult): Json {
  expect(result.stderr).toBe('');
  expect(result.stdout.endsWith('}\n')).toBe(true);
  return JSON.parse(result.stdout);
}

function expectSummary(summary: unknown): asserts summary is Record<string, number> {
  expect(Object.keys(summary as Json)).toEqual([...COUNTS, 'skippedBy']);
  const { total, skippedBy, ...others } = summary as Record<string, number> & { skippedBy: Record<string, number> };
  const sum = (parts: Record<string, number>) => Object.values(parts).reduce((all, part) => all + part, 0);
  expect(sum(others)).toBe(total);
  expect(Object.keys(skippedBy)).toEqual(['alreadyThere', 'cannotLeave', 'leftOut']);
  expect(sum(skippedBy)).toBe(others.skipped);
}

let bench: SimulatedMigration;
let run = '';
const results: Record<string, CliResult> = {};
const keyferry = (...args: string[]): Promise<CliResult> => runCli(args, { cwd: bench.dir });

beforeAll(async () => {
  bench = await simulatedMigration({ count: 12, nonextractableShare: 0.25 });
  results.plan = await keyferry('plan', 'playbook.yaml', '--json');
  results.run = await keyferry('run', 'playbook.yaml', '--yes', '--json');
  run = String(lastJson(results.run).run);
});
afterAll(() => rmSync(bench.dir, { recursive: true, force: true }));

const kept = (name: string): CliResult => {
  const result = results[name];
  if (result === undefined) throw new Error(`no result of ${name}`);
  return result;
};

describe('plan --json', () => {
  test('prints one object with every documented field', () => {
    const plan = onlyJson(kept('plan'));
    expect(plan).toMatchObject({
      format: 5,
      playbook: 'classic-to-cloudhsm',
      digest: expect.stringMatching(DIGEST),
      devices: [
        { name: 'classic', adapter: 'luna-classic', driver: 'simulated', trust: 'simulated' },
        { name: 'cluster', adapter: 'cloudhsm', driver: 'simulated', trust: 'simulated' },
      ],
      summary: { total: 12, move: 9, skip: 3, block: 0, duplicate: 0 },
      exposesPlaintext: false,
      estimateSeconds: expect.any(Number),
    });
    const { items, prepare, finally: last } = plan as { items: Json[]; prepare: Json[]; finally: Json[] };
    expect(items).toHaveLength(12);
    for (const item of items) {
      expect(item).toMatchObject({ key: ITEM_KEY, label: expect.stringMatching(/^payments-\d{4}$/) });
      if (item.action === 'skip') expect(item.reason).toMatch(/extractable/);
      else expect([item.action, item.reason]).toEqual(['move', null]);
    }
    expect(new Set(items.map(({ key }) => key)).size).toBe(12);
    expect(prepare.map((step) => step.do)).toEqual([
      'cluster.generate-rsa-key-pair',
      'cluster.export-public-key',
      'classic.import-public-key',
    ]);
    expect(last.map((step) => step.do)).toEqual(['classic.delete-key', 'cluster.delete-key', 'cluster.delete-key']);
  });

  test('prints the same plan as run --dry-run and plan show', async () => {
    const shape = (result: CliResult) => {
      const { digest, createdAt, items, ...rest } = onlyJson(result);
      return { ...rest, actions: (items as Json[]).map(({ label, action, reason }) => ({ label, action, reason })) };
    };
    const bare = await simulatedMigration({ count: 3, nonextractableShare: 0.34 });
    const inBare = commandsIn(bare.dir).run;
    const plan = await inBare('plan', 'playbook.yaml', '--json', '--out', 'a.plan');
    expect(shape(await inBare('run', 'playbook.yaml', '--dry-run', '--json'))).toEqual(shape(plan));
    const shown = await inBare('plan', 'show', 'a.plan', '--json');
    expect(onlyJson(shown)).toEqual(onlyJson(plan));
    expect((await inBare('run', 'a.plan', '--dry-run', '--json')).stdout).toBe(shown.stdout);
    // The run opens only as many sessions as --concurrency asks for. It must not report this as a limit of the device.
    const few = await inBare('run', 'playbook.yaml', '--yes', '--concurrency', '2');
    expect(few.stdout).not.toContain('concurrency is');
    rmSync(bare.dir, { recursive: true });
  });
});

describe('the summary of a run', () => {
  const expectDone = (summary: Json): void => {
    expect(summary).toMatchObject({
      run: expect.stringMatching(RUN),
      state: 'done',
      seconds: expect.any(Number),
      leftovers: [],
    });
    expectSummary(summary.summary);
    expect(summary.summary).toEqual({
      total: 12,
      migrated: 9,
      skipped: 3,
      failed: 0,
      pending: 0,
      needsAttention: 0,
      skippedBy: { alreadyThere: 0, cannotLeave: 3, leftOut: 0 },
    });
  };

  test('is the only line of run --json, and the last line of status --json', async () => {
    expect(kept('run').code).toBe(0);
    expectDone(onlyJson(kept('run')));
    const status = onlyJson(await keyferry('status', '--json'));
    expectDone(status);
    expect(status).toMatchObject({ run, owned: false });
    for (const result of [kept('run'), await keyferry('status', '--json')])
      expect(result.stdout.trimEnd().split('\n')).toHaveLength(1);
    expectDone(lastJson(await keyferry('status', run, '--watch', '--json')));
  });

  test('comes after the items of status --items --json, one per line', async () => {
    const { stdout, stderr, code } = await keyferry('status', '--items', '--json');
    expect([code, stderr]).toEqual([0, '']);
    const lines = stdout
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as Json);
    expectDone(lines.pop() ?? {});
    expect(lines).toHaveLength(12);
    for (const item of lines) {
      expect(Object.keys(item)).toEqual(
        expect.arrayContaining(['key', 'label', 'state', 'reason', 'source', 'target', 'verification', 'error']),
      );
      expect(item).toMatchObject({ key: ITEM_KEY, source: { locator: LOCATOR, kcv: KCV }, error: null });
      if (item.state === 'skipped') {
        expect(item).toMatchObject({ reason: expect.stringMatching(/extractable/), target: null, verification: null });
        continue;
      }
      expect(item).toMatchObject({
        state: 'migrated',
        reason: null,
        target: { locator: LOCATOR, kcv: KCV },
        verification: { method: expect.any(String), strength: 'strong', result: 'same' },
      });
      const { source, target } = item as { source: Json; target: Json };
      expect(target.kcv).toBe(source.kcv);
    }
  });

  test('counts keys that the target already has as skipped, with that reason', async () => {
    const again = await keyferry('run', 'playbook.yaml', '--yes', '--json', '--home', 'again');
    const { summary } = onlyJson(again);
    expectSummary(summary);
    expect(summary).toMatchObject({
      total: 12,
      migrated: 0,
      skipped: 12,
      skippedBy: { alreadyThere: 9, cannotLeave: 3 },
    });
    const { stdout } = await keyferry('status', '--items', '--json', '--home', 'again');
    const reasons = stdout
      .trimEnd()
      .split('\n')
      .slice(0, -1)
      .map((line) => String(JSON.parse(line).reason));
    expect(reasons.filter((reason) => reason.startsWith('already-there'))).toHaveLength(9);
  });

  test('is also printed by resume after the run was killed', async () => {
    const killed = await simulatedMigration({
      count: 40,
      cluster: 'faults: [{ call: C_UnwrapKey, kind: gone, nth: 20 }]',
    });
    const inKilled = commandsIn(killed.dir).run;
    const lost = await inKilled('run', 'playbook.yaml', '--yes', '--json', '--concurrency', '4');
    expect([lost.code, errorOf(lost).code]).toEqual([7, 'device-lost']);
    const paused = lastJson(lost);
    expectSummary(paused.summary);
    expect(paused).toMatchObject({ state: 'paused', run: expect.stringMatching(RUN) });
    expect((paused.leftovers as Json[]).map(({ device }) => device).sort()).toEqual(['classic', 'cluster', 'cluster']);
    for (const left of paused.leftovers as Json[])
      expect(left).toMatchObject({
        object: expect.stringContaining('classic_wrap'),
        reason: expect.stringContaining('resume or cancel'),
      });
    killed.devices({});
    const resumed = onlyJson(await inKilled('resume', '--json'));
    expectSummary(resumed.summary);
    expect(resumed).toMatchObject({
      run: paused.run,
      state: 'done',
      summary: { total: 40, migrated: 40 },
      leftovers: [],
    });
    rmSync(killed.dir, { recursive: true });
  });
});

describe('keys --json', () => {
  test('prints one object with every documented field', async () => {
    const { keys } = onlyJson(await keyferry('keys', 'classic', '--json')) as { keys: Json[] };
    expect(keys).toHaveLength(12);
    const labels = keys.map(({ label }) => label);
    expect(labels).toEqual([...labels].sort());
    for (const key of keys) {
      expect(key).toMatchObject({
        handle: expect.any(String),
        id: expect.stringMatching(HEX),
        label: expect.stringMatching(/^payments-/),
        class: 'secret',
        type: 'aes',
        bits: 256,
        kcv: KCV,
        attributes: { extractable: expect.any(Boolean), sensitive: true },
      });
      const { extractable } = key.attributes as Record<string, boolean>;
      expect(key.exportable).toBe(extractable);
      if (extractable === true) expect(key.reason).toBeNull();
      else expect(key.reason).toMatch(/extractable/);
    }
    const none = onlyJson(await keyferry('keys', 'classic', '--json', '--where', 'key.label == "nobody"'));
    expect(none).toEqual({ keys: [] });
    const quick = onlyJson(await keyferry('keys', 'classic', '--json', '--no-kcv')) as { keys: Json[] };
    // The device itself reports the check value, so no key is used.
    for (const key of quick.keys) expect(key.kcv === null || /^[0-9a-f]{6}$/.test(String(key.kcv))).toBe(true);
    expect(quick.keys.map(({ id }) => id).sort()).toEqual(keys.map(({ id }) => id).sort());
  });
});

test('verify loads the adapters of its devices, and no others', async () => {
  const log = join(bench.dir, 'modules.log');
  const recorder = new URL('../support/repository/record-modules.mjs', import.meta.url);
  const env = { LOADED_MODULES: log, NODE_OPTIONS: `--import=${recorder}` };
  const { code } = await startCli(['verify'], { cwd: bench.dir, env }).result;
  expect(code).toBe(0);
  const adapters = readFileSync(log, 'utf8').match(/(?<=\/dist\/adapters\/)[^/]+(?=\/adapter\.js$)/gm);
  // The simulated devices use the neutral profile of the adapter for any PKCS#11 device.
  expect([...new Set(adapters)].sort()).toEqual(['cloudhsm', 'luna-classic', 'pkcs11']);
});

describe('an error with --json', () => {
  test.each([
    ['of the command line', ['pln'], 2],
    ['of a file', ['plan', 'gone.yaml'], 2],
    ['of a device', ['keys', 'classic', '-d', 'gone.yaml'], 2],
    ['of a state directory', ['status', '--home', '/proc/keyferry'], 8],
  ])('%s is one object on stderr', async (_name, args, code) => {
    const result = await keyferry(...args, '--json');
    expect([result.code, result.stdout]).toEqual([code, '']);
    expect(result.stderr.trimEnd().split('\n')).toHaveLength(1);
    const error = errorOf(result);
    expect(Object.keys(error)).toEqual(expect.arrayContaining(['code', 'message', 'device', 'outcome', 'hint']));
    expect(error).toMatchObject({
      code: expect.stringMatching(/^[a-z-]+$/),
      outcome: 'not-applied',
      hint: expect.stringMatching(/\w/),
    });
  });
});

describe('demo --yes --json', () => {
  test('migrates every key that its plan moves, and reports that run with the check and the evidence', async () => {
    const cwd = temporaryFolder();
    const demo = await runCli(['demo', '--yes', '--json'], { cwd });
    expect(demo.code, demo.stderr).toBe(0);
    const ended = onlyJson(demo) as { plan: Record<string, number>; summary: Record<string, number>; dir: string };
    expectSummary(ended.summary);
    expect(ended.plan.move).toBeGreaterThan(0);
    expect(ended.summary).toEqual({
      total: ended.plan.total,
      migrated: ended.plan.move,
      skipped: (ended.plan.skip ?? 0) + (ended.plan.duplicate ?? 0),
      failed: 0,
      pending: 0,
      needsAttention: 0,
      skippedBy: { alreadyThere: ended.plan.duplicate, cannotLeave: ended.plan.skip, leftOut: 0 },
    });
    expect(ended).toMatchObject({ state: 'done', leftovers: [], verified: { same: ended.plan.move, different: 0 } });
    expect(ended).toMatchObject({
      seconds: expect.any(Number),
      dir: 'keyferry-demo',
      check: { canGo: true },
      evidencePage: 'keyferry-demo/evidence/report.html',
    });
    expect(demo.stderr).toBe('');
    const status = await runCli(['status', String(demo.json.run), '--json'], { cwd: join(cwd, ended.dir) });
    expect(status.json).toMatchObject({ state: 'done', summary: ended.summary });
    rmSync(cwd, { recursive: true });
  });
});

describe('the output', () => {
  test('has results on stdout and plain progress lines on stderr, without colours or cursor movement', async () => {
    const human = await keyferry('run', 'playbook.yaml', '--yes', '--home', 'streams');
    expect(human.code).toBe(0);
    expect(human.stdout).toMatch(/^Plan: [\s\S]*\nDone in [^\n]*: 0 migrated, 12 skipped {2}run \S+\n/);
    expect(human.stdout).not.toMatch(/Moving keys|Preparing/);
    expect(human.stderr).toMatch(/^(Preparing|Prechecks|Moving|Cleaning|Done|canary)/m);
    for (const line of human.stderr.trimEnd().split('\n'))
      expect(line).toMatch(/^[A-Z][\w ]+ · \d+ of \d+ \(\d+ %\)|^canary: /);
    // No escape, no carriage return, no backspace.
    for (const control of ['\u001b', '\r', '\b']) expect(human.stdout + human.stderr).not.toContain(control);
  });

  test('has colours in a terminal or on request, but never with NO_COLOR', async () => {
    const coloured = await runCli(['status'], { cwd: bench.dir, env: { NO_COLOR: '', FORCE_COLOR: '1' } });
    expect(coloured.stdout).toContain('\u001b[');
    const plain = await runCli(['status'], { cwd: bench.dir, env: { NO_COLOR: '1' } });
    expect(plain.stdout).not.toContain('\u001b');
    // script(1) gives the command a terminal.
    const terminal = (variables: string) =>
      spawnSync('script', ['-qec', `env ${variables} TERM=xterm node '${MAIN}' status`, '/dev/null'], {
        cwd: bench.dir,
        encoding: 'utf8',
      });
    expect(terminal('-u NO_COLOR -u FORCE_COLOR').stdout).toContain('\u001b[');
    expect(terminal('NO_COLOR=1').stdout).not.toContain('\u001b[3');
  });

  test.each(['plan playbook.yaml --items -i prefix=', '--help'])(
    'of %s ends without an error when its reader closes the pipe',
    (command) => {
      const piped = spawnSync('bash', ['-c', `node '${MAIN}' ${command} | head -1 > first; echo "\${PIPESTATUS[0]}"`], {
        cwd: bench.dir,
        encoding: 'utf8',
      });
      expect(piped.stdout).toBe('0\n');
      expect(piped.stderr.replaceAll(/^([A-Z][\w ]+ · .*|canary: .*)\n/gm, '')).toBe('');
    },
  );
});
