/** Migrates a YubiHSM behind a connector. Its replies take time, so the calls of parallel items overlap. */
import { expect, onTestFinished, test } from 'vitest';
import { CAPABILITY_NAMES } from '../../../src/adapters/yubihsm/wire/capabilities.ts';
import { serveConnector } from '../../../src/simulators/yubihsm/connector-server.ts';
import { openSimulatedYubiHsm } from '../../../src/simulators/yubihsm/simulated-yubihsm.ts';
import { MigrationFixture } from '../../support/migration/migration-fixture.ts';
import { makeSoftHsmToken } from '../../support/modules/softhsm.ts';
import { atDay } from '../../support/playbooks/playbook-fixture.ts';
import { soakTest } from '../../support/runner/sizes.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';
import { setAudit, WITHOUT_SWITCH_OFF } from '../../support/yubihsm/working-keys.ts';
import { DeviceClient, loginAs } from '../../support/yubihsm/yubihsm-device-client.ts';

async function served(login = '0001') {
  const device = await openSimulatedYubiHsm({ stateDir: null });
  const server = await serveConnector(device, { port: 0 });
  onTestFinished(async () => {
    await server.close();
    await device.close();
  });
  const settings = `url: "${server.url}", authentication-key: "${login}", password: { env: PASSWORD }`;
  const source = `  source: { adapter: yubihsm, driver: connector, ${settings} }\n`;
  // A simulated target would not count, because a device behind a connector is not simulated for keyferry.
  const { module, conf, pin } = makeSoftHsmToken({ dir: folderOfTest(), label: 'target' });
  const target = `  target: { adapter: pkcs11, driver: pkcs11, module: ${module}, token: target, pin: { env: PIN } }\n`;
  const fixture = new MigrationFixture(source + target, { PASSWORD: 'password', PIN: pin, SOFTHSM2_CONF: conf });
  return { fixture, connect: () => DeviceClient.open(device) };
}

soakTest('step 3 destroys 24 untouched keys in one run', async () => {
  const { fixture, connect } = await served();
  const client = await connect();
  for (let at = 0; at < 24; at += 1) {
    const name = { id: 0x40 + at, label: `key-${at}` };
    if (at % 3 === 0)
      await client.create('generate-hmac-key', {
        ...name,
        algorithm: 'hmac-sha256',
        can: ['sign-hmac', 'verify-hmac'],
      });
    else
      await client.create('generate-symmetric-key', {
        ...name,
        algorithm: 'aes256',
        can: ['encrypt-cbc', 'decrypt-cbc'],
      });
  }
  await setAudit(client, true);
  fixture.describe(WITHOUT_SWITCH_OFF);
  await fixture.migrate(0, '--cut-over');
  await fixture.retire(0, 2);
  await atDay(40, async () => {
    await fixture.retire(4, 3);
    await fixture.sign();
    expect((await fixture.retire(0, 3)).runs).toMatchObject([{ state: 'done', summary: { failed: 0 } }]);
  });
  // Each object takes four bytes in the list, and only the authentication key is left.
  expect(await (await connect()).call('list-objects')).toHaveLength(4);
});

const MOVABLE = ['sign-ecdsa', 'exportable-under-wrap'] as const;

test('keys move although they have capabilities that only a YubiHSM knows', async () => {
  const { fixture, connect } = await served();
  const client = await connect();
  const special = ['get-opaque', 'sign-attestation-certificate', 'sign-ssh-certificate'] as const;
  for (const label of special)
    await client.create('generate-asymmetric-key', { label, algorithm: 'ecp256', can: [...MOVABLE, label] });
  await fixture.migrate(0);
  expect(await fixture.labels('target')).toEqual(special);
});

test('the plan blocks a key with a capability that the login does not delegate', async () => {
  const { fixture, connect } = await served('0002');
  const client = await connect();
  const delegates = CAPABILITY_NAMES.filter((name) => name !== 'sign-attestation-certificate');
  await loginAs(client, { id: 2, can: CAPABILITY_NAMES, delegates }, 'password');
  const can = [...MOVABLE, 'sign-attestation-certificate'] as const;
  await client.create('generate-asymmetric-key', { label: 'ca', algorithm: 'ecp256', can });
  const { stages, runs } = JSON.parse((await fixture.keyferry('migrate', '--yes', '--json')).stdout);
  expect(runs).toEqual([]);
  expect(stages[0].blocked[0].reason).toMatch(/does not delegate sign-attestation-certificate.*log in with/);
});
