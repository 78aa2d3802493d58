/** Whole migrations in which every YubiHSM has a login with exactly the capabilities that the manual lists. */

import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { type CapabilityName, capabilityNames } from '../../../src/adapters/yubihsm/wire/capabilities.ts';
import { OBJECT_TYPE } from '../../../src/adapters/yubihsm/wire/objects.ts';
import { DeviceState } from '../../../src/simulators/yubihsm/device-state.ts';
import { SimulatedDeks } from '../../support/files/kek-fixture.ts';
import { NO_QUOTAS } from '../../support/kms/kms-route-files.ts';
import { MigrationFixture, simulated, trusting, work } from '../../support/migration/migration-fixture.ts';
import { everyNth, soakGroup, soakTest } from '../../support/runner/sizes.ts';
import { WITHOUT_SWITCH_OFF } from '../../support/yubihsm/working-keys.ts';
import { documentedRights, type LoginRights, putLoginKey } from '../../support/yubihsm/yubihsm-login-key.ts';

const OLD = documentedRights('old device');
const NEW = documentedRights('new device or escrow');
const SUCCESSORS = documentedRights('new device or escrow', 'new device with successors');
const INPUTS = 'inputs: { subject: "CN={label}", elsewhere: "nothing, says Operations" }';
/** An AES key in AWS KMS or Vault both encrypts and decrypts. */
const WITH_GAINS = INPUTS.replace(' }', ', allow_lost: purpose }');
const KMS = simulated('target', 'kms', `, region: eu-west-1, quotas: ${JSON.stringify(NO_QUOTAS)}`);

const yubihsms = (...names: readonly string[]): string => names.map((name) => simulated(name, 'yubihsm')).join('');

function kindWith(capability: CapabilityName): string {
  if (/ecb|cbc/.test(capability)) return 'type: aes, bits: 256';
  if (/ecdsa|ecdh/.test(capability)) return 'type: ec, curve: P-256';
  if (capability === 'sign-eddsa') return 'type: ed25519';
  return capability === 'sign-hmac' ? 'type: generic-secret, bits: 256' : 'type: rsa, bits: 2048';
}

/** Gives the source one key for each capability, which is also its label. */
async function generate(
  fixture: MigrationFixture,
  keys: readonly CapabilityName[],
  extractable: boolean,
): Promise<void> {
  const steps = keys.map((name) => {
    const args = `${kindWith(name)}, label: ${name}, capabilities: [${name}], extractable: ${extractable}`;
    return `  - { do: source.generate-key, with: { ${args} } }\n`;
  });
  fixture.write('keys.yaml', `keyferry: 1\nplaybook: keys\ndevices: { source: yubihsm }\nprepare:\n${steps.join('')}`);
  await fixture.json(0, 'run', 'keys.yaml', '--yes', '--home', 'earlier');
}

/** From here on, keyferry has only these rights on the device. The login of the factory is deleted. */
async function logIn(
  fixture: MigrationFixture,
  device: string,
  rights: LoginRights,
  ofKeys: readonly CapabilityName[] = [],
): Promise<void> {
  const stateDir = join(fixture.dir, 'simulated', device);
  await putLoginKey(stateDir, rights, ofKeys);
  const state = new DeviceState(stateDir);
  state.commit([{ kind: 'remove', object: { type: OBJECT_TYPE['authentication-key'], id: 1, sequence: 0 } }]);
  state.close();
  const devices = readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8');
  fixture.write('devices.yaml', devices.replace(`simulated/${device}`, '$&, authentication-key: "0002"'));
}

/** Reads the simulator's state without the adapter. Certificates and logins are left out. */
function keysOn({ dir }: MigrationFixture, device: string): Record<string, { uses: string; material: string }> {
  const state = new DeviceState(join(dir, 'simulated', device));
  const keys = [...state.objects.values()].filter(({ type }) => type > OBJECT_TYPE['authentication-key']);
  state.close();
  return Object.fromEntries(
    keys.map(({ label, capabilities, material }) => [
      Buffer.from(label).toString(),
      { uses: capabilityNames(capabilities).join(), material: Buffer.from(material).toString('hex') },
    ]),
  );
}

