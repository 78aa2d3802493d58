/**
 * Fingerprints of KMS keys. HMAC_256 keys compute the HMAC-SHA-256 of the probe message, and asymmetric keys have a
 * public key. Symmetric keys have no fingerprint, because their ciphertext is opaque and bound to the KMS key.
 */

import { createPublicKey } from 'node:crypto';
import type { KeyMetadata } from '@aws-sdk/client-kms';
import {
  type Fingerprint,
  type FingerprintMethod,
  fingerprintOf,
  PROBE_MESSAGE,
} from '../../primitives/keys/fingerprint.ts';
import type { KmsConnection } from './connection.ts';
import { isNamed } from './errors.ts';
import { isPendingDeletion } from './key-model.ts';

export const FINGERPRINTS = ['mac', 'public-key'] as const satisfies readonly FingerprintMethod[];

/** The operation that each method needs. */
export const FINGERPRINT_OPERATIONS = { mac: 'GenerateMac', 'public-key': 'GetPublicKey' } as const;

/** Errors that a key may return for a while after its material was imported. */
export const NOT_READY = ['NotFoundException', 'KMSInvalidStateException', 'DisabledException'] as const;

/**
 * Returns SubjectPublicKeyInfo (DER). It is encoded again here, so that the same key from two devices gives the same
 * bytes.
 */
export async function publicKeyOf(kms: KmsConnection, keyId: string, what: string): Promise<Uint8Array> {
  const { PublicKey: spki } = await kms.callSeen('GetPublicKey', { KeyId: keyId }, what, NOT_READY);
  try {
    return new Uint8Array(
      createPublicKey({ key: Buffer.from(spki ?? []), format: 'der', type: 'spki' }).export({
        format: 'der',
        type: 'spki',
      }),
    );
  } catch (cause) {
    throw kms.fail('device-refused', `could not ${what}: the answer has no public key in it.`, { cause });
  }
}

function canDo(metadata: KeyMetadata, method: FingerprintMethod): boolean {
  if (method === 'mac') return metadata.KeySpec === 'HMAC_256';
  return method === 'public-key' && /^(RSA|ECC)_/.test(metadata.KeySpec ?? '');
}

/**
 * Uses the first method that the key supports. Returns null if there is none, or if the key is disabled or has no
 * material.
 */
export async function fingerprintKey(
  kms: KmsConnection,
  metadata: KeyMetadata,
  salt: Uint8Array,
  methods: readonly FingerprintMethod[],
): Promise<Fingerprint | null> {
  // Such a key answers like one that is not ready yet, for which the calls below would wait.
  if (isPendingDeletion(metadata)) return null;
  const KeyId = metadata.KeyId ?? '';
  const what = `fingerprint the key ${KeyId}`;
  for (const method of methods) {
    if (!canDo(metadata, method)) continue;
    try {
      if (method === 'public-key') return fingerprintOf(method, salt, await publicKeyOf(kms, KeyId, what));
      const input = { KeyId, Message: PROBE_MESSAGE, MacAlgorithm: 'HMAC_SHA_256' } as const;
      const { Mac: mac } = await kms.callSeen('GenerateMac', input, what, NOT_READY);
      if (mac !== undefined) return fingerprintOf(method, salt, mac);
    } catch (error) {
      if (!isNamed(error, 'KMSInvalidStateException', 'DisabledException')) throw error;
    }
  }
  return null;
}
