/** Every shipped playbook ends alike, whether its owner or a worker takes the items. The journal is in PostgreSQL. */
import { randomBytes } from 'node:crypto';
import { cpSync, existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { parse, stringify } from 'yaml';
import { SharedRun } from '../../src/records/journal/postgres/shared-run.ts';
import { SERVED_SIMULATORS, type Served } from '../../src/simulators/served.ts';
import { startCli } from '../support/cli/built-cli.ts';
import { endOf, printsIn } from '../support/engine/run-end.ts';
import { PostgresServer } from '../support/hosts/postgres.ts';
import { LONG } from '../support/hosts/worker-fixture.ts';
import { snapshotOf, surprises } from '../support/playbooks/planned-effects.ts';
import { PlaybookFixture } from '../support/playbooks/playbook-fixture.ts';
import {
  PLAYBOOK_RUNS,
  type PlaybookRun,
  RUNS_ON_KMS,
  RUNS_ON_VAULT,
  RUNS_ON_YUBIHSM,
} from '../support/playbooks/playbook-runs.ts';
import { sized } from '../support/runner/sizes.ts';
import { folderOfTest } from '../support/runner/test-folders.ts';

let server: PostgresServer;
beforeAll(async () => {
  server = await PostgresServer.start();
});
afterAll(() => server.close());

const FROM_KEY_FILE: PlaybookRun = {
  prepare(fixture) {
    const key = { kty: 'oct', kid: 'payments-0001', alg: 'A256GCM', k: randomBytes(32).toString('base64url') };
    const source = { adapter: 'keystore', driver: 'file', path: 'key.jwk' };
    const target = { adapter: 'cloudhsm', driver: 'simulated', 'accepts-real-keys': true, state: 'state/target' };
    fixture.write('key.jwk', JSON.stringify(key));
    fixture.write(fixture.devices, stringify({ devices: { source, target } }));
  },
  args: ['--allow-plaintext'],
};

const ALL = [PLAYBOOK_RUNS, RUNS_ON_KMS, RUNS_ON_VAULT, RUNS_ON_YUBIHSM, { 'to-hsm.yaml': FROM_KEY_FILE }].flatMap(
  Object.entries,
);

/** Together, these runs use every adapter. The first three read values in `prepare` that their items need. */
const IN_CI = [
  ...['to-vault', 'rewrap-data-keys', 'hsm-backup-trial', 'classic-to-kms', 'yubihsm-backup', 'hsm-backup'].map(
    (name) => PLAYBOOK_RUNS[`${name}.yaml`],
  ),
  FROM_KEY_FILE,
];

/** These playbooks list the files that they have written into a folder, which workers may not do. */
const WITH_LISTS = /^(handover-[237]-\w+|hsm-backup|hsm-backup-objects)\.yaml$/;

/** Only one process can open a simulated YubiHSM. So both machines reach it through a connector while `use` runs. */
async function withConnectors<Result>(fixture: PlaybookFixture, use: () => Promise<Result>): Promise<Result> {
  const text = readFileSync(join(fixture.dir, fixture.devices), 'utf8');
  const file = parse(text);
  const connectors: (Served | undefined)[] = [];
  for (const [name, { adapter, state }] of Object.entries<{ adapter: string; state: string }>(file.devices)) {
    if (adapter !== 'yubihsm' || !existsSync(join(fixture.dir, state))) continue;
    const request = { port: 0, stateDir: join(fixture.dir, state), options: {}, env: {} };
    const connector = await SERVED_SIMULATORS.yubihsm?.serve(request);
    connectors.push(connector);
    fixture.write('.keyferry/password', 'password');
    const login = { 'authentication-key': '0001', password: { file: '.keyferry/password' } };
    file.devices[name] = { adapter, driver: 'connector', url: connector?.facts.url, ...login };
  }
  for (const device of Object.values<Record<string, unknown>>(file.devices)) device['accepts-real-keys'] = true;
  fixture.write(fixture.devices, stringify(file));
  try {
    return await use();
  } finally {
    fixture.write(fixture.devices, text);
    for (const connector of connectors) await connector?.close();
  }
}

function copyFolder(from: string, to: string): void {
  for (const name of readdirSync(to)) rmSync(join(to, name), { recursive: true });
  if (existsSync(from)) cpSync(from, to, { recursive: true, preserveTimestamps: true });
}

/**
 * Holds the owner from the moment when it opens the run to others, until a worker has found nothing more to do. The
 * result then has the output of that worker.
 */
function letWorkerGoFirst({ dir, devices }: PlaybookFixture, journal: readonly string[]): { output: string } {
  const said = { output: '' };
  // The gate of a worker must know the earlier runs, which the fixture has made without the database.
  const home = folderOfTest();
  copyFolder(join(dir, '.keyferry'), home);

  const { open } = SharedRun.prototype;
  const spy = vi.spyOn(SharedRun.prototype, 'open').mockImplementation(async function (this: SharedRun) {
    await open.call(this);
    const { child, result } = startCli(
      ['worker', '--once', '--allow-plaintext', '--home', home, '-d', devices, ...journal],
      { cwd: dir },
    );
    child.stderr?.on('data', (text: string) => {
      said.output += text;
      if (said.output.includes('no more work')) child.kill('SIGKILL');
    });
    await result;
  });
  onTestFinished(() => spy.mockRestore());
  return said;
}

test.each(ALL.filter(([, run]) => sized(IN_CI.includes(run), true)))(
  '%s ends with a worker as it ends alone (%#)',
  async (playbook, { prepare, args = [], secrets = [] }) => {
    const fixture = new PlaybookFixture();
    const prepared = await prepare(fixture);
    // The owner keeps the first batches of a ramp for itself, and the fixtures have no more items than these.
    const document = parse(readFileSync(join(fixture.dir, playbook), 'utf8'));
    fixture.write(playbook, stringify({ ...document, policy: { ...document.policy, ramp: undefined } }));
    const command = ['run', playbook, ...(Array.isArray(prepared) ? prepared : args), ...secrets];
    const [known, start] = [await printsIn(fixture), folderOfTest()];
    copyFolder(fixture.dir, start);

    expect((await fixture.finish([...command, '--yes'], secrets)).code).toBe(0);
    const alone = await endOf(fixture, known);

    copyFolder(start, fixture.dir);
    const plan = JSON.parse((await fixture.keyferry(...command, '--dry-run', '--json')).stdout);
    const before = await snapshotOf(fixture, plan);
    const journal = ['--journal', (await server.createDatabase()).url({ keyferry_lease: LONG })];
    const worker = letWorkerGoFirst(fixture, journal);
    const { code, stderr } = await withConnectors(fixture, () =>
      fixture.finish([...command, '--yes', ...journal], secrets),
    );
    expect(code, stderr).toBe(0);
    const part = WITH_LISTS.test(playbook) ? /takes no part/ : /no more work/;
    expect(worker.output).toMatch(document.each === undefined ? /^$/ : part);
    if (WITH_LISTS.test(playbook) && document.each !== undefined) {
      const elsewhere = await fixture.keyferry('resume', 'latest', '--home', folderOfTest(), ...journal);
      expect(elsewhere.stderr).toContain('only the computer that has started it');
    }
    // The wrapping key of a key file exists only in the memory of the owner.
    expect(worker.output.includes('left to the owner')).toBe(prepare === FROM_KEY_FILE.prepare);

    const shared = await endOf(fixture, known);
    expect(shared).toEqual(alone);
    // The devices have what the plan has shown for each item, and the run counts exactly these items.
    expect(await surprises(fixture, { plan, before })).toEqual([]);
    const { migrated, replaced = 0 } = shared.summary as { migrated: number; replaced?: number };
    expect(migrated + replaced).toBe(plan.summary.move);
  },
);
