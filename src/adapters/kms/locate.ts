/** Finds the KMS key for a locator. Only the account, the region and the key id count; labels are for people. */
import type { KeyMetadata } from '@aws-sdk/client-kms';
import { type KeyRef, type Locator, labelText } from '../../primitives/keys/key-record.ts';
import type { KmsConnection } from './connection.ts';
import { locatorOf } from './key-model.ts';

/** Describes a key for messages: `KMS key 1234abcd-… ("payments-1")`. */
export function inWords({ id, label }: Pick<Locator, 'id' | 'label'>): string {
  const text = labelText(label);
  return `KMS key ${id}${text === undefined || text === '' ? '' : ` ("${text}")`}`;
}

/** Throws `key-not-found` if the key belongs to another account, region or device. */
export function keyIdOf(kms: KmsConnection, { locator }: KeyRef): string {
  if (locator.serial !== kms.serial) {
    throw kms.fail('key-not-found', `the ${inWords(locator)} is on ${locator.serial}, and this is ${kms.serial}.`);
  }
  return locator.id;
}

/** Waits for the key, because it may be new. Rejects with `key-not-found`. */
export async function describeKey(kms: KmsConnection, ref: KeyRef): Promise<KeyMetadata> {
  const id = keyIdOf(kms, ref);
  const what = `describe the ${inWords(ref.locator)}`;
  const metadata = await kms.waitFor(async () => (await kms.describe(id, what)) ?? undefined);
  if (metadata === undefined) throw kms.fail('key-not-found', `the ${inWords(ref.locator)} does not exist.`);
  return metadata;
}

export const refOf = (kms: KmsConnection, metadata: KeyMetadata, label: string): KeyRef => ({
  kind: 'key',
  device: kms.name,
  locator: locatorOf(kms.serial, metadata, label),
});
