/** Tests ciphers about which the list of mechanisms can be wrong, in both directions. */
import { PROBE_BLOCKS } from '../../../primitives/keys/fingerprint.ts';
import { boolAttributes } from '../module/attribute-codec.ts';
import { CKM } from '../module/constants.ts';
import type { Handle } from '../module/cryptoki.ts';
import { attempt, discard, provenRefusal } from '../module/optional-calls.ts';
import type { Token } from '../token.ts';
import { temporaryKey } from './session-objects.ts';
import { withTrialKey } from './trial-key.ts';

export const BOTH_DIRECTIONS = boolAttributes({ ENCRYPT: true, DECRYPT: true });

/** True if the key decrypts with the mechanism, but does not encrypt. */
export async function onlyDecrypts({ pool, module }: Token, type: number, key: Handle): Promise<boolean> {
  const encrypt = () => pool.use((session) => module.encrypt(session, { type }, key, PROBE_BLOCKS));
  const decrypt = () => pool.use((session) => module.decrypt(session, { type }, key, PROBE_BLOCKS));
  return (await provenRefusal(encrypt, decrypt)) !== null;
}

export async function refusesAesEncryption(token: Token): Promise<boolean> {
  const [key] = (await attempt(() => temporaryKey(token, { class: 'secret', type: 'aes' }, BOTH_DIRECTIONS))) ?? [];
  if (key === undefined) return false;
  try {
    return await onlyDecrypts(token, CKM.AES_ECB, key);
  } finally {
    await discard(token, key);
  }
}

const CIPHERS = [
  { type: 'aes', bits: 256, blockBytes: 16, ecb: CKM.AES_ECB, cbc: CKM.AES_CBC },
  { type: 'des3', bits: 192, blockBytes: 8, ecb: CKM.DES3_ECB, cbc: CKM.DES3_CBC },
] as const;

/** Returns the CBC mechanisms that decrypt, although the module lists only ECB for their cipher. */
export async function unlistedCiphers(token: Token): Promise<readonly number[]> {
  const { mechanisms, pool, module } = token;
  const working: number[] = [];
  for (const { type, bits, blockBytes, ecb, cbc } of CIPHERS) {
    if (!mechanisms.has(ecb) || mechanisms.has(cbc)) continue;
    const mechanism = { type: cbc, parameter: { kind: 'bytes', value: new Uint8Array(blockBytes) } } as const;
    const decrypt = (key: Handle) => pool.use((session) => module.decrypt(session, mechanism, key, PROBE_BLOCKS));
    const plaintext = await attempt(() =>
      withTrialKey(token, { class: 'secret', type, bits }, BOTH_DIRECTIONS, decrypt),
    );
    if (plaintext !== null) working.push(cbc);
  }
  return working;
}
