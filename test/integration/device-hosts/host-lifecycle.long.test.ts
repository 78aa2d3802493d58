import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { type HostedDeviceOptions, openHostedDevice } from '../../../src/adapters/pkcs11/host/hosted-device.ts';
import type { Pkcs11Profile } from '../../../src/adapters/pkcs11/profile.ts';
import type { ActionResult, InventoryQuery, KeyDevice } from '../../../src/device/adapter.ts';
import { Interruption } from '../../../src/primitives/errors/interruption.ts';
import { KeyferryError } from '../../../src/primitives/errors/keyferry-error.ts';
import type { KeyRef } from '../../../src/primitives/keys/key-record.ts';
import { Secret } from '../../../src/primitives/keys/secret.ts';
import { isAlive, processIdentityOf } from '../../../src/primitives/storage/process-mark.ts';
import { supportProgram } from '../../support/runner/support-program.ts';
import { temporaryFolder } from '../../support/runner/temporary-folder.ts';

const PIN = 'host-pin-5512';
const FAKE = pathToFileURL(supportProgram('hosts/host-fake-main'));

let folder: string;
let log: string;
let open: KeyDevice[];
let pinsAsked: number;

beforeEach(() => {
  folder = temporaryFolder();
  log = join(folder, 'log');
  writeFileSync(log, '');
  open = [];
  pinsAsked = 0;
});

afterEach(async () => {
  await Promise.all(open.map((device) => device.close()));
  // Whatever a test does, it must leave no host process and no entry of one behind.
  expect(existsSync(hostFolder()) ? readdirSync(hostFolder()) : []).toEqual([]);
});

const home = (): string => join(folder, 'home');
const hostFolder = (): string => join(home(), 'device-hosts');
const performed = (): string[] => readFileSync(log, 'utf8').trim().split('\n');

async function hosted(changes: Partial<HostedDeviceOptions> = {}): Promise<KeyDevice> {
  const device = await openHostedDevice({
    name: 'cluster',
    adapter: 'cloudhsm',
    profile: {} as Pkcs11Profile,
    modulePath: log,
    selector: {},
    sessions: 9,
    home: home(),
    retryPin: false,
    callTimeoutMs: 600_000,
    openTimeoutMs: 600_000,
    program: FAKE,
    pin: async () => {
      pinsAsked += 1;
      return new Secret(PIN);
    },
    ...changes,
  });
  open.push(device);
  return device;
}

const perform = (device: KeyDevice, action: string, args: Record<string, unknown> = {}): Promise<ActionResult> =>
  device.perform({ action, args });
const key = { kind: 'key', device: 'cluster', locator: {} } as unknown as KeyRef;
const hostPid = async (device: KeyDevice): Promise<number> =>
  ((await device.describe()) as unknown as { pid: number }).pid;

async function failure(promise: Promise<unknown>): Promise<KeyferryError> {
  const error: unknown = await promise.then(
    () => expect.fail('it should have been rejected'),
    (caught: unknown) => caught,
  );
  if (!(error instanceof KeyferryError)) throw error;
  expect(`${error.message}${error.hint}`).not.toContain(PIN);
  return error;
}

describe('a hosted device', () => {
  test('passes bytes, big integers and undefined unchanged', async () => {
    const device = await hosted();
    const args = { data: Uint8Array.of(1, 2, 255), handle: 2n ** 63n, deep: [{ none: undefined, nothing: null }] };
    const { outputs } = await perform(device, 'echo', args);
    expect(outputs.data).toBeInstanceOf(Uint8Array);
    expect(outputs).toEqual(args);
  });

  test('runs in another process, with a thread per session and four others, and its PIN in no argument', async () => {
    const described = (await (await hosted()).describe()) as unknown as Record<string, unknown>;
    expect(described.pid).not.toBe(process.pid);
    expect(described).toMatchObject({ threads: '13', label: `${PIN.length}` });
    expect(described.argv).not.toContain(PIN);
    expect(readFileSync(`/proc/${String(described.pid)}/environ`, 'latin1')).not.toContain(PIN);
  });

  test('answers many calls at the same time, each with its own result', async () => {
    const device = await hosted();
    const results = await Promise.all(Array.from({ length: 500 }, (_, n) => perform(device, 'echo', { n })));
    expect(results.map(({ outputs }) => outputs.n)).toEqual(Array.from({ length: 500 }, (_, n) => n));
  });

  test("passes the device's refusals on", async () => {
    expect((await failure(perform(await hosted(), 'refuse'))).toRecord()).toMatchObject({
      code: 'key-not-extractable',
      outcome: 'not-applied',
      native: { name: 'CKR_X', value: 1 },
    });
  });

  test('passes a bug of the host on as an ordinary error, and continues to work', async () => {
    const device = await hosted();
    await expect(perform(device, 'bug')).rejects.not.toBeInstanceOf(KeyferryError);
    await expect(perform(device, 'bug')).rejects.toThrow('a bug');
    expect((await perform(device, 'echo', { a: 1 })).outputs).toEqual({ a: 1 });
  });

  test('streams an inventory only as fast as the reader takes it', async () => {
    const device = await hosted();
    const query: InventoryQuery = {};
    for await (const batch of device.inventory(query)) {
      expect(batch).toEqual([{ handle: '0' }]);
      break;
    }
    expect(performed()).toEqual(['batch 0']);
    const all = [];
    for await (const batch of device.inventory(query)) all.push(...batch);
    expect(all).toEqual([{ handle: '0' }, { handle: '1' }, { handle: '2' }]);
  });

  test('logs out and ends on close, and refuses later calls', async () => {
    const device = await hosted();
    const pid = await hostPid(device);
    await device.close();
    expect(isAlive(processIdentityOf(pid))).toBe(false);
    expect(performed()).toEqual(['closed']);
    expect(await failure(device.read(key))).toMatchObject({ code: 'device-lost', outcome: 'not-applied' });
    expect(await failure(perform(device, 'echo'))).toMatchObject({ code: 'device-lost', outcome: 'not-applied' });
    await device.close();
  });

  test('is killed if it does not close within two seconds', async () => {
    const device = await hosted({ selector: { token: 'slow-close' } });
    const start = performance.now();
    await device.close();
    expect(performance.now() - start).toBeGreaterThan(1_900);
  });
});

