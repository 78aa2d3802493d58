/**
 * Executes runbooks in the simulated consoles. They come from playbooks about users, files in plaintext and a Classic
 * partition. The result must be the same as after a run.
 */
import { randomBytes } from 'node:crypto';
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { SimulatedCluster } from '../../../src/simulators/cluster/cluster.ts';
import { openCluster } from '../../../src/simulators/cluster/open-cluster.ts';
import { type CliResult, lastJson } from '../../support/cli/built-cli.ts';
import { commandsIn } from '../../support/cli/folder-commands.ts';
import { aSigner, register, type Signer, signed } from '../../support/cloudhsm/cluster-fixtures.ts';
import { OfficerAtTerminal, signTokenFile } from '../../support/cloudhsm/quorum-officers.ts';
import {
  type PlayedDevice,
  type PlayedPart,
  playRunbook,
  runbookOf,
  runCommands,
} from '../../support/cloudhsm/runbook-fixture.ts';
import { soakGroup, soakTest } from '../../support/runner/sizes.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';
import { errorOf } from '../../support/secrets/canary-refusals.ts';
import { shipped } from '../../support/secrets/plaintext-fixture.ts';

const PASSWORD = 'simulated-password';

interface Fixture {
  readonly dir: string;
  run(...args: string[]): Promise<CliResult>;
  done(...args: string[]): Promise<string>;
}

/** `devices`: name → settings as YAML flow pairs. */
function aFixture(devices: Readonly<Record<string, string>>): Fixture {
  const dir = folderOfTest();
  const lines = Object.entries(devices).map(([name, values]) => `  ${name}: { ${values} }`);
  writeFileSync(join(dir, 'devices.yaml'), ['devices:', ...lines, ''].join('\n'), { mode: 0o600 });
  for (const folder of ['keys', 'quorum']) mkdirSync(join(dir, folder), { mode: 0o700 });
  const run = commandsIn(dir, { NEW_PASSWORD: 'password-of-auditor' }).run;
  const done = async (...args: string[]) => {
    const { code, stdout, stderr } = await run(...args);
    expect(code, `${args.join(' ')}\n${stderr}\n${stdout}`).toBe(0);
    return stdout;
  };
  return { dir, run, done };
}

function copyOf(fixture: Fixture, devices: Readonly<Record<string, string>>): Fixture {
  const copy = aFixture(devices);
  for (const folder of ['state', 'keys'])
    cpSync(join(fixture.dir, folder), join(copy.dir, folder), { recursive: true });
  return copy;
}

interface Key {
  readonly label: string;
  readonly [field: string]: unknown;
}

/** Ignores values that always differ between a run and a runbook: handles, ids, and the check values of new keys. */
async function keysOn(
  fixture: Fixture,
  device: string,
  ignored: readonly string[] = ['handle', 'id', 'kcv'],
): Promise<Key[]> {
  const { keys } = JSON.parse(await fixture.done('keys', device, '--json')) as { keys: Key[] };
  return keys
    .map((key) => Object.fromEntries(Object.entries(key).filter(([name]) => !ignored.includes(name))) as Key)
    .sort((a, b) => JSON.stringify(a).localeCompare(JSON.stringify(b)));
}

const isClean = ({ shown, wasMisused }: PlayedPart): boolean =>
  !wasMisused && !/was refused|HSM Error|"error_code": 1|could not be/i.test(shown);

const USERS = 'nodes: 2, officers: [officer1, officer2], crypto-users: [crypto_user3, crypto_user4, crypto_user5]';
const asUser = (user: string): string =>
  `adapter: cloudhsm, driver: simulated, state: state/users, ${USERS}, user: ${user}, admin: officer1`;

const openState = (dir: string): Promise<SimulatedCluster> =>
  openCluster({ stateDir: join(dir, 'state', 'users'), nodes: [], users: [], hsmType: 'unlimited' });

