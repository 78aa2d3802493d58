import { beforeEach, vi } from 'vitest';
import { kms } from '../../src/adapters/kms/adapter.ts';
import type { KeyDevice } from '../../src/device/adapter.ts';
import { serveKms } from '../../src/simulators/kms/kms-server.ts';
import { openKmsService } from '../../src/simulators/kms/kms-service.ts';
import { openDevice } from '../support/engine/adapters.ts';
import { kmsContext, kmsSettings, openKms } from '../support/kms/kms-device-fixtures.ts';
import { kmsDetails } from './kms-details.ts';
import { conformance } from './shipped-suite.ts';

/** The SDK reads them when a client sends its first request, so each test needs them. It must not look for others. */
function useExampleCredentials(): void {
  vi.stubEnv('AWS_ACCESS_KEY_ID', 'AKIAIOSFODNN7EXAMPLE');
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY');
  vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true');
}
beforeEach(useExampleCredentials);

/** The driver for AWS KMS itself, with the simulated service on a loopback port in its place. */
async function openServedKms(): Promise<KeyDevice> {
  useExampleCredentials();
  const region = 'eu-west-1';
  const service = await openKmsService({ stateDir: null, region, signatures: 'full', poolSize: 1 });
  const server = await serveKms(service, { port: 0 });
  const settings = {
    region,
    endpoint: server.url,
    'settle-reads': 2,
    'settle-interval': '1ms',
    'settle-new-key': '0s',
  };
  const device = await openDevice(kmsSettings(settings, 'aws'), kmsContext);
  const close = async (): Promise<void> => {
    await device.close();
    await server.close();
    await service.close();
  };
  return new Proxy(device, {
    get: (target, name) => {
      const value: unknown = name === 'close' ? close : Reflect.get(target, name);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
}

kmsDetails('kms, simulated', () => openKms(), 'simulated');
kmsDetails('kms, aws', openServedKms, 'software');

/** AES keys in KMS have no fingerprint, so the suite cannot compare their material. */
const SKIPPED =
  /AES keys arrive|triple-DES|challenge|encrypts data|^generates|^wraps|wrapping|generated key|to wrap|does not list/;
conformance('kms, simulated', kms, () => openKms(), SKIPPED);
conformance('kms, aws', kms, openServedKms, SKIPPED);
