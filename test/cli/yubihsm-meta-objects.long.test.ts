/** Keys that were made through Yubico's PKCS#11 module keep the names by which applications know them. */
import { randomBytes } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ALGORITHM } from '../../src/adapters/yubihsm/wire/algorithms.ts';
import { ByteWriter } from '../../src/adapters/yubihsm/wire/bytes.ts';
import { CAPABILITY_NAMES } from '../../src/adapters/yubihsm/wire/capabilities.ts';
import { OBJECT_TYPE } from '../../src/adapters/yubihsm/wire/objects.ts';
import { MigrationFixture, simulated, trusting } from '../support/migration/migration-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';
import { metaContent, opaqueContents, putCertificates, putName, putSigner } from '../support/yubihsm/stored-objects.ts';
import { aSigner, asAdministrator, WITHOUT_SWITCH_OFF } from '../support/yubihsm/working-keys.ts';
import type { DeviceClient } from '../support/yubihsm/yubihsm-device-client.ts';
import { putLoginKey } from '../support/yubihsm/yubihsm-login-key.ts';

const LONG_ID = '00112233445566778899aabbccddeeff';

/** `items` are the id, the label, the id of the public key and its label. */
function putMetaObject(
  client: DeviceClient,
  id: number,
  sequence: number,
  items: readonly Uint8Array[],
): Promise<number> {
  const head = new ByteWriter().u8(OBJECT_TYPE['asymmetric-key']).u16(id).u8(sequence).toBytes();
  const content = new ByteWriter().bytes(Buffer.from('MDB1')).bytes(head);
  for (const [at, value] of items.entries())
    content
      .u8(at + 1)
      .u16(value.length)
      .bytes(value);
  const label = `Meta object for 0x0${sequence}03${id.toString(16).padStart(4, '0')}`;
  const header = { id: 0x700 + id, label, algorithm: 'opaque-data', can: ['exportable-under-wrap'] } as const;
  return client.create('put-opaque', header, content.toBytes());
}

const named = (id: string, label: string, publicLabel: string): readonly Uint8Array[] => [
  Buffer.from(id, 'hex'),
  Buffer.from(label),
  Buffer.from(id, 'hex'),
  Buffer.from(publicLabel),
];

async function namesOnTarget(fixture: MigrationFixture): Promise<readonly string[]> {
  const { keys } = await fixture.json<{ keys: Record<string, string>[] }>(0, 'keys', 'target');
  return keys.map((key) => `${key.class} ${key.label} ${key.id}`).sort();
}

const newFixture = (): MigrationFixture =>
  new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'pkcs11'));

test('copies and successors get the names in the meta objects, which need no decision', async () => {
  const fixture = newFixture();
  await asAdministrator(fixture, async (client) => {
    await client.create(...aSigner('tmp-1', 1));
    await client.create(...aSigner('tmp-2', 2, false));
    await putMetaObject(client, 1, 0, named(LONG_ID, 'release', 'release-public'));
    await putMetaObject(client, 2, 0, named('0a0b0c', 'root', 'root-public'));
  });
  fixture.describe(`${trusting('tmp-2')}\n${WITHOUT_SWITCH_OFF}\n  without_csr: true\n  wrapping_bits: 2048`);
  expect((await fixture.keyferry('migrate', '--dry-run')).stdout.replaceAll(/\s+/g, ' ')).toContain(
    `applications know it through PKCS#11 as "release" with id ${LONG_ID}, and it gets that name on target`,
  );
  await fixture.migrate(0, '--cut-over');
  const names = [
    `private release ${LONG_ID}`,
    'private root 0a0b0c',
    `public release-public ${LONG_ID}`,
    'public root-public 0a0b0c',
  ];
  expect(await namesOnTarget(fixture)).toEqual(names);
  const { keys } = await fixture.json<{ keys: object[] }>(0, 'report', '--all', '--format', 'mapping');
  expect(keys).toContainEqual(
    expect.objectContaining({
      label: 'tmp-1',
      old_pkcs11_label: 'release',
      old_pkcs11_id: LONG_ID,
      new_label: 'release',
    }),
  );
  expect((await fixture.migrate(0)).runs).toEqual([]);
  await fixture.json(0, 'verify', '--all');
  expect(await namesOnTarget(fixture)).toEqual(names);
});

soakTest('a meta object of an earlier key, and one that is damaged, stop no move', async () => {
  const fixture = newFixture();
  await asAdministrator(fixture, async (client) => {
    await client.create(...aSigner('first', 1));
    await putMetaObject(client, 1, 0, named(LONG_ID, 'first-name', 'first-name'));
    await client.remove('asymmetric-key', 1);
    await client.create(...aSigner('second', 1));
    await client.create(...aSigner('third', 2));
    await putMetaObject(client, 2, 0, [...named(LONG_ID, 'third-name', 'third-name'), Buffer.from('unknown tag')]);
  });
  fixture.describe('inputs: { wrapping_bits: 2048 }');
  const { code, stdout, stderr } = await fixture.keyferry('migrate', '--yes');
  const screen = `${stdout}${stderr}`.replaceAll(/\s+/g, ' ');
  expect(screen).toContain('(third): has a meta object that keyferry cannot read');
  expect((await fixture.keyferry('check', '--json')).stdout).toContain(
    'but it fits no present key, or keyferry cannot read it',
  );
  expect([code, screen.includes('Blocked')]).toEqual([4, false]);
  expect(await fixture.labels('target')).toEqual(['second', 'third']);
});