const usesOn = (fixture: MigrationFixture, device: string): Record<string, string> =>
  Object.fromEntries(Object.entries(keysOn(fixture, device)).map(([label, { uses }]) => [label, uses]));

const onlyTheirOwn = (keys: readonly string[]): Record<string, string> =>
  Object.fromEntries(keys.map((name) => [name, name]));

const without = ({ capabilities, delegated }: LoginRights, ...names: readonly CapabilityName[]): LoginRights => ({
  capabilities: capabilities.filter((name) => !names.includes(name)),
  delegated: delegated.filter((name) => !names.includes(name)),
});

/** The two paddings for decryption are in different groups, so that no login delegates both. */
const GROUPS: readonly (readonly CapabilityName[])[] = [
  ['sign-pkcs', 'decrypt-oaep', 'derive-ecdh', 'encrypt-cbc', 'decrypt-cbc'],
  ['sign-pss', 'decrypt-pkcs', 'sign-ecdsa', 'sign-eddsa', 'encrypt-ecb', 'decrypt-ecb'],
];

describe.each(
  everyNth(
    2,
    GROUPS.map((keys) => ({ keys, names: keys.join(', ') })),
  ),
)('keys with only $names', ({ keys }) => {
  // CI has this kind of test in escrow.long.test.ts.
  soakTest('move to AWS KMS with escrow', async () => {
    const fixture = new MigrationFixture(yubihsms('source', 'spare') + KMS);
    await generate(fixture, keys, true);
    await logIn(fixture, 'source', OLD, keys);
    await logIn(fixture, 'spare', NEW, keys);
    fixture.describe(`escrow: spare\n${WITH_GAINS}`);
    await fixture.migrate(0, '--allow-plaintext');
    expect(await fixture.json(0, 'check')).toMatchObject({ canGo: true, counts: { same: keys.length } });
    expect(keysOn(fixture, 'spare')).toEqual(keysOn(fixture, 'source'));
  });

  test('move to another YubiHSM, and get no other capability', async () => {
    const fixture = new MigrationFixture(yubihsms('source', 'target'));
    await generate(fixture, keys, true);
    await logIn(fixture, 'source', OLD, keys);
    await logIn(fixture, 'target', NEW, keys);
    await fixture.migrate(0);
    expect(await fixture.json(0, 'check')).toMatchObject({ canGo: true, counts: { same: keys.length } });
    expect(usesOn(fixture, 'target')).toEqual(usesOn(fixture, 'source'));
  });
});

soakTest('an RSA key with only sign-pkcs gets its escrow copy, although no login delegates sign-pss', async () => {
  const fixture = new MigrationFixture(yubihsms('source', 'spare') + KMS);
  await generate(fixture, ['sign-pkcs'], true);
  await logIn(fixture, 'source', without(OLD, 'sign-pss'));
  await logIn(fixture, 'spare', without(NEW, 'sign-pss'));
  fixture.describe('escrow: spare');
  expect((await fixture.migrate(0)).check?.canGo).toBe(true);
  expect(keysOn(fixture, 'spare')).toEqual(keysOn(fixture, 'source'));
});

soakTest('the old keys are retired, and the log can be read', async () => {
  const fixture = new MigrationFixture(yubihsms('source', 'target'));
  const moving: readonly CapabilityName[] = ['sign-ecdsa', 'decrypt-cbc'];
  await generate(fixture, moving, true);
  await generate(fixture, ['sign-hmac'], false);
  await logIn(fixture, 'source', documentedRights('old device', 'old device to retire'));
  fixture.describe(WITHOUT_SWITCH_OFF);
  await fixture.migrate(0, '--cut-over');
  await fixture.retire(0, 2);
  const { check } = await fixture.retire(4, 3);
  expect(check?.notes.join()).toContain('is off for all commands that use keys');
  await fixture.retire(4, 3, '--skip-wait');
  await fixture.sign();
  await fixture.retire(0, 3);
  expect(keysOn(fixture, 'source')).toEqual({});
});

