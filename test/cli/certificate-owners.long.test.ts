/** Whole migrations in which the id of a certificate does not say to which key it belongs. */
import type { X509Certificate } from 'node:crypto';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { openSimulatedYubiHsm } from '../../src/simulators/yubihsm/simulated-yubihsm.ts';
import { NO_QUOTAS } from '../support/kms/kms-route-files.ts';
import { Authority, newPair, putCertificate, putPair, successorOf } from '../support/migration/certified-keys.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';
import { aSigner, asAdministrator, prepareYubiHsm, WITHOUT_SWITCH_OFF } from '../support/yubihsm/working-keys.ts';
import { DeviceClient, withId } from '../support/yubihsm/yubihsm-device-client.ts';

const CA = new Authority('Root');
const ROOT = CA.root();
const NO_DATA = 'elsewhere: "nothing, says Operations"';

const textOf = ({ dir }: MigrationFixture, name: string): string => readFileSync(join(dir, name), 'utf8');

function requestOf(fixture: MigrationFixture, label: string): string {
  return Buffer.from(textOf(fixture, `requests/${label}.csr`).replace(/-----.*/g, ''), 'base64').toString('latin1');
}

function answer(fixture: MigrationFixture, label: string): void {
  fixture.write(`certificates/${label}.pem`, CA.issue(`${label}.example`, successorOf(fixture, label)).toString());
}

async function screenOf(fixture: MigrationFixture, ...args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await fixture.keyferry(...args);
  return (stdout + stderr).replace(/\s+/g, ' ');
}

async function destroy(fixture: MigrationFixture, steps: readonly number[], ...args: readonly string[]): Promise<void> {
  for (const step of steps) await fixture.retire(0, step, ...args);
  await fixture.retire(4, 3, '--skip-wait', ...args);
  await fixture.sign();
  await fixture.retire(0, 3, '--skip-wait', ...args);
  await fixture.json(0, 'check');
}

describe('on a PKCS#11 token', () => {
  /** Maps the label of each key to true if it is exportable. */
  async function withOneId(keys: Record<string, boolean>, target = simulated('target', 'pkcs11')) {
    const fixture = new MigrationFixture(simulated('source', 'pkcs11') + target);
    await fixture.labels('source');
    for (const [label, isExportable] of Object.entries(keys)) {
      const pair = newPair();
      await putPair(fixture, label, pair, isExportable, 'id');
      await putCertificate(fixture, 'source', `${label}-crt`, CA.issue(`${label}.example`, pair.publicKey), 'id');
    }
    return fixture;
  }

  // CI has this kind of test in certified-keys.long.test.ts.
  soakTest('keys with one id keep their own certificates, and are destroyed in waves', async () => {
    const fixture = await withOneId({ mail: false, shop: true, web: false });
    fixture.write('keys.csv', 'label,new-id,wave\nmail,01,a\nshop,02,b\nweb,03,b\n');
    fixture.describe(`keys: keys.csv\ninputs: { ${NO_DATA} }`);
    await fixture.migrate(4);
    for (const label of ['mail', 'web']) {
      expect(requestOf(fixture, label)).toContain(`${label}.example`);
      answer(fixture, label);
    }
    await fixture.migrate(0);
    for (const wave of ['a', 'b']) await destroy(fixture, [1, 2], '--wave', wave);
    expect(await fixture.labels('source')).toEqual([]);
  });

  test.each(
    everyNth(3, [
      ['another successor', 'pkcs11', false],
      ['another successor', 'yubihsm', false],
      ['a copy', 'pkcs11', true],
    ]),
  )('the plan blocks a successor whose id %s takes on %s', async (_, adapter, mail) => {
    const fixture = await withOneId({ mail, web: false }, simulated('target', adapter));
    expect(await screenOf(fixture, 'migrate', '--dry-run')).toMatch(
      /would get the id 6964 on target like "mail".*new-id/,
    );
  });

  soakTest('a certificate that matches no key shapes no CSR, and needs no replacement', async () => {
    const fixture = await withOneId({});
    await putPair(fixture, 'web', newPair());
    await putCertificate(fixture, 'source', 'web', CA.issue('former.example', newPair().publicKey));
    fixture.describe(
      'trust: [{ keys: [web], statement: "all have the new key, says Operations" }]\ninputs: { without_csr: true }',
    );
    expect(await screenOf(fixture, 'migrate', '--dry-run')).toContain(
      'former.example has its id, but another public key',
    );
    // No successor takes the certificate along, so it waits for a decision of its own.
    expect((await fixture.migrate(4)).check?.counts).toEqual({ replaced: 1, 'only-here': 1 });
    expect(existsSync(join(fixture.dir, 'requests/web.csr'))).toBe(false);
  });

  soakTest('it still moves with a copy, and a cluster takes both certificates under one id', async () => {
    const storage = ', certificate-storage: true, capabilities: { certificates: true }';
    const fixture = await withOneId({ web: true }, simulated('target', 'cloudhsm', storage));
    await putCertificate(fixture, 'source', 'former', CA.issue('former.example', newPair().publicKey), 'id');
    await fixture.migrate(0);
    expect(await screenOf(fixture, 'check', 'target', 'source', '--explain', 'former')).toContain('web');
  });
});

