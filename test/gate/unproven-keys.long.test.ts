/**
 * An EC private key that shows no point and gives no proof must not pass for the key whose public object has its id.
 * The simulated token has no C_CopyObject, so a key that is disabled has only its records.
 */

import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { CKO } from '../../src/adapters/pkcs11/module/constants.ts';
import { inHsm } from '../sequences/device-keys.ts';
import { editFile, screenOf } from '../support/files/listed-data.ts';
import { Authority, newPair, putCertificate, putPair } from '../support/migration/certified-keys.ts';
import { MigrationFixture, preparedOnce, simulated } from '../support/migration/migration-fixture.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';
import { openedHandover, stateOf, TwoSites } from './two-sites.ts';

const INPUTS = 'inputs: { wrapping_bits: 2048, elsewhere: "nothing, says Security office" }';
const UNPROVEN = 'neither shows nor proves its public key; let it sign (CKA_SIGN)';
const PAIR = newPair();

async function withKey(fixture = new MigrationFixture()): Promise<MigrationFixture> {
  await fixture.labels('source');
  await putPair(fixture, 'web', PAIR, true, 'id');
  fixture.describe(INPUTS);
  return fixture;
}

const moved = preparedOnce(async () => {
  const fixture = await withKey();
  await fixture.migrate(0);
  return fixture;
});

/** Changes the object as a vendor's tool would. Null destroys it. */
function change(
  fixture: MigrationFixture,
  device: string,
  keyClass: number,
  label: string,
  values: Parameters<typeof template>[0] | null,
): Promise<void> {
  return inHsm(stateOf(fixture, device), async ({ module, session }) => {
    const [object = 0n] = await module.findObjects(session, template({ CLASS: keyClass, LABEL: label }));
    await (values === null
      ? module.C_DestroyObject(session, object)
      : module.C_SetAttributeValue(session, object, template(values)));
  });
}

const letSign = (fixture: MigrationFixture, SIGN: boolean, device = 'source'): Promise<void> =>
  change(fixture, device, CKO.PRIVATE_KEY, 'web', { SIGN });

/** Puts another private key in the place of the first one, and leaves the public object. */
async function swap(fixture: MigrationFixture, more: Parameters<typeof template>[0] = {}): Promise<void> {
  await putPair(fixture, 'added', newPair(), true, 'id');
  await change(fixture, 'source', CKO.PUBLIC_KEY, 'added', null);
  await change(fixture, 'source', CKO.PRIVATE_KEY, 'web', null);
  await change(fixture, 'source', CKO.PRIVATE_KEY, 'added', { LABEL: 'web', SIGN: false, ...more });
}

async function expectDestruction(fixture: MigrationFixture): Promise<void> {
  await fixture.retire(0, 2);
  await fixture.retire(4, 3, '--skip-wait');
  await fixture.sign();
  await fixture.retire(0, 3, '--skip-wait');
  expect(await fixture.labels('source')).toEqual([]);
}

async function expectKept(fixture: MigrationFixture): Promise<void> {
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5: .*cannot be compared/);
  expect((await fixture.retire(4, 2)).runs).toEqual([]);
  expect((await fixture.retire(4, 3, '--skip-wait')).runs).toEqual([]);
}

soakTest('an ordinary pair reaches its destruction by the proof of step 1', async () => {
  const fixture = await moved();
  await fixture.retire(0, 1);
  await fixture.migrate(0);
  await expectDestruction(fixture);
});

test('no command takes a swapped key for the moved one, and the ways on of the screens move it', async () => {
  const fixture = await moved();
  await swap(fixture);
  expect(await screenOf(fixture, 'verify')).toMatch(/^exit 5: .*cannot be compared/);
  expect(await screenOf(fixture, 'check')).toContain(`on source ${UNPROVEN}`);
  expect(await screenOf(fixture, 'plan', 'to-hsm')).toMatch(/^exit 3: .*cannot be compared/);
  await fixture.migrate(3);
  await expectKept(fixture);

  await letSign(fixture, true);
  expect(await screenOf(fixture, 'migrate', '--yes')).toContain('give it a new id and label, and migrate again');
  await change(fixture, 'source', CKO.PRIVATE_KEY, 'web', { LABEL: 'web-2', ID: Buffer.from('id-2') });
  await fixture.migrate(4);
  expect(await fixture.labels('target')).toEqual(['web', 'web-2']);
  // The former public key stands alone now.
  fixture.write('leave.csv', 'label,by,reason\nweb,Security office,its private key has moved\n');
  fixture.describe(`${INPUTS}\nleave: leave.csv`);
  await fixture.migrate(0);
});

test.each(everyNth(2, ['a certificate', 'no object']))(
  'a swapped key stays if %s shows the former public key',
  async (hint) => {
    const fixture = await moved();
    await swap(fixture);
    await change(fixture, 'source', CKO.PUBLIC_KEY, 'web', null);
    const certificate = new Authority('CA').issue('web', PAIR.publicKey);
    for (const device of hint === 'a certificate' ? ['source', 'target'] : [])
      await putCertificate(fixture, device, 'web', certificate, 'id');
    await expectKept(fixture);
  },
);

