/**
 * Tests device hosts with SoftHSM: a login that must not be repeated, many calls at the same time, and a host that is
 * killed during a call.
 */
import { readdirSync, readFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { type HostedDeviceOptions, openHostedDevice } from '../../../src/adapters/pkcs11/host/hosted-device.ts';
import type { KeyDevice } from '../../../src/device/adapter.ts';
import { KeyferryError } from '../../../src/primitives/errors/keyferry-error.ts';
import type { KeyRecord, KeyRef } from '../../../src/primitives/keys/key-record.ts';
import { Secret } from '../../../src/primitives/keys/secret.ts';
import { PLAIN_PROFILE } from '../../support/hosts/host-profile.ts';
import { makeSoftHsmToken, type SoftHsmToken, useSoftHsm } from '../../support/modules/softhsm.ts';
import { temporaryFolder } from '../../support/runner/temporary-folder.ts';

const PIN = 'softhsm-pin-8841';

let token: SoftHsmToken;
let home: string;
let open: KeyDevice[];

beforeAll(() => {
  token = makeSoftHsmToken({ label: 'hosted', pin: PIN });
  useSoftHsm(token);
});

beforeEach(() => {
  home = temporaryFolder();
  open = [];
});

afterEach(async () => {
  await Promise.all(open.map((device) => device.close()));
});

async function hosted(changes: Partial<HostedDeviceOptions> = {}, pin = PIN): Promise<KeyDevice> {
  const device = await openHostedDevice({
    name: 'cluster',
    adapter: 'cloudhsm',
    profile: PLAIN_PROFILE,
    modulePath: token.module,
    selector: { token: token.token },
    sessions: 4,
    home,
    retryPin: false,
    pin: async () => new Secret(pin),
    ...changes,
  });
  open.push(device);
  return device;
}

async function codeOf(promise: Promise<unknown>): Promise<string> {
  const error: unknown = await promise.then(
    () => 'no error',
    (caught: unknown) => caught,
  );
  if (error instanceof KeyferryError) return error.code;
  throw error;
}

async function keysOf(device: KeyDevice): Promise<KeyRecord[]> {
  const records: KeyRecord[] = [];
  for await (const batch of device.inventory({})) records.push(...batch);
  return records;
}

const makeKey = (device: KeyDevice, label: string) =>
  device.perform({ action: 'generate-key', args: { type: 'aes', bits: 256, label, extractable: true } });

/** The state directory lists the running hosts. */
const hostPids = (): number[] => readdirSync(join(home, 'device-hosts')).map((name) => Number.parseInt(name, 10));

describe('a hosted SoftHSM token', () => {
  test('opens, describes itself as software, and creates keys', async () => {
    const device = await hosted();
    const description = await device.describe();
    expect(description).toMatchObject({ driver: 'pkcs11', trust: 'software', label: 'hosted', firmware: '2.6' });
    expect(description.capabilities.wrap).toContain('rsa-oaep-sha1');
    const { outputs, violations } = await makeKey(device, 'made');
    expect(violations).toEqual([]);
    const record = await device.read(outputs.key as KeyRef);
    expect(record).toMatchObject({ label: 'made', type: 'aes', kcv: expect.stringMatching(/^[0-9a-f]{6}$/) });
  });

  test('answers many calls at the same time, each with the same result', async () => {
    const device = await hosted();
    const { outputs } = await makeKey(device, 'busy');
    const request = { key: outputs.key as KeyRef, salt: Uint8Array.of(1), methods: ['encrypt-ecb'] as const };
    const prints = await Promise.all(Array.from({ length: 200 }, () => device.fingerprint(request)));
    expect(prints[0]?.method).toBe('encrypt-ecb');
    expect(new Set(prints.map((print) => print?.value)).size).toBe(1);
  });

  test('moves a key to another token in another process', async () => {
    const other = makeSoftHsmToken({ label: 'second', pin: PIN, dir: token.dir });
    const [source, target] = await Promise.all([hosted(), hosted({ name: 'other', selector: { token: other.token } })]);
    const generate = {
      action: 'generate-rsa-key-pair',
      args: { purpose: 'wrapping', label: 'pair', 'modulus-bits': 2048 },
    };
    const pair = (await target.perform(generate)).outputs;
    const exported = await target.perform({ action: 'export-public-key', args: { key: pair.public_key } });
    const imported = await source.perform({
      action: 'import-public-key',
      args: { 'public-key': exported.outputs.pem, label: 'pair', purpose: 'wrapping' },
    });
    const key = (await makeKey(source, 'moving')).outputs.key as KeyRef;
    const wrapped = await source.perform({
      action: 'wrap-key',
      args: { key, 'wrapping-key': imported.outputs.key, mechanism: 'rsa-oaep-sha1' },
    });
    const arrived = await target.perform({
      action: 'unwrap-key',
      args: { 'wrapped-key': wrapped.outputs.data, 'unwrapping-key': pair.private_key, like: key },
    });
    const ask = { salt: Uint8Array.of(7), methods: ['encrypt-ecb'] as const };
    const there = await target.fingerprint({ ...ask, key: arrived.outputs.key as KeyRef });
    expect(there).toEqual(await source.fingerprint({ ...ask, key }));
    expect(there?.value).toMatch(/^[0-9a-f]{64}$/);
  });

  test('has unknown outcomes for calls whose host is killed, and the next read shows what exists', async () => {
    const device = await hosted();
    const before = (await keysOf(device)).length;
    const calls = Array.from({ length: 20 }, (_, n) => makeKey(device, `killed-${n}`));
    await Promise.race(calls);
    // The host stops somewhere in these calls, and has no time for the next ones.
    for (const pid of hostPids()) process.kill(pid, 'SIGSTOP');
    const late = Array.from({ length: 20 }, (_, n) => makeKey(device, `late-${n}`));
    const settled = Promise.allSettled([...calls, ...late]);
    for (const pid of hostPids()) process.kill(pid, 'SIGKILL');
    const results = await settled;
    const made = results.filter(({ status }) => status === 'fulfilled').length;
    const lost = results.flatMap((result) => (result.status === 'rejected' ? [result.reason as KeyferryError] : []));
    expect(lost.length).toBeGreaterThanOrEqual(late.length);
    for (const error of lost) expect(error).toMatchObject({ code: 'device-lost', outcome: 'unknown' });
    const after = (await keysOf(device)).length - before;
    expect(after).toBeGreaterThanOrEqual(made);
    expect(after).toBeLessThanOrEqual(made + lost.length);
  });
});

/** SoftHSM then says that there are no objects, and nothing of the token. */
test('does not answer a ping if its folder is missing', async () => {
  const other = makeSoftHsmToken({ label: 'pulled', pin: PIN, dir: token.dir });
  const device = await hosted({ selector: { token: other.token } });
  await makeKey(device, 'pulled');
  await device.ping();
  renameSync(join(token.dir, 'tokens'), join(token.dir, 'pulled'));
  try {
    expect(await keysOf(device)).toEqual([]);
    await expect(device.ping()).rejects.toMatchObject({ code: 'device-busy' });
  } finally {
    renameSync(join(token.dir, 'pulled'), join(token.dir, 'tokens'));
  }
});

describe('a device that cannot be opened', () => {
  test('names the existing tokens if its token does not exist', async () => {
    const error: unknown = await hosted({ selector: { token: 'absent' } }).catch((caught: unknown) => caught);
    expect(error).toMatchObject({ code: 'token-not-found', message: expect.stringContaining('"hosted"') });
  });

  test('has a module that does not exist', async () => {
    expect(await codeOf(hosted({ modulePath: '/nowhere.so' }))).toBe('module-not-loaded');
  });

  test('has a module whose configuration file does not exist', async () => {
    useSoftHsm({ ...token, conf: '/nowhere/softhsm2.conf' });
    try {
      expect(await codeOf(hosted())).toBe('module-not-loaded');
    } finally {
      useSoftHsm(token);
    }
  });
});

describe('a wrong PIN', () => {
  test('is refused once and remembered by every later process, and no secret is written to files', async () => {
    const own = makeSoftHsmToken({ label: 'wrong-pin', pin: PIN, dir: token.dir });
    const selector = { token: own.token };
    const wrong = 'not-the-pin-3390';
    expect(await codeOf(hosted({ selector }, wrong))).toBe('login-refused');
    expect(await codeOf(hosted({ selector }, wrong))).toBe('login-remembered');
    expect(await codeOf(hosted({ selector }, wrong))).toBe('login-remembered');
    const memory = readFileSync(join(home, 'refused-pins.json'), 'utf8');
    expect(memory).not.toContain(wrong);
    // SoftHSM has counted a wrong PIN, so even the right one is a risk that the operator must take knowingly.
    expect(await codeOf(hosted({ selector }))).toBe('login-risky');
    const device = await hosted({ selector, retryPin: true });
    await device.close();
    const again = await hosted({ selector });
    expect((await again.describe()).label).toBe('wrong-pin');
  });

  test('is tried only once if three processes start at the same time', async () => {
    const own = makeSoftHsmToken({ label: 'wrong-at-once', pin: PIN, dir: token.dir });
    const selector = { token: own.token };
    const codes = await Promise.all([1, 2, 3].map(() => codeOf(hosted({ selector }, 'not-the-pin-3391'))));
    expect(codes.toSorted()).toEqual(['login-refused', 'login-remembered', 'login-remembered']);
  });
});
