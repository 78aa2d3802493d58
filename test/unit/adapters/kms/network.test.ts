/**
 * What the driver aws does about a network and a clock that are not as they should be. The simulated service answers on
 * a loopback port.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { KeyDevice } from '../../../../src/device/adapter.ts';
import { type KmsService, openKmsService } from '../../../../src/simulators/kms/kms-service.ts';
import { openDevice } from '../../../support/engine/adapters.ts';
import { createdKey, kmsContext, kmsSettings, sourceKey } from '../../../support/kms/kms-device-fixtures.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

const cleanUps: (() => unknown)[] = [];
beforeEach(() => {
  vi.stubEnv('AWS_ACCESS_KEY_ID', 'AKIAIOSFODNN7EXAMPLE');
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY');
  vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true');
});
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

interface Served {
  readonly device: KeyDevice;
  readonly service: KmsService;
  /** The operation whose answers stop in the middle. */
  stalled: string;
}

async function serve(clock = Date.now): Promise<Served> {
  const service = await openKmsService({ stateDir: null, region: 'eu-west-1', signatures: 'full', poolSize: 1, clock });
  const served = { stalled: '' };
  const server = createServer(async (incoming, outgoing) => {
    const headers = Object.fromEntries(Object.entries(incoming.headers).map(([name, value]) => [name, String(value)]));
    const body = await buffer(incoming);
    const answer = await service.respond({ method: 'POST', path: '/', headers, body });
    outgoing.writeHead(answer.status, answer.headers);
    if (headers['x-amz-target'] === `TrentService.${served.stalled}`) outgoing.write(answer.body.subarray(0, 9));
    else outgoing.end(answer.body);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  cleanUps.push(() => service.close());
  cleanUps.push(() => {
    server.closeAllConnections();
    server.close();
  });
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const settings = { region: 'eu-west-1', endpoint, timeout: '1s', 'settle-reads': 1, 'settle-interval': '1ms' };
  const device = await openDevice(kmsSettings(settings, 'aws'), kmsContext);
  cleanUps.push(() => device.close());
  return Object.assign(served, { device, service });
}

const preview = async ({ device }: Served) => (await device.preview('create-key', [{ like: sourceKey() }], null))[0];

it('an answer that stops in the middle ends after the timeout, and its outcome is not known', async () => {
  const served = await serve();
  served.stalled = 'CreateKey';
  const startedAt = performance.now();
  await expect(createdKey(served.device)).rejects.toMatchObject({ outcome: 'unknown', device: 'account' });
  expect(performance.now() - startedAt).toBeLessThan(60_000);
  served.stalled = '';
  const key = await createdKey(served.device, { like: sourceKey({ label: 'next' }) });
  expect(await served.device.read(key)).toMatchObject({ label: 'next' });
});

it.each([
  [12, 'the clock of this computer is 12 minutes behind that of AWS'],
  [-30, 'the clock of this computer is 30 minutes ahead of that of AWS'],
])('a clock that differs by %s minutes is named in the plan, and by the first change', async (minutes, words) => {
  const served = await serve(() => Date.now() + minutes * 60_000);
  expect(await preview(served)).toEqual([{ level: 'block', reason: expect.stringContaining(words) }]);
  const failure = {
    code: 'credentials-refused',
    outcome: 'not-applied',
    hint: expect.stringContaining('Set the clock'),
  };
  await expect(createdKey(served.device)).rejects.toMatchObject({
    ...failure,
    message: expect.stringContaining(words),
  });
  expect(await served.device.ping()).toBeUndefined();
});

it('a clock that differs by a minute does not matter', async () => {
  const served = await serve(() => Date.now() + 60_000);
  expect((await preview(served))?.filter(({ level }) => level === 'block')).toEqual([]);
  await createdKey(served.device);
});

it('a profile with mfa_serial gets the advice to export its credentials', async () => {
  const dir = temporaryFolder();
  cleanUps.push(() => rmSync(dir, { recursive: true }));
  const profiles = [
    '[profile person]\naws_access_key_id = DUMMY\naws_secret_access_key = dummy',
    '[profile admin]\nsource_profile = person\nrole_arn = arn:aws:iam::111122223333:role/admin',
    'mfa_serial = arn:aws:iam::111122223333:mfa/person\n',
  ];
  writeFileSync(join(dir, 'config'), profiles.join('\n'));
  const endpoint = 'http://127.0.0.1:1';
  vi.stubEnv('AWS_CONFIG_FILE', join(dir, 'config'));
  vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', join(dir, 'credentials'));
  vi.stubEnv('AWS_ENDPOINT_URL', endpoint);
  const settings = kmsSettings({ region: 'eu-west-1', endpoint, profile: 'admin' }, 'aws');
  await expect(openDevice(settings, kmsContext)).rejects.toMatchObject({
    code: 'credentials-refused',
    message: expect.stringContaining('the profile needs an MFA code'),
    hint: expect.stringContaining('aws configure export-credentials'),
  });
});
