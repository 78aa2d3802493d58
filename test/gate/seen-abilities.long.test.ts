/** The gate goes by what a key was seen to do: its paddings, its uses, and a use after step 2. */

import { generateKeyPairSync } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CKO } from '../../src/adapters/pkcs11/module/constants.ts';
import { OPTION } from '../../src/adapters/yubihsm/commands/device.ts';
import { ALGORITHM } from '../../src/adapters/yubihsm/wire/algorithms.ts';
import { inHsm, switchOffInHsm, switchOnInHsm } from '../sequences/device-keys.ts';
import { editFile, OLD_KEY, STATED, screenOf } from '../support/files/listed-data.ts';
import { Authority, newPair, putCertificate, putPair } from '../support/migration/certified-keys.ts';
import { MigrationFixture, preparedOnce, simulated, waits } from '../support/migration/migration-fixture.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';
import { atDay } from '../support/playbooks/playbook-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';
import { asAdministrator } from '../support/yubihsm/working-keys.ts';
import { loginAs } from '../support/yubihsm/yubihsm-device-client.ts';
import { stateOf } from './two-sites.ts';

const LACKS_PKCS1 = /^exit 5.*old data with rsa-pkcs1;/;

test.each(
  everyNth(2, [
    ['has it', 1, LACKS_PKCS1, LACKS_PKCS1],
    ['lacks it too', 0, /^exit 0.*opens a sample in each padding/, /^exit 0.*reports that it allows each padding/],
  ] as const),
)('a second YubiHSM lacks PKCS#1 v1.5, and the first one %s', async (_how, onSource, tried, reported) => {
  const fixture = new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'yubihsm'), {
    WORD: 'a reader',
  });
  const can = ['decrypt-pkcs', 'decrypt-oaep', 'exportable-under-wrap'] as const;
  const key = { id: 16, label: 'kek', algorithm: 'rsa2048', can } as const;
  const setPkcs1 = (device: string, value: 0 | 1) =>
    asAdministrator({ dir: fixture.dir, device }, (client) =>
      client.call('set-option', Uint8Array.of(OPTION.algorithmToggle, 0, 2, ALGORITHM['rsa-pkcs1-decrypt'], value)),
    );
  const explained = () => screenOf(fixture, 'check', '--explain', 'kek');
  await setPkcs1('source', onSource);
  await asAdministrator(fixture, (client) => client.create('generate-asymmetric-key', key));
  await setPkcs1('target', 0);
  await fixture.migrate(onSource === 1 ? 4 : 0);
  expect(await explained()).toMatch(tried);

  await asAdministrator({ dir: fixture.dir, device: 'target' }, async (client) => {
    const reader = await loginAs(client, { id: 9, label: 'reader', can: ['get-option'] }, 'a reader');
    await reader.call('close-session');
  });
  const login = 'authentication-key: "0009", password: { env: WORD }';
  editFile(fixture, 'devices.yaml', 'simulated/target', `simulated/target, ${login}`);
  expect(await explained()).toMatch(reported);
});

test('a second Vault opens a sample in each padding', async () => {
  const fixture = new MigrationFixture(simulated('source', 'vault') + simulated('target', 'vault'));
  await fixture.fill('archive-', 1, { type: 'rsa-2048' });
  const lack = 'lack hmac (the separate HMAC key that Vault uses for hmac/NAME).';
  expect(await screenOf(fixture, 'migrate', '--yes')).toContain(`Copies ${lack}`);
  expect((await fixture.json(5, 'check')).lostUses).toMatchObject({ text: expect.stringContaining(lack) });
  fixture.describe('inputs: { allow_lost: hmac }');
  await fixture.migrate(0);
  expect(await screenOf(fixture, 'check', '--explain', 'archive-00001')).toContain('opens a sample in each padding');
});

const retired = preparedOnce(async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('archive-', 1);
  fixture.describe(STATED);
  await fixture.migrate(0);
  for (const step of [1, 2]) await fixture.retire(0, step);
  return fixture;
});

const STEP_3 = ['retire-keys-3-destroy', '-i', 'prefix=', '-i', 'elsewhere=none, says Operations'];

test.each(
  everyNth(3, [
    ['a check', ['check']],
    ['a list of keys', ['keys', 'source']],
    ['a survey', ['survey', 'source']],
    ['verify', ['verify']],
    ['a plan', ['plan', ...STEP_3]],
    ['retire', ['retire', '--step', '3', '--yes']],
    ['a run for other keys', ['run', 'retire-keys-1-stop-encrypting', '-i', 'prefix=other', '--yes']],
    ['a blocked run', ['run', 'retire-keys-2-stop-decrypting', '-i', 'prefix=', '--yes']],
    ['a signed destruction', ['resume']],
  ]),
)('after %s has seen the key working, the waiting time starts with the next step 2', async (_who, command) => {
  const fixture = await retired();
  await atDay(31, async () => {
    if (command[0] === 'resume') {
      await fixture.json(4, 'run', ...STEP_3, '--yes');
      await fixture.sign();
    }
    switchOnInHsm(stateOf(fixture, 'source'), OLD_KEY, 'encrypt');
    const { stdout, stderr } = await fixture.keyferry(...command);
    if (['check', 'keys', 'survey', 'verify'].includes(command[0] ?? ''))
      expect(stdout + stderr).toContain('the waiting time no longer counts');
    switchOffInHsm(stateOf(fixture, 'source'), OLD_KEY, 'encrypt');
  });
  await atDay(70, async () => {
    await fixture.json(0, 'check');
    expect(await screenOf(fixture, 'plan', ...STEP_3)).toContain('it was seen working on');
    await fixture.retire(0, 2);
  });
  expect(waits(await atDay(99, () => fixture.retire(4, 3)))).toEqual(['step']);
  expect(waits(await atDay(101, () => fixture.retire(4, 3)))).toEqual(['signatures']);
});

