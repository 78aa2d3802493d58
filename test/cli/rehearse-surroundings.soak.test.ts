/**
 * Rehearsals of devices that hold more than keys: certificates, users and quorum values, aliases and tags. In CI,
 * rehearse.soak.test.ts rehearses devices that hold only keys.
 */
import { execFileSync } from 'node:child_process';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeEach, expect, test, vi } from 'vitest';
import { openCluster } from '../../src/simulators/cluster/open-cluster.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { commandsIn } from '../support/cli/folder-commands.ts';
import { aSigner, register } from '../support/cloudhsm/cluster-fixtures.ts';
import { OfficerAtTerminal } from '../support/cloudhsm/quorum-officers.ts';
import { errorOf } from '../support/hosts/shared-fixture.ts';
import { NO_QUOTAS } from '../support/kms/kms-route-files.ts';
import { aKmsService } from '../support/kms/kms-service-client.ts';
import { temporaryFolder } from '../support/runner/temporary-folder.ts';

vi.setConfig({ testTimeout: 240_000 });

const dirs: string[] = [];
let dir = '';
beforeEach(() => {
  dir = temporaryFolder();
  dirs.push(dir);
});
afterAll(() => {
  for (const each of dirs) rmSync(each, { recursive: true });
});

const devices = (...lines: readonly string[]): void =>
  writeFileSync(join(dir, 'devices.yaml'), `devices:\n${lines.map((line) => `  ${line}\n`).join('')}`, { mode: 0o600 });

/** Runs a command that must succeed, and returns what it prints. */
async function keyferry(cwd: string, ...args: readonly string[]): Promise<string> {
  return (await commandsIn(cwd).exitsWith(0, ...args)).stdout;
}

/** What the plan does with each key, and why. */
async function planIn(cwd: string, ...args: readonly string[]): Promise<readonly unknown[]> {
  const { stdout } = await runCli(['plan', ...args, '--items', '--json'], { cwd });
  const { items } = JSON.parse(stdout) as { readonly items: readonly Readonly<Record<string, unknown>>[] };
  expect(items.length).toBeGreaterThan(0);
  return items.map(({ key: _, ...item }) => item);
}

test('certificates fit the random pairs, so that they move with their keys as on the day', async () => {
  devices(
    'source: { adapter: pkcs11, driver: simulated, token: old, state: state/source }',
    'target: { adapter: pkcs11, driver: simulated, token: new, state: state/target }',
  );
  await keyferry(dir, 'simulator', 'fill', 'source', '--count', '2', '--type', 'ec-p256');
  await keyferry(dir, 'simulator', 'fill', 'source', '--count', '1', '--type', 'rsa-2048');
  await keyferry(dir, 'rehearse', 'rehearsal');
  const rehearsal = join(dir, 'rehearsal');
  const plan = await planIn(rehearsal, 'hsm-to-hsm');
  expect(plan).toEqual(await planIn(dir, 'hsm-to-hsm'));
  expect(plan).toEqual(Array(3).fill(expect.objectContaining({ action: 'move', notes: ['has 1 certificate'] })));
  await keyferry(rehearsal, 'run', 'hsm-to-hsm', '--yes');
  // A rehearsal of the rehearsal shows that the certificates have arrived.
  await keyferry(rehearsal, 'rehearse', 'again');
  const back = ['hsm-to-hsm', '--device', 'source=target', '--device', 'target=source'];
  expect(await planIn(join(rehearsal, 'again'), ...back)).toEqual(await planIn(rehearsal, ...back));
});

/**
 * Registers new quorum keys for the officers of a simulated cluster. Afterwards, changes of users need two approvals.
 */
async function wantQuorum(stateDir: string): Promise<void> {
  const cluster = await openCluster({ stateDir, nodes: [], users: [], hsmType: 'hsm2m.medium' });
  for (const node of cluster.nodes) {
    const officers = ['officer1', 'officer2'].map((name) => node.login('CO', name, 'simulated-password'));
    for (const session of officers) register(session, session.user.name, aSigner());
    officers[0]?.setMValue(3, 2);
  }
  await cluster.close();
}

