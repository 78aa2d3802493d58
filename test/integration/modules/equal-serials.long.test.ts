/** Entries of the devices file with the same serial number are one device, unless their files or objects prove two. */
import { linkSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { lastJson } from '../../support/cli/built-cli.ts';
import { commandsIn } from '../../support/cli/folder-commands.ts';
import { vendorModule } from '../../support/modules/canary-module.ts';
import { makeNssToken, type NssToken } from '../../support/modules/nss.ts';
import { P11_KIT_CLIENT, serveToken } from '../../support/modules/p11-kit.ts';
import { makeSoftHsmToken } from '../../support/modules/softhsm.ts';
import { everyNth, soakTest } from '../../support/runner/sizes.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';

const PIN = 'Abc-1234';
const ZEROS = '0000000000000000';

const key = (label: string, extractable: boolean): string =>
  `  - { id: ${label}, do: source.generate-key, with: { type: aes, bits: 256, label: ${label}, attributes: { extractable: ${extractable}, encrypt: true, decrypt: true } } }\n`;

const playbook = (steps: string): string =>
  `keyferry: 1\nplaybook: make\ndevices: { source: pkcs11 }\nprepare:\n${steps}`;

function project() {
  const dir = folderOfTest();
  const env: Record<string, string> = { PIN };
  const write = (name: string, text: string): void => writeFileSync(join(dir, name), text, { mode: 0o600 });
  write('migration.yaml', 'keyferry: 1\nmigration: leave\nfrom: source\nto: target\n');
  write('make.yaml', playbook(key('pay', true) + key('fixed', false)));
  const run = commandsIn(dir, env).exitsWith;
  const list = (entries: Readonly<Record<string, object>>): void => {
    const common = { adapter: 'pkcs11', driver: 'pkcs11', pin: { env: 'PIN' } };
    const devices = Object.entries(entries).map(([name, entry]) => [name, { ...common, ...entry }]);
    write('devices.yaml', JSON.stringify({ devices: Object.fromEntries(devices) }));
  };
  const keys = async (device: string, where = 'true'): Promise<readonly object[]> =>
    JSON.parse((await run(0, 'keys', device, '--where', where, '--json')).stdout).keys;
  /** Returns the entry of a new SoftHSM token that shows only zeros as its serial number. */
  const zeroToken = (token: string) => {
    env.SOFTHSM2_CONF = makeSoftHsmToken({ dir, label: token, pin: PIN }).conf;
    return { module: vendorModule(dir, ['zero-serial']), token };
  };
  return {
    dir,
    env,
    write,
    run,
    list,
    keys,
    zeroToken,
    database: (name: string) => entryOf(makeNssToken(join(dir, name), PIN)),
  };
}

const entryOf = ({ module, parameters, token }: NssToken) => ({ module, token, 'library-parameters': parameters });

// CI has this protection for a token with a constant number, and for NSS.
soakTest('check and retire refuse one SoftHSM token that is reached directly and through p11-kit', async () => {
  const { dir, env, run, list, keys } = project();
  const hsm = makeSoftHsmToken({ dir, pin: PIN });
  Object.assign(env, await serveToken(hsm));
  list({ source: { module: hsm.module, token: hsm.token }, target: { module: P11_KIT_CLIENT, token: hsm.token } });
  await run(0, 'run', 'make.yaml', '--yes', '--home', 'setup');
  expect((await run(2, 'check', 'source', 'target')).stderr).toContain('source and target are the same device');
  expect((await run(2, 'retire', '--step', '1', '--yes')).stderr).toContain('source and target are the same device');
  const byHand = await run(3, 'run', 'retire-keys-1-stop-encrypting', '-i', 'prefix=pay', '--yes');
  expect(byHand.stdout).toContain('is on target itself');
  expect(await keys('source', 'key.encrypt')).toHaveLength(2);
});

test.each(everyNth(2, ['database', 'zeroToken'] as const, 1))(
  'migrate, check and retire tell apart a pair of %s',
  async (kind) => {
    const { run, list, keys, [kind]: create } = project();
    list({ source: create('old'), target: create('new') });
    await run(0, 'run', 'make.yaml', '--yes', '--home', 'setup');
    expect(lastJson(await run(4, 'migrate', '--yes', '--json'))).toMatchObject({
      stages: expect.arrayContaining(
        ['move', 'replace'].map((stage) => expect.objectContaining({ stage, run: expect.any(String) })),
      ),
    });
    const statement = 'elsewhere=none';
    await run(0, 'check', 'source', 'target', '-i', statement);
    await run(0, 'retire', '--step', '1', '--yes', '-i', statement);
    expect(await keys('source', 'key.encrypt')).toEqual([]);
    expect(await keys('target', 'key.encrypt')).toHaveLength(2);
    expect((await run(0, 'devices', 'target', '--json')).stdout).toContain(`${ZEROS}#`);
  },
);

test('check and retire refuse one token with a constant number, also if its two views differ', async () => {
  const { dir, run, list, keys, zeroToken } = project();
  const source = zeroToken('old');
  const view = { ...source, module: vendorModule(dir, ['zero-serial', 'own-keys']) };
  list({ source });
  await run(0, 'run', 'make.yaml', '--yes', '--home', 'setup');
  for (const target of [{ ...source, model: 'SoftHSM v2' }, view]) {
    list({ source, target });
    for (const command of ['check source target', 'retire --step 1 --yes'])
      expect((await run(2, ...command.split(' '))).stderr).toContain('nothing proves that they are two devices');
  }
  expect(await keys('target')).toHaveLength(1);
  expect(await keys('source', 'key.encrypt')).toHaveLength(2);
});

test('two tags prove nothing once the environment leads both entries to one token', async () => {
  const { dir, env, run, list, write, zeroToken } = project();
  const source = zeroToken('old');
  const redirected = { module: vendorModule(dir, ['zero-serial', 'own-store']), token: 'old' };
  env.OWN_STORE = makeSoftHsmToken({ dir: join(dir, 'second'), label: 'old', pin: PIN }).conf;
  list({ source, target: redirected });
  write('make.yaml', playbook(key('fixed', false)));
  await run(0, 'run', 'make.yaml', '--yes', '--home', 'setup');
  // Only their fingerprints show the check at the end that the key and its successor are two keys.
  await run(4, 'migrate', '--yes');
  env.OWN_STORE = env.SOFTHSM2_CONF ?? '';
  for (const command of ['check source target', 'retire --step 1 --yes', 'plan replace-keys'])
    expect((await run(2, ...command.split(' '))).stderr).toContain('may be one device');
});

test('one NSS database is one device under every name, also beside a second database', async () => {
  const { dir, run, list, database } = project();
  const [source, second] = [database('old'), database('new')];
  const at = (folder: string, more = '') => ({
    ...source,
    'library-parameters': source['library-parameters'].replace('/old', `/${folder}`) + more,
  });
  symlinkSync(join(dir, 'old'), join(dir, 'symbolic'));
  mkdirSync(join(dir, 'hard'));
  for (const file of ['key4.db', 'cert9.db']) linkSync(join(dir, 'old', file), join(dir, 'hard', file));
  list({ source, second, symbolic: at('symbolic'), hard: at('hard'), unclear: at('old', " minPWLen='1'") });
  await run(0, 'run', 'make.yaml', '--yes', '--home', 'setup');
  for (const other of ['symbolic', 'hard', 'unclear'])
    expect((await run(2, 'check', 'source', other)).stderr).toMatch(/are the same device|may be one device/);
});

soakTest('a stored plan and its state directory keep an NSS database without a tag', async () => {
  const { run, list, database } = project();
  const source = database('old');
  list({ source });
  await run(0, 'plan', 'make.yaml', '--out', 'plan.json');
  list({ source, target: database('new') });
  expect((await run(0, 'devices', '--json')).stdout).toContain(`${ZEROS}#`);
  await run(0, 'run', 'plan.json', '--yes');
  expect((await run(0, 'devices', '--json')).stdout).not.toContain(`${ZEROS}#`);
  expect((await run(3, 'migrate', '--dry-run')).stdout).toMatch(/blocked +1 key +fixed +may be on target itself/);
  expect((await run(2, 'check', 'source', 'target')).stderr).toContain('nothing proves that they are two devices');
});