test.each([
  ['', /^exit 5.*its copy on target has no key usage/],
  ['escrow: spare', /^exit 5.*cannot sign, although its copy on spare can/],
])('the copy of a key that was disabled in a lost state directory clears nothing (%s)', async (lines, says) => {
  const fixture = new MigrationFixture(['source', 'target', 'spare'].map((name) => simulated(name, 'pkcs11')).join(''));
  await fixture.labels('source');
  // An EC key would not be comparable, because the proof of its step 1 is lost.
  await putPair(fixture, 'web', generateKeyPairSync('rsa', { modulusLength: 2048 }), true);
  fixture.describe(`${lines}\ninputs: { wrapping_bits: 2048 }`);
  await fixture.migrate(0);
  await fixture.retire(0, 1);
  switchOffInHsm(stateOf(fixture, 'target'), 'web', 'sign');
  rmSync(join(fixture.dir, '.keyferry'), { recursive: true });
  expect(await screenOf(fixture, 'check')).toMatch(says);
  switchOnInHsm(stateOf(fixture, 'target'), 'web', 'sign');
  await fixture.json(0, 'check');
});

test('a pair keeps its old device until migrate has added the public key of its copy again', async () => {
  const fixture = new MigrationFixture();
  await fixture.labels('source');
  await putPair(fixture, 'web', newPair(), true);
  fixture.describe('inputs: { wrapping_bits: 2048 }');
  await fixture.migrate(0);
  await deleteHalf(stateOf(fixture, 'target'), CKO.PUBLIC_KEY, 'web');
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5.*its public key is missing on target/);
  expect((await fixture.retire(4, 1)).runs).toEqual([]);
  await fixture.migrate(0);
});

async function withPair(): Promise<MigrationFixture> {
  const fixture = new MigrationFixture();
  await fixture.labels('source');
  await putPair(fixture, 'web', newPair(), true);
  fixture.describe('inputs: { wrapping_bits: 2048 }');
  return fixture;
}

const deleteHalf = (state: string, CLASS: number, LABEL: string) =>
  inHsm(state, async ({ module, session }) => {
    const [handle = 0n] = await module.findObjects(session, template({ CLASS, LABEL }));
    await module.C_DestroyObject(session, handle);
  });

soakTest('the public key of a retired pair moves again after the rollback that the check names', async () => {
  const fixture = await withPair();
  await fixture.migrate(0);
  for (const step of [1, 2]) await fixture.retire(0, step);
  await deleteHalf(stateOf(fixture, 'target'), CKO.PUBLIC_KEY, 'web');
  const runs = new Set((await screenOf(fixture, 'check')).match(/(?<=keyferry rollback )[\w-]+/g));
  for (const run of runs) await fixture.json(0, 'rollback', run, '--yes');
  await fixture.migrate(0);
});

test("a partner's public key with the id of a pair counts by itself", async () => {
  const fixture = await withPair();
  await fixture.migrate(0);
  await putPair(fixture, 'partner', newPair(), true, 'web');
  await deleteHalf(stateOf(fixture, 'source'), CKO.PRIVATE_KEY, 'partner');
  expect(await fixture.json(5, 'check')).toMatchObject({ items: [{ kind: 'public-key', finding: 'only-here' }] });

  fixture.describe(STATED);
  for (const step of [1, 2]) await fixture.keyferry('retire', '--step', `${step}`, '--yes');
  await fixture.retire(4, 3, '--skip-wait');
  await fixture.sign();
  await fixture.keyferry('retire', '--step', '3', '--yes');
  expect(await fixture.labels('source', 'key.class == "private"')).toEqual([]);
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5: .*partner/);
});

soakTest('a renamed copy gets the certificate that its old key has got since the move', async () => {
  const [fixture, pair] = [new MigrationFixture(), newPair()];
  await fixture.labels('source');
  await putPair(fixture, 'web', pair, true);
  fixture.write('keys.csv', 'label,new-label\nweb,tls\n');
  fixture.describe('keys: keys.csv\ninputs: { wrapping_bits: 2048 }');
  await fixture.migrate(0);
  await putCertificate(fixture, 'source', 'web', new Authority('CA').issue('web', pair.publicKey));
  await fixture.json(5, 'check');
  await fixture.migrate(0);
  expect(await fixture.labels('target', 'key.class == "private"')).toEqual(['tls']);
});