describe('on a YubiHSM', () => {
  const [KEY_ID, OTHER_ID, ROOT_ID] = [3, 0x7c8d, 0x0500];
  const KMS = simulated('target', 'kms', `, quotas: ${JSON.stringify(NO_QUOTAS)}`) + simulated('spare', 'yubihsm');

  const putOpaque = (client: DeviceClient, id: number, label: string, { raw }: X509Certificate) =>
    client.create(
      'put-opaque',
      { id, label, algorithm: 'opaque-x509-certificate', can: ['exportable-under-wrap'] },
      raw,
    );

  async function withSigner(others: string, isExportable: boolean, certificateId: number) {
    const fixture = new MigrationFixture(simulated('source', 'yubihsm') + others);
    const { privateKey, publicKey } = newPair();
    const certificate = CA.issue('release.example', publicKey);
    await prepareYubiHsm(fixture, []);
    await asAdministrator(fixture, async (client) => {
      const scalar = Buffer.from(privateKey.export({ format: 'jwk' }).d ?? '', 'base64url');
      await client.create('put-asymmetric-key', aSigner('release', KEY_ID, isExportable)[1], scalar);
      await putOpaque(client, certificateId, 'release', certificate);
      await putOpaque(client, ROOT_ID, 'root', ROOT);
    });
    return { fixture, certificate };
  }

  async function opaqueOn({ dir }: MigrationFixture, name: string, id: number): Promise<Buffer> {
    const device = await openSimulatedYubiHsm({ stateDir: join(dir, 'simulated', name) });
    try {
      return Buffer.from(await (await DeviceClient.open(device, {})).call('get-opaque', withId(id)));
    } finally {
      await device.close();
    }
  }

  // CI has this protection in integration/retirement/certified-keys.long.test.ts.
  soakTest('an exportable key goes to KMS, and its chain to the escrow device', async () => {
    const { fixture, certificate } = await withSigner(KMS, true, KEY_ID);
    fixture.describe(`escrow: spare\n${WITHOUT_SWITCH_OFF}`);
    await fixture.migrate(0, '--cut-over');
    expect(await opaqueOn(fixture, 'spare', KEY_ID)).toEqual(certificate.raw);
    expect(await opaqueOn(fixture, 'spare', ROOT_ID)).toEqual(ROOT.raw);
    await destroy(fixture, [2]);
    expect(await fixture.labels('source', 'key.class == "private"')).toEqual([]);
  });

  // CI has this protection in integration/retirement/certified-keys.long.test.ts.
  soakTest('the chain goes into the folder if the escrow device does not get it', async () => {
    const { fixture, certificate } = await withSigner(KMS, true, OTHER_ID);
    fixture.describe(`escrow: spare\n${WITHOUT_SWITCH_OFF}\n  without_certificates: true`);
    await fixture.migrate(0, '--cut-over');
    const files = readdirSync(join(fixture.dir, 'certificates'));
    expect(files.map((name) => textOf(fixture, `certificates/${name}`))).toEqual([`${certificate}${ROOT}`]);
    await destroy(fixture, [2]);
  });

  soakTest('the CSR of a non-exportable key follows a certificate with another id', async () => {
    const { fixture } = await withSigner(KMS, false, OTHER_ID);
    fixture.describe(WITHOUT_SWITCH_OFF);
    await fixture.migrate(4);
    expect(requestOf(fixture, 'release')).toContain('release.example');
    answer(fixture, 'release');
    await fixture.migrate(0, '--cut-over');
    await destroy(fixture, [2]);
    expect(await fixture.labels('source', 'key.class == "private"')).toEqual([]);
  });

  soakTest('a single playbook takes the certificate along, also after a rollback', async () => {
    const { fixture, certificate } = await withSigner(simulated('target', 'yubihsm'), true, OTHER_ID);
    const { run } = await fixture.json<{ run: string }>(0, 'run', 'to-hsm', '--yes');
    await fixture.json(0, 'rollback', run, '--yes');
    await fixture.json(0, 'run', 'to-hsm', '--yes');
    expect(await opaqueOn(fixture, 'target', OTHER_ID)).toEqual(certificate.raw);
    await fixture.json(0, 'check');
  });

  test('the row of a certificate does not leave its key behind, and the plan names the key of any other row', async () => {
    const { fixture } = await withSigner(simulated('target', 'pkcs11'), true, KEY_ID);
    const leave = (type: string): void =>
      fixture.write(
        'leave.csv',
        `label,id,by,reason,type\nrelease,0x0003,Security office,we have it as a file,${type}\n`,
      );
    fixture.describe('leave: leave.csv');
    leave('X.509');
    expect(await screenOf(fixture, 'migrate', '--yes')).toContain('leave 1 key release left behind by leave.csv');
    expect(await fixture.labels('target')).toEqual([]);

    leave('other');
    await fixture.migrate(0);
    expect(await fixture.labels('target')).toEqual(['release']);
  });

  test('a certificate without a key counts as a certificate, until a row leaves it behind', async () => {
    const fixture = new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'pkcs11'));
    await asAdministrator(fixture, (client) => putOpaque(client, ROOT_ID, 'root', ROOT));
    await fixture.json(5, 'check', '--write-leave', 'all.csv');
    fixture.write(
      'leave.csv',
      textOf(fixture, 'all.csv').replace(',,,certificate', ',Security office,it is public,certificate'),
    );
    fixture.describe('leave: leave.csv');
    await fixture.migrate(0);
  });
});
