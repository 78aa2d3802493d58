/** Generates sample keys on a simulated YubiHSM with the device's own commands. */

import type { FillRequest } from '../../device/adapter.ts';
import { type Curve, labelHex } from '../../primitives/keys/key-record.ts';
import { generateAsymmetricKey, generateHmacKey, generateSymmetricKey } from './commands/keys.ts';
import { AES_ALGORITHM, CURVE_ALGORITHM, HMAC_ALGORITHM, RSA_ALGORITHM } from './objects/key-model.ts';
import { headerOf } from './objects/request-checks.ts';
import { capabilitiesFor } from './objects/rights.ts';
import { OBJECT_TYPE } from './wire/objects.ts';
import type { YubiHsm } from './yubihsm.ts';

const PAIR = { object: 'asymmetric-key', command: generateAsymmetricKey, usage: { sign: true } } as const;

const FAMILIES = {
  aes: { object: 'symmetric-key', command: generateSymmetricKey, usage: { encrypt: true, decrypt: true } },
  'generic-secret': { object: 'hmac-key', command: generateHmacKey, usage: { sign: true, verify: true } },
  rsa: PAIR,
  ec: PAIR,
} as const;

interface Kind {
  readonly type: keyof typeof FAMILIES;
  readonly algorithm: number | undefined;
}

const ec = (curve: Curve): Kind => ({ type: 'ec', algorithm: CURVE_ALGORITHM[curve] });
const aes = (bits: number): Kind => ({ type: 'aes', algorithm: AES_ALGORITHM[bits] });
const hmac = (bits: number): Kind => ({ type: 'generic-secret', algorithm: HMAC_ALGORITHM[bits] });
const rsa = (bits: number): Kind => ({ type: 'rsa', algorithm: RSA_ALGORITHM[bits] });

const KINDS: Readonly<Partial<Record<FillRequest['type'], Kind>>> = {
  'aes-128': aes(128),
  'aes-192': aes(192),
  'aes-256': aes(256),
  'hmac-256': hmac(256),
  'hmac-384': hmac(384),
  'hmac-512': hmac(512),
  'rsa-2048': rsa(2048),
  'rsa-3072': rsa(3072),
  'rsa-4096': rsa(4096),
  'ec-p256': ec('P-256'),
  'ec-p384': ec('P-384'),
  'ec-p521': ec('P-521'),
};

/** Returns the number of new keys. Non-exportable keys are spread evenly. */
export async function fillYubiHsm(hsm: YubiHsm, request: FillRequest): Promise<number> {
  const { type, algorithm } = KINDS[request.type] ?? {};
  if (type === undefined || algorithm === undefined)
    throw hsm.fail('argument-invalid', `a YubiHSM has no ${request.type} keys.`);
  if (request.certificates)
    throw hsm.fail('capability-missing', 'sample pairs on a YubiHSM get no certificates. Leave out --certificates.');
  const share = Math.min(1, Math.max(0, request.nonextractableShare));
  const width = Math.max(4, String(request.count).length);
  const { object, command, usage } = FAMILIES[type];
  for (let number = 1; number <= request.count; number += 1) {
    const isStuck = Math.floor(number * share) > Math.floor((number - 1) * share);
    const newKey = {
      type: OBJECT_TYPE[object],
      algorithm,
      label: labelHex(`${request.prefix}${String(number).padStart(width, '0')}`),
      domains: hsm.authority.domains,
      capabilities: capabilitiesFor(type, { ...usage, extractable: !isStuck }).capabilities,
    };
    await hsm.call(command, headerOf(newKey, await hsm.freeId()), `generate key ${number} of ${request.count}`);
  }
  return request.count;
}
