/**
 * Writes the fingerprint of the old key into a tag of its KMS key, and reads it back. AWS KMS cannot compare a
 * symmetric key, so only this tag lets a second device, or a renamed key, find it without the state directory.
 */
import { createHash } from 'node:crypto';
import type { KeyOrigin, ShowsOrigins } from '../../device/abilities.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { FINGERPRINT_METHODS } from '../../primitives/keys/fingerprint.ts';
import { isGuessable, type KeyRef } from '../../primitives/keys/key-record.ts';
import type { KmsConnection } from './connection.ts';
import type { CatalogEntry } from './key-catalog.ts';
import { labelOf } from './key-model.ts';
import { GIVEN_UP_TAG, ORIGIN_TAG, type Tags } from './key-tags.ts';

const deviceDigest = (serial: string): string =>
  createHash('sha256').update(`keyferry-device-v1|${serial}`).digest('hex').slice(0, 16);

/** Returns no tag for a key without a fingerprint, or for one that may be a password. `salt` is that of the plan. */
export function originTag(like: KeyRef | undefined, salt: Uint8Array | undefined): Tags {
  const ownSalt = like?.salt ?? (salt && Buffer.from(salt).toString('hex'));
  if (!like?.locator.fingerprint || !ownSalt || isGuessable(like.locator)) return {};
  const { serial, fingerprint } = like.locator;
  const parts = [deviceDigest(serial), ownSalt, fingerprint.method, fingerprint.value, like.record?.kcv ?? ''];
  return { [ORIGIN_TAG]: parts.join(':') };
}

function originOf({ metadata, tags }: CatalogEntry, askingDevice: string): KeyOrigin | undefined {
  const [device, salt = '', name, value = '', kcv] = tags[ORIGIN_TAG]?.split(':') ?? [];
  const method = FINGERPRINT_METHODS.find((each) => each === name);
  if (method === undefined || !/^([0-9a-f]{2})+$/.test(salt)) return undefined;
  if (tags[GIVEN_UP_TAG] !== undefined) return undefined;
  const label = labelOf(metadata, tags);
  const material = { fingerprint: { method, value }, salt, kcv: kcv || null };
  return { id: metadata.KeyId ?? '', label, ...material, isOfSameDevice: device === askingDevice };
}

export const showsOrigins = (kms: KmsConnection): ShowsOrigins => ({
  async origins(kind, serial) {
    const [origin, catalog] = kind === 'copy' ? ['EXTERNAL', kms.catalog] : ['AWS_KMS', kms.catalog.withGenerated()];
    const entries = await catalog.all().catch((error: unknown) => {
      // The preview of the step that would create a key names what is missing.
      if (error instanceof KeyferryError && ['permission-missing', 'capability-missing'].includes(error.code))
        return [];
      throw error;
    });
    const device = deviceDigest(serial);
    return entries.flatMap((entry) => (entry.metadata.Origin === origin && originOf(entry, device)) || []);
  },
});