soakTest.each(everyNth(2, ['pkcs11', 'vault']))(
  'a key with only CBC is compared with its copy on %s',
  async (adapter) => {
    const fixture = new MigrationFixture(yubihsms('source') + simulated('target', adapter));
    fixture.describe(adapter === 'vault' ? WITH_GAINS : INPUTS);
    await generate(fixture, ['encrypt-cbc', 'decrypt-cbc'], true);
    await logIn(fixture, 'source', OLD);
    await fixture.migrate(0);
    expect(await fixture.json(0, 'check')).toMatchObject({ canGo: true, counts: { same: 2 } });
  },
);

soakGroup('non-exportable keys with only one capability', () => {
  const SIGNING: readonly CapabilityName[] = ['sign-pkcs', 'sign-ecdsa', 'sign-eddsa'];
  const OTHERS: readonly CapabilityName[] = [
    'decrypt-oaep',
    'decrypt-pkcs',
    'derive-ecdh',
    'decrypt-ecb',
    'decrypt-cbc',
    'sign-hmac',
  ];

  test('get successors in AWS KMS', async () => {
    const keys: readonly CapabilityName[] = [...SIGNING, 'sign-pss', ...OTHERS];
    const fixture = new MigrationFixture(yubihsms('source') + KMS);
    await generate(fixture, keys, false);
    await logIn(fixture, 'source', OLD);
    fixture.describe(`${WITH_GAINS}\n${trusting(...SIGNING, 'sign-pss')}`);
    await fixture.migrate(0, '--cut-over');
    expect(await fixture.json(0, 'check')).toMatchObject({ canGo: true, counts: { replaced: keys.length } });
  });

  test('get successors and certificates on another YubiHSM', async () => {
    const keys = [...SIGNING, ...OTHERS];
    const fixture = new MigrationFixture(yubihsms('source', 'target'));
    await generate(fixture, keys, false);
    await logIn(fixture, 'source', OLD);
    await logIn(fixture, 'target', SUCCESSORS, keys);
    fixture.describe(`${INPUTS}\n${trusting(...SIGNING)}`);
    await fixture.migrate(0, '--cut-over');
    fixture.certify();
    expect(work(await fixture.migrate(0))).toEqual({ certificates: SIGNING.length });
    expect(await fixture.json(0, 'check')).toMatchObject({ canGo: true, counts: { replaced: keys.length } });
    expect(usesOn(fixture, 'target')).toEqual(onlyTheirOwn(keys));
  });
});

test('the successor of an exportable key is not exportable, and gets no other capability', async () => {
  const fixture = new MigrationFixture(yubihsms('source', 'target'));
  await generate(fixture, ['decrypt-cbc'], true);
  await logIn(fixture, 'source', OLD);
  await logIn(fixture, 'target', SUCCESSORS);
  await fixture.json(0, 'run', 'replace-keys', '-i', 'also_extractable=true', '-i', 'prefix=', '--yes');
  expect(usesOn(fixture, 'target')).toEqual(onlyTheirOwn(['decrypt-cbc']));
});

soakTest('the keys of a PKCS#11 device move to a YubiHSM', async () => {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + yubihsms('target'));
  for (const type of ['aes-256', 'rsa-2048', 'ec-p256']) await fixture.fill(`${type}-`, 1, { type });
  await logIn(fixture, 'target', NEW, ['decrypt-pkcs', 'decrypt-oaep', 'derive-ecdh']);
  fixture.describe('inputs: { without_certificates: true }');
  const { check } = await fixture.migrate(4);
  fixture.describe(`inputs: { without_certificates: true, allow_lost: "${check?.lostUses?.allowLost}" }`);
  // Certificates cannot move to a YubiHSM with their keys, so they count in their files.
  expect((await fixture.migrate(0)).check?.counts).toEqual({ same: 3 });
});