async function towardsYubiHsm(settings: string): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'yubihsm', settings));
  await asAdministrator(fixture, async (client) => {
    await client.create(...aSigner('tmp-1', 1));
    await putName(client, 'asymmetric-key', 1, 'long-id', 'release');
  });
  fixture.describe('inputs: { wrapping_bits: 2048 }');
  return fixture;
}

const targetOf = ({ dir }: MigrationFixture) => ({ dir, device: 'target' });

test.each(everyNth(2, ['put-rsa-wrapped-key', 'put-opaque']))(
  'a lost reply to %s leaves one meta object with the sequence of the copy',
  async (command) => {
    // The throw-away key comes first.
    const nth = command === 'put-opaque' ? 1 : 2;
    const fixture = await towardsYubiHsm(`, faults: [{ command: ${command}, kind: lose-reply, nth: ${nth} }]`);
    await asAdministrator(targetOf(fixture), async (client) => {
      await client.create(...aSigner('earlier', 1));
      await client.remove('asymmetric-key', 1);
    });
    await fixture.migrate(7);
    fixture.write('devices.yaml', `devices:\n${simulated('source', 'yubihsm')}${simulated('target', 'yubihsm')}`);
    await fixture.migrate(0);
    await asAdministrator(targetOf(fixture), async (client) => {
      const copy = await client.info('asymmetric-key', 1);
      expect([copy.sequence, await opaqueContents(client)]).toEqual([1, [metaContent(copy, ['long-id', 'release'])]]);
    });
  },
);

test('a copy without its name keeps the old key until somebody sets the name, or accepts the loss', async () => {
  const fixture = await towardsYubiHsm(', authentication-key: "0002"');
  const capabilities = CAPABILITY_NAMES.filter((name) => name !== 'put-opaque');
  await putLoginKey(join(fixture.dir, 'simulated/target'), { capabilities, delegated: CAPABILITY_NAMES });
  expect((await fixture.migrate(4)).check?.counts).toEqual({ 'other-name': 1 });

  const consenting = MigrationFixture.copyOf(fixture.dir);
  consenting.describe('inputs: { wrapping_bits: 2048, allow_lost: name }');
  await consenting.migrate(0);
  await asAdministrator(targetOf(fixture), (client) => putName(client, 'asymmetric-key', 1, 'long-id', 'release'));
  await fixture.json(0, 'check');
});

// CI has this protection in "a copy without its name keeps the old key until somebody sets the name, or accepts the
// loss".
soakTest('a certificate that has lost its long label keeps the old key, and migrate names it again', async () => {
  const fixture = new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'yubihsm'));
  await asAdministrator(fixture, async (client) => {
    await putCertificates(client, 1, (await putSigner(client, 1))[0].raw);
    await putName(client, 'opaque', 1, '', 'x'.repeat(50));
  });
  fixture.describe('inputs: { wrapping_bits: 2048 }');
  await fixture.migrate(0);
  await asAdministrator(targetOf(fixture), async (client) => {
    const listed = Buffer.from(await client.call('list-objects', Uint8Array.of(5, ALGORITHM['opaque-data'])));
    await client.remove('opaque', listed.readUInt16BE(0));
  });
  expect((await fixture.json(5, 'check')).counts).toMatchObject({ 'other-name': 1 });
  await fixture.migrate(0);
});

test.each(
  everyNth(2, [
    ['asym*', 'opaque*'],
    ['opaque*', 'asym*'],
  ]),
)('a restore of %s and then %s reports no success if the name no longer fits its key', async (first, second) => {
  const devices = simulated('source', 'yubihsm') + simulated('target', 'yubihsm');
  const fixture = new MigrationFixture(devices, { WRAP: randomBytes(32).toString('hex') });
  await asAdministrator(fixture, async (client) => {
    await client.create(...aSigner('earlier', 1));
    await client.remove('asymmetric-key', 1);
    for (const id of [1, 2]) {
      await client.create(...aSigner(`tmp-${id}`, id));
      await putName(client, 'asymmetric-key', id, 'id', `release-${id}`);
    }
  });
  mkdirSync(join(fixture.dir, 'backup'));
  const common = ['--yes', '-i', 'wrap_key=env:WRAP'];
  await fixture.json(0, 'run', 'yubihsm-backup', '--device', 'token=source', '-i', 'folder=backup', ...common);
  const restore = ['run', 'yubihsm-restore', '--device', 'spare=target', ...common, '-i'];
  await fixture.json(0, ...restore, `files=backup/${first}`);
  expect((await fixture.keyferry(...restore, `files=backup/${second}`)).code).toBe(1);
  const screen = (await fixture.keyferry('status', 'latest', '--items')).stdout.replaceAll(/\s+/g, ' ');
  expect(screen).toContain('"tmp-1" on target by CKA_ID 6964 and CKA_LABEL "release-1"');
  expect(screen).toContain('-i allow_lost=name');
  expect(screen).not.toContain('release-2');

  await fixture.json(0, ...restore, `files=backup/${second}01.wrapped`, '-i', 'allow_lost=name');
  await asAdministrator(targetOf(fixture), async (client) => {
    expect(Buffer.from((await client.info('asymmetric-key', 1)).label).toString()).toContain('tmp-1');
    expect(await opaqueContents(client)).toHaveLength(2);
  });
});