test('the users of a cluster keep their keys, and officers approve with practice keys', async () => {
  const people = 'officers: [officer1, officer2], crypto-users: [owner, wrapper, unwrapper], admin: officer1';
  devices(
    ...['owner', 'wrapper', 'unwrapper'].map(
      (user) =>
        `${user}: { adapter: cloudhsm, driver: simulated, state: state/hsm, nodes: 3, user: ${user}, ${people} }`,
    ),
  );
  const users = ['-i', 'wrap_user=wrapper', '-i', 'unwrap_user=unwrapper'];
  await keyferry(dir, 'run', 'split-wrap-roles', '--yes', ...users);
  await wantQuorum(join(dir, 'state/hsm'));
  const made = await keyferry(dir, 'rehearse', 'rehearsal');
  expect(made).toContain('practice keys: state/owner/quorum-keys/USER.key');
  const rehearsal = join(dir, 'rehearsal');
  expect(readdirSync(join(rehearsal, 'state'))).toEqual(['owner']);
  for (const user of ['owner', 'wrapper', 'unwrapper']) {
    const labels = async (cwd: string) =>
      JSON.parse(await keyferry(cwd, 'keys', user, '--json')).keys.map(({ label }: { label: string }) => label);
    expect(await labels(rehearsal)).toEqual(await labels(dir));
  }

  writeFileSync(join(rehearsal, 'password'), 'correct-horse', { mode: 0o600 });
  const inputs = ['officer1', 'officer2'].flatMap((name) => [
    '-i',
    `${name}_key=${join(rehearsal, `state/owner/quorum-keys/${name}.pem`)}`,
  ]);
  const create = ['run', 'quorum-create-user', '--yes', '--device', 'cluster=owner', '-i', 'username=auditor'];
  const password = ['-i', 'password=file:password'];
  const terminal = { login: 'simulated-password', typed: 'correct-horse' };
  const officer = new OfficerAtTerminal(join(rehearsal, 'state/owner'), terminal);
  let result = await runCli([...create, ...password, ...inputs, '--json'], { cwd: rehearsal });
  let signatures = 0;
  for (let round = 0; result.code === 4 && round < 9; round += 1) {
    const { hint } = errorOf(result);
    await officer.follow({ hint });
    const [, toSign = ''] = /-out \S+ (\S+\.to-sign)/.exec(hint) ?? [];
    for (const file of hint.match(/[^\s,()]+\.sig/g) ?? []) {
      const key = join(rehearsal, `state/owner/quorum-keys/${/\.([a-z0-9]+)\.sig$/.exec(file)?.[1]}.key`);
      execFileSync('openssl', ['dgst', '-sha256', '-sign', key, '-out', file, toSign], { cwd: rehearsal });
      signatures += 1;
    }
    result = await runCli(['resume', ...password, '--json'], { cwd: rehearsal });
  }
  expect({ code: result.code, signatures }, result.stderr).toEqual({ code: 0, signatures: 2 });
});

test('a KMS keeps its aliases, tags and states, and plans find the copies of earlier runs', async () => {
  const quotas = JSON.stringify(NO_QUOTAS);
  devices(
    'classic: { adapter: luna-classic, driver: simulated, state: state/classic }',
    `account: { adapter: kms, driver: simulated, state: state/account, wrapping-keys: 1, quotas: ${quotas} }`,
  );
  await keyferry(dir, 'simulator', 'fill', 'classic', '--count', '3');
  const inputs = ['classic-to-kms', '-i', 'prefix=key-'];
  await keyferry(dir, 'run', ...inputs, '-i', 'tags=team=payments', '--yes');
  const real = await aKmsService({ stateDir: join(dir, 'state/account') });
  const idOf = async (label: string): Promise<string> =>
    (await real.call('DescribeKey', { KeyId: `alias/keyferry/${label}` })).KeyMetadata.KeyId;
  await real.call('DisableKey', { KeyId: await idOf('key-0001') });
  await real.call('ScheduleKeyDeletion', { KeyId: await idOf('key-0002'), PendingWindowInDays: 7 });
  await real.service.close();
  await keyferry(dir, 'rehearse', 'rehearsal');
  const rehearsal = join(dir, 'rehearsal');
  const plan = await planIn(rehearsal, ...inputs);
  // A rehearsal has no records of the real runs, so it proves the copy again, as every new state directory does.
  expect(plan).toEqual(await planIn(dir, ...inputs, '--home', 'another'));
  expect(JSON.stringify(plan)).toMatch(/account already has this key[^;]*key-0003[^;]*; this run finishes it/);
  const unproved = [...inputs, '-i', 'verify=functional'];
  const found = await planIn(rehearsal, ...unproved);
  expect(found).toEqual(await planIn(dir, ...unproved));
  expect(found.map((item) => (item as { action: string }).action).sort()).toEqual(['block', 'duplicate', 'move']);
});
