/** Tests which entries of the audit log count as the use of a key. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { OPTION } from '../../../../src/adapters/yubihsm/commands/device.ts';
import { encryptEcb, signEcdsa } from '../../../../src/adapters/yubihsm/commands/keys.ts';
import { COMMAND } from '../../../../src/adapters/yubihsm/wire/frame.ts';
import { logsUse } from '../../../../src/device/abilities.ts';
import { ledgerPath } from '../../../../src/records/ledger/records.ts';
import { doubtsAbout, recordUsage } from '../../../../src/records/ledger/usage-record.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';
import { asAdministrator, setAudit } from '../../../support/yubihsm/working-keys.ts';
import { make, openYubiHsm, yubihsmFixture } from '../../../support/yubihsm/yubihsm-adapter-devices.ts';
import { loginAs, withId } from '../../../support/yubihsm/yubihsm-device-client.ts';
import { setOption } from '../../../support/yubihsm/yubihsm-set-option.ts';

test('an OTP server uses its keys', async () => {
  const dir = folderOfTest();
  await asAdministrator({ dir }, async (client) => {
    const can = ['create-otp-aead', 'randomize-otp-aead'] as const;
    for (const id of [5, 6])
      await client.create('generate-otp-aead-key', { id, algorithm: 'aes128-yubico-otp', can }, new Uint8Array(4));
    const server = await loginAs(client, { id: 9, can }, 'the OTP server');
    await setAudit(client, true);
    await server.call('randomize-otp-aead', withId(5));
    await server.call('create-otp-aead', withId(6, new Uint8Array(22)));
  });
  const device = await openYubiHsm({ state: join(dir, 'simulated/source') });
  onTestFinished(() => device.close());
  const log = logsUse(device) ? await device.readUsageLog(null) : undefined;
  expect(log?.uses.map(({ handle }) => handle)).toEqual(['otp-aead-key/0005', 'otp-aead-key/0006']);
});

const [AES, EC] = [0x0100, 0x0200];

/** The application and all sessions of keyferry have the authentication key 1. */
async function sharedLogin() {
  const [fixture, home] = [await yubihsmFixture(), folderOfTest()];
  onTestFinished(() => fixture.close());
  const value = Uint8Array.of(COMMAND['encrypt-ecb'], 1, COMMAND['sign-ecdsa'], 1);
  await fixture.admin.call(setOption, { option: OPTION.commandAudit, value });
  const plain = () => fixture.openStubbed((_command, reply) => reply);
  const first = await plain();
  const aes = await make(first, { type: 'aes', bits: 256, id: '0100', label: 'a', attributes: { encrypt: true } });
  await make(first, { type: 'ec', curve: 'P-256', id: '0200', label: 'b', attributes: { sign: true } });
  const open = async () => {
    const device = await plain();
    if (!logsUse(device)) throw new Error('the device has no log');
    const read = (isLast = false) => recordUsage(home, device, { isLast });
    return { read, useKey: () => device.read(aes), record: await read() };
  };
  const path = ledgerPath(home, 'usage', '12345678');
  return {
    open,
    editRecord: (from: RegExp, to: string) => writeFileSync(path, readFileSync(path, 'utf8').replace(from, to)),
    encrypt: () => fixture.admin.call(encryptEcb, { id: AES, data: new Uint8Array(16) }),
    sign: () => fixture.admin.call(signEcdsa, { id: EC, data: new Uint8Array(32) }),
  };
}

const summaryOf = (record: Awaited<ReturnType<typeof recordUsage>>, since = record.start) => ({
  uses: record.uses.map(({ handle }) => handle),
  hasGap: doubtsAbout('token', record, since).join().includes('has a gap'),
});

test('a session tells its own uses from those of an application, also while it is open', async () => {
  const { open, encrypt } = await sharedLogin();
  const session = await open();
  await session.useKey();
  expect(summaryOf(await session.read())).toEqual({ uses: [], hasGap: false });
  await session.useKey();
  await encrypt();
  expect(summaryOf(await session.read(true))).toEqual({ uses: ['symmetric-key/0100'], hasGap: false });
});

test.each([
  ['a killed command', /"pid":\d+/, '"pid":99999999'],
  ['an earlier release', /"sessions":\[.*?\],/, ''],
])('%s leaves a gap and no use of its own, and hides no signature', async (_name, from, to) => {
  const uses = ['asymmetric-key/0200'];
  const { open, editRecord, encrypt, sign } = await sharedLogin();
  await (await open()).useKey();
  editRecord(from, to);
  await sign();
  const next = await open();
  expect(summaryOf(next.record)).toEqual({ uses, hasGap: true });
  await next.read(true);
  await encrypt();
  expect(summaryOf((await open()).record, next.record.position)).toEqual({
    uses: [...uses, 'symmetric-key/0100'],
    hasGap: false,
  });
});

test('two commands at once do not take each other for an application', async () => {
  const { open } = await sharedLogin();
  const [one, other] = [await open(), await open()];
  await one.useKey();
  await other.read();
  await other.useKey();
  await one.read(true);
  expect(summaryOf(await other.read(true))).toEqual({ uses: [], hasGap: true });
});