soakGroup('split-wrap-roles', () => {
  const ROLES = { owner: 'crypto_user3', wrapper: 'crypto_user5', unwrapper: 'crypto_user4' } as const;
  const DEVICES = Object.fromEntries(Object.entries(ROLES).map(([name, user]) => [name, asUser(user)]));

  it('leaves the same two copies as a run, with the same users, and shows both refusals', async () => {
    const ceremony = aFixture(DEVICES);
    await ceremony.done('devices');
    const automatic = copyOf(ceremony, DEVICES);
    const run = await automatic.run('run', shipped('split-wrap-roles'), '--yes', '--json');
    expect(lastJson(run), run.stderr).toMatchObject({ state: 'done' });

    await ceremony.done('plan', shipped('split-wrap-roles'), '--out', 'day.plan');
    const device: PlayedDevice = {
      adapter: 'cloudhsm',
      values: { nodes: 2, state: join(ceremony.dir, 'state/users') },
    };
    const parts = await playRunbook(await runbookOf(join(ceremony.dir, 'day.plan')), {
      dir: ceremony.dir,
      devices: { owner: device, wrapper: device, unwrapper: device },
      filled: (name) => ({ 'crypto user': ROLES[name as keyof typeof ROLES], password: PASSWORD }),
    });
    // Only the two expected refusals were shown.
    const refusing = parts.filter((part) => !isClean(part));
    expect(refusing.map(({ shown }) => shown.match(/"error_code": 1/g)?.length)).toEqual([1, 1]);
    expect(refusing.map(({ shown }) => /key unwrap /.test(shown))).toEqual([true, false]);

    for (const name of Object.keys(ROLES)) {
      const keys = await keysOn(ceremony, name);
      expect(keys).toEqual(await keysOn(automatic, name));
      expect(keys.map(({ label }) => label).sort()).toEqual(
        name === 'owner'
          ? ['split-unwrap-only', 'split-wrap-only']
          : [`split-${name === 'wrapper' ? 'wrap' : 'unwrap'}-only`],
      );
    }
    const [one, other] = await Promise.all((await keysOn(ceremony, 'owner', [])).map(async ({ kcv }) => kcv));
    expect(one).toBe(other);
    const cluster = await openState(ceremony.dir);
    expect(cluster.syncCheck()).toEqual([]);
    await cluster.close();
  });
});