soakTest('the DEKs under every algorithm of a YubiHSM go to AWS KMS', async () => {
  const fixture = new SimulatedDeks('yubihsm', 'kms');
  fixture.write('devices.yaml', `devices:\n${yubihsms('source')}${KMS}`);
  await fixture.fillYubiHsm();
  await logIn(fixture, 'source', documentedRights('old device', 'old device with DEKs'));
  fixture.describe(`deks: deks.csv\n${INPUTS}`);
  await fixture.migrate(4, '--allow-plaintext');
  await fixture.migrate(0, '--allow-plaintext', '--cut-over');
  expect(await fixture.json(0, 'check')).toMatchObject({ canGo: true, counts: { replaced: 3 } });
  expect(await fixture.opened()).toEqual(fixture.dataKeys);
});

test('the plan names the version of yubihsm-shell if the login lacks the bits for public wrap keys', async () => {
  const fixture = new MigrationFixture(yubihsms('source') + KMS);
  await generate(fixture, ['sign-ecdsa'], true);
  await logIn(fixture, 'source', without(OLD, 'put-public-wrap-key', 'delete-public-wrap-key'));
  const { code, stdout, stderr } = await fixture.keyferry('migrate', '--yes');
  expect([code, stdout + stderr]).toEqual([
    3,
    expect.stringContaining('lacks put-public-wrap-key (yubihsm-shell before 2.7.3'),
  ]);
});

soakGroup('single playbooks', () => {
  const keys: readonly CapabilityName[] = ['sign-ecdsa', 'decrypt-cbc'];
  const ofKeys: readonly CapabilityName[] = [...keys, 'exportable-under-wrap'];

  test('yubihsm-backup and yubihsm-restore', async () => {
    const fixture = new MigrationFixture(yubihsms('source', 'spare'), { WRAP_KEY: randomBytes(32).toString('hex') });
    await generate(fixture, [...keys, 'sign-hmac'], true);
    await logIn(fixture, 'source', documentedRights('yubihsm-backup'), [...ofKeys, 'sign-hmac']);
    await logIn(fixture, 'spare', documentedRights('yubihsm-restore'), [...ofKeys, 'sign-hmac']);
    mkdirSync(join(fixture.dir, 'backup'));
    const common = ['-i', 'wrap_key=env:WRAP_KEY', '--yes'];
    await fixture.json(0, 'run', 'yubihsm-backup', '--device', 'token=source', '-i', 'folder=backup', ...common);
    await fixture.json(0, 'run', 'yubihsm-restore', '-i', 'files=backup/*.wrapped', ...common);
    expect(keysOn(fixture, 'spare')).toEqual(keysOn(fixture, 'source'));
  });

  test('kms-reimport', async () => {
    const fixture = new MigrationFixture(yubihsms('source', 'spare') + KMS);
    await generate(fixture, keys, true);
    fixture.describe(`escrow: spare\n${WITH_GAINS}`);
    await fixture.migrate(0, '--allow-plaintext');
    await logIn(fixture, 'spare', documentedRights('kms-reimport'), ofKeys);
    const devices = ['--device', 'cluster=spare', '--device', 'account=target'];
    const renewal = ['run', 'kms-reimport', ...devices, '-i', 'prefix=', '--yes', '--allow-plaintext'];
    expect(await fixture.json(0, ...renewal)).toMatchObject({ summary: { migrated: keys.length } });
  });

  test('yubihsm-to-cloud-package', async () => {
    const fixture = new MigrationFixture(yubihsms('source'));
    await generate(fixture, keys, true);
    await logIn(fixture, 'source', documentedRights('yubihsm-to-cloud-package'), ofKeys);
    const { publicKey } = generateKeyPairSync('rsa', { modulusLength: 4096 });
    fixture.write('vault.pem', publicKey.export({ type: 'spki', format: 'pem' }));
    mkdirSync(join(fixture.dir, 'out'));
    const inputs = ['service=vault', 'wrapping_key=vault.pem', 'destination=transit', 'folder=out', 'prefix='];
    const args = inputs.flatMap((input) => ['-i', input]);
    await fixture.json(0, 'run', 'yubihsm-to-cloud-package', '--device', 'token=source', ...args, '--yes');
    expect(readdirSync(join(fixture.dir, 'out')).filter((name) => name.endsWith('.upload.sh'))).toHaveLength(2);
  });
});
