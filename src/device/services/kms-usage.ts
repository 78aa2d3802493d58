/** A key in AWS KMS has one usage, which never changes. The column `kms-usage` of a list chooses it for each key. */
import type { KeyRecord } from '../../primitives/keys/key-record.ts';

export const KMS_USAGES = ['ENCRYPT_DECRYPT', 'SIGN_VERIFY', 'GENERATE_VERIFY_MAC', 'KEY_AGREEMENT'] as const;
export type KmsUsage = (typeof KMS_USAGES)[number];

/** Ignores case, and accepts a hyphen or a space in place of an underscore. */
export function readKmsUsage(text = ''): KmsUsage | undefined {
  const name = text.toUpperCase().replaceAll(/[\s-]/g, '_');
  return KMS_USAGES.find((usage) => usage === name);
}

/** Returns the usage of a key that was read from AWS KMS. */
export function kmsUsageOf({ class: keyClass, attributes }: KeyRecord): KmsUsage | undefined {
  if (attributes.sign === true) return keyClass === 'secret' ? 'GENERATE_VERIFY_MAC' : 'SIGN_VERIFY';
  if (attributes.decrypt === true) return 'ENCRYPT_DECRYPT';
  return attributes.derive === true ? 'KEY_AGREEMENT' : undefined;
}
