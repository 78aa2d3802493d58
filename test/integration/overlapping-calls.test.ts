/** Every command overlaps its device calls. This file counts them, and the benchmark measures the time. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Pkcs11Device } from '../../src/adapters/pkcs11/device.ts';
import { PlaybookFixture } from '../support/playbook-fixture.ts';

const KEYS = 60;

/**
 * Lets each fingerprint take a turn of the event loop. Returns a function that says how many were under way at once.
 */
function distantDevices(): () => number {
  const { fingerprint } = Pkcs11Device.prototype;
  let [running, most] = [0, 0];
  vi.spyOn(Pkcs11Device.prototype, 'fingerprint').mockImplementation(async function (this: Pkcs11Device, request) {
    running += 1;
    most = Math.max(most, running);
    await new Promise(setImmediate);
    running -= 1;
    return await fingerprint.call(this, request);
  });
  return () => {
    const result = most;
    most = 0;
    return result;
  };
}

test('verify, check, migrate, a retirement and a rollback ask the devices about many keys at once', async () => {
  onTestFinished(() => void vi.restoreAllMocks());
  const fixture = new PlaybookFixture();
  const device = (state: string) => ({ adapter: 'pkcs11', driver: 'simulated', state });
  fixture.write(fixture.devices, JSON.stringify({ devices: { source: device('source'), target: device('target') } }));
  fixture.write('migration.yaml', 'keyferry: 1\nmigration: all\nfrom: source\nto: target\n');
  await fixture.json(
    'simulator',
    'fill',
    'source',
    '--count',
    String(KEYS),
    '--prefix',
    'payments-',
    '--nonextractable-share',
    '0',
  );
  const moved = await fixture.json('run', 'hsm-to-hsm', '--yes');
  const mostAtOnce = distantDevices();
  const overlapping = async (...args: string[]) => {
    const result = await fixture.json(...args);
    expect(mostAtOnce(), args.join(' ')).toBeGreaterThan(KEYS / 2);
    return result;
  };

  await overlapping('verify');
  await overlapping('check');
  await overlapping('migrate', '--yes');
  const inventory = vi.spyOn(Pkcs11Device.prototype, 'inventory');
  const retired = await overlapping('run', 'retire-keys-1-stop-encrypting', '--yes');
  // A search for a copy of the canary would use every key of the target with every other method too.
  expect(inventory.mock.calls.filter(([query]) => query.fingerprint?.methods[0] === 'decrypt-ecb')).toEqual([]);
  await fixture.json('rollback', String(retired.run), '--yes');
  mostAtOnce();
  await overlapping('rollback', String(moved.run), '--yes');
});
