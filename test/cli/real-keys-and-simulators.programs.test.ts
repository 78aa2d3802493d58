/** No route lets a simulator read a key of SoftHSM or of a keystore, unless its entry accepts real keys. */
import { execFileSync } from 'node:child_process';
import { createCipheriv, randomBytes } from 'node:crypto';
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { makeSoftHsmToken } from '../support/modules/softhsm.ts';
import { folderOfTest } from '../support/runner/test-folders.ts';

const CONSENT = ', accepts-real-keys: true';
const REFUSAL = /add "accepts-real-keys: true" to the entry of (\w+)/;
const KEY = randomBytes(32);
const MOVE = ['to-hsm', '-i', 'prefix=orders'];

/** The token `source` has the AES key `orders`. All other devices are simulators, or are in `more`. */
class RealSource extends MigrationFixture {
  constructor(more = '') {
    const { module, pin, conf } = makeSoftHsmToken({ dir: folderOfTest(), label: 'old' });
    const env = { SOFTHSM2_CONF: conf, PIN: pin };
    const source = `  source: { adapter: pkcs11, driver: pkcs11, module: ${module}, token: old, pin: { env: PIN } }\n`;
    super(source + simulated('target', 'pkcs11') + more, env);
    this.write('orders.key', KEY);
    const login = ['--module', module, '--token-label', 'old', '--pin', pin];
    const key =
      '--type secrkey --key-type AES:32 --label orders --id 01 --sensitive --extractable --usage-decrypt'.split(' ');
    const write = [...login, '--write-object', join(this.dir, 'orders.key'), ...key];
    execFileSync('pkcs11-tool', write, { env: { ...process.env, ...env }, stdio: 'ignore' });
  }

  accept(name: string, isAccepted = true): void {
    const state = `state: simulated/${name}`;
    const text = readFileSync(join(this.dir, 'devices.yaml'), 'utf8').replace(state + CONSENT, state);
    this.write('devices.yaml', isAccepted ? text.replace(state, state + CONSENT) : text);
  }

  /** Returns the simulator that the refusal names. */
  async refused(...args: readonly string[]): Promise<string | undefined> {
    const { code, stdout, stderr } = await this.keyferry(...args, '--yes', '--allow-plaintext');
    expect(code, stdout + stderr).toBe(3);
    return REFUSAL.exec(`${stdout}${stderr}`.replaceAll(/\s+/g, ' '))?.[1];
  }
}

test('a migration needs the consent of its target, and of its escrow device', async () => {
  const fixture = new RealSource(simulated('spare', 'pkcs11'));
  fixture.describe('escrow: spare');
  const first = (await fixture.refused('migrate')) ?? '';
  fixture.accept(first);
  const second = (await fixture.refused('migrate')) ?? '';
  expect([first, second].sort()).toEqual(['spare', 'target']);
  expect(await fixture.labels(second)).toEqual([]);
  fixture.accept(second);
  await fixture.keyferry('migrate', '--yes');
  expect([await fixture.labels('target'), await fixture.labels('spare')]).toEqual([['orders'], ['orders']]);
});

test('a saved plan and a resumed run ask the devices file again', async () => {
  const fixture = new RealSource();
  fixture.accept('target');
  await fixture.json(0, 'plan', ...MOVE, '--out', 'move.plan');
  fixture.accept('target', false);
  expect(await fixture.refused('run', 'move.plan')).toBe('target');

  const devices = readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8');
  // The first call unwraps the canary.
  const fault = `${CONSENT}, faults: [{ call: C_UnwrapKey, kind: full, nth: 2 }]`;
  fixture.write('devices.yaml', devices.replace('simulated/target', `simulated/target${fault}`));
  const { stdout } = await fixture.keyferry('run', 'move.plan', '--yes', '--json');
  const { run } = JSON.parse(stdout);
  fixture.write('devices.yaml', devices);
  const refusal = await fixture.json<{ error: { message: string } }>(3, 'resume', run);
  expect(JSON.stringify(refusal)).toContain('accepts-real-keys');
  expect(await fixture.labels('target', 'key.label == "orders"')).toEqual([]);
  fixture.accept('target');
  await fixture.json(0, 'resume', run);
  expect(await fixture.labels('target')).toEqual(['orders']);
});

test('a key is neither packed for a simulator nor unpacked there', async () => {
  const fixture = new RealSource('  parcel: { adapter: parcel, driver: folder, path: stick }\n');
  mkdirSync(join(fixture.dir, 'stick'));
  const opened = await fixture.keyferry('run', 'handover-1-open', '-i', 'name=pair', '-i', 'folder=stick', '--yes');
  const [fingerprint] = /([0-9a-f]{4}-){7}[0-9a-f]{4}/.exec(opened.stdout + opened.stderr) ?? [];
  const pack = ['run', 'handover-2-pack', '-i', 'prefix=orders', '-i', `fingerprint=${fingerprint}`];
  const unpack = ['run', 'handover-3-unpack', '-i', 'name=pair'];
  expect(await fixture.refused(...pack)).toBe('target');
  fixture.accept('target');
  await fixture.json(0, ...pack, '--yes');
  fixture.accept('target', false);
  expect(await fixture.refused(...unpack)).toBe('target');
  fixture.accept('target');
  await fixture.json(0, ...unpack, '--yes');
  expect(await fixture.labels('target')).toEqual(['orders', 'pair']);
});

test('a key file is not imported into a simulator that stands beside a real device', async () => {
  const fixture = new RealSource();
  const inputs = ['files=orders.key', 'prefix=imported-', 'after=keep'].flatMap((input) => ['-i', input]);
  const run = ['run', 'import-plaintext-key', '--device', 'cluster=target', ...inputs];
  expect(await fixture.refused(...run)).toBe('target');
  fixture.accept('target');
  await fixture.json(0, ...run, '--yes', '--allow-plaintext');
  expect(await fixture.labels('target')).toHaveLength(1);
});

test.each(['reencrypt-data', 'rewrap-data-keys'])('%s puts nothing real under the key of a simulator', async (name) => {
  const fixture = new RealSource();
  await fixture.json(0, 'simulator', 'fill', 'target', '--count', '1', '--prefix', 'new-');
  const [successor] = await fixture.labels('target');
  const iv = randomBytes(16);
  const cipher = createCipheriv('aes-256-cbc', KEY, iv);
  fixture.write('data.enc', Buffer.concat([cipher.update(randomBytes(32)), cipher.final()]));
  const row = `data.enc,orders,${successor},aes-cbc,${iv.toString('hex')}`;
  fixture.write('files.csv', `path,key,new_key,algorithm,iv\n${row}\n`);
  const run = ['run', name, '-i', 'manifest=files.csv'];
  expect(await fixture.refused(...run)).toBe('target');
  fixture.accept('target');
  await fixture.json(0, ...run, '--yes', '--allow-plaintext');
});