describe('quorum-create-user', () => {
  const DEVICES = { cluster: asUser('crypto_user3') };
  const PLAYBOOK = shipped('quorum-create-user');
  const INPUTS = [
    'username=auditor',
    'password=env:NEW_PASSWORD',
    'officer1_key=officer1.pem',
    'officer2_key=officer2.pem',
  ];
  const inputs = INPUTS.flatMap((input) => ['-i', input]);

  /** Registers keys for two officers, and requires two approvals for changes to users. */
  async function wantQuorum(dir: string, signers: Readonly<Record<string, Signer>>): Promise<void> {
    const cluster = await openState(dir);
    for (const node of cluster.nodes) {
      for (const [name, signer] of Object.entries(signers)) register(node.login('CO', name, PASSWORD), name, signer);
      node.login('CO', 'officer1', PASSWORD).setMValue(3, 2);
    }
    await cluster.close();
  }

  const usersIn = async (dir: string): Promise<unknown> => {
    const cluster = await openState(dir);
    const users = cluster.nodes.map((node) => {
      expect(node.quorumTokens()).toEqual([]);
      node.login('CU', 'auditor', 'password-of-auditor').logout();
      return node.users();
    });
    expect(cluster.syncCheck()).toEqual([]);
    await cluster.close();
    return users;
  };

  it('creates the same user as a run, with the signatures of the officers', async () => {
    const signers = { officer1: aSigner(), officer2: aSigner() };
    const ceremony = aFixture(DEVICES);
    await ceremony.done('devices');
    await wantQuorum(ceremony.dir, signers);
    const automatic = copyOf(ceremony, DEVICES);
    for (const { dir } of [ceremony, automatic]) {
      for (const [name, { publicKeyPem }] of Object.entries(signers)) {
        writeFileSync(join(dir, `${name}.pem`), publicKeyPem);
      }
    }

    const secrets = inputs.slice(2, 4);
    const officer = new OfficerAtTerminal(join(automatic.dir, 'state/users'), {
      login: PASSWORD,
      typed: 'password-of-auditor',
    });
    let run = await automatic.run('run', PLAYBOOK, ...inputs, '--yes', '--json');
    for (let waits = 0; run.code === 4 && waits < 3; waits += 1) {
      const error = errorOf(run) as { hint: string };
      if (!(await officer.follow(error))) {
        const data = readFileSync(join(automatic.dir, 'quorum/user.token.to-sign'));
        for (const path of new Set(error.hint.match(/[^\s,()]+\.officer[12]\.sig/g)))
          writeFileSync(path, signed(signers[path.includes('officer1') ? 'officer1' : 'officer2'], data));
      }
      run = await automatic.run('resume', ...secrets, '--json');
    }
    expect(run.code, run.stderr).toBe(0);
    await officer.leave();

    await ceremony.done('plan', PLAYBOOK, ...inputs, '--out', 'day.plan');
    const device: PlayedDevice = {
      adapter: 'cloudhsm',
      values: { nodes: 2, state: join(ceremony.dir, 'state/users') },
    };
    let signings = 0;
    const parts = await playRunbook(await runbookOf(join(ceremony.dir, 'day.plan')), {
      dir: ceremony.dir,
      devices: { cluster: device },
      filled: () => ({
        ...{ 'crypto user': 'crypto_user3', password: PASSWORD, officer: 'officer1' },
        ...{ 'password of the officer': PASSWORD, 'new password of auditor': 'password-of-auditor' },
      }),
      meanwhile: (shown) => {
        if (signings > 0 || !/"filepath": "\S*quorum\/user\.token"/.test(shown)) return;
        signings += 1;
        signTokenFile(join(ceremony.dir, 'quorum/user.token'), () => {
          const { approval_data: data } = JSON.parse(readFileSync(join(ceremony.dir, 'quorum/user.token'), 'utf8'));
          const bytes = Buffer.from(data, 'base64');
          return Object.entries(signers).map(([username, signer]) => ({
            ...{ username, role: 'admin' },
            signature: signed(signer, bytes),
          }));
        });
      },
    });
    expect(signings).toBe(1);
    for (const part of parts) expect(isClean(part), part.shown).toBe(true);
    expect(parts.map(({ shown }) => shown).join('\n')).not.toContain('password-of-auditor');
    expect(await usersIn(ceremony.dir)).toEqual(await usersIn(automatic.dir));
  });

  it('creates no user if nobody has signed', async () => {
    const ceremony = aFixture(DEVICES);
    await ceremony.done('devices');
    await wantQuorum(ceremony.dir, { officer1: aSigner(), officer2: aSigner() });
    await ceremony.done('plan', PLAYBOOK, ...inputs, '--out', 'day.plan');
    const device: PlayedDevice = {
      adapter: 'cloudhsm',
      values: { nodes: 2, state: join(ceremony.dir, 'state/users') },
    };
    const parts = await playRunbook(await runbookOf(join(ceremony.dir, 'day.plan')), {
      dir: ceremony.dir,
      devices: { cluster: device },
      filled: () => ({
        ...{ 'crypto user': 'crypto_user3', password: PASSWORD, officer: 'officer1' },
        ...{ 'password of the officer': PASSWORD, 'new password of auditor': 'password-of-auditor' },
      }),
    });
    const made = parts.find(({ shown }) => shown.includes('user create'));
    expect(made?.shown).toContain('Quorum approval is required for this operation');
    const cluster = await openState(ceremony.dir);
    expect(cluster.nodes.some((node) => node.users().some(({ name }) => name === 'auditor'))).toBe(false);
    await cluster.close();
  });
});

const CLUSTER = 'adapter: cloudhsm, driver: simulated, nodes: 2';
const byUser = () => ({ 'crypto user': 'crypto_user', password: PASSWORD });