describe('a device that cannot be opened', () => {
  test('rejects with the error of the host', async () => {
    expect(await failure(hosted({ modulePath: '' }))).toMatchObject({
      code: 'module-not-loaded',
      message: 'no module',
    });
    expect(pinsAsked).toBe(0);
  });

  test('rejects with the reason for a missing PIN', async () => {
    const pin = () => Promise.reject(new KeyferryError('secret-unavailable', 'the variable is not set'));
    expect(await failure(hosted({ pin }))).toMatchObject({ code: 'secret-unavailable' });
  });

  test('rejects with the interruption if the operator interrupts the PIN prompt', async () => {
    await expect(hosted({ pin: () => Promise.reject(new Interruption()) })).rejects.toBeInstanceOf(Interruption);
  });

  test('rejects if the host program does not start', async () => {
    const program = new URL('./is-not-there.ts', FAKE);
    expect(await failure(hosted({ program }))).toMatchObject({
      code: 'device-lost',
      message: expect.stringContaining('exit code 1'),
    });
  });

  test('a slow answer to the PIN prompt does not time out', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    const pin = async () => {
      vi.advanceTimersByTime(3_600_000);
      return new Secret(PIN);
    };
    const device = await hosted({ pin });
    vi.useRealTimers();
    expect((await device.describe()).serial).toBe('S1');
  });
});

describe('a crash', () => {
  test('rejects pending calls: changes with an unknown outcome, reads as not applied', async () => {
    const device = await hosted({ readActions: ['sleep'] });
    const [crash, change, reading, other] = await Promise.all([
      failure(perform(device, 'crash')),
      failure(perform(device, 'hang')),
      failure(perform(device, 'sleep', { ms: 60_000 })),
      failure(
        device
          .inventory({})
          [Symbol.asyncIterator]()
          .next()
          .then(() => perform(device, 'hang')),
      ),
    ]);
    expect(crash).toMatchObject({ code: 'device-lost', outcome: 'unknown', device: 'cluster', operation: 'crash' });
    expect(change).toMatchObject({ code: 'device-lost', outcome: 'unknown' });
    expect(reading).toMatchObject({ code: 'device-lost', outcome: 'not-applied' });
    expect(other).toMatchObject({ code: 'device-lost' });
    expect(crash.message).toContain('SIGSEGV');
    expect(crash.message).toContain('crash [0m with PIN [redacted]');
    expect(crash.message).not.toContain('\u001b');
  });

  test('is repaired by the next read call, but not by a call that changes something', async () => {
    const device = await hosted();
    const first = await hostPid(device);
    process.kill(first, 'SIGKILL');
    expect(await failure(perform(device, 'hang'))).toMatchObject({ code: 'device-lost' });
    expect(await failure(perform(device, 'echo'))).toMatchObject({ code: 'device-lost', outcome: 'not-applied' });
    expect(performed()).not.toContain('echo');
    const [a, b] = await Promise.all([hostPid(device), hostPid(device)]);
    expect(a).toBe(b);
    expect(a).not.toBe(first);
    expect((await perform(device, 'echo', { back: true })).outputs).toEqual({ back: true });
    expect(pinsAsked).toBe(1);
  });

  test('an exit of the process also counts as a lost device', async () => {
    expect(await failure(perform(await hosted(), 'exit'))).toMatchObject({
      code: 'device-lost',
      message: expect.stringContaining('exit code 3'),
    });
  });
});

describe('a hang', () => {
  test.each(['hang', 'block'])('of kind %s ends the process and leaves the outcome unknown', async (action) => {
    const device = await hosted({ callTimeoutMs: 1_500 });
    const pid = await hostPid(device);
    const [hung, bystander] = await Promise.all([failure(perform(device, action)), failure(perform(device, 'hang'))]);
    expect(hung).toMatchObject({ code: 'module-hung', outcome: 'unknown', operation: action });
    expect(bystander).toMatchObject({ code: 'module-hung', outcome: 'unknown' });
    expect(isAlive(processIdentityOf(pid))).toBe(false);
  });

  test('is not assumed for a slow call within its timeout', async () => {
    const device = await hosted();
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
    for (let call = 0; call < 3; call += 1) {
      const slept = perform(device, 'sleep', { ms: 10 });
      vi.advanceTimersByTime(500_000);
      expect((await slept).outputs).toEqual({ slept: 10 });
    }
    vi.useRealTimers();
  });
});

describe('signals', () => {
  test.each(['SIGINT', 'SIGTERM', 'SIGHUP'] as const)('%s does not end a host', async (signal) => {
    const device = await hosted();
    const asleep = perform(device, 'sleep', { ms: 200 });
    process.kill(await hostPid(device), signal);
    expect((await asleep).outputs).toEqual({ slept: 200 });
  });
});
