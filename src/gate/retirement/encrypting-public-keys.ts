/**
 * An application that only encrypts uses the public key of a pair. It does not notice that the private key is switched
 * off, and goes on producing data that only this private key can read.
 */

import { conventionsOf } from '../../device/conventions.ts';
import { saltBytes } from '../../device/proof/material.ts';
import { hasFixedUses } from '../../device/properties/working-key.ts';
import { compactLocator } from '../../primitives/keys/compact-record.ts';
import { halvesAmong } from '../../primitives/keys/halves.ts';
import { ENCRYPTING, type KeyRecord, type Locator, usesIn } from '../../primitives/keys/key-record.ts';
import type { DeviceIndex } from '../substitutes/device-index.ts';

export interface EncryptingPublicKey {
  readonly locator: Locator;
  /** True if its uses cannot be disabled. */
  readonly isFixed: boolean;
}

/** Returns the public objects on the device that belong to this private key, and that can still encrypt or wrap. */
export async function encryptingPublicKeys(
  index: DeviceIndex,
  key: KeyRecord,
  salt: string,
): Promise<readonly EncryptingPublicKey[]> {
  if (key.class !== 'private' || key.type !== 'rsa' || !conventionsOf(index.bound.settings).isToken) return [];
  const { halvesOf, fixed } = await index.once('encrypting public keys', async () => {
    const halves: Locator[] = [];
    const fixed = new Set<Locator>();
    const fingerprint = { salt: saltBytes(salt), methods: ['public-key'] } as const;
    for await (const batch of index.bound.device.inventory({ classes: ['public'], kcv: false, fingerprint }))
      for (const half of batch) {
        if (half.type !== 'rsa' || usesIn(half.attributes, ENCRYPTING).length === 0) continue;
        const locator = compactLocator(half.locator);
        halves.push(locator);
        if (hasFixedUses(half)) fixed.add(locator);
      }
    return { halvesOf: halvesAmong(halves), fixed };
  });
  return halvesOf(key.locator).map((locator) => ({ locator, isFixed: fixed.has(locator) }));
}
