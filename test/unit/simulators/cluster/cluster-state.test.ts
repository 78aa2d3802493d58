import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { describe, expect, test } from 'vitest';
import { cloudhsm } from '../../../../src/adapters/cloudhsm/adapter.ts';
import type { KeyDevice } from '../../../../src/device/adapter.ts';
import { ClusterStore } from '../../../../src/simulators/cluster/cluster-store.ts';
import {
  aCluster,
  cryptoUser,
  logIn,
  makeAes,
  nodeAt,
  officer,
  PASSWORD,
  refusalOf,
  userId,
} from '../../../support/cloudhsm/cluster-fixtures.ts';
import { openDevice } from '../../../support/engine/adapters.ts';
import { makeKey, openContext, openSimulated, SALT } from '../../../support/pkcs11/pkcs11-devices.ts';
import { supportProgram } from '../../../support/runner/support-program.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

const firstUse = async (device: KeyDevice) =>
  await device.fingerprint({ key: await makeKey(device), salt: SALT, methods: ['encrypt-ecb'] });

function start(stateDir: string, name: string, count: number): { child: ChildProcess; lines: string[] } {
  const child = spawn(process.execPath, [supportProgram('cloudhsm/cluster-child'), stateDir, name, String(count)], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const lines: string[] = [];
  if (child.stdout !== null) createInterface({ input: child.stdout }).on('line', (line) => lines.push(line));
  return { child, lines };
}

describe('the state of a cluster', () => {
  test('is the same after it was closed, in files that only the owner can read', async () => {
    const stateDir = temporaryFolder();
    const first = await aCluster({ stateDir });
    const client = logIn(first);
    const handle = first.keyHandle(client.session, await makeAes(client));
    cryptoUser(nodeAt(first, 0)).share(handle, userId(nodeAt(first, 0), 'user5'), true);
    officer(nodeAt(first, 1)).createUser('CU', 'auditor', PASSWORD);
    first.fail(5);
    await first.close();
    const second = await aCluster({ stateDir, nodes: [{ id: 9, address: 'ignored' }], users: [] });
    expect([second.id, second.serial]).toEqual([first.id, first.serial]);
    expect(second.nodes.map(({ id, isUp }) => [id, isUp])).toEqual([
      [3, true],
      [4, true],
      [5, false],
    ]);
    expect(cryptoUser(nodeAt(second, 0)).keyInfo(handle)).toMatchObject({ owner: 5, sharedWith: [6] });
    expect(
      nodeAt(second, 1)
        .users()
        .some(({ name }) => name === 'auditor'),
    ).toBe(true);
    const again = logIn(second);
    expect(second.keyHandle(again.session, second.objectHandle(again.session, handle))).toBe(handle);
    expect(second.keyHandle(again.session, await makeAes(again))).toBe(handle + 1);
    for (const file of readdirSync(stateDir)) expect(statSync(join(stateDir, file)).mode & 0o077).toBe(0);
    expect(readFileSync(join(stateDir, 'cluster.db')).includes(PASSWORD)).toBe(false);
    await second.close();
  });

  test('shows the changes of one process in the other immediately', async () => {
    const stateDir = temporaryFolder();
    const [one, other] = [await aCluster({ stateDir }), await aCluster({ stateDir })];
    const client = logIn(one);
    const handle = one.keyHandle(client.session, await makeAes(client));
    expect(cryptoUser(nodeAt(other, 2)).keyInfo(handle).handle).toBe(handle);
    officer(nodeAt(other, 0)).createUser('CU', 'auditor', PASSWORD);
    expect(
      nodeAt(one, 0)
        .users()
        .some(({ name }) => name === 'auditor'),
    ).toBe(true);
    other.fail(3);
    expect(refusalOf(() => nodeAt(one, 0).users())).toBe('node-down');
    await Promise.all([one.close(), other.close()]);
  });

  test('keeps the changes of two processes that write at the same time', async () => {
    const stateDir = temporaryFolder();
    await (await aCluster({ stateDir })).close();
    const runs = [start(stateDir, 'left', 8), start(stateDir, 'right', 8)];
    await Promise.all(runs.map(({ child }) => once(child, 'close')));
    const handles = runs.flatMap(({ lines }) => lines.filter((line) => line !== 'ready'));
    expect([handles.length, new Set(handles).size]).toEqual([16, 16]);
    const cluster = await aCluster({ stateDir });
    expect(nodeAt(cluster, 1).users()).toHaveLength(6 + 16);
    expect(officer(nodeAt(cluster, 0)).findAllKeys(5)).toHaveLength(16);
    await cluster.close();
  });

  test('survives a kill at any moment, and frees the locks of the killed process', async () => {
    const stateDir = temporaryFolder();
    await (await aCluster({ stateDir })).close();
    for (const [round, delayMs] of [5, 23, 61].entries()) {
      const { child, lines } = start(stateDir, `round${round}`, 1000);
      await once(child.stdout ?? child, 'data');
      await new Promise((resolve) => setTimeout(resolve, delayMs));
      child.kill('SIGKILL');
      await once(child, 'close');
      const cluster = await aCluster({ stateDir });
      const known = officer(nodeAt(cluster, 0))
        .findAllKeys(5)
        .map(({ handle }) => String(handle));
      expect(known).toEqual(expect.arrayContaining(lines.filter((line) => line !== 'ready')));
      for (const divergence of cluster.syncCheck()) expect(divergence.what).toBe('users');
      expect(refusalOf(() => officer(nodeAt(cluster, 0)).changePassword('CO', 'officer1', PASSWORD))).toBe(
        'not refused',
      );
      await cluster.close();
    }
  });

  test('loses the quorum tokens of a killed process', async () => {
    const stateDir = temporaryFolder();
    const cluster = await aCluster({ stateDir });
    const session = officer(nodeAt(cluster, 0));
    session.setMValue(4, 2);
    session.requestToken(4);
    expect(nodeAt(cluster, 0).quorumTokens()).toHaveLength(1);
    const store = new ClusterStore(stateDir, () => {
      throw new Error('the cluster exists');
    });
    store.change(({ nodes }) => {
      for (const node of nodes) {
        node.sessions = node.sessions.map((each) => ({ ...each, process: { ...each.process, pid: 4_194_304 } }));
      }
    });
    expect(nodeAt(cluster, 0).quorumTokens()).toEqual([]);
  });

  test('is refused if it belongs to a single HSM or if others can write to it', async () => {
    const single = temporaryFolder();
    await (await openSimulated(cloudhsm, { state: single })).close();
    await expect(aCluster({ stateDir: single })).rejects.toMatchObject({ code: 'simulator-state' });
    const open = temporaryFolder();
    chmodSync(open, 0o777);
    await expect(aCluster({ stateDir: open })).rejects.toMatchObject({ code: 'state-unsafe' });
  });

  test('needs 1 to 28 HSMs with different ids', async () => {
    const many = Array.from({ length: 29 }, (_, id) => ({ id, address: `10.0.0.${id}` }));
    await expect(aCluster({ nodes: [] })).rejects.toMatchObject({ name: 'cluster-size' });
    await expect(aCluster({ nodes: many })).rejects.toMatchObject({ name: 'cluster-size' });
    await expect(aCluster({ nodes: many.slice(0, 1).concat(many.slice(0, 1)) })).rejects.toMatchObject({
      name: 'cluster-size',
    });
    expect((await aCluster({ nodes: many.slice(1) })).nodes).toHaveLength(28);
  });
});

describe('the devices file', () => {
  test('sets the number of HSMs, which is stored', async () => {
    const state = temporaryFolder();
    const device = await openSimulated(cloudhsm, { state, nodes: 2 });
    await device.perform({ action: 'generate-key', args: { type: 'aes', bits: 256, label: 'kept' } });
    const { serial } = await device.describe();
    await device.close();
    const again = await openSimulated(cloudhsm, { state });
    expect((await again.describe()).serial).toBe(serial);
    const found = await again.perform({ action: 'find-keys', args: { label: 'kept' } });
    expect(JSON.stringify(found.outputs)).toContain(Buffer.from('kept').toString('hex'));
    await again.close();
  });

  test('can name the HSMs and the PIN of the first crypto user', async () => {
    const nodes = [
      { id: 3, address: '10.0.2.14' },
      { id: 4, address: '10.0.1.4' },
    ];
    const settings = {
      name: 'cluster',
      adapter: 'cloudhsm',
      driver: 'simulated',
      values: { nodes, pin: { env: 'X' }, 'crypto-workers': 0 },
    };
    const device = await openDevice(settings, openContext('auditor:password-1'));
    expect((await device.describe()).adapter).toBe('cloudhsm');
    await device.close();
  });

  test('is refused if two HSMs have the same id', async () => {
    const twice = [
      { id: 3, address: 'a' },
      { id: 3, address: 'b' },
    ];
    await expect(openSimulated(cloudhsm, { nodes: twice })).rejects.toMatchObject({ code: 'argument-invalid' });
  });

  test('needs two HSMs for the availability rule, unless the rule is off', async () => {
    const strict = openSimulated(cloudhsm, { nodes: 1 });
    await expect(strict.then((device) => firstUse(device))).rejects.toMatchObject({ code: 'device-busy' });
    const device = await openSimulated(cloudhsm, { nodes: 1, 'key-availability-check': false });
    await expect(firstUse(device)).resolves.toMatchObject({ method: 'encrypt-ecb' });
    await device.close();
  });
});