describe('runbooks for keys in plaintext', () => {
  it('import the same keys as a run of import-plaintext-key, and none that is extractable', async () => {
    const devices = { cluster: `${CLUSTER}, state: state/cluster` };
    const ceremony = aFixture(devices);
    await ceremony.done('devices');
    writeFileSync(join(ceremony.dir, 'keys/one.key'), randomBytes(32), { mode: 0o600 });
    writeFileSync(join(ceremony.dir, 'keys/two.key'), randomBytes(16), { mode: 0o600 });
    const automatic = copyOf(ceremony, devices);
    const files = ['-i', 'files=keys/*.key', '-i', 'after=keep'];
    const run = await automatic.run(
      'run',
      shipped('import-plaintext-key'),
      ...files,
      '--yes',
      '--allow-plaintext',
      '--json',
    );
    expect(lastJson(run), run.stderr).toMatchObject({ state: 'done', summary: { migrated: 2 } });

    await ceremony.done('plan', shipped('import-plaintext-key'), ...files, '--out', 'day.plan');
    const parts = await playRunbook(await runbookOf(join(ceremony.dir, 'day.plan')), {
      dir: ceremony.dir,
      devices: { cluster: { adapter: 'cloudhsm', values: { nodes: 2, state: join(ceremony.dir, 'state/cluster') } } },
      filled: byUser,
      byHand: runCommands,
    });
    for (const part of parts) expect(isClean(part), part.shown).toBe(true);
    const keys = await keysOn(ceremony, 'cluster', ['handle', 'id']);
    expect(keys.map(({ label }) => label)).toEqual(['two.key', 'one.key'].sort());
    expect(keys).toEqual(await keysOn(automatic, 'cluster', ['handle', 'id']));
    expect(keys.map(({ exportable }) => exportable)).toEqual([false, false]);
  });

  // CI has this protection in "import the same keys as a run of import-plaintext-key, and none that is extractable".
  soakTest('move the same keys as a run of cluster-to-cluster-plaintext', async () => {
    const devices = { old: `${CLUSTER}, state: state/old`, new: `${CLUSTER}, state: state/new` };
    const ceremony = aFixture(devices);
    await ceremony.done('simulator', 'fill', 'old', '--count', '2', '--prefix', 'payments-');
    await ceremony.done('devices');
    const automatic = copyOf(ceremony, devices);
    const playbook = shipped('cluster-to-cluster-plaintext');
    const run = await automatic.run('run', playbook, '--yes', '--allow-plaintext', '--json');
    expect(lastJson(run), run.stderr).toMatchObject({ state: 'done', summary: { migrated: 2 } });
    await ceremony.done('plan', playbook, '--out', 'day.plan');
    const at = (name: string): PlayedDevice => ({
      adapter: 'cloudhsm',
      values: { nodes: 2, state: join(ceremony.dir, 'state', name) },
    });
    const parts = await playRunbook(await runbookOf(join(ceremony.dir, 'day.plan')), {
      dir: ceremony.dir,
      devices: { old: at('old'), new: at('new') },
      filled: byUser,
      byHand: runCommands,
    });
    for (const part of parts) expect(isClean(part), part.shown).toBe(true);
    expect(await keysOn(ceremony, 'new', ['handle'])).toEqual(await keysOn(automatic, 'new', ['handle']));
    expect(await keysOn(ceremony, 'old', ['handle'])).toEqual(await keysOn(automatic, 'old', ['handle']));
  });
});

soakGroup('classic-to-cloudhsm', () => {
  // CI has this protection in integration/cloudhsm/runbook.long.test.ts.
  it('moves the same keys as a run, including the part on the partition', async () => {
    const devices = {
      classic: 'adapter: luna-classic, driver: simulated, state: state/classic',
      cluster: `${CLUSTER}, state: state/cluster`,
    };
    const ceremony = aFixture(devices);
    await ceremony.done('simulator', 'fill', 'classic', '--count', '2', '--prefix', 'payments-');
    await ceremony.done('devices');
    const automatic = copyOf(ceremony, devices);
    // The console of the Classic client cannot generate keys, so there is no canary.
    const playbook = readFileSync(shipped('classic-to-cloudhsm'), 'utf8').replace(/^canary:\n(?: .*\n)+/m, '');
    for (const { dir } of [ceremony, automatic]) writeFileSync(join(dir, 'playbook.yaml'), playbook);
    const run = await automatic.run('run', 'playbook.yaml', '--yes', '--json');
    expect(lastJson(run), run.stderr).toMatchObject({ state: 'done', summary: { migrated: 2 } });

    await ceremony.done('plan', 'playbook.yaml', '--out', 'day.plan');
    const state = (name: string) => ({ state: join(ceremony.dir, 'state', name) });
    const parts = await playRunbook(await runbookOf(join(ceremony.dir, 'day.plan')), {
      dir: ceremony.dir,
      devices: {
        classic: { adapter: 'luna-classic', values: state('classic') },
        cluster: { adapter: 'cloudhsm', values: { nodes: 2, ...state('cluster') } },
      },
      filled: (name) =>
        name === 'classic' ? { slot: '0', 'password of the partition': 'classic-partition-pin' } : byUser(),
    });
    for (const part of parts) expect(isClean(part), part.shown).toBe(true);
    expect(parts.map(({ tool }) => tool)).toContain('luna_client');
    expect(parts.map(({ shown }) => shown).join('\n')).not.toContain('classic-partition-pin');
    // key_mgmt_util accepts only ids that are text.
    const ignored = ['handle', 'id'];
    const keys = await keysOn(ceremony, 'cluster', ignored);
    expect(keys.map(({ label }) => label)).toEqual(['payments-0001', 'payments-0002']);
    expect(keys).toEqual(await keysOn(automatic, 'cluster', ignored));
  });
});