test('the copy must prove itself too', async () => {
  const fixture = await moved();
  await letSign(fixture, false, 'target');
  expect(await screenOf(fixture, 'check')).toContain(`on target ${UNPROVEN}`);
  await fixture.migrate(3);
  await letSign(fixture, true, 'target');
  await fixture.migrate(0);
});

test('a key that was disabled before any step needs a proof, and can give it', async () => {
  const fixture = await moved();
  await letSign(fixture, false);
  await expectKept(fixture);
  await letSign(fixture, true);
  await fixture.retire(0, 1);
  await expectDestruction(fixture);
});

soakTest("a blocked step records the proof, so that the vendor's tool can disable the key", async () => {
  const fixture = await moved();
  const [plain, fixed] = ['simulated/source }', 'simulated/source, capabilities: { switch-off: false } }'];
  editFile(fixture, 'devices.yaml', plain, fixed);
  await fixture.json(3, 'plan', 'retire-keys-1-stop-encrypting', '-i', 'prefix=web');
  editFile(fixture, 'devices.yaml', fixed, plain);
  await letSign(fixture, false);
  await fixture.retire(0, 1);
  await expectDestruction(fixture);
});

soakTest('the proof of step 1 still counts after the public object was deleted', async () => {
  const fixture = await moved();
  await fixture.retire(0, 1);
  await change(fixture, 'source', CKO.PUBLIC_KEY, 'web', null);
  await expectDestruction(fixture);
});

test('the proof of step 1 ends with its rollback', async () => {
  const fixture = await moved();
  const { runs } = await fixture.retire(0, 1);
  await fixture.json(0, 'rollback', runs[0]?.run ?? '', '--yes');
  await swap(fixture);
  await expectKept(fixture);
});

test('the proof of step 1 does not count for a key with another use', async () => {
  const fixture = await moved();
  await fixture.retire(0, 1);
  await swap(fixture, { UNWRAP: true });
  await expectKept(fixture);
});

test('the proof of step 1 ends when a check has seen another key', async () => {
  const fixture = await moved();
  await fixture.retire(0, 1);
  await swap(fixture, { SIGN: true });
  await fixture.json(5, 'check');
  await letSign(fixture, false);
  await expectKept(fixture);
});

test('a playbook that only deletes keeps the swapped key, which exists nowhere else', async () => {
  const fixture = await moved();
  await swap(fixture);
  const steps = ['each:', '  - { do: source.delete-key, with: { key: "${{ key }}" } }'];
  const head = ['keyferry: 1', 'playbook: delete', 'devices: { source: pkcs11, target: pkcs11 }'];
  fixture.write('delete.yaml', [...head, 'keys: { from: source, where: key.class == "private" }', ...steps].join('\n'));
  expect(await screenOf(fixture, 'plan', 'delete.yaml', '--items')).toMatch(/only\s+copy/);
});

soakTest('a key that only derives gives its proof by ECDH', async () => {
  const fixture = await withKey();
  await change(fixture, 'source', CKO.PRIVATE_KEY, 'web', { SIGN: false, DERIVE: true });
  await fixture.migrate(0);
  expect(await screenOf(fixture, 'check', '--items')).toMatch(/^exit 0: .*the same key is on target/);
});

test('the plan blocks a key whose copy could give no proof, and verify: weak moves it', async () => {
  const fixture = await withKey(new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', 'cloudhsm')));
  await change(fixture, 'source', CKO.PRIVATE_KEY, 'web', { SIGN: false, DERIVE: true });
  expect(await screenOf(fixture, 'migrate', '--yes')).toMatch(/^exit 3: .*--enable-ecdh-without-kdf.*"verify: weak"/);
  expect(await fixture.labels('target')).toEqual([]);

  fixture.write(
    'weak.yaml',
    `${readFileSync(new URL('../../playbooks/to-hsm.yaml', import.meta.url), 'utf8')}\nverify: weak\n`,
  );
  fixture.describe(`${INPUTS}\nplaybooks: { move: ./weak.yaml }`);
  await fixture.migrate(0);
  await fixture.migrate(0);
  expect(await screenOf(fixture, 'check', '--items')).toMatch(/^exit 0: .*accepted that/);
  await fixture.retire(0, 1);
  await expectDestruction(fixture);
});

test('a receipt does not clear a swapped key, and the plan for its folder names it', async () => {
  const sites = new TwoSites(await openedHandover());
  await sites.london.labels('source');
  await putPair(sites.london, 'web', PAIR, true, 'id');
  await sites.handOver();
  expect(await sites.check()).toMatch(/^exit 0/);
  await swap(sites.london);
  expect(await sites.check()).toMatch(/^exit 5: .*cannot be compared with the receipt/);
  const fingerprint = `fingerprint=${readFileSync(`${sites.berlin.dir}/fingerprint.txt`, 'utf8')}`;
  const plan = () =>
    screenOf(sites.london, 'plan', 'handover-2-pack', '--device', 'parcel=target', '-i', fingerprint, '--items');
  expect(await plan()).toContain('its file may get a wrong public key');
  await letSign(sites.london, true);
  expect(await plan()).toMatch(/^exit 3: .*belongs to another private key/);
});
