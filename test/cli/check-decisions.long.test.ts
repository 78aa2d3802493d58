/** A decision in the list `leave` covers an object as it was, on every kind of device. */
import { createHash, randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { getDeviceInfo } from '../../src/adapters/yubihsm/commands/device.ts';
import { passwordLogin, staticKeysFromPassword } from '../../src/adapters/yubihsm/session/login.ts';
import { openSession } from '../../src/adapters/yubihsm/session/open-session.ts';
import { callPlain } from '../../src/adapters/yubihsm/session/plain-exchange.ts';
import { labelOf } from '../../src/adapters/yubihsm/wire/bytes.ts';
import { capabilityMask } from '../../src/adapters/yubihsm/wire/capabilities.ts';
import { messageLimit } from '../../src/adapters/yubihsm/wire/frame.ts';
import type { CheckDocument } from '../../src/operations/report/documents.ts';
import { Secret } from '../../src/primitives/keys/secret.ts';
import { ledgerPath } from '../../src/records/ledger/records.ts';
import { TransitEngine } from '../../src/simulators/vault/transit-engine.ts';
import { openSimulatedYubiHsm, SimulatedConnector } from '../../src/simulators/yubihsm/simulated-yubihsm.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { imitateFipsMode } from '../support/runner/fips-mode.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';
import { putAuthenticationKey } from '../support/yubihsm/yubihsm-commands.ts';

const TARGET = simulated('target', 'pkcs11', ', accepts-real-keys: true');
const LEAVING = ['--leave', 'leave.csv'];

const check = (fixture: MigrationFixture, code: number, ...args: string[]): Promise<CheckDocument> =>
  fixture.json(code, 'check', 'source', 'target', '--items', ...args);
const leave = (fixture: MigrationFixture, label: string, reason = 'only for tests'): void =>
  fixture.write('leave.csv', `label,by,reason\n${label},Security office,${reason}\n`);
const ledgerFiles = ({ dir }: MigrationFixture, kind = ''): string[] =>
  readdirSync(join(dir, '.keyferry/ledger'))
    .filter((name) => name.startsWith(kind))
    .map((name) => join(dir, '.keyferry/ledger', name));

const sealsIn = (fixture: MigrationFixture) =>
  ledgerFiles(fixture, 'answers')
    .flatMap((path) => readFileSync(path, 'utf8').trim().split('\n'))
    .flatMap((line) => JSON.parse(line).sealed ?? [])
    .flatMap(({ salt, seals }) => seals.map((seal: object) => ({ ...seal, salt })));

async function carryOut(fixture: MigrationFixture, adapter: string, ...steps: string[]): Promise<void> {
  const head = `keyferry: 1\nplaybook: change\ndevices: { source: ${adapter} }\nprepare:\n`;
  fixture.write('change.yaml', head + steps.map((step) => `  - { ${step} }\n`).join(''));
  await fixture.json(0, 'run', 'change.yaml', '--yes', '--home', 'elsewhere', '--override', 'somebody changes keys');
}

const generate = (fixture: MigrationFixture, id: string): Promise<void> =>
  carryOut(fixture, 'pkcs11', `do: source.generate-key, with: { type: aes, bits: 256, label: old, id: "${id}" }`);
const remove = (fixture: MigrationFixture): Promise<void> =>
  carryOut(
    fixture,
    'pkcs11',
    'id: found, do: source.find-key, with: { name: old }',
    'do: source.delete-key, with: { key: "${{ steps.found.key }}" }',
  );

test.each(
  everyNth(2, [
    ['the same id', '01'],
    ['another id', '02'],
  ]),
)('a key that was deleted and created again with %s is open until its row changes', async (_what, id) => {
  const fixture = new MigrationFixture();
  await generate(fixture, '01');
  leave(fixture, 'old');
  await check(fixture, 0, ...LEAVING);
  await remove(fixture);
  await check(fixture, 0, ...LEAVING);
  await generate(fixture, id);
  await check(fixture, 5);
  expect((await check(fixture, 5, ...LEAVING)).items).toMatchObject([{ changed: true, mayGo: false }]);
  const { stdout } = await fixture.keyferry('check', 'source', 'target', ...LEAVING);
  expect(stdout).toMatch(/1 object \(old\) has changed since the decision.*write a new reason/);
  leave(fixture, 'old', 'the new one is for tests too');
  await check(fixture, 0, ...LEAVING);
  await check(fixture, 0);
});

test('a decision ends when the migration no longer names its list', async () => {
  const fixture = new MigrationFixture();
  await generate(fixture, '01');
  leave(fixture, 'old');
  fixture.describe('leave: leave.csv');
  await fixture.json(0, 'check');
  fixture.describe('');
  await fixture.json(5, 'check');
  await fixture.json(0, 'check', ...LEAVING);
  await fixture.json(0, 'check');
});

test('a decision of an earlier release binds at the next check, also at one without a list', async () => {
  const fixture = new MigrationFixture();
  await generate(fixture, '01');
  leave(fixture, 'old');
  await check(fixture, 0, ...LEAVING);
  for (const path of ledgerFiles(fixture, 'answers')) rmSync(path);
  await check(fixture, 0);
  await remove(fixture);
  await generate(fixture, '02');
  await check(fixture, 5, ...LEAVING);
});

test('a decision of an earlier release does not bind to a key that has changed since', async () => {
  const fixture = new MigrationFixture();
  await generate(fixture, '01');
  leave(fixture, 'old');
  await check(fixture, 0, ...LEAVING);
  for (const path of ledgerFiles(fixture, 'answers')) rmSync(path);
  await remove(fixture);
  await generate(fixture, '01');
  await check(fixture, 5, ...LEAVING);
  await check(fixture, 5, ...LEAVING);
});

test('a record of answers that has lost its end clears nothing, and binds nothing again', async () => {
  const fixture = new MigrationFixture();
  await generate(fixture, '01');
  leave(fixture, 'old');
  await check(fixture, 0, ...LEAVING);
  const paths = ledgerFiles(fixture, 'answers');
  for (const path of paths) writeFileSync(path, readFileSync(path, 'utf8').slice(0, -5));
  expect(JSON.stringify(await check(fixture, 5, ...LEAVING))).toContain('is damaged');
  expect(ledgerFiles(fixture, 'answers')).toEqual(paths);
});

test('an AES key in Vault has no fingerprint, and is recognised too', async () => {
  const fixture = new MigrationFixture(simulated('source', 'vault') + TARGET);
  const create = (): void => {
    const engine = new TransitEngine(join(fixture.dir, 'simulated/source'));
    engine.update('old', () => null);
    engine.create('old', {});
    engine.close();
  };
  create();
  leave(fixture, 'old');
  await check(fixture, 0, ...LEAVING);
  await check(fixture, 0, ...LEAVING);
  create();
  await check(fixture, 5, ...LEAVING);
});

test('a changed secret in a key file is open again, and only 16 bits about it are stored', async () => {
  const fixture = new MigrationFixture(`  source: { adapter: keystore, driver: file, path: keys.jwk }\n${TARGET}`);
  const key = { kty: 'oct', kid: 'old', alg: 'A256GCM', k: randomBytes(32).toString('base64url') };
  const store = (pin: string): void => fixture.write('keys.jwk', JSON.stringify({ keys: [key], pin }));
  store('1234');
  fixture.write(
    'leave.csv',
    'label,by,reason\nold,Security office,only for tests\npin,Security office,only for tests\n',
  );
  expect(JSON.stringify(await check(fixture, 0, ...LEAVING))).not.toMatch(/tag|salt|digest/);
  const secret = sealsIn(fixture).filter(({ method }) => method === 'content');
  expect(secret).toMatchObject([{ tag: expect.stringMatching(/^\w{4}$/) }]);
  const digest = createHash('sha256').update(Buffer.from(secret[0].salt, 'hex')).update('"1234"').digest('hex');
  for (const path of ledgerFiles(fixture)) expect(readFileSync(path, 'utf8')).not.toContain(digest);
  store('9876');
  const { items } = await check(fixture, 5, ...LEAVING);
  expect(items.map(({ label, mayGo }) => `${label} ${mayGo}`)).toEqual(['old true', 'pin false']);
});

describe('the seals of guessable secrets', () => {
  /** Version 0.3.1 writes these lines for the first content of the key file below. Their tags come from scrypt. */
  const STORED = `{"format":1,"salt":"12c83acac6a3b4d7e7cf2a0e723bda35","total":2}
{"row":"IZPk_erkxiyfMpd2","object":"w4DSBSLqbnBwY1cm","method":"mac","tag":"732a"}
{"row":"iZRXWplYtW5u4zQ6","object":"cOzgt4CVAnMZQ5rw","method":"content","tag":"b042"}
`;

  /** The digests of the stored rows cover this text. */
  const STORED_BY = 'Anna Berg';

  async function withStoredSeals() {
    const fixture = new MigrationFixture(`  source: { adapter: keystore, driver: file, path: keys.jwk }\n${TARGET}`);
    const store = (byte: number, pin: string): void => {
      const key = { kty: 'oct', kid: 'mac', alg: 'HS256', k: Buffer.alloc(32, byte).toString('base64url') };
      fixture.write('keys.jwk', JSON.stringify({ keys: [key], pin }));
    };
    const decide = (pinReason: string): void =>
      fixture.write('leave.csv', `label,by,reason\nmac,${STORED_BY},only for tests\npin,${STORED_BY},${pinReason}\n`);
    store(1, '1234');
    decide('only for tests');
    const home = join(fixture.dir, '.keyferry');
    mkdirSync(join(home, 'ledger'), { recursive: true, mode: 0o700 });
    writeFileSync(ledgerPath(home, 'decisions', 'source/keys.jwk'), STORED);
    return { fixture, store, decide };
  }

  test('come from PBKDF2, and stored seals from scrypt still work beside them', async () => {
    const changed = await withStoredSeals();
    changed.store(2, '9876');
    expect((await check(changed.fixture, 5, ...LEAVING)).items).toMatchObject([{ changed: true }, { changed: true }]);

    const { fixture, store, decide } = await withStoredSeals();
    await check(fixture, 0, ...LEAVING);
    decide('for other tests');
    await check(fixture, 0, ...LEAVING);
    await check(fixture, 0, ...LEAVING);
    expect(new Set(sealsIn(fixture).map(({ kdf }) => kdf))).toEqual(new Set(['pbkdf2']));
    store(2, '9876');
    expect((await check(fixture, 5, ...LEAVING)).items).toMatchObject([{ changed: true }, { changed: true }]);
  });

  test('need a new reason in FIPS mode, if they come from scrypt', async () => {
    const { fixture } = await withStoredSeals();
    imitateFipsMode();
    expect(await check(fixture, 2, ...LEAVING)).toMatchObject({
      error: { code: 'platform-unsupported', hint: expect.stringContaining('write a new reason') },
    });
    fixture.write(
      'leave.csv',
      'label,by,reason\nmac,Security office,still for tests\npin,Security office,still for tests\n',
    );
    await check(fixture, 0, ...LEAVING);
    await check(fixture, 0, ...LEAVING);
  });
});

/** A YubiHSM with a key in domain 2, and an authentication key for each mask of domains, whose id is that mask. */
async function aYubiHsm(...masks: number[]): Promise<{ fixture: MigrationFixture; logIn(mask: number): void }> {
  const fixture = new MigrationFixture(simulated('source', 'yubihsm') + TARGET);
  await carryOut(
    fixture,
    'yubihsm',
    'do: source.generate-key, with: { type: aes, bits: 256, label: old, domains: "2" }',
  );
  const connector = new SimulatedConnector(
    await openSimulatedYubiHsm({ stateDir: join(fixture.dir, 'simulated/source') }),
  );
  const peer = { connector, device: 'source' };
  const { firmware } = await callPlain(peer, getDeviceInfo, undefined);
  const login = await passwordLogin(1, new Secret('password'));
  const session = await openSession({ peer, login, messageLimit: messageLimit(firmware) });
  const material = { kind: 'symmetric', ...(await staticKeysFromPassword('password')) } as const;
  const rights = { capabilities: capabilityMask(['get-opaque']), delegatedCapabilities: 0n };
  for (const domains of masks)
    await session.call(putAuthenticationKey, { id: domains, label: labelOf('login'), domains, ...rights, material });
  await session.close();
  await connector.close();
  const logIn = (mask: number): void => {
    const key = `, authentication-key: "${mask.toString(16).padStart(4, '0')}"`;
    fixture.write('devices.yaml', `devices:\n${simulated('source', 'yubihsm', key)}${TARGET}`);
  };
  return { fixture, logIn };
}

test('a YubiHSM is not cleared for a login that lacks domains, until a decision covers just those', async () => {
  const { fixture, logIn } = await aYubiHsm(0xfff9, 0xfffd, 0xfff1);
  const findings = async (...args: Parameters<typeof check>) => (await check(...args)).counts;
  expect(await check(fixture, 5)).toMatchObject({ complete: true, counts: { 'only-here': expect.any(Number) } });
  logIn(0xfff9);
  const { items, complete, notes } = await check(fixture, 5);
  expect([complete, items.some(({ label }) => label === 'old')]).toEqual([false, false]);
  expect(notes).toEqual([expect.stringMatching(/cannot see domains 2, 3\..*: hidden domains,NAME,REASON$/)]);
  expect((await fixture.keyferry('migrate', '--yes')).stdout).toContain('hidden domains,NAME,REASON');
  const rows = items.map(({ label, id }) => `${label},${id},Security office,they belong to the test team\n`);
  fixture.write('leave.csv', `label,id,by,reason\n${rows.join('')}`);
  fixture.describe('leave: leave.csv');
  expect((await fixture.migrate(0)).check).toMatchObject({ canGo: true, complete: false });
  logIn(0xfffd);
  expect(await findings(fixture, 0)).not.toHaveProperty('hidden');
  logIn(0xfff1);
  expect(await findings(fixture, 5)).toMatchObject({ hidden: 1 });
  expect(await findings(fixture, 5, ...LEAVING)).toMatchObject({ hidden: 1 });
});

soakTest('an entry about hidden domains is no mistake when a login with all domains takes over', async () => {
  const { fixture, logIn } = await aYubiHsm(0xfff9);
  const entry = 'keys: [hidden domains], disposition: leave, decided-by: Security office, decision-reason: other teams';
  fixture.describe(`decisions: [{ ${entry} }]`);
  logIn(0xfff9);
  expect(await check(fixture, 0)).toMatchObject({ complete: false });
  // The factory's authentication key has this id, and all domains.
  logIn(1);
  for (const _check of [1, 2]) expect(await check(fixture, 5)).toMatchObject({ complete: true });
});
