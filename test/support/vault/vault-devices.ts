/** Opens the adapter vault without a devices file. */
import { tmpdir } from 'node:os';
import type { KeyDevice } from '../../../src/device/adapter.ts';
import { Secret } from '../../../src/primitives/keys/secret.ts';
import { openDevice } from '../engine/adapters.ts';

/** The conformance cases that apply neither to the real server nor to the simulated one. */
export const NOT_FOR_VAULT = /triple-DES|secp256k1|arrived twice|encrypts data|wrapping pair of a lost reply/;

export const openVault = (
  driver: string,
  values: Readonly<Record<string, unknown>> = {},
  token = '',
): Promise<KeyDevice> =>
  openDevice(
    { name: 'vault', adapter: 'vault', driver, values },
    { secret: async () => new Secret(token), home: tmpdir(), retryPin: false, sessions: 4 },
  );
